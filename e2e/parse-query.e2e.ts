/**
 * `parse_query` gives Prometheus' tree for generated expressions, and `status/runtimeinfo` its fields. More of them by hand:
 *
 *     SEED=$RANDOM RUNS=50000 node --test e2e/parse-query.e2e.ts
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { request } from "undici";
import { GENERATED } from "../test/promql/generator/grammar.ts";
import { print } from "../test/promql/generator/query-node.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const SEED = Number(process.env["SEED"] ?? 1);
const RUNS = Number(process.env["RUNS"] ?? 1500);

const of = (words: string): fc.Arbitrary<string> => fc.constantFrom(...words.split(" | "));
const joined = (...parts: fc.Arbitrary<string>[]): fc.Arbitrary<string> =>
  fc.tuple(...parts).map((texts) => texts.join(" "));
const maybe = (part: fc.Arbitrary<string>): fc.Arbitrary<string> => fc.oneof(fc.constant(""), part);

const modifiers = joined(
  maybe(of("offset 5m | offset -1h30m | offset 90 | offset 1.5 | offset (1m*2) | offset (-2m)")),
  maybe(of("@ 100 | @ -1.2345 | @ 1e3 | @ start() | @ end() | @ 0")),
);
const selector = of(
  'x | a:b | x{} | x{b="1",a!~"<.*",} | {"a.b"} | {"a.b", "c d"!=`\\`} | {__name__="x"} | {a=~\'é\\n\'} | sum | on{by="1"}',
);
const range = of("[5m] | [1h30m] | [90] | [1.5] | [1ms] | [5m*2] | [(1m+1)/2]");

/** Unusual spellings, and operands of any type: both must reject the same ones. */
const { spelled } = fc.letrec<{ spelled: string }>((tie) => {
  const inner = tie("spelled");
  const list = maybe(of('by() | by(b, a, b) | without() | without(a,) | BY ("a.b")'));
  const matching = joined(
    of("on() | on(b, a) | ignoring() | ignoring(a, a)"),
    maybe(of("group_left() | group_left(d, c) | group_right(c)")),
  );
  const operator = fc.oneof(
    of("+ | - | * | / | % | ^ | atan2 | > bool | == bool | != | <= | and | OR | unless"),
    joined(of("+ | ^ | > bool | < | and"), matching),
  );
  return {
    spelled: fc.oneof(
      { maxDepth: 3 },
      of("1 | 0 | .5 | 1e21 | 1e-7 | 0x1F | 017 | 1_000 | Inf | nan | 5m | 1h30m | time() | pi()"),
      joined(selector, modifiers),
      joined(of("("), inner, of(")")),
      joined(of("- | + | - - | + -"), inner),
      { weight: 3, arbitrary: joined(inner, operator, inner) },
      joined(of("sum | COUNT | group"), list, of("("), inner, of(")")),
      joined(of("topk(3, | quantile(-1, | count_values('v', | limitk((1),"), inner, of(")"), list),
      joined(
        of("rate( | last_over_time( | absent_over_time("),
        selector,
        range,
        modifiers,
        of(")"),
      ),
      joined(
        of("max_over_time(("),
        inner,
        of(")[5m:] | )[1h:30s] | )[60:2*5]"),
        modifiers,
        of(")"),
      ),
      joined(of("scalar( | vector( | round( | sort_by_label( | info( | year("), inner, of(")")),
    ),
  };
});

const EXPRESSIONS = fc.oneof(
  { weight: 2, arbitrary: spelled },
  fc.oneof(GENERATED.vector, GENERATED.scalar, GENERATED.range).map((node) => print(node)),
);

async function parse(base: string, query: string): Promise<unknown> {
  const { statusCode, body } = await request(`${base}/api/v1/parse_query`, {
    method: "POST",
    headers: { "content-type": "application/x-www-form-urlencoded" },
    body: new URLSearchParams({ query }).toString(),
  });
  const { data } = JSON.parse(await body.text(), withoutLaterMembers) as { data?: unknown };
  return data ?? statusCode;
}

/** Members that came after Prometheus 3.5. test/promql/newer-syntax.test.ts checks them. */
const LATER_MEMBERS = new Set(
  "anchored smoothed fillValues offsetExpr rangeExpr stepExpr".split(" "),
);

function withoutLaterMembers(name: string, value: unknown): unknown {
  return LATER_MEMBERS.has(name) ? undefined : value;
}

test("parse_query and runtimeinfo beside Prometheus", {
  skip: unlessInstalled("prometheus"),
}, async (t) => {
  await using folder = await temporaryFolder("parse-query");
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "muninn"),
    flags: [
      "-auth.multitenancy-enabled=false",
      "-query-frontend.enabled-promql-experimental-functions=all",
      "-compactor.blocks-retention-period=30d",
    ],
  });
  await using prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 60_000,
    targets: {},
    flags: ["--enable-feature=promql-experimental-functions,promql-duration-expr"],
  });
  const base = `${muninn.url}/prometheus`;

  await t.test(`parse_query, SEED=${SEED} RUNS=${RUNS}`, async () => {
    const generated = await fc.sample(EXPRESSIONS, { numRuns: RUNS, seed: SEED });
    const differences: string[] = [];
    let trees = 0;
    for (const query of new Set([
      "(1 + 2)",
      "x > bool 1",
      '"a\\xff"',
      "x[5m]",
      'x{a="\\xff"}',
      ...generated,
    ])) {
      const [ours, theirs] = await Promise.all([parse(base, query), parse(prometheus.url, query)]);
      if (typeof theirs === "object") trees++;
      if (isDeepStrictEqual(ours, theirs)) continue;
      differences.push([query, JSON.stringify(ours), JSON.stringify(theirs)].join("\n  "));
    }
    const shortest = differences.sort((a, b) => a.length - b.length).slice(0, 10);
    assert.equal(differences.length, 0, `${differences.length} differ:\n${shortest.join("\n")}`);
    assert.ok(trees > RUNS / 3, `only ${trees} expressions were valid`);
  });

  await t.test("runtimeinfo", async () => {
    const ours = (await new Api(base).get("status/runtimeinfo")) as Record<string, unknown>;
    const theirs = (await new Api(prometheus.url).get("status/runtimeinfo")) as typeof ours;
    const shape = (info: object): string[] =>
      Object.entries(info).map(([name, value]) => `${name}: ${typeof value}`);
    assert.deepEqual(shape(ours), shape(theirs));
    const { hostname, CWD } = theirs;
    const expected = { hostname, CWD, reloadConfigSuccess: true, storageRetention: "30d" };
    assert.partialDeepStrictEqual(ours, expected);
    const uptimeMs = Date.parse(String(ours["serverTime"])) - Date.parse(String(ours["startTime"]));
    assert.ok(uptimeMs > 0 && uptimeMs < 900_000, `up for ${uptimeMs} ms`);
  });
});
