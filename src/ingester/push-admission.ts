import { OpError } from "../base/errors.ts";
import { EwmaRate } from "../base/ewma-rate.ts";
import type { Refusal } from "../kernel/host/head-kernel.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import type { IngesterInstanceLimits } from "./options.ts";
import { rejectedOf } from "./push-report.ts";
import type { PushSize } from "./push-rows.ts";

/** Longer than a scrape interval, after which the same series come again. */
const LIMIT_REMEMBERED_MS = 2 * 60_000;

/**
 * Counts the pushes under way and the samples that come in, and refuses pushes by the instance limits, which protect
 * the process: what they refuse is answered with 5xx and comes again.
 */
export class PushAdmission {
  readonly #limits: () => IngesterInstanceLimits;
  readonly #rejected: (reason: string) => void;
  readonly #rate = new EwmaRate();
  #requests = 0;
  #bytes = 0;
  #reached = { id: "", leftMs: 0 };

  /** `limits` is read at every push: the runtime file may change them. */
  constructor(limits: () => IngesterInstanceLimits, rejected: (reason: string) => void) {
    this.#limits = limits;
    this.#rejected = rejected;
  }

  get requests(): number {
    return this.#requests;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get samplesPerSecond(): number {
    return this.#rate.perSecond;
  }

  /** The error id of a limit of this ingester at which it has recently rejected a push. */
  get reachedLimit(): string | undefined {
    return this.#reached.leftMs > 0 ? this.#reached.id : undefined;
  }

  noteLimit(id: string): void {
    this.#reached = { id, leftMs: LIMIT_REMEMBERED_MS };
  }

  /** Call it with the error of any push. */
  noteFailure(error: unknown): void {
    if (!(error instanceof OpError)) return;
    if (error.code.startsWith("ingester-max-") || ["head-full", "memory-full"].includes(error.code))
      this.noteLimit(error.code);
  }

  /** Once a second. */
  tick(intervalMs: number): void {
    this.#reached.leftMs -= intervalMs;
    this.#rate.tick(intervalMs);
  }

  /** Throws if a limit is reached. `leave` with what this answers. */
  enter(size: PushSize): number {
    const refusal = this.#refusal();
    this.noteFailure(refusal);
    if (refusal !== undefined) throw refusal;
    const sizeBytes = memoryBytes(size);
    this.#requests++;
    this.#bytes += sizeBytes;
    return sizeBytes;
  }

  leave(sizeBytes: number): void {
    this.#requests--;
    this.#bytes -= sizeBytes;
  }

  stored(samples: number): void {
    this.#rate.add(samples);
  }

  /** The answer for a refusal by a head, which cannot tell the instance's series limit from the tenant's. */
  rejected(refusal: Refusal, limits: Limits, instanceSeries: number): RejectedSamples {
    const { maxSeries } = this.#limits();
    const isFull = maxSeries > 0 && instanceSeries >= maxSeries;
    if (refusal.reason !== "max-series-per-user" || !isFull) return rejectedOf(refusal, limits);
    this.#rejected("ingester_max_series");
    return { ...refusal, reason: "ingester-max-series", limit: maxSeries };
  }

  #refusal(): OpError | undefined {
    const { maxInflightPushRequests, maxInflightPushRequestsBytes, maxIngestionRate } =
      this.#limits();
    if (maxInflightPushRequests > 0 && this.#requests >= maxInflightPushRequests) {
      this.#rejected("ingester_max_inflight_push_requests");
      return new OpError(
        "ingester-max-inflight-push-requests",
        `the write request has been rejected because the ingester has ${maxInflightPushRequests} in-flight push requests (err-mimir-ingester-max-inflight-push-requests). The WAL or its disk is slow; retry, or configure -ingester.instance-limits.max-inflight-push-requests`,
      );
    }
    // The push that passes the limit is still taken: a limit below the size of one push would refuse all.
    if (maxInflightPushRequestsBytes > 0 && this.#bytes >= maxInflightPushRequestsBytes) {
      this.#rejected("ingester_max_inflight_push_requests_bytes");
      return new OpError(
        "ingester-max-inflight-push-requests-bytes",
        `the write request has been rejected because the ingester has ${this.#bytes} bytes of in-flight push requests, with a limit of ${maxInflightPushRequestsBytes} (err-mimir-ingester-max-inflight-push-requests-bytes). The WAL or its disk is slow; retry, or configure -ingester.instance-limits.max-inflight-push-requests-bytes`,
      );
    }
    if (maxIngestionRate > 0 && this.#rate.perSecond >= maxIngestionRate) {
      this.#rejected("ingester_max_ingestion_rate");
      return new OpError(
        "ingester-max-ingestion-rate",
        `the write request has been rejected because the ingester reached its limit of ${maxIngestionRate} samples per second (err-mimir-ingester-max-ingestion-rate). Retry, add ingesters, or configure -ingester.instance-limits.max-ingestion-rate`,
      );
    }
    return undefined;
  }
}

/** What the rows take in memory, give or take a few bytes. */
function memoryBytes({ seriesCount, sampleCount, labelBytes, messageBytes }: PushSize): number {
  return 20 * seriesCount + 16 * sampleCount + labelBytes + messageBytes;
}

const LOG_OVERHEAD_BYTES = 64 * 1024;
const LOG_SAMPLE_BYTES = 40;
const LOG_SERIES_BYTES = 32;
/** Ids of the most labels that a series can have. */
const LOG_LABEL_IDS_BYTES_MAX = 2 ** 20;

/** The most that a push can add to the log, which is asked before the head is touched. Throws if it can never fit. */
export function logBytes(
  { seriesCount, sampleCount, labelBytes, messageBytes, hasStarts }: PushSize,
  pendingBytesMax: number,
): number {
  // A short new label takes more for its ids than for its text.
  const idBytes = Math.min(3 * labelBytes, seriesCount * LOG_LABEL_IDS_BYTES_MAX);
  const entryBytes = labelBytes === 0 ? 0 : labelBytes + idBytes + seriesCount * LOG_SERIES_BYTES;
  // A zero is logged twice.
  const rowBytes = (hasStarts ? 3 : 1) * (sampleCount * LOG_SAMPLE_BYTES + messageBytes);
  const bytes = LOG_OVERHEAD_BYTES + rowBytes + entryBytes;
  // The log adds a frame header and the tenant's name.
  if (bytes + 1024 <= pendingBytesMax) return bytes;
  if (messageBytes > entryBytes) {
    throw new OpError(
      "push-too-large",
      `${sampleCount} samples with ${messageBytes} bytes of histograms do not fit the ${pendingBytesMax} bytes that the write-ahead log accepts in one write; send fewer samples per request`,
    );
  }
  throw new OpError(
    "push-too-large",
    `${seriesCount} series with ${labelBytes} bytes of labels and ${sampleCount} samples do not fit the ${pendingBytesMax} bytes that the write-ahead log accepts in one write; send shorter labels (see -validation.max-length-label-value)`,
  );
}
