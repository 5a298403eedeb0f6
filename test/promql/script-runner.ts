/** Runs script commands against the engine in this process: parse, plan, select from memory, evaluate. */
import { QueryKernel } from "../../src/kernel/host/query-kernel.ts";
import { compileMatcher } from "../../src/model/compiled-matcher.ts";
import { evaluate } from "../../src/promql/engine/engine.ts";
import { resultJson } from "../../src/promql/engine/result-json.ts";
import { planQuery, type QueryPlan } from "../../src/promql/plan/plan.ts";
import type { SelectorPlan } from "../../src/promql/plan/reads.ts";
import { parseFloatGo } from "../../src/promql/syntax/go-text.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { type AnySample, mixedChunks, packedChunks } from "../testkit/encoded-series.ts";
import { type SeriesFixture, seriesSet } from "../testkit/series-set.ts";
import type {
  Command,
  EvalCommand,
  Expectation,
  LabelMap,
  ScriptSeries,
  ScriptValue,
} from "./script.ts";
import { expectedNumbers, type ShownHistogram, shownNumbers } from "./script-histograms.ts";

export interface EngineSettings {
  readonly delayedNameRemoval: boolean;
  /** Floats are stored as a lossless copy has them. */
  readonly isPacked?: boolean;
}

/** Series that `load` made, encoded when they are first selected. */
export class ScriptStorage {
  readonly #samples = new Map<
    string,
    { labels: LabelMap; samples: AnySample[]; fixture?: SeriesFixture }
  >();
  readonly #isPacked: boolean;

  constructor(isPacked = false) {
    this.#isPacked = isPacked;
  }

  load(gapMs: number, series: readonly ScriptSeries[]): void {
    // A series that comes twice in one load: the later one counts.
    const last = new Map(series.map((one) => [labelText(one.labels), one]));
    for (const [key, { labels, values }] of last) {
      const added: AnySample[] = [];
      values.forEach((value, i) => {
        if (value !== undefined) added.push([i * gapMs, value]);
      });
      if (added.length === 0) continue;
      const known = this.#samples.get(key)?.samples ?? [];
      const byTime = new Map([...known, ...added]);
      const samples = [...byTime].sort((a, b) => a[0] - b[0]);
      this.#samples.set(key, { labels, samples });
    }
  }

  select(plan: SelectorPlan): EncodedSeriesSet {
    const found: SeriesFixture[] = [];
    for (const entry of this.#samples.values()) {
      const matches = isSelected(plan, entry.labels);
      const inside = entry.samples.some(
        ([time]) => time >= plan.minTimeMs && time <= plan.maxTimeMs,
      );
      if (!matches || !inside) continue;
      entry.fixture ??= {
        labels: entry.labels,
        chunks: this.#isPacked ? packedChunks(entry.samples) : mixedChunks(entry.samples),
      };
      found.push(narrowed(entry.fixture, plan.labelsWanted));
    }
    // In the order of their labels, as blocks have them.
    const key = ({ labels }: SeriesFixture) => labelText(labels);
    return seriesSet(found.sort((a, b) => (key(a) < key(b) ? -1 : 1)));
  }
}

function isSelected({ matchers }: SelectorPlan, labels: LabelMap): boolean {
  return matchers.every((matcher) => compileMatcher(matcher).matches(labels[matcher.name] ?? ""));
}

/** What a storage may do with labelsWanted: leave everything else out. */
function narrowed(fixture: SeriesFixture, wanted: readonly string[] | undefined): SeriesFixture {
  if (wanted === undefined) return fixture;
  const labels = Object.fromEntries(
    Object.entries(fixture.labels).filter(([name]) => wanted.includes(name)),
  );
  return { ...fixture, labels };
}

export function labelText(labels: LabelMap): string {
  return JSON.stringify(
    Object.entries(labels)
      .filter(([, value]) => value !== "")
      .sort(([a], [b]) => (a < b ? -1 : 1)),
  );
}

export interface Report {
  readonly command: EvalCommand;
  /** undefined: it is as it should be. */
  readonly problem: string | undefined;
}

/** Runs commands in order and reports each eval. */
export function runScript(
  commands: readonly Command[],
  settings: EngineSettings,
  report: (report: Report) => void,
): void {
  const kernel = new QueryKernel();
  let storage = new ScriptStorage(settings.isPacked);
  for (const command of commands) {
    if (command.kind === "clear") storage = new ScriptStorage(settings.isPacked);
    else if (command.kind === "load") storage.load(command.gapMs, command.series);
    else report({ command, problem: runEval(command, storage, kernel, settings) });
  }
}

export type Question = Pick<EvalCommand, "expr" | "startMs" | "endMs" | "stepMs">;

function planned(command: Question, settings: EngineSettings): QueryPlan | Error {
  return failuresAsValues(() => {
    const expr = parseExpr(command.expr, {
      experimentalFunctions: ["all"],
    });
    const { startMs, endMs, stepMs } = command;
    const options = {
      startMs,
      endMs,
      stepMs,
      lookbackMs: 300_000,
      subqueryStepMs: 60_000,
      delayedNameRemoval: settings.delayedNameRemoval,
    };
    return planQuery(expr, options);
  });
}

function ask(
  command: Question,
  storage: ScriptStorage,
  kernel: QueryKernel,
  settings: EngineSettings,
): Answer | Error {
  const plan = planned(command, settings);
  if (plan instanceof Error) return plan;
  const sets = plan.selectors.map((selector) => storage.select(selector));
  return failuresAsValues(() => {
    const { data, warnings, infos } = evaluate(command.expr, plan, sets, kernel, {
      samplesMax: 50_000_000,
    });
    // Text that is no UTF-8 would not survive JSON.
    const shown =
      data.kind === "string"
        ? { resultType: "string", result: [0, data.value] }
        : JSON.parse(Buffer.from(resultJson(data)).toString());
    return { data: shown as Answer["data"], warnings, infos };
  });
}

function failuresAsValues<Result>(run: () => Result): Result | Error {
  try {
    return run();
  } catch (error) {
    if (error instanceof Error && error.name === "OpError") return error;
    throw error;
  }
}

function runEval(
  command: EvalCommand,
  storage: ScriptStorage,
  kernel: QueryKernel,
  settings: EngineSettings,
): string | undefined {
  const result = ask(command, storage, kernel, settings);
  const problem = answerProblem(command, result);
  const question = inRange(command, result);
  if (problem !== undefined || question === undefined) return problem;
  return rangeProblem(command, ask(question, storage, kernel, settings));
}

/** What a query answers, here or over HTTP. */
export interface Answer {
  /** As in the API's JSON. */
  readonly data:
    | { readonly resultType: "scalar" | "string"; readonly result: readonly [number, string] }
    | { readonly resultType: "vector" | "matrix"; readonly result: readonly ShownSeries[] };
  readonly warnings: readonly string[];
  readonly infos: readonly string[];
}

type Point = readonly [seconds: number, value: string | ShownHistogram];

interface ShownSeries {
  readonly metric: LabelMap;
  readonly value?: Point;
  readonly histogram?: Point;
  readonly values?: readonly Point[];
  readonly histograms?: readonly Point[];
}

export function pointsOf({ value, histogram, values = [], histograms = [] }: ShownSeries): Point[] {
  return [value, histogram, ...values, ...histograms].filter((point) => point !== undefined);
}

/** What is wrong with the answer to an eval. */
export function answerProblem(command: EvalCommand, result: Answer | Error): string | undefined {
  const fail = command.expectations.find(({ type }) => type === "fail");
  if (fail !== undefined) {
    if (!(result instanceof Error)) return "succeeded, should have failed";
    if (result.message.startsWith("not implemented")) return result.message;
    return messageProblem([result.message], fail);
  }
  if (result instanceof Error) return result.message;
  return annotationProblem(command, result) ?? resultProblem(command, result.data);
}

/** The expression of an instant query as the middle step of a range query, which must give the same; undefined where it cannot be one. */
export function inRange(command: EvalCommand, result: Answer | Error): Question | undefined {
  if (command.stepMs !== 0 || result instanceof Error) return undefined;
  if (result.data.resultType === "matrix" || result.data.resultType === "string") return undefined;
  const { expr, startMs } = command;
  // These depend on the range of the query.
  if (/\b(start|end|range|step)\(\)/.test(expr)) return undefined;
  return { expr, startMs: startMs - 60_000, endMs: startMs + 60_000, stepMs: 60_000 };
}

/** What is wrong with the answer to `inRange`. */
export function rangeProblem(command: EvalCommand, result: Answer | Error): string | undefined {
  const { startMs } = command;
  if (result instanceof Error) return `as a range query: ${result.message}`;
  if (result.data.resultType !== "matrix") return `as a range query: a ${result.data.resultType}`;
  const samples = result.data.result.flatMap((series) => {
    const value = pointsOf(series).find(([seconds]) => Math.round(seconds * 1000) === startMs);
    return value === undefined ? [] : [{ metric: series.metric, value }];
  });
  const scalar = samples[0]?.value[1];
  const data: Answer["data"] =
    command.scalar !== undefined
      ? { resultType: "scalar", result: [0, typeof scalar === "string" ? scalar : "NaN"] }
      : { resultType: "vector", result: samples };
  // The order of an instant result has no meaning in a range query.
  const problem = resultProblem({ ...command, expectations: [] }, data);
  return problem === undefined ? undefined : `as a range query: ${problem}`;
}

/** A script may leave out an annotation's position, and the figures of the monotonicity info. */
function isMatch(text: string, { message, regex }: Expectation): boolean {
  const bare = text.replace(/(, from buckets .*)? \(\d+:\d+\)$/, "").trim();
  if (message !== undefined) return message === text || message === bare;
  return regex === undefined || [text, bare].some((form) => new RegExp(regex).test(form));
}

function messageProblem(found: readonly string[], wanted: Expectation): string | undefined {
  if (found.some((text) => isMatch(text, wanted))) return undefined;
  const text = wanted.message ?? wanted.regex ?? "of any text";
  return `${wanted.type} ${text} wanted, got ${JSON.stringify(found)}`;
}

/** Every expectation needs its annotation. If a kind is expected at all, every annotation of it needs its expectation. */
function annotationProblem({ expectations }: EvalCommand, result: Answer): string | undefined {
  for (const [kind, found] of [
    ["warn", result.warnings],
    ["info", result.infos],
  ] as const) {
    const wanted = expectations.filter(({ type }) => type === kind);
    const missing = wanted.map((one) => messageProblem(found, one)).find(Boolean);
    if (missing !== undefined) return missing;
    if (!expectations.some(({ type }) => type === kind || type === `no_${kind}`)) continue;
    const others = found.filter((text) => !wanted.some((one) => isMatch(text, one)));
    if (others.length > 0) return `unexpected annotations ${JSON.stringify(others)}`;
  }
  return undefined;
}

function resultProblem(command: EvalCommand, data: Answer["data"]): string | undefined {
  switch (data.resultType) {
    case "string":
      return data.result[1] === command.string
        ? undefined
        : `string ${JSON.stringify(data.result[1])}`;
    case "scalar":
      if (command.scalar === undefined) return "a scalar, wanted series";
      return isExpected(data.result[1], command.scalar)
        ? undefined
        : `${data.result[1]}, wanted ${command.scalar}`;
    default: {
      const { startMs, stepMs } =
        command.stepMs > 0 ? command : (command.rangeVector ?? { startMs: 0, stepMs: 1 });
      const stepOf = (seconds: number): number =>
        data.resultType === "vector" ? 0 : (Math.round(seconds * 1000) - startMs) / stepMs;
      const got = data.result.map((series) => ({
        key: labelText(series.metric),
        points: new Map(pointsOf(series).map(([seconds, value]) => [stepOf(seconds), value])),
      }));
      return seriesProblem(command, got);
    }
  }
}

function seriesProblem(
  command: EvalCommand,
  got: readonly { key: string; points: ReadonlyMap<number, Point[1]> }[],
): string | undefined {
  if (command.scalar !== undefined) return "series, wanted a scalar";
  const wanted = new Map(command.series.map(({ labels, values }) => [labelText(labels), values]));
  const keys = got.map(({ key }) => key);
  if (new Set(keys).size !== keys.length) return `series twice: ${keys.join(" ")}`;
  if (command.expectations.some(({ type }) => type === "ordered")) {
    if (keys.join() !== [...wanted.keys()].join()) return `order ${keys.join(" ")}`;
  }
  for (const { key, points } of got) {
    const values = wanted.get(key);
    if (values === undefined) return `unexpected series ${key} ${JSON.stringify([...points])}`;
    const problem = pointsProblem(points, values);
    if (problem !== undefined) return `${key}: ${problem}`;
  }
  const missing = [...wanted.keys()].find((key) => !keys.includes(key));
  return missing === undefined ? undefined : `missing series ${missing}`;
}

function pointsProblem(
  points: ReadonlyMap<number, Point[1]>,
  values: readonly ScriptValue[],
): string | undefined {
  for (let i = 0; i < values.length; i++) {
    const wanted = values[i];
    const have = points.get(i);
    if (wanted === undefined && have === undefined) continue;
    if (have !== undefined && isExpected(have, wanted)) continue;
    const shown = typeof wanted === "object" ? expectedNumbers(wanted).join(" ") : wanted;
    return `point ${i} is ${JSON.stringify(have)}, wanted ${shown}`;
  }
  const more = [...points.keys()].find((step) => step >= values.length || !Number.isInteger(step));
  return more === undefined ? undefined : `unexpected point ${more}`;
}

function isExpected(have: Point[1], wanted: ScriptValue): boolean {
  if (typeof have === "string")
    return typeof wanted === "number" && almostEqual(parseFloatGo(have)!, wanted);
  if (typeof wanted !== "object") return false;
  const [numbers, expected] = [shownNumbers(have), expectedNumbers(wanted)];
  return (
    numbers.length === expected.length && numbers.every((one, i) => almostEqual(one, expected[i]!))
  );
}

/** Prometheus' own tolerance. */
function almostEqual(a: number, b: number): boolean {
  if (Object.is(a, b) || a === b || (Number.isNaN(a) && Number.isNaN(b))) return true;
  const sum = Math.abs(a) + Math.abs(b);
  const smallestNormal = 2.2250738585072014e-308;
  const difference = Math.abs(a - b);
  if (a === 0 || b === 0 || sum < smallestNormal) return difference < 1e-6 * smallestNormal;
  return difference / Math.min(sum, Number.MAX_VALUE) < 1e-6;
}
