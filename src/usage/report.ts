/** Decides which metrics are unused. A metric is "unused" only if no read of it can be missing; otherwise it is "unknown". */
import { errorMessage, OpError } from "../base/errors.ts";
import { inSteps, perform, type RequestBudget, type Work } from "../base/work.ts";
import { TIME_MAX_MS, TIME_MIN_MS } from "../http/time-parameter.ts";
import { compileInSteps, compileMatcher, PatternCache } from "../model/compiled-matcher.ts";
import { METRIC_NAME } from "../model/labels.ts";
import { MatcherTests, matching } from "../model/matcher-tests.ts";
import type { Matcher } from "../model/matchers.ts";
import { selectorText } from "../promql/syntax/printer.ts";
import type { RuleGroups, RulesService } from "../query/rules-service.ts";
import type { QueryService } from "../query/service.ts";
import type { KnownUses, UsageRecorder } from "./recorder.ts";
import { readsOfRule } from "./rule-reads.ts";
import { keyOf, PRECISION_MS, readOfKey, type Use } from "./tenant-record.ts";

/** A shorter watch misses weekly reports. */
const WEEK_MS = 7 * 24 * 3_600_000;
const STEP_NAMES = 1024;
const SELECTORS_LISTED = 20;
const TEXT_LENGTH_MAX = 300;
const FAMILY_SUFFIX = /_(?:bucket|sum|count|gsum|gcount|created)$/;
const ANY_NAME: Matcher = { type: "!=", name: METRIC_NAME, value: "" };
const ALL_RULES = { type: "", files: [], groups: [], rules: [], excludeAlerts: true } as const;

export interface UsageRequest {
  readonly tenant: string;
  readonly names: readonly string[];
  /** Earlier uses do not count. Undefined: all do. */
  readonly unusedForMs: number | undefined;
  /** Judge by the time since the last gap, even if that is short. */
  readonly ignoreGap: boolean;
  readonly signal: AbortSignal;
  readonly budget?: RequestBudget | undefined;
}

export interface LastUse extends Use {
  /** The selector or the other metric of its family that was read, if not the name itself. */
  readonly through?: string;
}

export type UsageStatus = "used" | "unused" | "unknown";

export interface UsageReport {
  /** In the order of the request's names. */
  readonly metrics: readonly { readonly status: UsageStatus; readonly last: LastUse | undefined }[];
  readonly nowMs: number;
  /** No use between these two times is missing, unless there are doubts. */
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly gap: KnownUses["gap"];
  /** `ignoreGap` would remove a doubt. */
  readonly hasRecentGap: boolean;
  /** Why no metric is called unused. */
  readonly doubts: readonly string[];
  readonly warnings: readonly string[];
  /** The latest selectors that do not name one metric. */
  readonly selectors: readonly (Use & { readonly selector: string })[];
}

export interface UsageReportDependencies {
  readonly recorder: Pick<UsageRecorder, "known">;
  readonly querier: Pick<QueryService, "labelValues">;
  readonly rules: Pick<RulesService, "groups">;
}

interface SelectorUse extends Use {
  readonly matchers: readonly Matcher[];
}

export async function usageReport(
  request: UsageRequest,
  { recorder, querier, rules }: UsageReportDependencies,
): Promise<UsageReport> {
  const { tenant, names, unusedForMs, signal, budget } = request;
  const known = await recorder.known(tenant, signal);
  const { nowMs, untilMs, gap } = known;
  const doubts = [...known.doubts];
  const check = async (what: string, run: () => Promise<readonly string[]>): Promise<void> => {
    const problems = await run().catch((error: unknown) => [errorMessage(error)]);
    signal.throwIfAborted();
    for (const problem of problems) doubts.push(`cannot check ${what}: ${problem}`);
  };
  const uses = new Map(known.uses);
  await check("the rules", async () => {
    const found = await rules.groups(tenant, ALL_RULES, signal);
    await perform(addRules(uses, found, tenant, nowMs), budget);
    return found.warnings;
  });

  const counts = ({ atMs }: Use): boolean =>
    unusedForMs === undefined || atMs + PRECISION_MS >= nowMs - unusedForMs;
  const last = new Map<string, LastUse>();
  const selectors = (await perform(splitUses(uses, last), budget))
    .filter(counts)
    .sort((a, b) => b.atMs - a.atMs);
  const nameless = selectors.filter(isNameless);
  await check("selectors with a pattern for the name", async () => {
    const patterns = selectors.filter((use) => !isNameless(use));
    await perform(addPatterns(last, patterns, names), budget);
    return [];
  });
  await check("selectors without a metric name", async () => {
    const [latest] = nameless;
    if (latest === undefined) return [];
    const matcherSets = nameless.map(({ matchers }) => [...matchers, ANY_NAME]);
    const all = { startMs: TIME_MIN_MS, endMs: TIME_MAX_MS, limit: 0, noStore: true };
    const found = await querier.labelValues(tenant, METRIC_NAME, { ...all, matcherSets }, signal);
    const through = nameless.length === 1 ? textOf(latest) : "a selector without a metric name";
    const use = { atMs: latest.atMs, source: latest.source, through };
    for (const name of found.items) keepLater(last, name, use);
    return found.warnings;
  });

  const sinceMs = Math.min(nowMs, Math.max(known.startedMs, gap?.untilMs ?? 0));
  const isShort = nowMs - sinceMs < (unusedForMs ?? WEEK_MS);
  const isInGap = gap !== undefined && gap.untilMs > nowMs;
  const hasRecentGap = unusedForMs === undefined && isShort && gap !== undefined && !isInGap;
  if (isInGap || (hasRecentGap && !request.ignoreGap)) {
    doubts.push(`recent uses may be missing, because ${gap.reason}`);
  } else if (isShort && unusedForMs !== undefined) {
    doubts.push("usage has not been watched for the whole period");
  }
  const unread: UsageStatus = doubts.length === 0 ? "unused" : "unknown";
  const withFamily = await perform(lastOfFamilies(last, names), budget);
  return {
    metrics: withFamily.map((use) => ({ status: use && counts(use) ? "used" : unread, last: use })),
    nowMs,
    sinceMs,
    untilMs,
    gap,
    hasRecentGap: hasRecentGap && !request.ignoreGap,
    doubts,
    warnings:
      (unusedForMs ?? nowMs - sinceMs) < WEEK_MS
        ? ["the period is shorter than a week, so a metric that is seldom read may look unused"]
        : [],
    selectors: selectors
      .slice(0, SELECTORS_LISTED)
      .map((use) => ({ selector: textOf(use), atMs: use.atMs, source: use.source })),
  };
}

/** Rulers record stored rules too, but only at their next save. */
function* addRules(
  uses: Map<string, Use>,
  { groups }: RuleGroups,
  tenant: string,
  atMs: number,
): Work<void> {
  for (const { rules, sourceTenants } of groups) {
    if (sourceTenants.length > 0 && !sourceTenants.includes(tenant)) continue;
    for (const { type, query, labels, annotations = {} } of rules) {
      const templates = [...Object.values(labels), ...Object.values(annotations)];
      for (const read of readsOfRule(query, type === "alerting" ? templates : undefined)) {
        uses.set(keyOf(read), { atMs, source: "rule" });
      }
      yield;
    }
  }
}

/** Puts the uses of names into `last`, and returns the others. */
function* splitUses(uses: Map<string, Use>, last: Map<string, LastUse>): Work<SelectorUse[]> {
  const selectors: SelectorUse[] = [];
  let count = 0;
  for (const [key, use] of uses) {
    const read = readOfKey(key);
    if (typeof read === "string") last.set(read, use);
    else if (yield* isValid(read)) selectors.push({ ...use, matchers: read });
    if (++count % STEP_NAMES === 0) yield;
  }
  return selectors;
}

/** A remote read is recorded before its patterns are compiled. With an invalid one it read nothing. */
function* isValid(matchers: readonly Matcher[]): Work<boolean> {
  try {
    yield* compileInSteps(matchers, undefined);
    return true;
  } catch (error) {
    if (error instanceof OpError && error.code === "bad-data") return false;
    throw error;
  }
}

/** Throws if the patterns are too costly. */
function* addPatterns(
  last: Map<string, LastUse>,
  patterns: readonly SelectorUse[],
  names: readonly string[],
): Work<void> {
  const [cache, tests] = [new PatternCache(), new MatcherTests()];
  for (const pattern of patterns) {
    const use = { atMs: pattern.atMs, source: pattern.source, through: textOf(pattern) };
    let found = names;
    for (const matcher of pattern.matchers) {
      const compiled = compileMatcher(matcher, cache);
      const { literals, prefix = "" } = compiled;
      const candidates =
        literals !== undefined && found === names
          ? literals
          : found.filter((name) => name.startsWith(prefix));
      if (compiled.isCostly) tests.add(compiled, candidates.length);
      yield;
      found = (yield* matching(compiled, candidates, true)).map((i) => candidates[i] as string);
    }
    yield* inSteps(found.length, STEP_NAMES, (from, to) => {
      for (const name of found.slice(from, to)) keepLater(last, name, use);
    });
    yield;
  }
}

/** The series of a histogram or summary are of no use apart, so a read of one counts for all. */
function* lastOfFamilies(
  last: ReadonlyMap<string, LastUse>,
  names: readonly string[],
): Work<(LastUse | undefined)[]> {
  const families = new Map<string, LastUse>();
  let count = 0;
  for (const [name, { atMs, source }] of last) {
    for (const family of familiesOf(name))
      keepLater(families, family, { atMs, source, through: name });
    if (++count % STEP_NAMES === 0) yield;
  }
  const found: (LastUse | undefined)[] = [];
  for (const name of names) {
    let use = last.get(name);
    for (const other of familiesOf(name).map((family) => families.get(family))) {
      if (other !== undefined && other.atMs > (use?.atMs ?? -Infinity)) use = other;
    }
    if (found.push(use) % STEP_NAMES === 0) yield;
  }
  return found;
}

/** `retry_count` may be a part of `retry`, or itself a histogram with `retry_count_bucket`. */
function familiesOf(name: string): string[] {
  return [name, name.replace(FAMILY_SUFFIX, "")];
}

function keepLater(uses: Map<string, LastUse>, name: string, use: LastUse): void {
  if (use.atMs > (uses.get(name)?.atMs ?? -Infinity)) uses.set(name, use);
}

function isNameless({ matchers }: SelectorUse): boolean {
  return matchers.some(({ name }) => name !== METRIC_NAME);
}

/** The text of a federated selector may tell of another tenant. */
function textOf({ matchers, source }: SelectorUse): string {
  if (source === "federated") return "(hidden)";
  const text = selectorText({ metric: "", matchers }) || `{${METRIC_NAME}=~".*"}`;
  return text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX).toWellFormed()}…` : text;
}
