/** The pages of a process that is part of a cluster: those of which it has the part. */
import type { RingPageSource } from "../ring/ring-source.ts";
import type { HaTrackerPageSource } from "./ha-tracker-page.ts";
import type { MemberlistPageSource } from "./memberlist-source.ts";
import type { UserStatsPageSource } from "./user-stats-page.ts";

export interface ClusterSources {
  readonly rings: readonly RingPageSource[];
  readonly memberlist?: MemberlistPageSource;
  readonly haTracker?: HaTrackerPageSource;
  readonly userStats?: UserStatsPageSource;
}
