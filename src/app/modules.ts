/**
 * What the program is made of and which part needs which. Parts are built and started in the order of `loadModules`
 * and stopped in reverse; `http` listens early, so that /ready and /metrics answer
 * while the ingester replays, and `traffic` is last: it lets pushes and queries in once everything runs, and
 * on the way out it is first: no new work, then the work under way, then the parts below.
 */

import { Cluster } from "../cluster/cluster.ts";
import { Rings } from "../cluster/rings.ts";
import type { Config } from "../config/config.ts";
import { Overrides } from "../config/overrides.ts";
import { missingDirectories } from "../config/path-checks.ts";
import { flagTexts, printConfig, userLimits } from "../config/print.ts";
import type { Target } from "../config/targets.ts";
import { lacksHaTracker } from "../config/warnings.ts";
import { REPLICA_VALUE } from "../distributor/ha-tracker/replica-value.ts";
import { HttpServer } from "../http/server.ts";
import { REPLICA_RING_VALUE } from "../replication/rules.ts";
import { BUILD } from "../sys/build.ts";
import type { DataDirLock } from "../sys/data-dir-lock.ts";
import { discardEmptyDirectory } from "../tsdb/data-remover.ts";
import { registerPages } from "../ui/pages.ts";
import { appenderModule } from "./appender-module.ts";
import { blocksSources } from "./blocks-pages.ts";
import { restoreLabel } from "./cluster-label.ts";
import { clusterSources, formKey } from "./cluster-pages.ts";
import { extrasWriteModules } from "./extras-modules.ts";
import { NodeHealth } from "./health/node-health.ts";
import { TenantUsage } from "./health/tenant-usage.ts";
import {
  checkClusterListenAddress,
  checkDiskListenAddress,
  checkMemberListenAddress,
  earlierPath,
  unmarkUnusedWal,
} from "./listen-address.ts";
import { type Module, moduleOf } from "./module.ts";
import { httpOptions } from "./options.ts";
import type { Parts } from "./parts.ts";
import { Rpc } from "./rpc.ts";
import { isRuleFederationOn } from "./ruler-options.ts";
import { registerRuntimeInfo } from "./runtime-info.ts";
import { sidecarModules } from "./sidecar-module.ts";
import { blockModules, bucketModules, identityModules } from "./storage-modules.ts";
import { TrafficGate } from "./traffic-gate.ts";
import { usageModule } from "./usage-module.ts";

const module = moduleOf<Parts>();

const firstModules: readonly Module<Parts>[] = [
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

  module("gate", [], ({ overview }) => ({
    part: new TrafficGate(() => overview.whyStarting()),
  })),

  ...bucketModules,

  module("cluster", ["manifest?", "bucket?"], (context, parts) => {
    const part = new Cluster(context, [REPLICA_RING_VALUE, REPLICA_VALUE]);
    return {
      part,
      start: async () => {
        await restoreLabel(context, part, parts);
        // A disk that cannot be read is the ingester's to report.
        const earlier = await earlierPath(context.config, context.machine.fileSystem).catch(
          () => undefined,
        );
        await part.start({ isUpgraded: earlier !== undefined });
      },
      stop: () => part.stop(),
      progress: () => part.progress,
    };
  }),

  module("rings", ["cluster"], (context, { cluster }) => {
    const part = new Rings(context, cluster);
    return {
      part,
      start: async () => {
        await part.start();
        try {
          checkClusterListenAddress(context.config, cluster, part);
        } catch (error) {
          part.stop();
          throw error;
        }
      },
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

const lastModules: readonly Module<Parts>[] = [
  module(
    "pages",
    [
      "http",
      "limits",
      "cluster",
      "rings",
      "rpc",
      "haTracker?",
      "bucket?",
      "bucketGate?",
      "bucketIndexes?",
      "storeGateway?",
      "compactor?",
      "queryOverview?",
      "queryApi?",
      "gate",
      "rulers?",
      "ruler?",
      "ingester?",
      "distributor?",
      "deletions?",
    ],
    (context, parts) => {
      const { config, registry, overview } = context;
      const { http, limits, cluster } = parts;
      const options = {
        ...httpOptions(config),
        build: BUILD,
        isSharding: config.queryFrontend.parallelizeShardableQueries,
        rulerFeatures: () => {
          const isOn = config.ruler.enabled && parts.rulers?.exist !== false;
          return {
            configApi: isOn && config.ruler.enableApi && config.rulerStorage.backend !== "local",
            federation: isOn && isRuleFederationOn(config),
          };
        },
        formKey: formKey(context, cluster),
      };
      const health = new NodeHealth(context, parts);
      const usage = new TenantUsage(context, parts);
      http.routes((app) => registerRuntimeInfo(app, context, limits));
      http.routes((app) =>
        registerPages(app, options, {
          ...overview,
          targets: config.target,
          registry,
          clock: context.machine.clock,
          configText: (mode) => printConfig(config, mode),
          flags: () => flagTexts(config),
          runtimeConfigText: (mode) => limits.page(mode),
          userLimits: (tenant) => userLimits(limits.forTenant(tenant), lacksHaTracker(config)),
          retention: () => ({
            defaults: config.limits,
            tenants: limits.tenants,
            localMs: parts.ingester && config.tsdb.retentionPeriodMs,
          }),
          health,
          usage,
          cluster: clusterSources(context, parts),
          blocks: blocksSources(context.machine.clock, parts),
          rules: parts.rulers && {
            rules: parts.rulers,
            tenants: () => parts.ruler?.tenants,
            onlyTenant: config.auth.multitenancyEnabled ? undefined : config.auth.noAuthTenant,
            nowMs: () => context.machine.clock.nowMs(),
          },
          cardinality: parts.queryApi && {
            ...config.auth,
            analysis: parts.queryApi,
            turns: context.machine.turns,
            gate: parts.gate.hook,
            isCluster: !cluster.isSingleProcess,
            tenants: async () => (await usage.cluster()).tenants,
          },
          queries: parts.queryOverview && {
            ...parts.queryOverview,
            nowMs: () => context.machine.clock.nowMs(),
          },
        }),
      );
      return {
        part: undefined,
        start: async () => {
          usage.start();
          await health.start();
        },
        stop: async () => {
          usage.stop();
          await health.stop();
        },
      };
    },
  ),

  module("traffic", ["http", "gate", "cluster"], (_context, { http, gate, cluster }) => ({
    part: undefined,
    start: async () => gate.open(() => cluster.refusal),
    stop: async () => {
      gate.close();
      await http.shutdown();
    },
  })),
];

/** The modules that these targets can need, in the order of their start. The code of other components is not loaded. */
export async function loadModules(targets: readonly Target[]): Promise<readonly Module<Parts>[]> {
  const loadFor = async <Code>(users: readonly Target[], load: () => Promise<Code>) =>
    targets.some((target) => target === "all" || users.includes(target)) ? await load() : undefined;
  const readers = ["querier", "query-frontend", "ruler"] as const;
  const [ingester, distributor, gateway, compactor, query, ruler] = await Promise.all([
    loadFor(["ingester"], () => import("./ingester-modules.ts")),
    loadFor(["distributor"], () => import("./distributor-modules.ts")),
    // A sidecar with a querier may need a store-gateway of its own.
    loadFor(["store-gateway", "sidecar"], () => import("./store-gateway-modules.ts")),
    loadFor(["compactor"], () => import("./compactor-modules.ts")),
    loadFor(readers, () => import("./query-modules.ts")),
    loadFor(["ruler"], () => import("./ruler-modules.ts")),
  ]);
  return [
    firstModules,
    ruler?.rulerRingModule,
    identityModules,
    usageModule,
    ingester?.ingesterModules,
    extrasWriteModules,
    distributor?.distributorRingModules,
    appenderModule,
    blockModules,
    distributor?.distributorModule,
    gateway?.storeGatewayModules,
    compactor?.compactorModules,
    sidecarModules,
    query?.queryModules,
    ruler?.rulerModules,
    query?.queryApiModules,
    ruler?.rulerApiModules,
    query?.querierRingModule,
    lastModules,
  ].flatMap((group) => group ?? []);
}

/** What each target is made of, beside what that needs. */
export const TARGETS = {
  all: [
    "ingesterRing",
    "storeGateway",
    "compactor",
    "distributor",
    "querierRing",
    "queryFrontend",
    "queryApi",
    "rulerApi",
    "pages",
    "traffic",
  ],
  distributor: ["distributor", "pages", "traffic"],
  ingester: ["ingesterRing", "pages", "traffic"],
  querier: ["querierRing", "queryApi", "pages", "traffic"],
  "query-frontend": ["queryFrontend", "queryApi", "pages", "traffic"],
  compactor: ["compactor", "pages", "traffic"],
  "store-gateway": ["storeGateway", "pages", "traffic"],
  ruler: ["rulerApi", "pages", "traffic"],
  sidecar: ["sidecar", "pages", "traffic"],
} as const satisfies Record<Config["target"][number], readonly (keyof Parts)[]>;
