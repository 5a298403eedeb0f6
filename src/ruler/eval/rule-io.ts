/** The queries and writes of rules, with the limits that apply to them. */

import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { FirstRuns } from "../../base/first-runs.ts";
import { QueryGate } from "../../base/query-gate.ts";
import type { DeletedIntervals } from "../../blocks/deletions/deleted-intervals.ts";
import type { KnownDeletions } from "../../blocks/deletions/known-deletions.ts";
import { isDeletionWarning } from "../../blocks/deletions/known-deletions.ts";
import { answerFor } from "../../http/errors.ts";
import { ALL_TENANTS, parseTenant } from "../../http/tenancy.ts";
import { isHiddenLabel } from "../../model/hidden-labels.ts";
import { CUSTOM_BUCKETS_SCHEMA, type Histogram } from "../../model/histogram.ts";
import { formatLabels, type Labels, labelValue, METRIC_NAME } from "../../model/labels.ts";
import type { Limits, LimitsSource } from "../../model/limits.ts";
import { newQueryStats } from "../../query/stats.ts";
import type { VectorRequest, VectorResult, VectorService } from "../../query/vector-service.ts";
import { isAboutStoredData } from "../../storage/warnings.ts";
import type { SeriesAppender, TypedSeries } from "../../write/series.ts";
import type { TenantMetrics } from "../metrics.ts";
import type { StoredGroup } from "../store/source.ts";
import { pacer } from "./pace.ts";
import { reducedTo } from "./reduce-histogram.ts";
import { FIRST_QUICK_MS } from "./rule-state.ts";

export interface Point {
  readonly labels: Labels;
  readonly value: number | Histogram | "stale";
  /** Of a stale marker: the time of the series' last sample. */
  readonly lastMs?: number;
}

export interface RuleResult extends VectorResult {
  readonly fetchedSeries: number;
}

/** All that evaluation needs from outside. */
export interface RuleIo {
  query(group: StoredGroup, request: VectorRequest, signal: AbortSignal): Promise<RuleResult>;
  /**
   * Warns if a series has a sample of this time or a later one. Rejects if a point was refused for
   * another reason; the others may be stored. Stale markers must follow the samples.
   */
  write(tenant: string, points: Iterable<Point>, timeMs: number): Promise<string[]>;
  /** What the tenant's series deletions cover. */
  deleted?(tenant: string): Promise<DeletedIntervals | undefined>;
  /** Runs one rule when it is the tenant's turn. `isQuick`: it is expected to end soon. Undefined: it has not run here. */
  inTurn<Result>(
    tenant: string,
    signal: AbortSignal,
    run: () => Promise<Result>,
    isQuick: boolean | undefined,
  ): Promise<Result>;
}

export interface LiveIoOptions {
  readonly maxConcurrent: number;
  readonly federationEnabled: boolean;
  readonly writeEnabled: boolean;
}

export interface LiveIoDependencies {
  readonly queries: VectorService;
  readonly appender: Pick<SeriesAppender, "append">;
  readonly deletions?: Pick<KnownDeletions, "of">;
  readonly limits: LimitsSource;
  readonly clock: Clock;
  readonly metrics: TenantMetrics;
}

export const FEDERATION_OFF: string =
  "source_tenants needs -ruler.tenant-federation.enabled and -tenant-federation.enabled";

const TOO_OLD_ADVICE =
  "samples that far behind the tenant's newest need a longer out_of_order_time_window";

/** Several, or one slow guest beside a busy tenant would stop all others. */
const GUEST_PLACES = 4;
/** Written together, so that a large result neither holds the thread nor is copied whole. */
const SLICE_POINTS = 1_000;

/** What the slices of one write have met so far. */
interface Written {
  readonly warnings: string[];
  refusal?: string | undefined;
  hasSamples: boolean;
}

export class LiveIo implements RuleIo {
  readonly #options: LiveIoOptions;
  readonly #deps: LiveIoDependencies;
  /**
   * Each has one place more than the one before. A rule that may be slow passes all three, one that is guessed to be quick the last
   * two, and one that has proven quick the last.
   */
  readonly #gates: readonly QueryGate[];
  /** These durations include waits for threads, so a slow one is soon forgiven. */
  readonly #firstRuns = new FirstRuns(FIRST_QUICK_MS, 2);

  constructor(options: LiveIoOptions, deps: LiveIoDependencies) {
    this.#options = options;
    this.#deps = deps;
    // A group waits with one rule at a time, so the number of groups bounds the queue.
    const unbounded = { waitingPerTenantMax: Infinity, waitingMax: Infinity };
    const places = { concurrentMax: options.maxConcurrent, ...unbounded };
    this.#gates = [0, 1, 2].map(
      (more) => new QueryGate({ ...places, guestPlaces: GUEST_PLACES + more }),
    );
  }

  async inTurn<Result>(
    tenant: string,
    signal: AbortSignal,
    run: () => Promise<Result>,
    isQuick: boolean | undefined,
  ): Promise<Result> {
    const { clock } = this.#deps;
    const isGuessed = isQuick === undefined && this.#firstRuns.areQuick(tenant) === true;
    const places: (() => void)[] = [];
    try {
      for (const gate of this.#gates.slice(isQuick ? 2 : Number(isGuessed)))
        places.unshift(await gate.enter(tenant, signal));
      const startMs = clock.monotonicMs();
      return await run().finally(() => {
        if (isQuick === undefined) this.#firstRuns.note(tenant, clock.monotonicMs() - startMs);
      });
    } finally {
      for (const leave of places) leave();
    }
  }

  async query(
    group: StoredGroup,
    request: VectorRequest,
    signal: AbortSignal,
  ): Promise<RuleResult> {
    const { queries, metrics, clock } = this.#deps;
    const user = { user: group.tenant };
    const stats = newQueryStats();
    const startMs = clock.monotonicMs();
    metrics.queries.inc(user);
    try {
      const dated = { ...request, nowMs: clock.nowMs(), owner: group.tenant };
      const result = await queries.vector(this.#sourceOf(group), dated, signal, stats);
      if (stats.fetchedSeries === 0 && !signal.aborted) metrics.emptyQueries.inc(user);
      return { ...result, fetchedSeries: stats.fetchedSeries };
    } catch (error) {
      if (!signal.aborted) metrics.failedQueries.inc({ ...user, reason: reasonOf(error) });
      throw error;
    } finally {
      if (!signal.aborted) metrics.querySeconds.inc(user, (clock.monotonicMs() - startMs) / 1000);
    }
  }

  #sourceOf({ tenant, group: { sourceTenants } }: StoredGroup): string {
    if (sourceTenants.length === 0) return tenant;
    if (!this.#options.federationEnabled) throw new OpError("execution", FEDERATION_OFF);
    const invalid = sourceTenants.find(
      (name) => name === ALL_TENANTS || parseTenant(name).kind !== "tenant",
    );
    if (invalid !== undefined) {
      throw new OpError("execution", `the source tenant ${JSON.stringify(invalid)} is invalid`);
    }
    const names = [...new Set(sourceTenants)].sort();
    // Named twice, a single source is federated too, so its series have __tenant_id__.
    return (names.length === 1 ? names.concat(names) : names).join("|");
  }

  async write(tenant: string, points: Iterable<Point>, timeMs: number): Promise<string[]> {
    if (!this.#options.writeEnabled) return [];
    const { metrics, clock } = this.#deps;
    const rest = points[Symbol.iterator]();
    const nextSlice = (): Point[] =>
      Iterator.from({ next: () => rest.next() })
        .take(SLICE_POINTS)
        .toArray();
    let slice = nextSlice();
    if (slice.length === 0) return [];
    metrics.writes.inc({ user: tenant });
    const written: Written = { warnings: [], hasSamples: false };
    try {
      for (const pace = pacer(clock); slice.length > 0; slice = nextSlice()) {
        await this.#append(tenant, await this.#withoutDeleted(tenant, slice), timeMs, written);
        if (slice.length === SLICE_POINTS) await pace();
      }
      if (written.refusal !== undefined) throw new OpError("execution", written.refusal);
      return written.warnings;
    } catch (error) {
      metrics.failedWrites.inc({ user: tenant, reason: reasonOf(error) });
      throw error;
    }
  }

  async deleted(tenant: string): Promise<DeletedIntervals | undefined> {
    return (await this.#deps.deletions?.of(tenant))?.cuts;
  }

  /** A marker after a deleted sample ends nothing, and would keep the labels of the series listed. */
  async #withoutDeleted(tenant: string, points: readonly Point[]): Promise<readonly Point[]> {
    if (points.every(({ lastMs }) => lastMs === undefined)) return points;
    const cuts = await this.deleted(tenant);
    return points.filter(
      ({ labels, lastMs }) => lastMs === undefined || !cuts?.reaches(labels, lastMs),
    );
  }

  async #append(
    tenant: string,
    points: readonly Point[],
    timestampMs: number,
    written: Written,
  ): Promise<void> {
    const limits = this.#deps.limits.forTenant(tenant);
    const series: TypedSeries[] = [];
    for (const point of points) {
      const { value, refusal } = storable(point, limits);
      if (refusal === undefined)
        series.push({ labels: point.labels, samples: [{ timestampMs, value }] });
      else if (value !== "stale") written.refusal ??= refusal;
    }
    written.hasSamples ||= series.length > 0 && series[0]?.samples[0]?.value !== "stale";
    for (const { reason, seriesIndex } of await this.#deps.appender.append(
      tenant,
      series,
      limits,
    )) {
      const { labels = [], samples = [] } = series[seriesIndex] ?? {};
      const text = `${shown(labels)} is not stored: err-mimir-${reason}`;
      // Markers come last. If the samples of their time are accepted, another writer has continued the series.
      const isMarker = samples[0]?.value === "stale";
      if (isMarker && written.hasSamples) continue;
      if (reason === "sample-timestamp-too-old")
        throw new OpError("execution", `${text}; ${TOO_OLD_ADVICE}`, { isTooOld: true });
      if (isMarker) continue;
      // Another rule writes the same series, or the last owner of the group was here first.
      const isTaken = reason === "sample-duplicate-timestamp" || reason === "sample-out-of-order";
      if (isTaken) written.warnings[0] ??= text;
      else written.refusal ??= text;
    }
  }
}

/** Returns the point's value within the tenant's limits, and why it cannot be stored, if so. */
export function storable(
  { labels, value: result }: Point,
  limits: Limits,
): { value: Point["value"]; refusal: string | undefined } {
  const value = typeof result === "object" ? withinLimit(result, limits) : result;
  const fault = labelsFault(labels, limits) ?? valueFault(value, limits);
  return { value, refusal: fault && `${shown(labels)} is not stored: ${fault}` };
}

function valueFault(value: Point["value"], limits: Limits): string | undefined {
  if (typeof value !== "object") return undefined;
  if (!limits.nativeHistogramsIngestionEnabled)
    return "native_histograms_ingestion_enabled is false";
  const buckets = value.positiveBuckets.concat(value.negativeBuckets);
  if (limits.maxNativeHistogramBuckets > 0 && buckets.length > limits.maxNativeHistogramBuckets) {
    return `its ${buckets.length} buckets exceed max_native_histogram_buckets`;
  }
  // Prometheus panics when it prints one.
  if (value.schema === CUSTOM_BUCKETS_SCHEMA && value.zeroCount !== 0)
    return "the histogram has custom bounds and a zero bucket, as after a division by zero";
  const isNegative = value.count < 0 || value.zeroCount < 0 || buckets.some((count) => count < 0);
  return isNegative ? "the histogram has a negative count" : undefined;
}

/** Reads series as the group has written them: in its own tenant, and with any replica label. */
export function queryOwn(
  io: Pick<RuleIo, "query">,
  stored: StoredGroup,
  request: VectorRequest,
  signal: AbortSignal,
): Promise<RuleResult> {
  const own = { ...stored, group: { ...stored.group, sourceTenants: [] } };
  return io.query(own, { ...request, replicaLabels: [] }, signal);
}

const ENGINE_NOTE = /^PromQL |^\d+ more \w+ annotations omitted$/;

/** The warning of storage by which the result may lack samples, if there is one. */
export function doubtOf({ mayLackSamples, warnings }: VectorResult): string | undefined {
  const isDoubt = (text: string): boolean => !ENGINE_NOTE.test(text) && !isAboutStoredData(text);
  return mayLackSamples === true ? warnings.find(isDoubt) : undefined;
}

/** Deletions are of past samples, so waiting for the bucket would only delay alerts. */
export function liveDoubtOf(result: VectorResult): string | undefined {
  return doubtOf({ ...result, warnings: result.warnings.filter((one) => !isDeletionWarning(one)) });
}

function withinLimit(histogram: Histogram, limits: Limits): Histogram {
  if (!limits.reduceNativeHistogramOverMaxBuckets) return histogram;
  return reducedTo(limits.maxNativeHistogramBuckets || Infinity, histogram);
}

function labelsFault(labels: Labels, limits: Limits): string | undefined {
  const exceeds = (size: number, limit: number): boolean => limit > 0 && size > limit;
  const isLonger = (text: string, limit: number): boolean =>
    exceeds(3 * text.length, limit) && exceeds(Buffer.byteLength(text), limit);
  // Room for the name, alertname and alertstate.
  const count = labels.length - 3;
  if (exceeds(count, limits.maxLabelNamesPerSeries)) {
    // An alert may be on an info series, and adds labels of its own.
    const isWide = /_info$|^ALERTS(?:_FOR_STATE)?$/.test(labelValue(labels, METRIC_NAME) ?? "");
    const limit = isWide ? "max_label_names_per_info_series" : "max_label_names_per_series";
    if (!isWide || exceeds(count, limits.maxLabelNamesPerInfoSeries))
      return `its ${labels.length} labels exceed ${limit}`;
  }
  for (const { name, value } of labels) {
    // `absent` takes any name from its selector. Two may become equal in UTF-8, and no block can hold that series.
    if (name === "" || !name.isWellFormed()) return "a label name is empty or not valid UTF-8";
    if (isHiddenLabel(name)) return `Muninn reserves the label ${name}`;
    if (isLonger(name, limits.maxLabelNameLength)) return "a name exceeds max_label_name_length";
    if (isLonger(value, limits.maxLabelValueLength)) {
      return `the value of ${name} exceeds max_label_value_length`;
    }
  }
  return labels.length === 0 ? "it has no labels" : undefined;
}

function shown(labels: Labels): string {
  return formatLabels(labels).slice(0, 300);
}

/** Whose fault a failure is, as Mimir's metrics say it. */
export function reasonOf(error: unknown): "user" | "operator" {
  const { status } = answerFor(error);
  return (status >= 500 && status !== 501) || status === 429 ? "operator" : "user";
}

export function isRefusedAsOld(error: unknown): boolean {
  return error instanceof OpError && error.data["isTooOld"] === true;
}

/** Whether the same evaluation may succeed later. A query that timed out would only do so again. */
export function isTransient(error: unknown): boolean {
  return error instanceof OpError && error.code !== "timeout" && reasonOf(error) === "operator";
}
