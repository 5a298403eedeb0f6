/** Checks exemplars and metadata against a tenant's limits, and words the errors. */
import { compareText } from "../../base/text-order.ts";
import type { DeletedIntervals } from "../../blocks/deletions/deleted-intervals.ts";
import {
  type Exemplar,
  type MetricMetadata,
  packLabels,
  unpackLabels,
} from "../../model/exemplars-metadata.ts";
import type { Label } from "../../model/labels.ts";
import type { Limits } from "../../model/limits.ts";
import { seriesText, withId } from "../messages.ts";
import type { DiscardedItems, ExemplarMetadataRefusal, PushedExemplar } from "./sink.ts";

/** OpenMetrics' limit on the names and values of an exemplar's labels, in code points. */
export const EXEMPLAR_LABELS_LENGTH_MAX = 128;
/** Applies when `max_metadata_length` is 0 or larger: an entry has to fit in a WAL record. */
const METADATA_LENGTH_MAX = 1024 * 1024;

interface Problem {
  readonly kind: DiscardedItems["kind"];
  /** Label of `cortex_discarded_…_total`, Mimir's where it has one. */
  readonly reason: string;
  readonly text: (limits: Limits) => string;
  readonly flag?: string;
}

/** By error id. */
const PROBLEMS = {
  "exemplar-labels-too-long": {
    kind: "exemplars",
    reason: "exemplar_labels_too_long",
    text: () => `the exemplar's labels have more than ${EXEMPLAR_LABELS_LENGTH_MAX} characters`,
  },
  "exemplar-labels-invalid": {
    kind: "exemplars",
    reason: "exemplar_labels_invalid",
    text: () => "the exemplar has an empty or repeated label name",
  },
  "exemplar-timestamp-invalid": {
    kind: "exemplars",
    reason: "exemplar_timestamp_invalid",
    text: () => "the exemplar has no valid timestamp",
  },
  "exemplar-too-far-in-future": {
    kind: "exemplars",
    reason: "exemplar_too_far_in_future",
    text: () => "the exemplar's timestamp is too far in the future",
    flag: "validation.create-grace-period",
  },
  "exemplar-too-far-in-past": {
    kind: "exemplars",
    reason: "exemplar_too_old",
    text: () => "the exemplar's timestamp is too far in the past",
    flag: "validation.past-grace-period",
  },
  "exemplar-in-deleted-range": {
    kind: "exemplars",
    reason: "exemplar_in_deleted_range",
    text: () => "a series deletion hides the exemplars of this time, also after it has ended",
  },
  "max-exemplars-per-series-per-request": {
    kind: "exemplars",
    reason: "too_many_exemplars_per_series_per_request",
    text: (limits) =>
      `the series has more than ${limits.maxExemplarsPerSeriesPerRequest} exemplars in one request`,
    flag: "distributor.max-exemplars-per-series-per-request",
  },
  "metadata-missing-metric-name": {
    kind: "metadata",
    reason: "missing_metric_name",
    text: () => "the metadata has no metric name",
    flag: "validation.enforce-metadata-metric-name",
  },
  "metric-name-too-long": {
    kind: "metadata",
    reason: "metric_name_too_long",
    text: (limits) => `the metadata's metric name has more than ${lengthMax(limits)} bytes`,
    flag: "validation.max-metadata-length",
  },
  "unit-too-long": {
    kind: "metadata",
    reason: "unit_too_long",
    text: (limits) => `the metadata's unit has more than ${lengthMax(limits)} bytes`,
    flag: "validation.max-metadata-length",
  },
  "max-metadata-per-user": {
    kind: "metadata",
    reason: "per_user_metadata_limit",
    text: (limits) =>
      `the tenant's limit of ${limits.maxGlobalMetadataPerUser} metrics with metadata is reached`,
    flag: "ingester.max-global-metadata-per-user",
  },
  "max-metadata-per-metric": {
    kind: "metadata",
    reason: "per_metric_metadata_limit",
    text: (limits) =>
      `the limit of ${limits.maxGlobalMetadataPerMetric} metadata entries per metric is reached`,
    flag: "ingester.max-global-metadata-per-metric",
  },
  "ingester-max-metadata-size": {
    kind: "metadata",
    reason: "ingester_max_metadata_size",
    text: () => "an ingester has no room for more metadata",
    flag: "ingester.max-metadata-size",
  },
} as const satisfies Record<string, Problem>;

type ProblemId = keyof typeof PROBLEMS;

/** The rejected exemplars and metadata of one push. */
export class Rejections {
  readonly #found = new Map<ProblemId, { count: number; readonly example: string }>();

  add(id: ProblemId, item: Pick<Exemplar, "series"> | MetricMetadata): void {
    const known = this.#found.get(id);
    if (known !== undefined) known.count++;
    else this.#found.set(id, { count: 1, example: exampleOf(item) });
  }

  get discarded(): DiscardedItems[] {
    return Array.from(this.#found, ([id, { count }]) => {
      const { kind, reason } = PROBLEMS[id];
      return { kind, reason, count };
    });
  }

  refusals(limits: Limits): ExemplarMetadataRefusal[] {
    return Array.from(this.#found, ([id, { count, example }]) => {
      const { kind, text, flag }: Problem = PROBLEMS[id];
      const [one, many, where] =
        kind === "exemplars"
          ? ["exemplar", "exemplars", "series"]
          : ["metadata entry", "metadata entries", "metric"];
      const what = `rejected ${count} ${count === 1 ? one : many}: ${text(limits)}, ${where}: ${example}`;
      const advice = flag === undefined ? "" : ` To adjust the related limit, configure -${flag}.`;
      return { id, samples: 0, text: `${withId(what, id)}.${advice}`, example };
    });
  }
}

function exampleOf(item: Pick<Exemplar, "series"> | MetricMetadata): string {
  if ("series" in item) return seriesText(unpackLabels(item.series));
  return JSON.stringify(item.metricFamily.slice(0, 200));
}

/** Checks the exemplars of one push. */
export class ExemplarValidator {
  readonly #limits: Limits;
  readonly #nowMs: number;
  readonly #deleted: DeletedIntervals;
  readonly #rejections: Rejections;
  readonly #perSeries = new Map<string, number>();
  #last: { readonly bytes: Uint8Array; readonly series: string } | undefined;

  constructor(limits: Limits, nowMs: number, deleted: DeletedIntervals, rejections: Rejections) {
    this.#limits = limits;
    this.#nowMs = nowMs;
    this.#deleted = deleted;
    this.#rejections = rejections;
  }

  /** Undefined: it is rejected. */
  check({ seriesLabels: bytes, labels, timestampMs, value }: PushedExemplar): Exemplar | undefined {
    if (this.#last?.bytes !== bytes) {
      const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
      this.#last = { bytes, series: buffer.toString("latin1") };
    }
    const { series } = this.#last;
    const sorted = areTooLong(labels)
      ? undefined
      : labels.toSorted((a, b) => compareText(a.name, b.name));
    const problem =
      labelsProblem(sorted) ??
      this.#timeProblem(timestampMs) ??
      this.#deletionProblem(series, timestampMs) ??
      this.#count(series);
    if (problem === undefined) {
      return { series, timestampMs, value, labels: packLabels(sorted ?? []) };
    }
    this.#rejections.add(problem, { series });
    return undefined;
  }

  #timeProblem(timestampMs: number): ProblemId | undefined {
    const { creationGracePeriodMs, pastGracePeriodMs, outOfOrderTimeWindowMs } = this.#limits;
    if (timestampMs > this.#nowMs + creationGracePeriodMs) return "exemplar-too-far-in-future";
    if (timestampMs === 0 || !Number.isSafeInteger(timestampMs)) {
      return "exemplar-timestamp-invalid";
    }
    const oldestMs = this.#nowMs - pastGracePeriodMs - outOfOrderTimeWindowMs;
    return pastGracePeriodMs > 0 && timestampMs < oldestMs ? "exemplar-too-far-in-past" : undefined;
  }

  #deletionProblem(series: string, timestampMs: number): ProblemId | undefined {
    const isDeleted =
      !this.#deleted.areNone && this.#deleted.reaches(unpackLabels(series), timestampMs);
    return isDeleted ? "exemplar-in-deleted-range" : undefined;
  }

  #count(series: string): ProblemId | undefined {
    const countMax = this.#limits.maxExemplarsPerSeriesPerRequest;
    if (countMax === 0) return undefined;
    const count = (this.#perSeries.get(series) ?? 0) + 1;
    this.#perSeries.set(series, count);
    return count > countMax ? "max-exemplars-per-series-per-request" : undefined;
  }
}

function areTooLong(labels: readonly Label[]): boolean {
  if (labels.length > EXEMPLAR_LABELS_LENGTH_MAX) return true;
  let units = 0;
  for (const { name, value } of labels) units += name.length + value.length;
  if (units <= EXEMPLAR_LABELS_LENGTH_MAX) return false;
  // A code point is one or two UTF-16 units.
  if (units > 2 * EXEMPLAR_LABELS_LENGTH_MAX) return true;
  const text = labels.map(({ name, value }) => name + value).join("");
  return Array.from(text).length > EXEMPLAR_LABELS_LENGTH_MAX;
}

/** `sorted`: undefined if the labels are too long. */
function labelsProblem(sorted: readonly Label[] | undefined): ProblemId | undefined {
  if (sorted === undefined) return "exemplar-labels-too-long";
  const isInvalid = sorted.some(({ name }, at) => name === (sorted[at - 1]?.name ?? ""));
  return isInvalid ? "exemplar-labels-invalid" : undefined;
}

function lengthMax({ maxMetadataLength }: Limits): number {
  return Math.min(maxMetadataLength || Infinity, METADATA_LENGTH_MAX);
}

/** The entry itself, a copy with truncated help, or undefined if it is rejected. */
export function checkMetadata(
  entry: MetricMetadata,
  limits: Limits,
  rejections: Rejections,
): MetricMetadata | undefined {
  const bytesMax = lengthMax(limits);
  const isTooLong = (text: string): boolean =>
    3 * text.length > bytesMax && Buffer.byteLength(text) > bytesMax;
  if (entry.metricFamily === "" && limits.enforceMetadataMetricName) {
    rejections.add("metadata-missing-metric-name", entry);
  } else if (isTooLong(entry.metricFamily)) rejections.add("metric-name-too-long", entry);
  else if (isTooLong(entry.unit)) rejections.add("unit-too-long", entry);
  else if (!isTooLong(entry.help)) return entry;
  else {
    const { read } = new TextEncoder().encodeInto(entry.help, new Uint8Array(bytesMax));
    return { ...entry, help: entry.help.slice(0, read) };
  }
  return undefined;
}
