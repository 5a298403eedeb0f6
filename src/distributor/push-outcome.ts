import type { Refusal } from "./refusals.ts";

/** How a push ended: a value, because refusals are everyday. routes.ts turns it into an answer. */
export interface PushOutcome {
  readonly kind: PushOutcomeKind;
  readonly status: number;
  /** "" when all was stored. */
  readonly message: string;
  readonly retryAfterSeconds: number | undefined;
  /** What was thrown, for the log ("failed"). */
  readonly cause?: unknown;
  /** Of a push that was decoded and lost samples. */
  readonly refusals?: readonly Refusal[];
  readonly storedSamples?: number;
  /** Once the samples are stored, unless the format is "1.0". Absent: nothing counts as written. */
  readonly counts?: PushCounts;
}

export interface PushCounts {
  /** Floats and histograms together. What the tenant's configuration drops is in neither number. */
  readonly storedSamples: number;
  readonly refusedSamples: number;
  /** For the headers of remote write 2.0: what was accepted, which includes what relabelling and HA deduplication drop. */
  readonly written: {
    readonly samples: number;
    readonly histograms: number;
    readonly exemplars: number;
  };
}

export type PushOutcomeKind =
  /** All samples are stored. */
  | "stored"
  /** All samples come from replicas that are not elected: nothing is stored, and nothing is wrong. */
  | "deduplicated"
  /** Something in the request was wrong; the rest of it is stored. Sending it again will not help. */
  | "invalid"
  /** The tenant sends too much: nothing is stored. */
  | "rate-limited"
  /** The process protects itself: nothing is stored. */
  | "instance-limit"
  /** A standby is ahead of the backlog that its elected replica delivers: nothing is stored or discarded. */
  | "standby"
  /** Storing failed: nothing may be taken as stored. */
  | "failed";

/** Makes the outcome of a push that the sender should retry. */
export type Refuse = (
  kind: PushOutcomeKind,
  status: number,
  message: string,
  retryAttempt: string | undefined,
) => PushOutcome;

export const STORED: PushOutcome = {
  kind: "stored",
  status: 200,
  message: "",
  retryAfterSeconds: undefined,
};

/** Prometheus takes any 2xx for done. */
export const DEDUPLICATED: PushOutcome = {
  kind: "deduplicated",
  status: 202,
  message: "",
  retryAfterSeconds: undefined,
};

export function invalid(message: string, status = 400): PushOutcome {
  return { kind: "invalid", status, message, retryAfterSeconds: undefined };
}
