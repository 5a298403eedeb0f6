/**
 * Serves the blocks of the bucket to queriers. Of each block only the index header is kept (stored-block.ts); all else is read by ranges.
 *
 * Which blocks a gateway looks after is decided by the ring (block-sync.ts), and it serves any other block just as well: a block that was
 * uploaded a second ago, or whose gateways are all away, is fetched when it is asked for.
 */

import type { Registry } from "prom-client";
import type { Clock, Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import { QueryGate } from "../base/query-gate.ts";
import { TimeSlicer } from "../base/time-slicer.ts";
import { perform } from "../base/work.ts";
import type { BucketIndex } from "../blocks/bucket-index.ts";
import type { BucketIndexes } from "../blocks/bucket-indexes.ts";
import { tombstonesId } from "../blocks/bucket-tombstones.ts";
import { isUlid } from "../blocks/layout.ts";
import { withoutOwnLabels } from "../blocks/own-labels.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { GUEST_PLACES } from "../query/queue.ts";
import type {
  BlockFailure,
  BlocksResponse,
  RequestedBlocks,
  StoreGatewayClient,
} from "../rpc/store-gateway.ts";
import type { EncodedSeriesSet } from "../storage/encoded-series.ts";
import { type SeriesStore, withExternalLabels } from "../storage/external-labels.ts";
import {
  mergeSelected,
  mergeSeries,
  mergeTexts,
  withEveryLabel,
} from "../storage/merge-answers.ts";
import type { LabelsRequest, SelectRequest, SeriesRequest } from "../storage/queryable.ts";
import { IndexPages } from "../tsdb/block/index-pages.ts";
import { SelectionCache } from "../tsdb/block/selection-cache.ts";
import { BlockSources } from "./block-sources.ts";
import { BlockSync, type BlockSyncDependencies } from "./block-sync.ts";
import { checkChunks } from "./check-chunks.ts";
import { type StoreGatewayMetrics, storeGatewayMetrics } from "./metrics.ts";
import type { StoreGatewayOptions } from "./options.ts";
import type { RangeCache } from "./range-cache.ts";
import { ReadTally } from "./read-tally.ts";
import { SelectionMerge } from "./selection-merge.ts";
import type { BlockUse } from "./stored-block.ts";
import { StoredBlocks } from "./stored-blocks.ts";

export interface StoreGatewayDependencies
  extends Pick<BlockSyncDependencies, "owns" | "onOwnersChange"> {
  readonly indexes: Pick<BucketIndexes, "get" | "peek">;
  readonly bucket: Bucket;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly registry: Registry;
  readonly slicer?: TimeSlicer;
  readonly memory?: ProcessMemory;
  /** Undefined: the bucket is as near as a cache would be. */
  readonly indexCache: RangeCache | undefined;
  readonly chunksCache: RangeCache | undefined;
}

interface Found<Answer> extends Omit<BlocksResponse<unknown>, "answer"> {
  readonly answers: readonly Answer[];
}

/** `mayRepair`: another program wrote the block. */
type ReadBlock<Answer> = (block: SeriesStore, mayRepair: boolean) => Promise<Answer>;

type Outcome<Answer> =
  | { readonly kind: "answer"; readonly answer: Answer; readonly ulid: string }
  | { readonly kind: "failure"; readonly failure: BlockFailure }
  | { readonly kind: "missing" };

const WAITING_MAX = 10_000;

export class StoreGateway implements StoreGatewayClient {
  readonly #options: StoreGatewayOptions;
  readonly #deps: StoreGatewayDependencies;
  readonly #metrics: StoreGatewayMetrics;
  readonly #slicer: TimeSlicer;
  readonly #gate: QueryGate;
  readonly #selections: SelectionCache;
  readonly #stored: StoredBlocks;
  readonly #sync: BlockSync;
  readonly #tombstoneIds = new WeakMap<BucketIndex, ReadonlyMap<string, string>>();

  constructor(options: StoreGatewayOptions, deps: StoreGatewayDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#metrics = storeGatewayMetrics(deps.registry, () => ({
      blocksOnDisk: this.#stored.all.filter(({ isOnDisk }) => isOnDisk).length,
      queriesWaiting: this.#gate.waitingCount,
    }));
    this.#slicer = deps.slicer ?? new TimeSlicer(deps.clock);
    this.#gate = new QueryGate({
      concurrentMax: options.concurrentMax,
      guestPlaces: GUEST_PLACES,
      waitingPerTenantMax: WAITING_MAX,
      waitingMax: WAITING_MAX,
    });
    const metrics = this.#metrics;
    this.#selections = new SelectionCache(
      options.selectionCacheBytes,
      (isHit) => metrics.selectionLookups.inc({ result: isHit ? "hit" : "miss" }),
      deps.memory,
    );
    const headerPages = new IndexPages(options.headerCacheBytes, deps.memory);
    const common = {
      ...deps,
      metrics,
      selections: this.#selections,
      headerPages,
      copyPages: options.isBucketLocal ? headerPages : undefined,
      sources: new BlockSources({ ...deps, metrics }),
    };
    const { directory, headerIdleTimeoutMs: idleTimeoutMs } = options;
    this.#stored = new StoredBlocks({ directory, idleTimeoutMs }, common);
    this.#sync = new BlockSync(options, { ...common, stored: this.#stored });
  }

  /** It answers from now on; the headers of the blocks that it looks after follow within minutes. */
  async start(): Promise<void> {
    await this.#stored.start();
    this.#sync.start();
  }

  async stop(): Promise<void> {
    await this.#sync.stop();
    await this.#stored.close();
  }

  /** For pages. */
  get status(): StoreGatewayStatus {
    return {
      lastSyncMs: this.#sync.lastSyncMs,
      failure: this.#sync.failure,
      blocks: this.#stored.all.map(({ tenant, ulid, isOnDisk, isOpen }) => ({
        tenant,
        ulid,
        isOnDisk,
        isInMemory: isOpen,
      })),
    };
  }

  async select(
    tenant: string,
    request: SelectRequest & RequestedBlocks,
  ): Promise<BlocksResponse<EncodedSeriesSet>> {
    const isMerged = request.blocks.length > 1;
    const selections = new SelectionMerge(this.#selections);
    const { onLent } = selections;
    return await this.#answer<SelectRequest, EncodedSeriesSet>(tenant, request, {
      read: async (block, own, mayRepair) => {
        const set = await block.select(isMerged ? { ...withEveryLabel(own), onLent } : own);
        if (!own.hints?.checksChunks) return set;
        return await perform(checkChunks(set, mayRepair), own.budget);
      },
      merge: (sets, own) => (isMerged ? selections.merge(sets, own) : mergeSelected(sets, own)),
    });
  }

  async labelNames(
    tenant: string,
    request: LabelsRequest & RequestedBlocks,
  ): Promise<BlocksResponse<string[]>> {
    return await this.#answer<LabelsRequest, string[]>(tenant, request, {
      read: (block, own) => block.labelNames(own),
      merge: mergeTexts,
    });
  }

  async labelValues(
    tenant: string,
    name: string,
    request: LabelsRequest & RequestedBlocks,
  ): Promise<BlocksResponse<string[]>> {
    return await this.#answer<LabelsRequest, string[]>(tenant, request, {
      read: (block, own) => block.labelValues(name, own),
      merge: mergeTexts,
    });
  }

  async series(
    tenant: string,
    request: SeriesRequest & RequestedBlocks,
  ): Promise<BlocksResponse<EncodedSeriesSet>> {
    return await this.#answer(tenant, request, {
      read: (block, own) => block.series(own),
      merge: mergeSeries,
    });
  }

  #answer<Request extends Pick<SelectRequest, "signal" | "budget">, Answer>(
    tenant: string,
    request: Request & RequestedBlocks,
    how: {
      readonly read: (block: SeriesStore, request: Request, mayRepair: boolean) => Promise<Answer>;
      readonly merge: (answers: readonly Answer[], request: Request) => Promise<Answer>;
    },
  ): Promise<BlocksResponse<Answer>> {
    return this.#slicer.within(tenant, request, async (own) => {
      const read: ReadBlock<Answer> = (block, mayRepair) => how.read(block, own, mayRepair);
      const { answers, ...found } = await this.#read(tenant, own, read);
      const startMs = this.#deps.clock.monotonicMs();
      const answer = await how.merge(answers, own);
      this.#observeStage("merge", startMs);
      return { ...found, answer };
    });
  }

  async #read<Answer>(
    tenant: string,
    { blocks, versions, signal, hints }: RequestedBlocks & Pick<SelectRequest, "signal" | "hints">,
    read: ReadBlock<Answer>,
  ): Promise<Found<Answer>> {
    const leave = await this.#enter(tenant, signal);
    const startMs = this.#deps.clock.monotonicMs();
    const tally = new ReadTally(hints?.readBytesMax);
    try {
      const ids = this.#tombstoneIdsOf(tenant);
      const outcomes = await mapConcurrently(blocks, this.#options.blocksAtOnceMax, (ulid) => {
        signal?.throwIfAborted();
        const use = { tally, tombstonesId: ids?.get(ulid), version: versions?.[ulid] };
        return this.#readBlock(tenant, ulid, use, read);
      });
      const answered = outcomes.filter((outcome) => outcome.kind === "answer");
      return {
        answers: answered.map(({ answer }) => answer),
        blocks: answered.map(({ ulid }) => ulid),
        failures: outcomes.flatMap((one) => (one.kind === "failure" ? [one.failure] : [])),
        cost: tally.cost,
        tombstones: Object.fromEntries(tally.tombstones),
      };
    } finally {
      leave();
      this.#observeStage("read", startMs);
      this.#observeReads(blocks.length, tally);
    }
  }

  /** By ULID. */
  #tombstoneIdsOf(tenant: string): ReadonlyMap<string, string> | undefined {
    const index = this.#deps.indexes.peek(tenant);
    if (index === undefined) return undefined;
    const ids =
      this.#tombstoneIds.get(index) ??
      new Map(index.blocks.map((block) => [block.ulid, tombstonesId(block.tombstones)]));
    this.#tombstoneIds.set(index, ids);
    return ids;
  }

  async #readBlock<Answer>(
    tenant: string,
    ulid: string,
    use: BlockUse,
    read: ReadBlock<Answer>,
  ): Promise<Outcome<Answer>> {
    // It becomes a path.
    if (!isUlid(ulid)) return { kind: "missing" };
    const stored = this.#stored.get(tenant, ulid);
    try {
      const answer = await stored.use(use, (block) => {
        const external = withoutOwnLabels(block.meta.thanos?.labels ?? {});
        const { postings } = block.header;
        const store = withExternalLabels(block, external, (name) => postings.valueCount(name) > 0);
        return read(store, block.repair !== undefined);
      });
      return { kind: "answer", answer, ulid };
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      if (error.code === "corruption") {
        const { message } = error;
        this.#deps.logger.warn({ user: tenant, block: ulid, reason: message }, "block is corrupt");
        return { kind: "failure", failure: { block: ulid, message } };
      }
      if (error.code !== "object-missing") throw error;
      await this.#stored.remove(stored);
      return { kind: "missing" };
    }
  }

  /** Waits for a place, but not for long: another gateway may have one. */
  async #enter(tenant: string, signal: AbortSignal | undefined): Promise<() => void> {
    const { clock } = this.#deps;
    const startMs = clock.monotonicMs();
    let timer: Timer | undefined;
    try {
      signal?.throwIfAborted();
      const leave = this.#gate.tryEnter(tenant);
      if (leave !== undefined) return leave;
      const late = new AbortController();
      timer = clock.after(this.#options.waitMaxMs, () => late.abort(overloaded(this.#options)));
      const signals = signal === undefined ? [late.signal] : [signal, late.signal];
      return await this.#gate.enter(tenant, AbortSignal.any(signals));
    } catch (error) {
      throw error instanceof OpError && error.code === "too-many-requests"
        ? overloaded(this.#options)
        : error;
    } finally {
      timer?.cancel();
      const seconds = (clock.monotonicMs() - startMs) / 1000;
      this.#metrics.gateSeconds.observe({ gate: "query" }, seconds);
      this.#observeStage("wait_max_concurrent", startMs);
    }
  }

  #observeStage(stage: string, startMs: number): void {
    const seconds = (this.#deps.clock.monotonicMs() - startMs) / 1000;
    this.#metrics.stageSeconds.observe({ stage }, seconds);
  }

  #observeReads(blockCount: number, { fetched, touched }: ReadTally): void {
    this.#metrics.blocksQueried.observe(blockCount);
    for (const [type, bytes] of fetched) this.#metrics.fetched(type, bytes);
    for (const [type, bytes] of touched) this.#metrics.touched(type, bytes);
  }
}

export interface StoreGatewayStatus {
  /** Undefined: not yet. */
  readonly lastSyncMs: number | undefined;
  /** Why the last comparison with the bucket failed. */
  readonly failure: string | undefined;
  readonly blocks: readonly StoredBlockStatus[];
}

export interface StoredBlockStatus {
  readonly tenant: string;
  readonly ulid: string;
  readonly isOnDisk: boolean;
  readonly isInMemory: boolean;
}

function overloaded({ concurrentMax }: StoreGatewayOptions): OpError {
  return new OpError(
    "store-gateway-overloaded",
    `${concurrentMax} requests are in flight at this store-gateway, and none finished in time (-blocks-storage.bucket-store.max-concurrent)`,
    { concurrentMax },
  );
}
