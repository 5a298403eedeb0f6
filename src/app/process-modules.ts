/** The modules of every target: the data directory, limits, listeners, the cluster and the traffic gate. */

import { Cluster } from "../cluster/cluster.ts";
import { Rings } from "../cluster/rings.ts";
import { Rpc } from "../cluster/rpc.ts";
import { Overrides } from "../config/overrides.ts";
import { missingDirectories } from "../config/path-checks.ts";
import { REPLICA_VALUE } from "../distributor/ha-tracker/replica-value.ts";
import { HttpServer } from "../http/server.ts";
import { REPLICA_RING_VALUE } from "../replication/rules.ts";
import { FailedPushes } from "../status/failed-pushes.ts";
import type { DataDirLock } from "../sys/data-dir-lock.ts";
import { discardEmptyDirectory } from "../tsdb/data-remover.ts";
import { restoreLabel } from "./cluster-label.ts";
import {
  checkDiskListenAddress,
  checkMemberListenAddress,
  unmarkUnusedWal,
} from "./listen-address.ts";
import { type Module, moduleOf } from "./module.ts";
import { httpOptions } from "./options.ts";
import type { Parts } from "./parts.ts";
import { bucketModules } from "./storage-modules.ts";
import { TrafficGate } from "./traffic-gate.ts";

const module = moduleOf<Parts>();

export const processModules: readonly Module<Parts>[] = [
  module("dataDir", [], ({ config, machine, overview }) => {
    // Each by itself: any of them may lie elsewhere, or inside of what another process calls its data directory.
    const directories = [config.dataDir, config.tsdb.dir, config.ingester.wal.dir];
    const locks: DataDirLock[] = [];
    let created: string[] = [];
    const release = async (hasFailed: boolean): Promise<void> => {
      if (hasFailed && locks.length === directories.length) {
        await unmarkUnusedWal(config, machine.fileSystem).catch(() => undefined);
      }
      for (const lock of locks.splice(0).reverse()) await lock.release();
      // A refused start leaves nothing behind.
      for (const path of hasFailed ? created : []) {
        await discardEmptyDirectory(machine.fileSystem, path).catch(() => undefined);
      }
    };
    return {
      part: undefined,
      start: async () => {
        // Before the locks, which would change the directories.
        await checkDiskListenAddress(config, machine.fileSystem);
        created = await missingDirectories(machine.fileSystem, directories);
        try {
          for (const path of directories) locks.push(await machine.lockDirectory(path));
        } catch (error) {
          await release(true);
          throw error;
        }
      },
      stop: () => release(overview.services().some(({ state }) => state === "failed")),
    };
  }),

  module("limits", [], ({ config, machine, registry }) => {
    const part = new Overrides(config, { ...machine, registry });
    return { part, start: () => part.start(), stop: () => part.stop() };
  }),

  module("http", [], ({ config, explicit, machine, registry }) => {
    checkMemberListenAddress(config, explicit);
    const part = new HttpServer(httpOptions(config), { ...machine, registry });
    return {
      part,
      start: async () => {
        // A sidecar has no data directory.
        await checkDiskListenAddress(config, machine.fileSystem);
        await part.listen();
      },
      // `traffic` has done so already, unless the start did not come that far.
      stop: () => part.shutdown(),
    };
  }),

  module("failedPushes", ["http"], ({ machine }, { http }) => {
    const part = new FailedPushes(machine.clock);
    http.onAnswer((request, answered) => part.count(request, answered));
    return { part };
  }),

  module("gate", [], ({ overview }) => ({
    part: new TrafficGate(() => overview.whyStarting()),
  })),

  ...bucketModules,

  module("cluster", ["limits", "http", "manifest?", "bucket?"], (context, parts) => {
    const part = new Cluster(context, [REPLICA_RING_VALUE, REPLICA_VALUE]);
    return {
      part,
      start: async () => {
        await restoreLabel(context, part, parts);
        await part.start();
        const [auth, runtime] = [parts.http.credentialsDigest, parts.limits.digest];
        const publish = (): void => part.advertise({ auth: auth.value, runtime: runtime.value });
        for (const digest of [auth, runtime]) digest.onChange(publish);
        publish();
      },
      stop: () => part.stop(),
      progress: () => part.progress,
    };
  }),

  module("rings", ["cluster"], (context, { cluster }) => {
    const part = new Rings(context, cluster);
    return {
      part,
      start: () => part.start(),
      stop: async () => part.stop(),
      progress: () => "waiting for the heartbeats of running members; this clock may be ahead",
    };
  }),

  // Listens before the ingester has replayed its log: callers are told so, and do not wait for a connection.
  module("rpc", ["cluster", "rings", "http"], (context, { cluster, rings, http }) => {
    const part = new Rpc(context, { cluster, rings, httpMetrics: http.metrics, files: http.files });
    return {
      part,
      start: () => part.start(),
      stop: () => part.stop(),
      progress: () => part.progress,
    };
  }),
];

export const trafficModule = module(
  "traffic",
  ["http", "gate", "cluster"],
  (_context, { http, gate, cluster }) => ({
    part: undefined,
    start: async () => gate.open(() => cluster.refusal),
    stop: async () => {
      gate.close();
      await http.shutdown();
    },
  }),
);
