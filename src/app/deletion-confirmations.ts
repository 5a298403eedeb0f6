/** How a compactor asks the ingesters to confirm series deletions. */
import type { Clock } from "../base/clock.ts";
import type { CompactorDependencies } from "../compactor/compactor.ts";
import {
  awaitedIngesters,
  type ConfirmationDependencies,
  confirmerOf,
} from "../replication/deletion-confirmations.ts";
import { CONFIRM_TIMEOUT_MS, DELETION_CALLS } from "../rpc/calls/deletions.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import { withinTimeout } from "../write/appender.ts";
import type { Parts } from "./parts.ts";

type Needed = Pick<Parts, "bucket" | "rings" | "rpc"> & Partial<Pick<Parts, "ingester">>;

export function deletionConfirmations(
  { bucket, rings, rpc, ingester: local }: Needed,
  clock: Clock,
): { awaited: CompactorDependencies["awaitedIngesters"]; close: () => Promise<void> } {
  const pool = poolOf(DELETION_CALLS, "ingester", rpc.clientOptions, { clock });
  pool.follow(rings.ingester);
  const timeout = { clock, remoteTimeoutMs: CONFIRM_TIMEOUT_MS };
  const deps: ConfirmationDependencies = {
    ring: rings.ingester,
    bucket: bucket.bucketFor("compactor"),
    confirm: ({ id: instanceId, address, registeredAtMs: epochMs }, tenant, ids, signal) =>
      instanceId === local?.member.instance?.id
        ? withinTimeout(
            timeout,
            confirmerOf(local.ingester.localData).confirmDeletions(tenant, ids, signal),
          )
        : pool.clientFor({ instanceId, address, epochMs }).confirmDeletions(tenant, ids, signal),
  };
  return {
    awaited: (tenant, ids, signal) => awaitedIngesters(deps, tenant, ids, signal),
    close: () => pool.close(),
  };
}
