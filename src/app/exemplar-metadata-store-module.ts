/** The exemplars and metadata of this process's ingester. */
import { randomId } from "../base/random.ts";
import { localShare } from "../cluster/ring-shares.ts";
import { ExemplarMetadataStore } from "../ingester/exemplars-metadata/store.ts";
import { INGESTER_EXEMPLAR_CALLS } from "../rpc/calls/exemplars-metadata.ts";
import { routesOf } from "../rpc/http/call.ts";
import { moduleOf } from "./module.ts";
import { ingesterOptions } from "./options.ts";
import type { Parts } from "./parts.ts";

const module = moduleOf<Parts>();

const CHECKPOINT_BYTES = 16 * 1024 * 1024;

export const exemplarMetadataStoreModule = module(
  "exemplarMetadataStore",
  ["dataDir", "limits", "deletedTenants", "rings", "rpc", "ingester"],
  (
    { config, machine, registry },
    { limits, deletedTenants, rings, rpc, ingester: { member, publisher } },
  ) => {
    const { ingester, tsdb } = config;
    const { wal } = ingesterOptions(config);
    // With the WAL of samples, whose own loss the tokens file reveals.
    const endMark = { file: `${wal.directory}/~exemplars-end`, bootId: machine.bootId };
    const options = {
      // No tenant's name begins with "~", and 06bb0de ignores such folders.
      wal: { ...wal, endMark, directory: `${tsdb.dir}/~exemplars` },
      exemplarRetentionMs: tsdb.retentionPeriodMs,
      metadataRetentionMs: ingester.metadataRetainPeriodMs,
      exemplarsMaxBytes: ingester.maxExemplarsSizeBytes,
      metadataMaxBytes: ingester.maxMetadataSizeBytes,
      checkpointBytes: CHECKPOINT_BYTES,
    };
    const part = new ExemplarMetadataStore(options, {
      files: machine.fileSystem,
      slicer: machine.slicer,
      clock: machine.clock,
      logger: machine.logger.child({ component: "ingester" }),
      registry,
      limits,
      run: randomId(machine.random),
      deletedTenants,
      // No sample is gone, so this opens the same gap as a flushed disk.
      onDataLoss: () => member.reportLoss(true),
      onTenant: (tenant, isHeld) => publisher.noteExemplarsAndMetadata(tenant, isHeld),
      shareOf: (tenant, globalMax) =>
        localShare(globalMax, limits.forTenant(tenant), rings.ingester, tenant),
    });
    machine.memory?.watch(
      "exemplars-metadata",
      () => part.totals.exemplarBytes + part.totals.metadataBytes,
    );
    rpc.serve(routesOf(INGESTER_EXEMPLAR_CALLS, part));
    return { part, start: () => part.start(), stop: () => part.stop() };
  },
);
