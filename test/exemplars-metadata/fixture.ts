/** A distributor's writer, ingesters' stores and a reader, on disks in memory and virtual time. */
import { Registry } from "prom-client";
import { OpError } from "../../src/base/errors.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { readDeletionHistory } from "../../src/blocks/deletions/deletions-store.ts";
import {
  KNOWN_DELETIONS_DEFAULTS,
  KnownDeletions,
} from "../../src/blocks/deletions/known-deletions.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { DeletionLists } from "../../src/distributor/deletion-lists.ts";
import type {
  ExemplarMetadataOutcome,
  PushedExemplar,
} from "../../src/distributor/exemplars-metadata/sink.ts";
import { ExemplarMetadataWriter } from "../../src/distributor/exemplars-metadata/writer.ts";
import type { StoreOptions } from "../../src/ingester/exemplars-metadata/options.ts";
import { ExemplarMetadataStore } from "../../src/ingester/exemplars-metadata/store.ts";
import {
  type MetricMetadata,
  packLabels,
  unpackLabels,
} from "../../src/model/exemplars-metadata.ts";
import { formatLabels, withLabels } from "../../src/model/labels.ts";
import type { Limits } from "../../src/model/limits.ts";
import { parseSeriesSelector } from "../../src/promql/syntax/series-selector.ts";
import { DeletedExemplars } from "../../src/querier/sources/exemplars-metadata/deleted-exemplars.ts";
import { fromIngesters } from "../../src/querier/sources/exemplars-metadata/from-ingesters.ts";
import { ExemplarMetadataReader } from "../../src/querier/sources/exemplars-metadata/reader.ts";
import { QueryDeadline } from "../../src/query/deadline.ts";
import type { ExemplarsQuery } from "../../src/query/exemplar-metadata-service.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { sendToReplicas } from "../../src/replication/push/exemplars-metadata.ts";
import { hashText } from "../../src/ring/hash-text.ts";
import type { Instance } from "../../src/ring/instance.ts";
import type { Loss, Member, RingView } from "../../src/ring/ring-view.ts";
import type { ExemplarMetadataClient } from "../../src/rpc/exemplars-metadata.ts";
import { DEFAULT_WAL_OPTIONS } from "../../src/tsdb/wal/options.ts";
import { alive, grow, viewOf } from "../ring/fixture.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { settle, TestClock } from "../testkit/test-clock.ts";

export const NOW_MS = 1_700_000_000_000;
export const MINUTE = 60_000;
export const DIRECTORY = "/data/tsdb/~exemplars";

const DEFAULT_LIMITS = defaultConfig().limits;

export function exemplar(
  metric: string,
  timestampMs: number,
  labels: Readonly<Record<string, string>> = { trace_id: "t" },
  seriesLabels: Readonly<Record<string, string>> = {},
): PushedExemplar {
  const series = packLabels(withLabels([], { __name__: metric, ...seriesLabels }));
  return {
    token: hashText(series),
    seriesLabels: Buffer.from(series, "latin1"),
    labels: Object.entries(labels).map(([name, value]) => ({ name, value })),
    value: 1.5,
    timestampMs,
  };
}

export function metadata(metricFamily: string, help = "Help.", unit = ""): MetricMetadata {
  return { metricFamily, type: "counter", help, unit };
}

export class Node {
  files = new MemoryFileSystem();
  registry = new Registry();
  store!: ExemplarMetadataStore;
  isDown = false;
  pushes = 0;
  reportedLosses = 0;
  /** Whether the querier has heard of it. */
  isKnown = true;
}

export class ExemplarMetadataFixture {
  /** Each ingester's part of a cluster-wide limit. */
  share = 1;
  readonly clock = new TestClock(NOW_MS);
  readonly bucket = new MemoryBucket();
  readonly deletedTenants = new DeletedTenants({
    bucket: this.bucket,
    clock: this.clock,
    logger: SILENT,
  });
  readonly nodes: readonly Node[];
  limits: Limits;
  losses: readonly Loss[] = [];
  warnings: readonly string[] = [];
  /** Ingesters that cannot read the bucket. */
  cutOff: readonly string[] = [];
  catchUp = (): boolean => true;
  readonly #instances: readonly Instance[];
  readonly #options: Partial<StoreOptions>;
  readonly #source = { forTenant: () => this.limits, version: 1 };
  readonly #writer: ExemplarMetadataWriter;
  readonly #reader: ExemplarMetadataReader;

  private constructor(count: number, limits: Partial<Limits>, options: Partial<StoreOptions>) {
    const { clock, bucket, deletedTenants } = this;
    this.limits = { ...DEFAULT_LIMITS, ...limits };
    this.#options = options;
    this.#instances = grow({ count, tokenCount: 16 });
    this.nodes = this.#instances.map(() => new Node());
    const clientFor = (member: Member): ExemplarMetadataClient => this.#clientFor(member);
    const ring = { shard: () => this.#view(), changed: async () => false };
    this.#writer = new ExemplarMetadataWriter({
      send: sendToReplicas({ ring, clientFor, clock, remoteTimeoutMs: 2000 }),
      clock,
      registry: new Registry(),
      deletions: new DeletionLists({
        clock,
        logger: SILENT,
        read: (tenant) => readDeletionHistory(bucket, tenant),
      }),
      metadataRetentionMs: 10 * MINUTE,
    });
    const known = { bucket, clock, logger: SILENT, limits: this.#source };
    const deletions = new KnownDeletions(KNOWN_DELETIONS_DEFAULTS, {
      ...known,
      deletedTenants,
      cutOffIngesters: () => this.cutOff,
    });
    const shardOf = () => ({ view: this.#view(), sinceMs: 0 });
    const catchUpWith = async (): Promise<boolean> => this.catchUp();
    this.#reader = new ExemplarMetadataReader({
      sources: [
        fromIngesters({ shardOf, losses: () => this.losses, clientFor, catchUpWith, clock }),
      ],
      metadataRetentionMs: 10 * MINUTE,
      deleted: new DeletedExemplars({ deletions, bucket, clock }),
      querier: { labelValues: () => Promise.reject(new Error("no request has a policy")) },
      deletions,
      deletedTenants,
      queue: { run: ({ signal }, work) => work(new QueryDeadline(MINUTE, signal, clock)) },
      limits: this.#source,
      clock,
    });
  }

  static async start(
    count = 1,
    limits: Partial<Limits> = {},
    options: Partial<StoreOptions> = {},
  ): Promise<ExemplarMetadataFixture> {
    const fixture = new ExemplarMetadataFixture(count, limits, options);
    await fixture.deletedTenants.refresh();
    for (const node of fixture.nodes) await fixture.restart(node);
    return fixture;
  }

  get node(): Node {
    return this.nodes[0] as Node;
  }

  /** As after kill -9, unless other files are given. */
  async restart(node = this.node, files = node.files.copy()): Promise<void> {
    await (node.store as ExemplarMetadataStore | undefined)?.stop().catch(() => undefined);
    node.files = files;
    node.registry = new Registry();
    const options: StoreOptions = {
      wal: { ...DEFAULT_WAL_OPTIONS, directory: DIRECTORY, sync: "commit" },
      exemplarRetentionMs: 60 * MINUTE,
      metadataRetentionMs: 10 * MINUTE,
      exemplarsMaxBytes: 0,
      metadataMaxBytes: 0,
      checkpointBytes: 1 << 20,
      ...this.#options,
    };
    const { clock, deletedTenants } = this;
    node.store = new ExemplarMetadataStore(options, {
      files,
      clock,
      logger: SILENT,
      registry: node.registry,
      limits: this.#source,
      shareOf: (_tenant, globalMax) => globalMax * this.share,
      onDataLoss: async () => {
        node.reportedLosses++;
      },
      deletedTenants,
    });
    await node.store.start();
  }

  /** Returns when the replicas beyond the quorum have it too. */
  async push(
    tenant: string,
    exemplars: readonly PushedExemplar[],
    entries: readonly MetricMetadata[] = [],
  ): Promise<ExemplarMetadataOutcome> {
    const outcome = await this.#writer.store(tenant, this.limits, { exemplars, metadata: entries });
    await settle();
    return outcome;
  }

  /** As `up{job="a"} 1000 {trace_id="t"}`, with times relative to NOW_MS. */
  async exemplars(
    tenant: string,
    selector = '{__name__=~".+"}',
    query: Partial<ExemplarsQuery> = {},
  ): Promise<string[]> {
    const { items, warnings } = await this.#reader.exemplars(tenant, {
      matcherSets: [parseSeriesSelector(selector)],
      startMs: 0,
      endMs: 2 * NOW_MS,
      ...newCall(),
      ...query,
    });
    this.warnings = warnings;
    return items.flatMap(({ labels, exemplars }) =>
      exemplars.map(
        (one) =>
          `${formatLabels(labels)} ${one.timestampMs - NOW_MS} ${formatLabels(unpackLabels(one.labels))}`,
      ),
    );
  }

  /** As "name: help". */
  async metadata(tenant: string, metric = ""): Promise<string[]> {
    const { items, warnings } = await this.#reader.metadata(tenant, { metric, ...newCall() });
    this.warnings = warnings;
    return items.flat().map(({ metricFamily, help }) => `${metricFamily}: ${help}`);
  }

  async gauge(name: string, node = this.node): Promise<number | undefined> {
    return (await node.registry.getSingleMetric(name)?.get())?.values[0]?.value;
  }

  /** All bytes of the node's WAL. */
  async logged(node = this.node): Promise<Buffer> {
    const names = (await node.files.list(DIRECTORY)).filter((name) => !name.startsWith("~"));
    return Buffer.concat(
      await Promise.all(names.map((name) => node.files.readFile(`${DIRECTORY}/${name}`))),
    );
  }

  #view(): RingView {
    const members = this.#instances.flatMap((one) => alive(one));
    const known = members.filter((_, at) => this.nodes[at]?.isKnown);
    return viewOf(known, { replicationFactor: Math.min(3, members.length) });
  }

  #clientFor({ instance }: Member): ExemplarMetadataClient {
    const node = this.nodes[this.#instances.findIndex(({ id }) => id === instance.id)] as Node;
    if (node.isDown) throw new OpError("ingester-unreachable", "connection refused");
    return {
      push: (tenant, message) => {
        node.pushes++;
        return node.store.push(tenant, message);
      },
      exemplars: (tenant, request) => node.store.exemplars(tenant, request),
      metadata: (tenant, request) => node.store.metadata(tenant, request),
    };
  }
}

function newCall(): Pick<ExemplarsQuery, "signal" | "stats"> {
  return { signal: new AbortController().signal, stats: newQueryStats() };
}
