/** A ruler in a simulated process, wired as in src/app/ruler-modules.ts. Queries run in this thread. */

import { querierOptions } from "../../src/app/options.ts";
import { rulerOptions } from "../../src/app/ruler-options.ts";
import type { Clock } from "../../src/base/clock.ts";
import { TimeSlicer } from "../../src/base/time-slicer.ts";
import type { BucketIndexes } from "../../src/blocks/bucket-indexes.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { DeletedIntervals } from "../../src/blocks/deletions/deleted-intervals.ts";
import type { Cluster } from "../../src/cluster/cluster.ts";
import type { Rings } from "../../src/cluster/rings.ts";
import type { LimitsSource } from "../../src/model/limits.ts";
import type { Bucket } from "../../src/objstore/bucket.ts";
import type { Context } from "../../src/process/context.ts";
import runQuery, { type QueryJob } from "../../src/promql/engine/worker.ts";
import { xxhashLoaded } from "../../src/promql/engine/xxhash64.ts";
import { Querier, type QuerierDependencies } from "../../src/querier/querier.ts";
import { JoinedParts } from "../../src/querier/sources/joined-parts.ts";
import { QUERIER_DEFAULTS } from "../../src/query/options.ts";
import type { RingMember } from "../../src/replication/ring-member.ts";
import { refusedTenants } from "../../src/replication/writable.ts";
import type { Member } from "../../src/ring/ring-view.ts";
import type { ArrivalReader } from "../../src/rpc/calls/arrivals.ts";
import { arrivalCalls } from "../../src/ruler/corrections/ask-ingesters.ts";
import { LiveIo } from "../../src/ruler/eval/rule-io.ts";
import { TenantMetrics } from "../../src/ruler/metrics.ts";
import type { Notification } from "../../src/ruler/notify/types.ts";
import { Outages } from "../../src/ruler/outages.ts";
import { Ruler } from "../../src/ruler/ruler.ts";
import { RulerRing } from "../../src/ruler/ruler-ring.ts";
import { BucketRules } from "../../src/ruler/store/bucket-rules.ts";
import { StateStore } from "../../src/ruler/store/state-store.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import type { Appender } from "../../src/write/appender.ts";
import { forRuleResults } from "../../src/write/appender.ts";
import { ObservedAppender } from "../../src/write/observed-appender.ts";
import { SeriesAppender } from "../../src/write/series.ts";

await xxhashLoaded;

interface Process {
  readonly cluster: Cluster;
  readonly rings: Rings;
  readonly bucket: Bucket;
}

interface Parts {
  readonly limits: LimitsSource;
  readonly indexes: BucketIndexes;
  readonly clientFor: (member: Member) => ArrivalReader;
  readonly queryable: Queryable;
  readonly appender: Appender;
  readonly notify: (alert: Notification) => void;
}

const PROGRESS_KEPT_MS = 7_200_000;

export class SimRuler {
  readonly ruler: Ruler;
  readonly ring: RulerRing;
  readonly clock: Clock;
  readonly queries: Querier;
  readonly #member: RingMember;

  constructor(
    { config, machine, registry }: Context,
    { cluster, rings, bucket }: Process,
    parts: Parts,
  ) {
    const { limits, indexes, clientFor } = parts;
    const { clock, logger } = machine;
    const queryable = new JoinedParts(parts.queryable, clock);
    const threads = { runWithin: async (_turn: string, job: QueryJob) => runQuery(job) };
    // The queries of rules use neither the queue nor the metrics.
    const deps = { queryable, threads, limits, clock, slicer: new TimeSlicer(clock) };
    const queries = new Querier(
      { ...QUERIER_DEFAULTS, ...querierOptions(config) },
      deps as unknown as QuerierDependencies,
    );
    const options = rulerOptions(config, machine.hostName);
    const shared = { limits, bucket, clock, logger, metrics: new TenantMetrics(registry) };
    const outages = new Outages(clock, options);
    const observed = new ObservedAppender(parts.appender);
    observed.observer = outages;
    const appender = new SeriesAppender(forRuleResults(observed));
    const deletedTenants = new DeletedTenants(shared);
    this.clock = clock;
    this.queries = queries;
    this.#member = rings.shardingMember("ruler");
    this.ring = new RulerRing(rings.ruler, cluster.rulerReachability);
    this.ruler = new Ruler(options, {
      ...shared,
      registry,
      outages,
      io: new LiveIo(config.ruler, {
        ...shared,
        queries,
        appender,
      }),
      state: new StateStore(options.id, PROGRESS_KEPT_MS, { ...shared, onFailure: () => {} }),
      notifier: {
        send: (_tenant, alerts) => {
          for (const alert of alerts) parts.notify(alert);
        },
        alertmanagers: async () => ({ urls: [], warnings: [] }),
        removeTenant: async () => {},
        stop: async () => {},
      },
      source: new BucketRules(bucket, clock, 300),
      deletedTenants,
      corrections: {
        ask: arrivalCalls({ ring: rings.ingester, limits, clock, clientFor }),
        stored: queries,
        appender,
        evaluation: querierOptions(config),
        directory: "data/backfill",
        files: machine.fileSystem,
        random: machine.random,
        bucket,
        indexes,
        deletedTenants,
        deletions: { of: async () => ({ cuts: new DeletedIntervals([]), version: "" }) },
        updateIndex: async () => {},
        hasOldMembers: () => false,
      },
      liveRulers: () => this.ring.live.map(({ instance }) => instance.id),
      progressOf: () => Promise.reject(new Error("no group of the model reads another")),
      senderProgress: () => [],
      pushFailures: () => [],
      join: () => this.#member.ready(),
      refusedAmong: (tenants) =>
        refusedTenants(tenants, rings.ingester.view, limits, cluster.reachability?.responding()),
    });
  }

  /** Before the ingester starts. */
  enter(address: string): Promise<void> {
    return this.#member.enter(address);
  }

  async stop(): Promise<void> {
    await this.ruler.stop();
    await this.#member.leave({ unregister: true });
  }
}
