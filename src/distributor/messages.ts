/**
 * What a sender is told. Each text says what is wrong and with which series, ends with Mimir's id in parentheses,
 * and names the flag where a limit can be raised: people search for exactly these. The ids and flags are the
 * contract, the words are ours.
 */

import { timeText } from "../base/time-text.ts";
import type { HaPair } from "../kernel/host/ha-pairs.ts";
import type { SeriesProblem } from "../kernel/host/intake-answer.ts";
import type { RejectCode } from "../kernel/host/intake-layout.ts";
import { isHiddenLabel } from "../model/hidden-labels.ts";
import { formatLabels, type Label, METRIC_NAME } from "../model/labels.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import { decodeSeriesLabels } from "../wire/remote-write.ts";
import { HISTOGRAM_CAUSES, type HistogramCode } from "./histogram-messages.ts";
import { requestBurst } from "./rate-limiter.ts";

/** Series in a text are cut here: a series may be megabytes. */
const SERIES_TEXT_LENGTH_MAX = 200;

export function withId(text: string, id: string): string {
  return `${text} (err-mimir-${id})`;
}

function withLimit(text: string, id: string, ...flags: readonly string[]): string {
  const named = flags.map((flag) => `-${flag}`).join(" and ");
  return `${withId(text, id)}. To adjust the related per-tenant limit, configure ${named}, or contact your service administrator.`;
}

function withInstanceLimit(text: string, id: string, flag: string): string {
  return `${withId(text, id)}. To adjust the related limit, configure -${flag}, or contact your service administrator.`;
}

function cut(text: string): string {
  return text.length <= SERIES_TEXT_LENGTH_MAX
    ? text
    : `${text.slice(0, SERIES_TEXT_LENGTH_MAX)}...`;
}

/** A hidden label is shown only if it is the `faultyName`, because then the sender has set it. */
export function seriesText(labels: readonly Label[], faultyName?: string): string {
  return cut(
    formatLabels(labels.filter(({ name }) => !isHiddenLabel(name) || name === faultyName)),
  );
}

export function problemSeriesText(problem: SeriesProblem): string {
  const labels = decodeSeriesLabels(problem.series).filter((label) => label.value !== "");
  return seriesText(labels, problem.labelName);
}

/** The metric's name in a text about its samples; the series itself when it has none. */
function problemMetricText(problem: SeriesProblem): string {
  const labels = decodeSeriesLabels(problem.series);
  return cut(labels.find((label) => label.name === METRIC_NAME)?.value ?? "");
}

/** Years far outside of what Date can say are printed as numbers. */
function timestampText(timestampMs: bigint): string {
  const time = timeText(Number(timestampMs), "");
  return time === "" ? `${timestampMs}` : `${timestampMs} (${time})`;
}

function onlyAscii(text: string): string {
  return text.replace(/[^\x20-\x7e]/g, "");
}

type ProblemText = (problem: SeriesProblem, limits: Limits) => string;

const PROBLEM_TEXTS: Readonly<Record<Exclude<RejectCode, HistogramCode>, ProblemText>> = {
  "missing-metric-name": (problem) =>
    withId(
      `received a series without a metric name, series: '${problemSeriesText(problem)}'`,
      problem.code,
    ),
  "metric-name-invalid": (problem) =>
    withId(
      `received a series with an invalid metric name: '${cut(onlyAscii(problem.labelValue))}'`,
      problem.code,
    ),
  "max-label-names-per-series": (problem, limits) =>
    withLimit(
      `received a series with ${problem.labelCount} labels, the limit is ${limits.maxLabelNamesPerSeries}, series: '${problemSeriesText(problem)}'`,
      problem.code,
      "validation.max-label-names-per-series",
    ),
  "max-label-names-per-info-series": (problem, limits) =>
    withLimit(
      `received an info series with ${problem.labelCount} labels, the limit is ${limits.maxLabelNamesPerInfoSeries}, series: '${problemSeriesText(problem)}'`,
      problem.code,
      "validation.max-label-names-per-info-series",
    ),
  "label-invalid": (problem) =>
    withId(
      `received a series with an invalid label name: '${cut(problem.labelName)}', series: '${problemSeriesText(problem)}'`,
      problem.code,
    ),
  "label-name-too-long": (problem, limits) =>
    withLimit(
      `received a series with a label name longer than ${limits.maxLabelNameLength} bytes, label: '${cut(problem.labelName)}', series: '${problemSeriesText(problem)}'`,
      problem.code,
      "validation.max-length-label-name",
    ),
  "label-value-invalid": (problem) =>
    withId(
      `received a series with a label value that is not UTF-8, label: '${cut(problem.labelName)}', series: '${problemSeriesText(problem)}'`,
      problem.code,
    ),
  "label-value-too-long": (problem, limits) =>
    withLimit(
      `received a series with a label value longer than ${limits.maxLabelValueLength} bytes, label: '${cut(problem.labelName)}', value: '${cut(problem.labelValue)}', series: '${problemSeriesText(problem)}'`,
      problem.code,
      "validation.max-length-label-value",
    ),
  "duplicate-label-names": (problem) =>
    withId(
      `received a series with the label '${cut(problem.labelName)}' more than once, series: '${problemSeriesText(problem)}'`,
      problem.code,
    ),
  "label-reserved": (problem) =>
    withId(
      `received a series with the label '${problem.labelName}', which Muninn reserves; rename it in the sender, or in metric_relabel_configs, series: '${problemSeriesText(problem)}'`,
      problem.code,
    ),
  "too-far-in-future": (problem, limits) =>
    withLimit(
      `received a sample too far in the future, timestamp: ${timestampText(problem.timestampMs)}, metric: '${problemMetricText(problem)}'`,
      problem.code,
      "validation.create-grace-period",
    ) +
    (limits.creationGracePeriodMs === 0
      ? " A grace period of 0 does not mean unlimited: it allows no sample after the present."
      : ""),
  "too-far-in-past": (problem) =>
    withLimit(
      `received a sample too far in the past, timestamp: ${timestampText(problem.timestampMs)}, metric: '${problemMetricText(problem)}'`,
      problem.code,
      "validation.past-grace-period",
    ),
  "sample-duplicate-timestamp": (problem) =>
    withId(
      `received more than one sample with the same timestamp in one series, the first of each was kept, timestamp: ${timestampText(problem.timestampMs)}, series: '${problemSeriesText(problem)}'`,
      problem.code,
    ),
  "native-histograms-disabled": (problem) =>
    withLimit(
      `received a native histogram, but the tenant does not accept them, series: '${problemSeriesText(problem)}'`,
      problem.code,
      "ingester.native-histograms-ingestion-enabled",
    ),
  "symbol-reference-invalid": (problem) => {
    const [ref, count] = problem.details;
    const cause =
      ref < 0
        ? `an odd number of label references (${count})`
        : `a reference to symbol ${ref}, but the request has ${count} symbols`;
    return withId(
      `received a series with ${cause}, series: '${problemSeriesText(problem)}'`,
      problem.code,
    );
  },
};

export function problemText(problem: SeriesProblem, limits: Limits): string {
  const { code, details } = problem;
  const [first, second] = details;
  if (!isHistogramCode(code)) return PROBLEM_TEXTS[code](problem, limits);
  const text = `received a native histogram ${HISTOGRAM_CAUSES[code](first, second)}, timestamp: ${timestampText(problem.timestampMs)}, series: '${problemSeriesText(problem)}'`;
  return code.startsWith("max-") || code.includes("not-reducible")
    ? withLimit(text, code, "validation.max-native-histogram-buckets")
    : withId(text, code);
}

function isHistogramCode(code: RejectCode): code is HistogramCode {
  return code in HISTOGRAM_CAUSES;
}

const AFTER_FAILOVER =
  " from an HA replica for ten minutes after an HA failover or a restart; if it is within the tenant's out-of-order window, send it again later or without the replica label";

/** What an ingester did not store. `series` is its first series, as text. */
export function rejectedText(rejected: RejectedSamples, tenant: string, series: string): string {
  const affected = `, timestamp: ${timestampText(BigInt(rejected.timestampMs))}, series: '${series}'`;
  const prefix = `send data to ingesters: user=${tenant}: `;
  switch (rejected.reason) {
    case "sample-out-of-order":
      return withId(
        `${prefix}a sample is older than the newest one of its series, and out-of-order samples are not accepted${rejected.isFailover ? AFTER_FAILOVER : ""}${affected}`,
        rejected.reason,
      );
    case "sample-in-deleted-range":
      return withId(`user=${tenant}: ${rejected.cause}${affected}`, rejected.reason);
    case "series-merged":
      return withId(
        `user=${tenant}: ${rejected.cause} would merge series that are sent at the same time, so only one of them is stored; keep a label that tells them apart${affected}`,
        rejected.reason,
      );
    case "sample-timestamp-too-old":
      return withId(
        `${prefix}a sample is too old to be stored${windowText(rejected.limit)}${affected}`,
        rejected.reason,
      );
    case "sample-duplicate-timestamp":
      return withId(
        `${prefix}a sample has the same timestamp as a stored sample but a different value${affected}`,
        rejected.reason,
      );
    case "max-series-per-user":
      return withLimit(
        `${prefix}the tenant has reached its limit of ${rejected.limit ?? 0} series in memory${affected}`,
        rejected.reason,
        "ingester.max-global-series-per-user",
      );
    case "max-series-per-metric":
      return withLimit(
        `${prefix}the metric has reached the per-metric series limit of ${rejected.limit ?? 0}${affected}`,
        rejected.reason,
        "ingester.max-global-series-per-metric",
      );
    case "ingester-max-series":
      return withInstanceLimit(
        `${prefix}the ingester has reached its limit of ${rejected.limit ?? 0} series in memory${affected}`,
        rejected.reason,
        "ingester.instance-limits.max-series",
      );
    case "memory-full":
      return withId(`${prefix}${rejected.memory?.text}${affected}`, rejected.reason);
  }
}

function windowText(windowMs: number | undefined): string {
  return windowMs === undefined || windowMs === 0
    ? ""
    : `, the out-of-order time window is ${windowMs / 1000}s`;
}

/** `users`: the distributors that divide the limit. */
export function requestRateText(limits: Limits, users: number): string {
  const text = withLimit(
    `the request was rejected because the tenant sends more than ${limits.requestRate} requests per second (burst ${requestBurst(limits)})`,
    "tenant-max-request-rate",
    "distributor.request-rate-limit",
    "distributor.request-burst-size",
  );
  return text + shareText(limits.requestRate, users, "distributor.request-rate-limit");
}

/** `items`: the request's samples, exemplars and metadata. */
export function ingestionRateText(
  { ingestionRate, ingestionBurstFactor }: Limits,
  {
    burst,
    items,
    users,
  }: { readonly burst: number; readonly items: number; readonly users: number },
): string {
  const rateFlag = "distributor.ingestion-rate-limit";
  const hasFactor = ingestionRate >= 0 && ingestionBurstFactor >= 1;
  const burstFlag = `distributor.ingestion-burst-${hasFactor ? "factor" : "size"}`;
  const exceeded =
    ingestionRate < 0
      ? `${burst} samples at once`
      : `${ingestionRate} samples per second across all distributors (burst ${burst})`;
  let text = withLimit(
    `the request was rejected because the tenant sends more than ${exceeded}`,
    "tenant-max-ingestion-rate",
    rateFlag,
    burstFlag,
  );
  if (ingestionRate === 0) {
    text += ` A rate of 0 does not mean unlimited: it allows nothing beyond the burst. For no limit, set -${rateFlag} to -1.`;
  }
  if (items <= burst) return text + shareText(ingestionRate, users, rateFlag);
  if (burst > 0) {
    return `${text} This request has ${items} samples and can never fit the burst: send smaller batches, or raise -${burstFlag}.`;
  }
  if (hasFactor) return text;
  return `${text} A burst of 0 does not mean unlimited: no request fits it. This one needs -${burstFlag} to be at least ${items}.`;
}

function shareText(limit: number, users: number, flag: string): string {
  if (users === 1 || limit === 0) return "";
  const share = Number((limit / users).toPrecision(6));
  return ` This distributor enforces a share of the limit, ${share} per second, because ${users} distributors divide it equally: spread the requests evenly over them, or raise -${flag}.`;
}

export function standbyText({ cluster, replica }: HaPair): string {
  return `the elected replica of the HA cluster '${cut(cluster)}' is delivering a backlog, and has not reached these samples of '${cut(replica)}'; retry, so that a failover loses nothing`;
}

export const STANDBY_MEMORY_TEXT =
  "the distributor cannot keep these samples of an HA standby until the elected replica has passed their time, because it is short of memory or is stopping; retry, so that a failover loses nothing";

export function haClustersText(clustersMax: number): string {
  return withLimit(
    `samples were rejected because the tenant has reached its limit of ${clustersMax} HA clusters (or of replicas in them), or the process has no memory for more`,
    "tenant-too-many-ha-clusters",
    "distributor.ha-tracker.max-clusters",
  );
}

export type InstanceLimitName =
  "max_ingestion_rate" | "max_inflight_push_requests" | "max_inflight_push_requests_bytes";

const INSTANCE_LIMIT_TEXTS: Readonly<Record<InstanceLimitName, string>> = {
  max_ingestion_rate: "the distributor exceeded its ingestion rate limit",
  max_inflight_push_requests: "the distributor exceeded its limit of in-flight push requests",
  max_inflight_push_requests_bytes:
    "the distributor exceeded its limit on the total size of in-flight push requests",
};

export function instanceLimitText(name: InstanceLimitName, limit: number): string {
  const dashed = name.replaceAll("_", "-");
  return withInstanceLimit(
    `the request was rejected because ${INSTANCE_LIMIT_TEXTS[name]} (limit ${limit})`,
    `distributor-${dashed}`,
    `distributor.instance-limits.${dashed}`,
  );
}

export function inflightMemoryText(limitBytes: number): string {
  return withId(
    `the request was rejected because the pushes in flight hold the ${limitBytes} bytes of memory that this process has for them: retry, or give the process more memory`,
    "push-memory",
  );
}

export function writeMessageSizeText(sizeBytes: number, limitBytes: number): string {
  return withInstanceLimit(
    `the request has ${sizeBytes} bytes when decompressed, more than the limit of ${limitBytes}`,
    "distributor-max-write-message-size",
    "distributor.max-recv-msg-size",
  );
}

export function expandedSizeText(limitBytes: number): string {
  return withInstanceLimit(
    `the request's labels have more than the limit of ${limitBytes} bytes when their symbols are resolved and extra labels are added`,
    "distributor-max-write-message-size",
    "distributor.max-recv-msg-size",
  );
}

/** `3 samples of 2 series (label-invalid), 1 sample (sample-out-of-order)`. */
export function summaryText(
  refused: readonly { readonly id: string; readonly samples: number; readonly series?: number }[],
  storedSamples: number,
): string {
  if (refused.length === 0) return `Stored: ${counted(storedSamples, "sample", "samples")}.`;
  const parts = refused.map(({ id, samples, series }) => {
    const ofSeries = series === undefined ? "" : ` of ${counted(series, "series", "series")}`;
    return `${counted(samples, "sample", "samples")}${ofSeries} (${id})`;
  });
  return `Rejected in this request: ${parts.join(", ")}; stored: ${counted(storedSamples, "sample", "samples")}.`;
}

function counted(count: number, one: string, many: string): string {
  return `${count} ${count === 1 ? one : many}`;
}
