/** A cluster may mix this release with the previous one only. Members of older ones would misread its calls and lose data. */
import { OpError } from "../base/errors.ts";
import { namesText } from "../replication/state.ts";
import { type FirstHeartbeatsDependencies, startsById } from "./first-heartbeats.ts";
import { parseMeta } from "./members.ts";

const TOO_OLD = /^0\.[1-4]\./;

/** Entries alone prove nothing: those of a cluster that was stopped for the upgrade are still in the ring. */
export function refuseOldMembers({
  rings,
  processes,
}: Pick<FirstHeartbeatsDependencies, "rings" | "processes">): void {
  const running = processes();
  // Releases 0.1.0 and 0.2.0 tell gossip their role, but not their start.
  const undated = running.filter(({ meta }) => {
    const texts = parseMeta(meta);
    return "role" in texts && !("started_ms" in texts);
  });
  const startsMs = startsById(running.filter((one) => !undated.includes(one)));
  const ids = rings
    .flatMap(({ view }) => view.members.map(({ instance }) => instance))
    .filter(({ metadata }) => TOO_OLD.test(metadata["muninn"] ?? ""))
    .filter(({ id, heartbeatMs }) => heartbeatMs >= (startsMs.get(id) ?? Infinity))
    .map(({ id }) => id);
  const names = [...new Set([...undated.map(({ name }) => name), ...ids])];
  if (names.length === 0) return;
  throw new OpError(
    "member-too-old",
    `these members run a release older than 0.5.0: ${namesText(names)}. Upgrade all members to 0.5.0 first, or stop the whole cluster and start it with this release (docs/reference/older-releases.md)`,
  );
}
