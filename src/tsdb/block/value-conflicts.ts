/** Reports the timestamps at which a merge had two different values for one series, and kept one. */
import type { Logger } from "../../base/logger.ts";

export interface ValueConflicts {
  count: number;
  /** The first of them. */
  series?: string;
  timeMs?: number;
}

export function warnOfConflicts(logger: Logger, user: string, conflicts?: ValueConflicts): void {
  if (conflicts === undefined || conflicts.count === 0) return;
  logger.warn(
    { user, ...conflicts },
    "a series had different values for one timestamp, and only one was kept: give the senders or imports that write it different labels",
  );
}
