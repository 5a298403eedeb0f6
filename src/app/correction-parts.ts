/** Gives the ruler's corrections and backfills their access to ingesters, stored series and the bucket. */
import { join } from "node:path";
import { instanceId } from "../cluster/ring-names.ts";
import type { Context } from "../process/context.ts";
import { hasCapability } from "../replication/capabilities.ts";
import { ARRIVAL_CALLS } from "../rpc/calls/arrivals.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import { arrivalCalls } from "../ruler/corrections/ask-ingesters.ts";
import type { CorrectionDependencies } from "../ruler/corrections/corrector.ts";
import type { AskArrivals } from "../ruler/corrections/late-input.ts";
import { querierOptions } from "./options.ts";
import type { Parts } from "./parts.ts";

type Needed = Pick<Parts, "bucket" | "bucketIndexes" | "deletedTenants" | "rings" | "querier"> &
  Partial<Pick<Parts, "compactor">>;

export function pastResultParts(
  { config, machine }: Pick<Context, "config" | "machine">,
  parts: Needed,
): Omit<CorrectionDependencies, "ask" | "appender" | "deletions"> {
  const id = encodeURIComponent(instanceId("ruler", config, machine.hostName));
  return {
    directory: join(config.dataDir, `backfill-${id}`),
    evaluation: querierOptions(config),
    stored: parts.querier.querier,
    random: machine.random,
    files: machine.fileSystem,
    bucket: parts.bucket.bucketFor("ruler"),
    indexes: parts.bucketIndexes,
    deletedTenants: parts.deletedTenants,
    updateIndex: async (tenant) => await parts.compactor?.compactor.cleanNow(tenant),
    hasOldMembers: () =>
      parts.rings.all.some(({ view }) =>
        view.members.some((member) => member.isAlive && !hasCapability(member, "revisions")),
      ),
  };
}

export function ingesterArrivals(
  {
    limits,
    cluster,
    rings,
    rpc,
    ingester,
  }: Pick<Parts, "limits" | "cluster" | "rings" | "rpc"> & Partial<Pick<Parts, "ingester">>,
  { clock }: Context["machine"],
): { ask: AskArrivals; close: () => Promise<void> } {
  const pool = poolOf(ARRIVAL_CALLS, "ingester", rpc.clientOptions, { clock });
  pool.follow(rings.ingester);
  const local = cluster.isSingleProcess ? ingester?.ingester : undefined;
  const ask = arrivalCalls({
    ring: rings.ingester,
    limits,
    clock,
    clientFor: ({ instance: { id, address } }) =>
      local ?? pool.clientFor({ instanceId: id, address }),
  });
  return { ask, close: () => pool.close() };
}
