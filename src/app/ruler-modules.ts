/** The ruler of this process. */

import { isDeepStrictEqual } from "node:util";
import { ActiveQueries } from "../api/active-queries.ts";
import { queryApiMetrics } from "../api/metrics.ts";
import { QueryHistory } from "../api/query-history.ts";
import { registerApiRoutes } from "../api/routes.ts";
import { rulesRoutes } from "../api/rules-routes.ts";
import { MountRecord } from "../base/mount-record.ts";
import { perform } from "../base/work.ts";
import { openBucket, ruleBucketOptions } from "../bucket/open-bucket.ts";
import { RuleStorageCheck } from "../bucket/rule-storage-check.ts";
import { instanceAddress } from "../cluster/rings.ts";
import { refusedTenants } from "../replication/writable.ts";
import { RULE_CONFIG_CALLS, RULER_CALLS } from "../rpc/calls/ruler.ts";
import { STATUS_CALLS } from "../rpc/calls/status.ts";
import { routesOf } from "../rpc/http/call.ts";
import { poolOf } from "../rpc/http/rpc-pool.ts";
import { ConfigApi } from "../ruler/api/config-api.ts";
import { NAME_BYTES_MAX } from "../ruler/api/config-protocol.ts";
import { registerConfigRoutes, registerRulerAdminRoutes } from "../ruler/api/config-routes.ts";
import { ClusterClock, type Voters } from "../ruler/cluster-clock.ts";
import { LiveIo } from "../ruler/eval/rule-io.ts";
import { TenantMetrics } from "../ruler/metrics.ts";
import { AlertNotifier } from "../ruler/notify/notifier.ts";
import { Outages } from "../ruler/outages.ts";
import { Ruler } from "../ruler/ruler.ts";
import { RulerRing } from "../ruler/ruler-ring.ts";
import { RuleParser } from "../ruler/rules/parse-thread.ts";
import { BucketRules } from "../ruler/store/bucket-rules.ts";
import { LocalRules } from "../ruler/store/local-rules.ts";
import { StateStore } from "../ruler/store/state-store.ts";
import { UndiciPoster } from "../sys/http-poster.ts";
import { recordedRuleQueries, StoredRuleUses } from "../usage/recording.ts";
import { forRuleResults } from "../write/appender.ts";
import { SeriesAppender } from "../write/series.ts";
import { backfillModule } from "./backfill-module.ts";
import { ingesterArrivals, pastResultParts } from "./correction-parts.ts";
import { type Module, moduleOf } from "./module.ts";
import { querierOptions } from "./options.ts";
import type { Parts } from "./parts.ts";
import {
  areRulesShared,
  isRuleFederationOn,
  notifierOptions,
  rulerOptions,
} from "./ruler-options.ts";
import { senderCalls } from "./sender-progress.ts";

const module = moduleOf<Parts>();

const HOUR_MS = 3_600_000;

/**
 * Comes before the ingester. After a crash, the ring still has this ruler as ACTIVE, and the others
 * would leave it its groups while it replays the WAL.
 */
export const rulerRingModule: Module<Parts> = module(
  "rulerRing",
  ["rings", "rpc"],
  (context, { rings, rpc }) => {
    const member = rings.shardingMember("ruler");
    let entered = Promise.resolve();
    const enter = async (): Promise<void> =>
      member.enter(instanceAddress(context, "ruler", rpc.address));
    const leave = (): Promise<void> => member.leave({ unregister: true });
    const pool = poolOf(STATUS_CALLS, "member", rpc.clientOptions, {
      clock: context.machine.clock,
    });
    const voters = (): Voters => {
      const addresses = [...rings.ruler.view.members, ...rings.ingester.view.members]
        .sort((left, right) => Number(right.isAlive) - Number(left.isAlive))
        .map(({ instance }) => instance.address)
        .filter((address) => address !== member.instance?.address);
      pool.retain(new Set(addresses));
      return new Map(
        addresses.map((address) => [
          address,
          () => pool.clientFor({ instanceId: address, address }).time(),
        ]),
      );
    };
    const clock = new ClusterClock({ ...context.machine, processId: rpc.processId, voters });
    const activate = async (): Promise<void> => {
      await entered;
      await clock.pendingVote;
      await member.ready();
    };
    return {
      part: { clock, member, activate, leave },
      start: () => {
        entered = enter();
        // `activate` reports a failure, which turns only the ruler off.
        return entered.catch(() => undefined);
      },
      stop: () => leave().then(() => pool.close()),
    };
  },
);

/** Comes before the ingester, so that a member that is refused for its rule storage has no place in the ingesters' ring. */
export const ruleSourceModules: readonly Module<Parts>[] = [
  module("ruleParser", [], () => {
    const part = new RuleParser();
    return { part, stop: () => part.close() };
  }),

  module(
    "ruleSource",
    ["limits", "bucket", "bucketGate", "ruleParser", "cluster", "rings", "rulerRing"],
    (context, parts) => {
      const { config, machine } = context;
      const { limits, bucket, ruleParser } = parts;
      const { backend, local } = config.rulerStorage;
      if (backend === "local") {
        const logger = machine.logger.child({ component: "ruler" });
        const files = machine.fileSystem;
        const record = new MountRecord(local.directory, config.dataDir, { files, logger });
        return {
          part: new LocalRules(local.directory, files, limits, ruleParser, {
            logger,
            record,
            memory: machine.memory,
          }),
        };
      }
      const storage = ruleBucketOptions(config);
      const opened = openBucket(storage, limits, { ...machine, dataDir: config.dataDir }, 1);
      const counted = bucket.instrumented(opened.bucket, "ruler-storage");
      // Another installation's rules must not run here.
      const rules = isDeepStrictEqual(storage, config.storage) ? bucket.gated(counted) : counted;
      const part = new BucketRules(
        rules,
        machine.clock,
        NAME_BYTES_MAX[storage.backend],
        machine.memory,
      );
      const check = new RuleStorageCheck(context, parts, counted);
      const stop = (): Promise<void> => {
        check.stop();
        return opened.close();
      };
      return { part, start: () => check.start(), stop, discard: stop };
    },
  ),
];

export const rulerModules: readonly Module<Parts>[] = [
  module(
    "ruler",
    [
      "limits",
      "bucket",
      "deletedTenants",
      "deletions",
      "bucketIndexes",
      "cluster",
      "rings",
      "rpc",
      "appender",
      "querier",
      "ruleSource",
      "rulerRing",
      "rulerPeers",
      "metricUsage",
      "metering",
      "failedPushes",
      "ingester?",
      "compactor?",
    ],
    ({ config, explicit, machine, registry }, parts) => {
      const { limits, cluster, rings, rpc } = parts;
      const { clock } = parts.rulerRing;
      const { fileSystem, random, network: dns, memory } = machine;
      const logger = machine.logger.child({ component: "ruler" });
      const options = rulerOptions(config, machine.hostName);
      const metrics = new TenantMetrics(registry);
      const outages = new Outages(clock, options);
      parts.appender.observer = outages;
      const appender = new SeriesAppender(forRuleResults(parts.appender));
      const io = new LiveIo(
        { ...config.ruler, federationEnabled: isRuleFederationOn(config) },
        {
          queries: recordedRuleQueries(
            parts.metering.meter.metered(parts.querier.querier),
            parts.metricUsage,
            limits,
          ),
          appender,
          deletions: parts.deletions,
          limits,
          clock,
          metrics,
        },
      );
      const keptMs = Math.max(options.forOutageToleranceMs, options.maxCatchUpMs) + HOUR_MS;
      const state = new StateStore(options.id, keptMs, {
        bucket: parts.bucket.bucketFor("ruler"),
        clock,
        logger,
        memory,
        onFailure: () => metrics.stateFailures.inc(),
      });
      const http = machine.httpPoster ?? new UndiciPoster();
      const notifierParts = { clock, random, logger, dns, http, fileSystem, registry, memory };
      const notifier = new AlertNotifier(notifierOptions(config, limits, explicit), {
        ...notifierParts,
        environment: machine.environment,
      });
      const ring = new RulerRing(rings.ruler, cluster.rulerReachability);
      // A group that only this ruler can see must not be left to another.
      const isShared = areRulesShared(config, explicit);
      const alone = (): string[] => (clock.isStarting ? [] : [options.id]);
      const senders = senderCalls(parts, machine.clock);
      const { ask, close: closeArrivals } = ingesterArrivals(parts, machine);
      const past = pastResultParts({ config, machine }, parts);
      const part = new Ruler(options, {
        corrections: config.ruler.writeEnabled
          ? { ...past, ask, appender, deletions: parts.deletions }
          : undefined,
        io,
        outages,
        state,
        notifier,
        source: parts.ruleSource,
        deletedTenants: parts.deletedTenants,
        limits,
        clock,
        logger,
        metrics,
        memory,
        registry,
        liveRulers: () => (isShared ? ring.live.map(({ instance }) => instance.id) : alone()),
        progressOf: async (id, tenant) =>
          (await parts.rulerPeers.live().get(id)?.progress(tenant)) ?? [],
        ...senders.calls,
        join: parts.rulerRing.activate,
        refusedAmong: (tenants) =>
          refusedTenants(tenants, rings.ingester.view, limits, cluster.reachability?.responding()),
      });
      rpc.serve(routesOf(RULER_CALLS, part));
      const stored = new StoredRuleUses(parts.metricUsage);
      // No tenant has this name, so the work takes its own turns.
      const budget = machine.slicer?.budgetFor("", undefined);
      parts.metricUsage.beforeSave(async () =>
        perform(stored.record(part.storedGroups, clock.monotonicMs()), budget),
      );
      const stop = async (): Promise<void> => {
        // The ruler may be waiting for a vote.
        clock.stop();
        await part.stop();
        // In this order, so that no queued alert arrives after a newer one of the next owner.
        await notifier.stop();
        await parts.rulerRing.leave();
        await Promise.all([senders.close(), closeArrivals()]);
      };
      const start = async (): Promise<void> => {
        if (rpc.address !== undefined) clock.start();
        part.start();
      };
      return { part, start, stop };
    },
  ),
];

/** After `queryApi`, which serves the state of rules where there is one. */
const rulerApiModule: Module<Parts> = module(
  "rulerApi",
  [
    "http",
    "gate",
    "rpc",
    "limits",
    "deletedTenants",
    "ruleParser",
    "ruleSource",
    "ruler",
    "rulers",
    "backfill",
    "bucketGate",
    "queryApi?",
  ],
  ({ config, machine, registry }, parts) => {
    const { http, gate, limits, deletedTenants, ruleSource: source, rulers } = parts;
    const { prometheusHttpPrefix: prometheusPrefix } = config.server;
    const options = {
      enableApi: config.ruler.enableApi,
      federationEnabled: isRuleFederationOn(config),
      sourceTenantsMax: config.tenantFederation.maxTenants,
    };
    const api = new ConfigApi(options, {
      source,
      parser: parts.ruleParser,
      limits,
      deletedTenants,
      onChange: (tenant, changed) => rulers.sync(tenant, changed),
      beforeChange: () => parts.bucketGate.mustAcceptChanges(),
    });
    parts.rpc.serve(routesOf(RULE_CONFIG_CALLS, api));
    http.routes((app) => {
      registerRulerAdminRoutes(app, api, gate.hook);
      if (options.enableApi) registerConfigRoutes(app, prometheusPrefix, api, gate.hook);
      if ("queryApi" in parts) return;
      registerApiRoutes(
        app,
        { ...querierOptions(config), prometheusPrefix },
        rulesRoutes(rulers, machine.slicer),
        {
          ...machine,
          overview: { active: new ActiveQueries(machine), history: new QueryHistory() },
          metrics: queryApiMetrics(registry),
          onRequest: [gate.hook, app.requireTenant],
        },
      );
    });
    return { part: undefined };
  },
);

export const rulerApiModules: readonly Module<Parts>[] = [backfillModule, rulerApiModule];
