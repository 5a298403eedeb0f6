/** What a member says of its process: its build, settings, health and admission. */
import { codec, list, number, numberAndText, text } from "./codec.ts";

export const MEMBER_FIELDS = {
  capabilities: list("capability_list"),
  /** The commit of its build. */
  revision: text("build_revision"),
  replicationFactor: number("replication_factor"),
  /** 0: unlimited. */
  retentionSeconds: number("retention_seconds"),
  /** A querier's concurrency. */
  querySlots: number("query_places"),
  /** A filter of the tenants' rate limits that a distributor uses. */
  usedLimits: text("used_limits"),
  /** When its process last stood still, until it has caught up: it may have missed changes of the ring. */
  stalledMs: number("stalled_ms"),
  /** It refuses pushes, as with a full disk. */
  isWalBlocked: codec<true>({ key: "wal_blocked", parse: () => true, format: String }),
  /** The error id of a limit of its own at which it has recently rejected a push. */
  reachedLimit: text("reached_limit"),
  /** How far its clock is behind, for processes that have not heard its heartbeats. */
  clockBehindMs: number("clock_behind_ms"),
  /** Until it is admitted. "renamed": others know its old name. "successor": the instance of that name may still run. */
  admission: codec<"new" | "renamed" | "successor">({
    key: "admission_as",
    parse: (value) => (value === "renamed" || value === "successor" ? value : "new"),
    format: String,
  }),
  /** The ingesters that its admission waits for, as text. */
  awaited: text("awaited_ingesters"),
  /** Seeds that have not joined since the cluster started. */
  unheardSeeds: codec<{ readonly sinceMs: number; readonly names: string }>({
    key: "unheard_seeds",
    parse: numberAndText((sinceMs, names) => ({ sinceMs, names })),
    format: ({ sinceMs, names }) => `${sinceMs} ${names}`,
  }),
};
