/** Compares what queries return with the model. Each step of a query sums up one slot. */
import { OpError } from "../../src/base/errors.ts";
import type { QueryRequest } from "../../src/query/service.ts";
import { type Slot, slotKey, type Verdict } from "./model.ts";
import type { Process } from "./process.ts";
import { valuesOf } from "./samples.ts";
import { DAY_MS, HOUR_MS, type Key, type Site, TENANT, Violation } from "./steps.ts";
import type { World } from "./world.ts";

const SUMS = "sum_over_time(m[1h])";
/** Of a downsampled float series this is the mean of a window. */
const LASTS = "last_over_time(m[1h])";

interface Point {
  readonly slot: Slot;
  readonly value: number;
}

/** By `slotKey`. Undefined: the query failed or warned. */
type Points = Map<string, Point> | undefined;

interface Matrix {
  readonly result: readonly {
    readonly metric: { readonly k: Key; readonly site?: Site };
    readonly values?: readonly [number, string][];
    readonly histograms?: readonly [number, { readonly sum: string }][];
  }[];
}

export async function checkQueries(world: World, { isAtRest = false } = {}): Promise<void> {
  const { model, life } = world;
  const resolutionMaxMs = life.isAuto ? "auto" : 0;
  const verdicts = model.verdicts("all");
  const question = {
    query: `sum_over_time(m{k!="${world.panel}"}[1h])`,
    resolutionMaxMs,
  } as const;
  if (world.isLagging) {
    // Either index is right for now. What the cache keeps of this is checked once they agree.
    await world.time.during(outcomeOf(world.server, "frontend", requestOf(world, question)));
    await listsOf(world, "frontend");
    return;
  }
  const uncached = await ask(world, "querier", question);
  const cached = await ask(world, "frontend", question);
  compareSums(world, uncached, verdicts, "uncached");
  if (cached && uncached) compareCached(cached, uncached);
  else compareSums(world, cached, verdicts, "cached");
  if (world.server.options.mayLag) await checkLists(world);
  if (world.hasHadRawRetention) {
    const lasts = await ask(world, "querier", { query: LASTS, resolutionMaxMs: 0 });
    const raw = [...(lasts ?? [])].filter(([, { slot, value }]) => value === valuesOf(slot)[2]);
    // Downsampled blocks have all histograms.
    const isFloat = ([key]: [string, unknown]): boolean => !key.includes('k="h"');
    const floats = new Map([...model.verdicts("exact")].filter(isFloat));
    if (lasts) comparePresence(new Map(raw.filter(isFloat)), floats, "exact");
  }
  // While the compactor has work, a coarse block may lack late samples.
  if (isAtRest) {
    const coarse = await ask(world, "querier", { query: SUMS, resolutionMaxMs: HOUR_MS });
    compareSums(world, coarse, verdicts, "at 1h");
  }
}

async function checkLists(world: World): Promise<void> {
  const [uncached, cached] = [await listsOf(world, "querier"), await listsOf(world, "frontend")];
  if (uncached !== undefined && cached !== undefined && cached !== uncached) {
    throw new Violation("cached lists differ from uncached", `${cached}, not ${uncached}`);
  }
}

/** The values of `k` and the series. Undefined: a request failed or warned. */
async function listsOf(world: World, whom: "querier" | "frontend"): Promise<string | undefined> {
  const { server, time, queriedRange, panel } = world;
  const service = whom === "querier" ? server.parts.querier.querier : server.parts.queryFrontend;
  const matchers = [
    { name: "__name__", type: "=", value: "m" },
    { name: "k", type: "!=", value: `${panel}` },
  ] as const;
  // Only a range with two whole days is cached.
  const startMs = queriedRange.startMs - 2 * DAY_MS;
  const query = { matcherSets: [matchers], startMs, endMs: queriedRange.endMs, limit: 0 };
  const { signal } = new AbortController();
  try {
    const values = await time.during(service.labelValues(TENANT, "k", query, signal));
    // The cache takes series from the second request on.
    if (whom === "frontend") await time.during(service.series(TENANT, query, signal));
    const series = await time.during(service.series(TENANT, query, signal));
    if (values.warnings.length + series.warnings.length > 0) return undefined;
    return `${values.items.join()} ${new TextDecoder().decode(series.body)}`;
  } catch (error) {
    if (error instanceof OpError) return undefined;
    throw error;
  }
}

function compareSums(
  { tally }: World,
  points: Points,
  verdicts: Map<string, Verdict>,
  how: string,
): void {
  if (points === undefined) return;
  comparePresence(points, verdicts, how);
  for (const verdict of verdicts.values()) tally[verdict]++;
  for (const [key, { slot, value }] of points) {
    const sum = valuesOf(slot).reduce((left, right) => left + right);
    if (Math.abs(value - sum) > 1e-6) {
      throw new Violation(`wrong value (${how})`, `${key} has the sum ${value}, not ${sum}`);
    }
  }
}

function comparePresence(points: Map<string, Point>, verdicts: Map<string, Verdict>, how: string) {
  const lost = [...verdicts].filter(([key, verdict]) => verdict === "must" && !points.has(key));
  if (lost.length > 0) {
    throw new Violation(`samples are missing (${how})`, listed(lost.map(([key]) => key)));
  }
  const back = [...points.keys()].filter((key) => (verdicts.get(key) ?? "must not") === "must not");
  if (back.length > 0) throw new Violation(`removed samples are returned (${how})`, listed(back));
}

function compareCached(cached: Map<string, Point>, uncached: Map<string, Point>): void {
  const differences = [...new Set([...cached.keys(), ...uncached.keys()])].flatMap((key) => {
    const [left, right] = [cached.get(key)?.value, uncached.get(key)?.value];
    const isSame = left !== undefined && right !== undefined && Math.abs(left - right) <= 1e-6;
    return isSame ? [] : [`${key} is ${left ?? "absent"} cached, ${right ?? "absent"} uncached`];
  });
  if (differences.length > 0) {
    throw new Violation("cached differs from uncached", listed(differences));
  }
}

function listed(lines: readonly string[]): string {
  return `${lines.slice(0, 4).join("; ")}${lines.length > 4 ? ` and ${lines.length - 4} more` : ""}`;
}

type Question = Pick<QueryRequest, "query" | "resolutionMaxMs">;

function requestOf({ queriedRange }: World, question: Question): QueryRequest {
  return {
    ...question,
    ...queriedRange,
    stepMs: HOUR_MS,
    lookbackMs: undefined,
    timeoutMs: undefined,
    limit: 0,
  };
}

async function ask(
  world: World,
  whom: "querier" | "frontend",
  question: Question,
): Promise<Points> {
  const { model, time, tally } = world;
  const outcome = await time.during(outcomeOf(world.server, whom, requestOf(world, question)));
  tally.queries++;
  if (typeof outcome !== "string") return pointsOf(outcome);
  tally.refused++;
  if (model.mayFail) return undefined;
  throw new Violation("a query failed or warned without a fault", `${whom}: ${outcome}`);
}

/** A string: the error or the warnings. */
async function outcomeOf(
  { parts }: Process,
  whom: "querier" | "frontend",
  request: QueryRequest,
): Promise<Matrix | string> {
  const service = whom === "querier" ? parts.querier.querier : parts.queryFrontend;
  try {
    const { body, warnings } = await service.query(TENANT, request, new AbortController().signal);
    return warnings.length > 0 ? warnings.join("; ") : JSON.parse(new TextDecoder().decode(body));
  } catch (error) {
    if (error instanceof OpError) return error.message;
    throw error;
  } finally {
    await parts.queryFrontend.cache?.results.written();
  }
}

function pointsOf({ result }: Matrix): Map<string, Point> {
  const points = new Map<string, Point>();
  for (const { metric, values = [], histograms = [] } of result) {
    const sums = [...values, ...histograms.map(([seconds, { sum }]) => [seconds, sum] as const)];
    for (const [seconds, text] of sums) {
      const slot = { k: metric.k, site: metric.site ?? "", hourMs: seconds * 1000 - HOUR_MS };
      points.set(slotKey(slot), { slot, value: Number(text) });
    }
  }
  return points;
}
