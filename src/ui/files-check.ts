/** Judges a file that the members have in different versions. */
import { formatDuration, formatSome } from "./format.ts";
import type { HealthCheck } from "./health-checks.ts";
import type { FileDifference } from "./views.ts";

/** As in the shipped alert. */
const ROLLOUT_MS = 15 * 60_000;
const GROUPS_SHOWN = 5;

export function filesCheck({ setting, groups, forMs }: FileDifference): HealthCheck {
  const versions = groups.slice(0, GROUPS_SHOWN).map(({ names, hasFile }, at) => {
    const which = hasFile ? (at === 0 ? "one version" : "another") : "none";
    return `${which} on ${formatSome(names, 10)}`;
  });
  const note = `${versions.join("; ")}${groups.length > GROUPS_SHOWN ? "; and more" : ""}`;
  const check = { title: setting, figure: `differs for ${formatDuration(forMs)}`, note };
  if (forMs < ROLLOUT_MS)
    return { ...check, note: `${note}. That is normal during a rollout`, tone: "good" };
  const problem = `Members differ in ${setting}: ${note}. Copy the right file to all of them`;
  return { ...check, tone: "warn", problem };
}
