/** How far a tenant's senders have come, as one ingester sees it. Rule results do not count. */
export interface SenderProgress {
  /** The time of their newest sample, but no later than its arrival. */
  readonly sentMs: number;
  /** How long ago it arrived. */
  readonly idleMs: number;
  /** The expected pause before a newer one arrives. */
  readonly pauseMs: number;
  /** After a silence, how far the slowest of their queues has come. Absent if none is known to be delivering. */
  readonly backlogMs?: number | undefined;
  /** The time of the oldest sample that one sender owes while others go on. */
  readonly owedMs?: number | undefined;
}

/** Senders are silent after this many of their expected pauses. */
export const SILENT_PAUSES = 1.5;
