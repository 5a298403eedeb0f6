/** Serves this ingester's samples to peers that catch up. It keeps no session: a cursor says where a page begins. */

import { LRUCache } from "lru-cache";
import { maxOf } from "../../base/arrays.ts";
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { inclusive, overlaps } from "../../base/time-range.ts";
import { pause } from "../../base/time-slicer.ts";
import { ulidTimeMs } from "../../base/ulid.ts";
import { finish } from "../../base/work.ts";
import { RingKeyHasher } from "../../kernel/host/series-id.ts";
import type { LimitsSource } from "../../model/limits.ts";
import {
  type ExemplarPage,
  type ExemplarPageRequest,
  type RepairPage,
  type RepairPageRequest,
  type RepairPeer,
  type RepairPlan,
  type RepairPlanRequest,
  type RepairTask,
} from "../../rpc/repair.ts";
import { emptySeriesSet, withoutChunks } from "../../storage/encoded-series.ts";
import { withoutLabels } from "../../storage/hidden-parts.ts";
import { oldBeforeMs } from "../../storage/late-log.ts";
import { HOUR_MS } from "../../storage/late-samples.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { seriesIdOf } from "../../tsdb/block/block-digest.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import { hasAllKeys, hasKey } from "./key-ranges.ts";
import type { ExemplarStore, LocalData, Tenant } from "./local-data.ts";
import type { RepairOptions } from "./options.ts";

/** A routine comparison leaves out the newest minute, so the next one overlaps it by more. */
const OVERLAP_MS = 2 * 60_000;
/** The same for a block, whose samples may be dated up to `creation_grace_period` after it was cut. */
const BLOCK_OVERLAP_MS = 15 * 60_000;
/** Each is about a millisecond of work. */
const HEAD_SCAN_SERIES = 8192;
const CHUNK_SCAN_SERIES = 1024;
/** A head that spans more block ranges than this is searched for those that have samples. */
const DENSE_RANGES_MAX = 3;
/** Each peer has one call under way. */
const WAITING_MAX = 256;
const HEAD_PART = "head ";

type Part = Omit<RepairPage, "createdAtMs">;

export interface RepairSourceDependencies {
  readonly local: LocalData;
  readonly exemplars?: ExemplarStore | undefined;
  readonly clock: Clock;
  readonly limits: LimitsSource;
}

export class RepairSource implements RepairPeer {
  readonly #retentionPeriodMs: number;
  readonly #deps: RepairSourceDependencies;
  /** Names the numbering of a head's series, which a rebuild or a restart changes. */
  readonly #headParts = new WeakMap<object, string>();
  #headPartCount = 0;
  readonly #blockRefs = new LRUCache<string, Uint32Array>({ max: 8 });
  #hasher: RingKeyHasher | undefined;
  #last: Promise<unknown> = Promise.resolve();
  #waiting = 0;

  constructor(options: Pick<RepairOptions, "retentionPeriodMs">, deps: RepairSourceDependencies) {
    this.#retentionPeriodMs = options.retentionPeriodMs;
    this.#deps = deps;
  }

  async plan(request: RepairPlanRequest, signal?: AbortSignal): Promise<RepairPlan> {
    const { local, clock } = this.#deps;
    local.mustRun();
    const nowMs = clock.nowMs();
    const tasks: RepairTask[] = [];
    for (const [index, tenant] of local.tenants.allLive().entries()) {
      if (index % 256 === 255) await this.#pause(signal);
      for (const task of await this.#tasksOf(tenant, request, signal)) tasks.push(task);
    }
    return { nowMs, tasks, exemplarTenants: this.#deps.exemplars?.tenantNames() };
  }

  async exemplarPage(tenant: string, request: ExemplarPageRequest): Promise<ExemplarPage> {
    return this.#deps.exemplars?.repairPage(tenant, request) ?? { createdAtMs: 0, records: [] };
  }

  /** One page at a time for all peers together, so that pushes wait for one page at most. */
  async page(name: string, request: RepairPageRequest, signal?: AbortSignal): Promise<RepairPage> {
    if (this.#waiting >= WAITING_MAX) {
      throw new OpError("too-many-requests", `${WAITING_MAX} peers are repairing from this one`);
    }
    const isBusy = this.#waiting++ > 0;
    const page = this.#last.then(async () => {
      if (isBusy) await this.#pause(signal);
      return await this.#page(name, request);
    });
    this.#last = page.catch(() => undefined).finally(() => this.#waiting--);
    return await page;
  }

  async #tasksOf(
    tenant: Tenant,
    { sinceMs, rangeMs }: RepairPlanRequest,
    signal: AbortSignal | undefined,
  ): Promise<RepairTask[]> {
    const seriesByStart = new Map<number, number>();
    for (const startMs of await this.#headRanges(tenant, rangeMs, signal)) {
      seriesByStart.set(startMs, tenant.head.seriesCount);
    }
    for (const { minTimeMs, maxTimeMs, stats } of this.#blocksSince(tenant, sinceMs)) {
      for (const startMs of rangeStarts(minTimeMs, maxTimeMs - 1, rangeMs)) {
        seriesByStart.set(startMs, (seriesByStart.get(startMs) ?? 0) + stats.numSeries);
      }
    }
    // What came after `sinceMs` is either recent by its timestamp, or in the log of late samples.
    const fromMs = sinceMs - OVERLAP_MS;
    const limits = this.#deps.limits.forTenant(tenant.name);
    const recentMs = Math.min(fromMs, oldBeforeMs(limits, sinceMs));
    const late = this.#deps.local.lateLog.of(tenant.name);
    const lateHours = late.hours.filter(({ changedAtMs }) => changedAtMs >= fromMs);
    return [...seriesByStart].flatMap(([startMs, seriesCount]) => {
      const maxTimeMs = startMs + rangeMs - 1;
      const isWhole =
        late.knownSinceMs > sinceMs ||
        lateHours.some((hour) => hour.startMs <= maxTimeMs && hour.startMs + HOUR_MS > startMs);
      const minTimeMs = isWhole ? startMs : Math.max(startMs, recentMs);
      return minTimeMs > maxTimeMs
        ? []
        : [{ tenant: tenant.name, minTimeMs, maxTimeMs, seriesCount }];
    });
  }

  async #headRanges(
    { head }: Tenant,
    rangeMs: number,
    signal: AbortSignal | undefined,
  ): Promise<Iterable<number>> {
    const { seriesCount, minTimeMs, maxTimeMs } = head.stats;
    if (seriesCount === 0 || minTimeMs === undefined || maxTimeMs === undefined) return [];
    if (maxTimeMs - minTimeMs < DENSE_RANGES_MAX * rangeMs) {
      return rangeStarts(minTimeMs, maxTimeMs, rangeMs);
    }
    const starts = new Set<number>();
    let { reader } = head.scan;
    for (let from = 0; from < head.scan.refEnd;) {
      for (const chunk of head.scan.chunkRanges(from, CHUNK_SCAN_SERIES)) {
        for (const at of rangeStarts(chunk.minTimeMs, chunk.maxTimeMs, rangeMs)) starts.add(at);
      }
      await this.#pause(signal);
      from = head.scan.reader === reader ? from + CHUNK_SCAN_SERIES : 0;
      reader = head.scan.reader;
    }
    return starts;
  }

  /** Blocks that may have samples taken after `sinceMs`, without those that only wait for their removal. */
  #blocksSince({ name, head, blocks }: Tenant, sinceMs: number): BlockMeta[] {
    const { clock, local } = this.#deps;
    const { metas } = blocks;
    const newestMs = Math.max(head.maxTimeMs ?? -Infinity, maxOf(metas.map((m) => m.maxTimeMs)));
    const retainedFromMs =
      Math.min(clock.nowMs(), newestMs) - (this.#retentionPeriodMs || Infinity);
    return metas.filter(
      ({ ulid, maxTimeMs }) =>
        ulidTimeMs(ulid) >= sinceMs - BLOCK_OVERLAP_MS &&
        (maxTimeMs > retainedFromMs || local.shipping?.isShipped(name, ulid) !== true),
    );
  }

  /** The head comes before the blocks: samples only move in that direction, so a cut in between hides none. */
  async #page(name: string, request: RepairPageRequest): Promise<RepairPage> {
    const { local } = this.#deps;
    local.mustRun();
    const tenant = local.tenants.getLive(name);
    if (tenant === undefined) return { set: emptySeriesSet(), scannedSeries: 0, createdAtMs: 0 };
    const { part = HEAD_PART } = request.cursor ?? {};
    const isHead = part.startsWith(HEAD_PART);
    const page = {
      ...(await (isHead ? this.#ofHead(tenant, request) : this.#ofBlock(tenant, request))),
      createdAtMs: tenant.createdAtMs,
    };
    if (page.next !== undefined) return page;
    const [ulid] = this.#blocksSince(tenant, request.sinceMs)
      .filter((meta) => overlaps(inclusive(meta), request))
      .map((meta) => meta.ulid)
      .filter((other) => isHead || other > part)
      .sort();
    return { ...page, next: ulid === undefined ? undefined : { part: ulid, at: 0 } };
  }

  async #ofHead({ name, head }: Tenant, request: RepairPageRequest): Promise<Part> {
    const { minTimeMs = Infinity, maxTimeMs = -Infinity } = head.stats;
    if (!overlaps({ minTimeMs, maxTimeMs }, request)) {
      return { set: emptySeriesSet(), scannedSeries: 0 };
    }
    const { scan } = head;
    const part = this.#headPart(scan.reader);
    const from = request.cursor?.part === part ? request.cursor.at : 0;
    const scanned = hasAllKeys(request.keyRanges) ? request.seriesMax : HEAD_SCAN_SERIES;
    const rows = scan.reader.idsAndRefs(from, scanned);
    const keys = scan.reader.ringTokens(name, from, from + scanned) ?? [];
    const refs: number[] = [];
    let at = from + scanned;
    let scannedSeries = 0;
    for (let row = 0; row < rows.length; row += 5, scannedSeries++) {
      const ref = rows[row + 4] as number;
      if (refs.length === request.seriesMax) {
        at = ref;
        break;
      }
      if (hasKey(request.keyRanges, keys[scannedSeries] as number)) refs.push(ref);
    }
    const next = at < scan.refEnd ? { part, at } : undefined;
    return { set: await scan.select(Uint32Array.from(refs), request), scannedSeries, next };
  }

  #headPart(numbering: object): string {
    const part =
      this.#headParts.get(numbering) ??
      `${HEAD_PART}${this.#deps.clock.nowMs()} ${this.#headPartCount++}`;
    this.#headParts.set(numbering, part);
    return part;
  }

  /** A block that has gone meanwhile is in the bucket. */
  async #ofBlock({ name, blocks }: Tenant, request: RepairPageRequest): Promise<Part> {
    const { part = "", at: from = 0 } = request.cursor ?? {};
    const read = async (block: Block): Promise<Part> => {
      const all = this.#blockRefs.get(part) ?? (await block.refs([]));
      this.#blockRefs.set(part, all);
      const slice = all.subarray(from, from + request.seriesMax);
      const wanted = await this.#wantedRefs(name, block, slice, request);
      const at = from + slice.length;
      const { set } = await block.selectRefs(wanted, request);
      return { set, scannedSeries: slice.length, next: at < all.length ? { part, at } : undefined };
    };
    return (await blocks.readOne(part, read)) ?? { set: emptySeriesSet(), scannedSeries: 0 };
  }

  async #wantedRefs(
    tenant: string,
    block: Block,
    slice: Uint32Array,
    request: RepairPageRequest,
  ): Promise<Uint32Array> {
    if (hasAllKeys(request.keyRanges)) return slice;
    const { refs, labels } = await block.labelsOfRefs(slice, request);
    const visible = finish(withoutLabels(withoutChunks(labels)));
    this.#hasher ??= new RingKeyHasher();
    const keyOf = this.#hasher.forTenant(tenant);
    return refs.filter((_, at) => hasKey(request.keyRanges, keyOf(seriesIdOf(visible, at), 0)));
  }

  async #pause(signal: AbortSignal | undefined): Promise<void> {
    await pause(this.#deps.clock);
    signal?.throwIfAborted();
  }
}

function rangeStarts(minTimeMs: number, maxTimeMs: number, rangeMs: number): number[] {
  const starts: number[] = [];
  for (let at = Math.floor(minTimeMs / rangeMs) * rangeMs; at <= maxTimeMs; at += rangeMs) {
    starts.push(at);
  }
  return starts;
}
