/**
 * The one screen that says what the program is made of and which part needs which. Parts are built and started
 * from top to bottom and stopped from bottom to top; `http` listens early, so that /ready and /metrics answer
 * while the ingester replays, and `traffic` is last: it lets pushes and queries in once everything runs, and
 * on the way out it is first: no new work, then the work under way, then the parts below.
 */

import { pause } from "../base/turns.ts";
import { Cluster } from "../cluster/cluster.ts";
import { instanceId, volumeFiles } from "../cluster/ring-names.ts";
import { instanceAddress, Rings } from "../cluster/rings.ts";
import type { Config } from "../config/config.ts";
import { Overrides } from "../config/overrides.ts";
import { flagTexts, printConfig, userLimits } from "../config/print.ts";
import { Distributor } from "../distributor/distributor.ts";
import { HaTracker } from "../distributor/ha-tracker/ha-tracker.ts";
import { HA_TRACKER_DEFAULTS } from "../distributor/ha-tracker/options.ts";
import { REPLICA_VALUE } from "../distributor/ha-tracker/replica-value.ts";
import { registerOtlpRoutes } from "../distributor/otlp/routes.ts";
import { registerDistributorRoutes } from "../distributor/routes.ts";
import { HttpServer } from "../http/server.ts";
import { Ingester } from "../ingester/ingester.ts";
import { registerLifecycleRoutes } from "../ingester/lifecycle-routes.ts";
import { Lifecycler } from "../ingester/lifecycler.ts";
import { ingesterMetrics, shippingMetrics } from "../ingester/metrics.ts";
import { ReplicatedAppender } from "../replication/push/replicated-appender.ts";
import { REPLICA_RING_VALUE } from "../replication/rules.ts";
import { QuerierServer } from "../rpc/querier/server.ts";
import { BUILD } from "../sys/build.ts";
import type { DataDirLock } from "../sys/data-dir-lock.ts";
import { headChunkMetrics } from "../tsdb/head-chunks/metrics.ts";
import { walMetrics } from "../tsdb/wal/metrics.ts";
import { registerPages } from "../ui/pages.ts";
import { LocalAppender } from "../write/local-appender.ts";
import { newAppenderMetrics } from "../write/metrics.ts";
import { ObservedAppender } from "../write/observed-appender.ts";
import { backfillModule } from "./backfill-module.ts";
import { blocksSources } from "./blocks-pages.ts";
import { clusterSources, formKey } from "./cluster-pages.ts";
import { extrasStoreModule, extrasWriteModules } from "./extras-modules.ts";
import { NodeHealth } from "./health/node-health.ts";
import { TenantUsage } from "./health/tenant-usage.ts";
import { membership } from "./membership.ts";
import { type Module, moduleOf } from "./module.ts";
import { distributorOptions, httpOptions, ingesterOptions, lifecyclerOptions } from "./options.ts";
import type { Parts } from "./parts.ts";
import { queryModules } from "./query-modules.ts";
import { diskCheckModule } from "./registration-modules.ts";
import { repairModule } from "./repair-module.ts";
import { replayText } from "./replay-text.ts";
import { healthyMembers, localMetricLimit, localSeriesMax, tenantViews } from "./ring-shares.ts";
import { Rpc } from "./rpc.ts";
import { rulerApiModule, rulerRingModule } from "./ruler-modules.ts";
import { isRuleFederationOn } from "./ruler-options.ts";
import { registerRuntimeInfo } from "./runtime-info.ts";
import { sidecarModules } from "./sidecar-module.ts";
import { isFlushed, sharesBucket, statePublisher, writerRecords } from "./state-publisher.ts";
import { blockModules, bucketModules, identityModules } from "./storage-modules.ts";
import { TrafficGate } from "./traffic-gate.ts";
import { usageModule } from "./usage-module.ts";

const module = moduleOf<Parts>();

export const modules: readonly Module<Parts>[] = [
  module("dataDir", [], ({ config, machine }) => {
    // Each by itself: any of them may lie elsewhere, or inside of what another process calls its data directory.
    const directories = [config.dataDir, config.tsdb.dir, config.ingester.wal.dir];
    const locks: DataDirLock[] = [];
    const release = async (): Promise<void> => {
      for (const lock of locks.splice(0).reverse()) await lock.release();
    };
    return {
      part: undefined,
      start: async () => {
        try {
          for (const path of directories) locks.push(await machine.lockDirectory(path));
        } catch (error) {
          await release();
          throw error;
        }
      },
      stop: release,
    };
  }),

  module("limits", [], ({ config, machine, registry }) => {
    const part = new Overrides(config, { ...machine, registry });
    return { part, start: () => part.start(), stop: () => part.stop() };
  }),

  module("http", [], ({ config, machine, registry }) => {
    const part = new HttpServer(httpOptions(config), { ...machine, registry });
    return {
      part,
      start: async () => void (await part.listen()),
      // `traffic` has done so already, unless the start did not come that far.
      stop: () => part.shutdown(),
    };
  }),

  module("gate", [], ({ overview }) => ({
    part: new TrafficGate(() => overview.whyStarting()),
  })),

  ...bucketModules,

  module("cluster", [], (context) => {
    const part = new Cluster(context, [REPLICA_RING_VALUE, REPLICA_VALUE]);
    return {
      part,
      start: () => part.start(),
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
    return { part, start: () => part.start(), stop: () => part.stop() };
  }),

  rulerRingModule,

  ...identityModules,

  usageModule,

  module(
    "ingester",
    [
      "dataDir",
      "limits",
      "bucket",
      "bucketIdentity",
      "bucketHistory",
      "diskRegistration",
      "deletedTenants",
      "cluster",
      "rings",
      "rpc",
    ],
    (context, parts) => {
      const { config, machine, registry } = context;
      const { limits, bucket, bucketIdentity, bucketHistory: history, rings, rpc } = parts;
      const cuts = machine.openCutThread();
      const isSingleProcess = parts.cluster.isSingleProcess;
      const isBucketRead = (): boolean =>
        isSingleProcess || (sharesBucket(context) && bucketIdentity.isTrusted);
      const endMark = { file: volumeFiles(config).changingFile, bootId: machine.bootId };
      const part: Ingester = new Ingester(ingesterOptions(config, endMark), {
        ...machine,
        files: machine.fileSystem,
        logger: machine.logger.child({ component: "ingester" }),
        limits,
        seriesMax: (tenant) => localSeriesMax(limits.forTenant(tenant), rings.ingester, tenant),
        perMetric: (tenant) =>
          localMetricLimit(limits.forTenant(tenant), rings.ingester, tenant, config.ingester),
        ring: {
          instanceId: instanceId("ingester", config, machine.hostName),
          shard: tenantViews(rings.ingester, limits),
        },
        instanceLimits: () => limits.instanceLimits.ingester,
        metrics: ingesterMetrics(registry, () => part.gauges),
        walMetrics: walMetrics(registry),
        chunkMetrics: headChunkMetrics(registry),
        writeCut: cuts.writeCut,
        admitPush: (tenant) => lifecycler.admitPush(tenant),
        onDataLoss: async (isUploaded = false) => {
          await Promise.all([
            member.reportLoss(isUploaded && isBucketRead()),
            history.noteRemoval(),
          ]);
        },
        beforeExpiry: () => history.noteRemoval(),
        publishDropped: (dropped) => publisher.publishDropped(dropped),
        hasReplicas: !isSingleProcess && rings.ingester.view.options.replicationFactor > 1,
        wasFlushed: () => member.earlierTokens?.isFlushed === true,
        peerSamples: rings.peerSamples(limits, rpc.ingesterFor),
        deletedTenants: parts.deletedTenants,
        identity: bucketIdentity,
        trust: bucketIdentity,
        storage: {
          bucket: bucket.bucketFor("ingester"),
          metrics: shippingMetrics(registry, () => part.oldestUnshippedMs),
        },
      });
      rpc.serveIngester(part, () => lifecycler.epochMs);
      const member = rings.ingesterMember(() => isBucketRead() && isFlushed(part));
      const own = { rings, member, ingester: part, limits, isSingleProcess, bucketIdentity };
      const options = { ...lifecyclerOptions(config), sharesBucket: sharesBucket(context) };
      const publisher = statePublisher(context, { ...own, deletedTenants: parts.deletedTenants });
      const lifecycler: Lifecycler = new Lifecycler(options, {
        ...machine,
        files: machine.fileSystem,
        logger: machine.logger.child({ component: "ingester" }),
        ingester: part,
        member,
        publisher,
        bucketIdentity,
        writers: writerRecords(
          context,
          { ...own, history },
          bucket.bucketFor("ingester"),
          () => bucket.notice !== undefined,
        ),
      });
      return {
        part: { ingester: part, lifecycler, member, publisher, writeCopies: cuts.writeCopies },
        start: async () => {
          await lifecycler.enter(instanceAddress(context, "ingester", rpc.address));
          await bucketIdentity.publishAs(member, isSingleProcess || !options.sharesBucket);
          await part.start();
        },
        stop: async () => {
          await part.stop({ flush: lifecycler.needsFlush });
          await history.stop();
          await cuts.close();
        },
        discard: () => cuts.close(),
        progress: () => replayText(part.status.replay),
      };
    },
  ),

  extrasStoreModule,

  diskCheckModule,

  repairModule,

  module(
    "ingesterRing",
    ["ingester", "extrasStore", "diskCheck", "repair", "http"],
    (_context, { ingester: { lifecycler }, http }) => {
      http.routes((app) => registerLifecycleRoutes(app, lifecycler));
      return {
        part: lifecycler,
        start: () => lifecycler.ready(),
        stop: () => lifecycler.leave(),
        progress: () => lifecycler.progress,
      };
    },
  ),

  ...extrasWriteModules,

  module("distributorRing", ["rings", "rpc"], (context, { rings, rpc }) =>
    membership("distributor", rings.serviceMember("distributor"), context, rpc),
  ),

  module("haTracker", ["limits", "cluster", "rings"], ({ config, machine, registry }, parts) => {
    if (!config.distributor.haTracker.enable) return { part: undefined };
    const { limits, cluster, rings } = parts;
    const part = new HaTracker(HA_TRACKER_DEFAULTS, {
      ...machine,
      registry,
      limits,
      store: cluster.store,
      storedSinceMs: () => rings.storedSinceMs,
    });
    return { part, start: async () => part.start(), stop: async () => part.stop() };
  }),

  module(
    "appender",
    ["cluster", "rings", "rpc", "ingesterRing?", "ingester?"],
    ({ config, machine, registry }, { cluster, rings, rpc, ingester }) => {
      const { clock } = machine;
      const { remoteTimeoutMs } = config.distributor;
      const metrics = newAppenderMetrics(registry);
      const appender =
        cluster.isSingleProcess && ingester !== undefined
          ? new LocalAppender({ ingester: ingester.ingester, clock, metrics, remoteTimeoutMs })
          : new ReplicatedAppender({
              ring: rings.ingester,
              clientFor: rpc.ingesterFor,
              localId: instanceId("ingester", config, machine.hostName),
              clock,
              metrics,
              remoteTimeoutMs,
            });
      const stop = async (): Promise<void> => {
        if (appender instanceof ReplicatedAppender) appender.flush();
      };
      return { part: new ObservedAppender(appender), stop };
    },
  ),

  module(
    "distributor",
    ["http", "gate", "limits", "rings", "appender", "distributorRing", "haTracker", "extrasWriter"],
    ({ config, machine, registry }, parts) => {
      const { http, gate, limits, rings, appender, haTracker } = parts;
      const { clock } = machine;
      const options = distributorOptions(config, rings.ingester.view.options.replicationFactor);
      const part = new Distributor(options, {
        ...machine,
        logger: machine.logger.child({ component: "distributor" }),
        registry,
        limits,
        instanceLimits: () => limits.instanceLimits.distributor,
        appender,
        oldMembers: () => rings.lackingHistograms,
        extras: parts.extrasWriter,
        healthyDistributors: () => healthyMembers(rings.distributor),
        ...(haTracker === undefined ? {} : { haTracker }),
      });
      http.routes((app) => {
        app.addHook("onRequest", gate.hook);
        registerDistributorRoutes(app, part, options);
        registerOtlpRoutes(app, options, {
          distributor: part,
          limits,
          pause: () => pause(clock),
          noteGarbage: machine.noteGarbage,
        });
      });
      return { part, start: async () => part.start(), stop: async () => part.stop() };
    },
  ),

  ...blockModules,

  ...sidecarModules,

  ...queryModules,

  backfillModule,
  rulerApiModule,

  // As long as it is in the ring, frontends of other processes send queries.
  module(
    "querierRing",
    ["rings", "rpc", "querier"],
    (context, { rings, rpc, querier: { querier, reader } }) => {
      const { config, machine } = context;
      const served = new QuerierServer({ querier, reader, clock: machine.clock });
      rpc.serveQueries(served);
      const ring = membership("querier", rings.serviceMember("querier"), context, rpc);
      return {
        ...ring,
        stop: async () => {
          await ring.stop();
          await served.finish(config.server.gracefulShutdownTimeoutMs);
        },
      };
    },
  ),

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
      "bucketIdentity?",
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
            configApi: isOn && config.ruler.enableApi,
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
          userLimits: (tenant) => userLimits(limits.forTenant(tenant)),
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
            multitenancyEnabled: config.auth.multitenancyEnabled,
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

  module("traffic", ["http", "gate"], (_context, { http, gate }) => ({
    part: undefined,
    start: async () => gate.open(),
    stop: async () => {
      gate.close();
      await http.shutdown();
    },
  })),
];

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
