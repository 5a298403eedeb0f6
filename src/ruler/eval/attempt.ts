/** One try at evaluating a time, and what comes of it. */

export interface Attempt {
  readonly timeMs: number;
  /** The last evaluation time that has come. */
  readonly latestMs: number;
  /** The time whose result ends a catch-up. Later than `latestMs` if that has passed meanwhile. */
  readonly presentMs?: number;
  /** Even that time had passed long before the attempt began. */
  readonly isOverdue?: boolean;
  readonly signal: AbortSignal;
  /** Asked after the transient failure of a rule that was healthy: waits, and says whether to try again. */
  readonly shouldRetry: (timeMs: number) => Promise<boolean>;
  /** Stores and queues the alerts of a time that was made up, before the next result replaces them. */
  readonly publish: () => Promise<void>;
}

/** "untried": nothing was written, so a write outage may go on. The others: storage failed the rule. */
export type Outcome = "done" | "untried" | "unreadable" | "unwritable";

/** What one attempt at a rule has come to so far. */
export interface Step {
  isHeld?: boolean;
  isRead: boolean;
  /** The result may be due to the absence of a slow input. */
  lacksInput?: true;
  samples: number;
  fetchedSeries?: number;
  readonly warnings: string[];
}
