/**
 * Generated queries have the same answers in Muninn and in Prometheus, over a data set with everything that is awkward
 * (test/promql/generator). More of them by hand:
 *
 *     SEED=$RANDOM RUNS=100000 node --test e2e/promql-differential.e2e.ts
 *
 * A query that differs is cut down while it still differs, and printed with both answers.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import * as fc from "fast-check";
import { DATA_MIDDLE_MS, GENERATED } from "../test/promql/generator/grammar.ts";
import { print, type QueryNode, shrink, some } from "../test/promql/generator/query-node.ts";
import { isTolerated, referenceLacks } from "./harness/later-fixes.ts";
import { PromqlPair, type Reply, type Times } from "./harness/promql-pair.ts";
import { replyDifference } from "./harness/reply-difference.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const RUNS = Number(process.env["RUNS"] ?? 4000);
/** Fixed, so that a change is judged by the same queries as the one before it. */
const SEED = Number(process.env["SEED"] ?? 1);
const AT_ONCE = 4;
const SHOWN_MAX = 10;

const MINUTE_MS = 60_000;
const minutes = fc.integer({ min: -50, max: 50 });
const instants: fc.Arbitrary<Times> = minutes.map((minute) => {
  const startMs = DATA_MIDDLE_MS + minute * MINUTE_MS;
  return { startMs, endMs: startMs, stepMs: 0 };
});
const ranges: fc.Arbitrary<Times> = fc
  .tuple(minutes, fc.integer({ min: 1, max: 40 }), fc.constantFrom(15_000, 60_000, 77_000, 300_000))
  .map(([minute, steps, stepMs]) => {
    const startMs = DATA_MIDDLE_MS + minute * MINUTE_MS;
    return { startMs, endMs: startMs + steps * stepMs, stepMs };
  });
const times = fc.oneof(instants, ranges);
const questions = fc.oneof(
  { weight: 20, arbitrary: fc.record({ times, node: GENERATED.vector }) },
  { weight: 2, arbitrary: fc.record({ times, node: GENERATED.scalar }) },
  { weight: 1, arbitrary: fc.record({ times: instants, node: GENERATED.range }) },
);

/** Prometheus' own answer is wrong for these; docs/query/promql.md says how. */
function meetsBugOfPrometheus(part: QueryNode): boolean {
  if (part.text.startsWith("timestamp")) return /@.* offset/.test(print(part));
  if (!/^(quantile|topk|bottomk)\b/.test(part.text)) return false;
  const [parameter = "", aggregated = ""] = part.children.map(print);
  return /scalar|time/.test(parameter) && /@|vector\(/.test(parameter + aggregated);
}

interface Replies {
  readonly ours: Reply;
  readonly theirs: Reply;
}

/** Whether this very part of a query merges series, where the reference fails. */
function isLaterFix(part: QueryNode, { ours, theirs }: Replies): boolean {
  return (
    referenceLacks("equal label sets that do not overlap in time are merged") &&
    /^(-|label_replace|label_join)/.test(part.text) &&
    theirs.body.error === "vector cannot contain metrics with the same labelset" &&
    ours.status === 200
  );
}

/** Looks for the innermost parts that differ. Each must be a later fix. */
async function isExplainedByFixes(
  pair: PromqlPair,
  part: QueryNode,
  at: Times,
): Promise<boolean | undefined> {
  const inner: (boolean | undefined)[] = [];
  for (const child of part.children) inner.push(await isExplainedByFixes(pair, child, at));
  if (inner.includes(false)) return false;
  if (inner.includes(true)) return true;
  if (part.type === "range" || part.type === "counters") return undefined;
  const replies = await pair.ask(part, at);
  return replyDifference(part, replies) === undefined ? undefined : isLaterFix(part, replies);
}

interface Question {
  readonly times: Times;
  readonly node: QueryNode;
}

describe("generated queries have the same answers", { skip: unlessInstalled("prometheus") }, () => {
  let pair: PromqlPair;
  before(async () => {
    pair = await PromqlPair.start(AT_ONCE);
  });
  after(async () => {
    await pair?.[Symbol.asyncDispose]();
  });

  test(`SEED=${SEED} RUNS=${RUNS}`, async () => {
    const waiting = await fc.sample(questions, { numRuns: RUNS, seed: SEED });
    let explained = 0;
    let fixed = 0;
    const differing: Question[] = [];
    let answered = 0;
    const worker = async (): Promise<void> => {
      for (let one = waiting.pop(); one !== undefined; one = waiting.pop()) {
        const replies = await pair.ask(one.node, one.times);
        const isKept = isTolerated(replies.ours.body, replies.theirs.body);
        if (!isKept && replyDifference(one.node, replies) !== undefined) {
          if (some(one.node, meetsBugOfPrometheus)) explained++;
          else if (await isExplainedByFixes(pair, one.node, one.times)) fixed++;
          else differing.push(one);
        }
        const result = replies.theirs.body.data?.result;
        if (result !== undefined && result.length > 0) answered++;
      }
    };
    await Promise.all(Array.from({ length: AT_ONCE }, worker));
    const shown: string[] = [];
    for (const one of differing.slice(0, SHOWN_MAX)) shown.push(await report(pair, one));
    assert.equal(differing.length, 0, `${differing.length} differ\n\n${shown.join("\n\n")}`);
    assert.ok(answered > RUNS / 3, `only ${answered} answers of Prometheus have data`);
    assert.ok(explained <= RUNS / 100, `${explained} differences are too many to be all known`);
    assert.ok(fixed <= RUNS / 50, `${fixed} differences are too many to be all later fixes`);
  });
});

async function report(pair: PromqlPair, question: Question): Promise<string> {
  const { times: at } = question;
  const differs = async (node: QueryNode): Promise<boolean> =>
    replyDifference(node, await pair.ask(node, at)) !== undefined;
  const node = await shrink(question.node, differs);
  const replies = await pair.ask(node, at);
  return [
    `query      ${print(node)}`,
    `from       ${print(question.node)}`,
    `times      ${JSON.stringify(at)}`,
    `difference ${replyDifference(node, replies)}`,
    `Muninn     ${JSON.stringify(replies.ours.body).slice(0, 1000)}`,
    `Prometheus ${JSON.stringify(replies.theirs.body).slice(0, 1000)}`,
  ].join("\n");
}
