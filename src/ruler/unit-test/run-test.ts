/** Runs one test: evaluates the rules from its start to its last `eval_time`, and checks its cases. */
import { maxOf, pushAll } from "../../base/arrays.ts";
import { OpError } from "../../base/errors.ts";
import { NotationError } from "../../promql/notation/numbers.ts";
import { durationText } from "../../promql/syntax/printer.ts";
import { quoted } from "../rules/subject.ts";
import type { RuleGroup } from "../rules/types.ts";
import { alertDifferences, sampleDifferences } from "./compare.ts";
import { InputSeries, TestError } from "./input-series.ts";
import type { ExprCase, RuleTest, TestFile } from "./test-file.ts";
import { type QuerySettings, TestStorage } from "./test-storage.ts";
import { type GroupContext, TestedGroup } from "./tested-group.ts";

export interface TestContext extends GroupContext, Omit<QuerySettings, "subqueryStepMs"> {
  readonly file: TestFile;
  readonly groups: readonly RuleGroup[];
  readonly warn: (text: string) => void;
  /** Called with all series at the end of the test. */
  readonly debug?: ((line: string) => void) | undefined;
}

/** Two years at one a minute. */
export const TEST_TIMES_MAX = 1_100_000;
/** Times by rules. */
export const TEST_EVALUATIONS_MAX = 20_000_000;

/** Runs a test and returns its failures. Each begins with its place, and may have several lines. */
export async function runTest(test: RuleTest, context: TestContext): Promise<string[]> {
  const { file, debug } = context;
  const storage = new TestStorage({ ...context, subqueryStepMs: file.evaluationIntervalMs });
  const failures: string[] = [];
  try {
    await evaluateRules(test, context, storage, failures);
    for (const one of test.exprCases) {
      const lines = checkExpr(one, test.startMs, storage, file.isFuzzy);
      pushAll(failures, failure(one, `expr ${quoted(one.expr.trim())}`, lines));
    }
  } catch (error) {
    if (!(error instanceof TestError)) throw error;
    failures.push(error.message);
  }
  if (debug !== undefined) for (const line of storage.dump()) debug(line);
  return failures;
}

async function evaluateRules(
  test: RuleTest,
  context: TestContext,
  storage: TestStorage,
  failures: string[],
): Promise<void> {
  const { evaluationIntervalMs: stepMs, groupOrder } = context.file;
  const input = new InputSeries(test, context.warn);
  const unnamed = test.alertCases.find(({ alertName }) => alertName === "");
  if (unnamed !== undefined) throw new TestError(`${unnamed.place}: alertname is missing`);
  const rank = ({ name }: RuleGroup): number => Math.max(0, groupOrder.indexOf(name));
  const groups = context.groups
    .toSorted((left, right) => rank(left) - rank(right))
    .map((group) => new TestedGroup(group, test, storage, context));
  const lastMs = maxOf(
    [...test.alertCases, ...test.exprCases, { atMs: 0 }].map(({ atMs }) => atMs),
  );
  const times = Math.floor(lastMs / stepMs) + 1;
  const rules = context.groups.reduce((sum, group) => sum + group.rules.length, 0);
  if (times > TEST_TIMES_MAX || times * rules > TEST_EVALUATIONS_MAX) {
    throw new TestError(
      `${test.place}: the test would evaluate ${rules} rules ${times} times, and the limit is ${TEST_TIMES_MAX} times and ${TEST_EVALUATIONS_MAX} evaluations; lengthen evaluation_interval, or shorten eval_time`,
    );
  }
  input.checkSize(test.startMs + lastMs);
  // A case between two evaluations sees the earlier one.
  const alertCases = Map.groupBy(test.alertCases, ({ atMs }) => atMs - (atMs % stepMs));
  for (let atMs = 0; atMs <= lastMs; atMs += stepMs) {
    input.storeUntil(test.startMs + atMs, storage);
    const errors: string[] = [];
    for (const group of groups) pushAll(errors, await group.evaluate(test.startMs + atMs));
    const [error] = failure({ place: test.place, atMs }, "evaluation", errors);
    if (error !== undefined) throw new TestError(error);
    for (const one of alertCases.get(atMs) ?? []) {
      const firing = groups.flatMap((group) => group.firing(one.alertName));
      pushAll(
        failures,
        failure(one, `alert ${quoted(one.alertName)}`, alertDifferences(one, firing)),
      );
    }
  }
}

function checkExpr(
  one: ExprCase,
  startMs: number,
  storage: TestStorage,
  isFuzzy: boolean,
): string[] {
  try {
    return sampleDifferences(one.samples, storage.query(one.expr, startMs + one.atMs), isFuzzy);
  } catch (error) {
    if (error instanceof NotationError) return [`exp_samples: ${error.message}`];
    if (error instanceof OpError) return [error.message];
    throw error;
  }
}

function failure(
  { place, atMs }: Pick<ExprCase, "place" | "atMs">,
  what: string,
  lines: readonly string[],
): string[] {
  if (lines.length === 0) return [];
  return [[`${place}: ${what} at ${durationText(atMs)}:`, ...lines].join("\n  ")];
}
