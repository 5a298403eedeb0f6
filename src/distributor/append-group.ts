/** Appends some rows of a decoded push, without those that would merge series. */
import type { Clock } from "../base/clock.ts";
import type { OriginJudge } from "../rpc/calls/origins.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import type { Appender } from "../write/appender.ts";
import { renumbered, selectRows } from "../write/batch.ts";
import { appendAtFreeTimes, forClaims } from "../write/claims.ts";
import { withLaterSamples } from "../write/later-samples.ts";
import { appendInPieces, isLarge } from "../write/pieces.ts";
import type { RowGroup } from "./ha-tracker/judge-rows.ts";
import type { StandbyPush } from "./ha-tracker/standby-pushes.ts";
import { unmergedRows } from "./merges/unmerged-rows.ts";
import type { TenantCounts } from "./metrics.ts";
import type { DistributorOptions } from "./options.ts";
import type { Intake } from "./push-result.ts";

export type Appended = StandbyPush &
  Pick<Intake, "kept" | "samples"> & { readonly report: Pick<Intake["report"], "startRows"> };

export interface GroupDependencies {
  readonly clock: Clock;
  readonly appender: Appender;
  readonly origins?: OriginJudge;
  readonly countsOf: (tenant: string) => TenantCounts;
}

export function appendGroup(
  intake: Appended,
  group: RowGroup,
  options: DistributorOptions,
  deps: GroupDependencies,
): Promise<readonly RejectedSamples[]> {
  const { batch, tenant } = intake;
  if (batch.merges === undefined || deps.origins === undefined)
    return appendPaired(intake, group, options, deps);
  const { startRows } = intake.report;
  // Points with start samples stay apart even if their series are merged.
  const origins = startRows
    ? batch.merges.origins.map((origin, row) => (startRows[row] || startRows[row + 1] ? 0 : origin))
    : batch.merges.origins;
  return unmergedRows(batch, group.kept, { ...batch.merges, origins }, deps.origins).then(
    async ({ kept, rejected, skippedMarkers }) => {
      deps.countsOf(tenant).relabelDroppedSamples += skippedMarkers;
      if (kept?.length === 0) return rejected;
      return rejected.concat(await appendPaired(intake, { ...group, kept }, options, deps));
    },
  );
}

/** A flagged group has no start samples, because each replica of an HA pair stores its own. */
function appendPaired(
  intake: Appended,
  group: RowGroup,
  options: DistributorOptions,
  deps: GroupDependencies,
): Promise<readonly RejectedSamples[]> {
  const { startRows } = intake.report;
  if (!startRows?.includes(1) || group.flagged) return appendRows(intake, group, options, deps);
  const claiming = { ...deps, appender: forClaims(deps.appender) };
  return appendAtFreeTimes(intake.batch, group.kept, startRows, (batch, kept, isClaim) =>
    appendRows({ ...intake, batch }, { kept }, options, isClaim ? claiming : deps),
  );
}

function appendRows(
  intake: Appended,
  { kept, flagged }: RowGroup,
  options: DistributorOptions,
  deps: GroupDependencies,
): Promise<readonly RejectedSamples[]> {
  const { batch: whole, report, limits, budget } = intake;
  const appender = flagged
    ? withLaterSamples(deps.appender, intake, options.frameBytesMax)
    : deps.appender;
  const batch = flagged ? { ...whole, ...flagged, isFailover: true } : whole;
  if (budget === undefined && !isLarge(batch, report.counts, options)) {
    if (kept === undefined) return appender.append(batch, limits);
    return appender.append(selectRows(batch, kept), limits).then((all) => renumbered(all, kept));
  }
  const labels = (budget && batch.labels) ?? batch.labelsOf(batch.tokens.map((_, row) => row));
  return appendInPieces({ batch, limits, labels, kept, budget }, options, {
    appender,
    clock: deps.clock,
  });
}
