/** How far a tenant's senders have come, as one ingester sees it. Rule results do not count. */
export interface SenderProgress {
  /** The time of their newest sample, but no later than the last push that was stored. */
  readonly sentMs: number;
  /** How long ago that push was stored. */
  readonly idleMs: number;
}

/** A run of a tenant's pushes that one distributor has failed. */
export interface PushFailures {
  readonly firstAgoMs: number;
  readonly lastAgoMs: number;
}
