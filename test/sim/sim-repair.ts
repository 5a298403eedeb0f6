/** Replica repair in a simulated ingester, wired as in src/app/repair-module.ts. */

import { repairOptions } from "../../src/app/repair-module.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import type { Ingester } from "../../src/ingester/ingester.ts";
import type { Context } from "../../src/process/context.ts";
import { repairMetrics } from "../../src/replication/repair/metrics.ts";
import { RepairSource } from "../../src/replication/repair/repair-source.ts";
import {
  ReplicaRepair,
  type ReplicaRepairDependencies,
} from "../../src/replication/repair/replica-repair.ts";

type Parts = Pick<
  ReplicaRepairDependencies,
  "limits" | "bucket" | "ring" | "member" | "unreachable" | "connect"
>;

export interface SimRepair {
  readonly source: RepairSource;
  readonly repair: ReplicaRepair;
}

export function simRepair(context: Context, ingester: Ingester, parts: Parts): SimRepair {
  const { machine, registry } = context;
  const options = repairOptions(context);
  const deps = { ...machine, ...parts, local: ingester.localData, files: machine.fileSystem };
  return {
    source: new RepairSource(options, deps),
    repair: new ReplicaRepair(options, {
      ...deps,
      // All tenants have the same.
      shardSizes: () => String(parts.limits.forTenant("any").ingestionTenantShardSize),
      deletedTenants: new DeletedTenants(deps),
      metrics: repairMetrics(registry),
      writeRepairedBlock: machine.openCutThread().writeRepairedBlock,
    }),
  };
}
