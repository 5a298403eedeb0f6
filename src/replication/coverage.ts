/**
 * Coverage remembers the time ranges for which the bucket has had each tenant's blocks (docs/internals/formats/manifest.md). If the
 * bucket is emptied, exchanged or restored, queries warn of the missing ranges until they return, expire or are given up.
 */
import * as z from "zod";
import { maxOf, minOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import { ulidTimeMs } from "../base/ulid.ts";
import { indexedMembersOf, placeOf } from "../blocks/merged-copies.ts";
import { listTenants } from "../blocks/tenants.ts";
import { countSamples, listBlocks } from "../blocks/upload-proof.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { type Member, servesReads } from "../ring/ring-view.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import type { Section } from "../tsdb/manifest.ts";
import { ADOPT, readAdoption } from "./adoption.ts";
import { BucketTask, POLL_MS, RETRY_MS } from "./bucket-task.ts";
import type { RestoreGap } from "./copy-record.ts";
import { type ReplicaState, stateOf } from "./state.ts";
import { ANY_TENANT, mayHoldTenant, tenantFilter } from "./tenant-filter.ts";
import {
  type BlockTimes,
  boundsOf,
  COUNTED_MAX,
  lacking,
  type Times,
  timesOf,
  timesSchema,
  union,
} from "./time-ranges.ts";

const DAY_MS = 86_400_000;
const TENANTS_AT_ONCE = 4;
const FILTER_BYTES_MAX = 64;
/** A tenant can have several holes, since one change of bucket may be detected twice: by its ID and by the disk record. */
const HOLES_PER_TENANT_MAX = 8;
const WAIT_MS = 2_000;
const GAP_WAIT_MS = 1_000;

/** A hole is a tenant, the time ranges that the bucket lacks, and the time at which that was detected. */
const holeSchema = z.tuple([z.string(), timesSchema, z.number()]);

type Hole = z.infer<typeof holeSchema>;

interface FoundBlock extends BlockTimes {
  readonly mergedAtMs?: number;
}

type LocalBlock = Pick<BlockMeta, "ulid" | "minTimeMs" | "maxTimeMs" | "stats">;

export const coverageSection = z.object({
  known: z.array(z.tuple([z.string(), timesSchema])),
  /** When `known` was last read from the bucket, and last changed. */
  read_ms: z.number(),
  changed_ms: z.number(),
  missing: z.array(holeSchema),
  /** Only an adoption after this time gives up the missing ranges. */
  missing_after_ms: z.number(),
});

export interface CoverageDependencies {
  readonly bucket: Bucket;
  readonly section: Section<z.infer<typeof coverageSection>>;
  readonly publish: (missing: ReplicaState["missingBlocks"]) => Promise<void>;
  /** Returns the tenant's blocks on this disk. They count as present, since queries read them and they are uploaded again. */
  readonly localBlocks: (tenant: string) => readonly LocalBlock[];
  /** The start of the tenant's local samples, if no replica could make up for an incomplete local block; otherwise Infinity. */
  readonly onlyReplicaSinceMs: (tenant: string) => number;
  readonly uploadAgain: () => Promise<void>;
  /** Checks with a new request that the bucket still has what this disk wrote to it. */
  readonly isCurrent: () => Promise<boolean>;
  /** Returns the time that a restored backup lacks, if this disk is too new to remember it. */
  readonly readRestoreGap: (signal: AbortSignal) => Promise<RestoreGap | undefined>;
  readonly keptSinceMs: (tenant: string) => number;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Coverage {
  readonly #deps: CoverageDependencies;
  readonly #stopped = new AbortController();
  readonly #task: BucketTask;
  #state:
    | (Omit<z.infer<typeof coverageSection>, "known"> & { known: Map<string, Times> })
    | undefined;
  #isStarted = false;
  #suspicions = 0;
  #mustUpload = false;
  #comparedAtMs = Number.NEGATIVE_INFINITY;
  /** The adoption count that this process last saw while blocks were missing. */
  #adoptionCount: number | undefined;
  #gap: RestoreGap | undefined;
  /** True until the present bucket is known to have no gap. */
  #mayHaveGap = true;

  constructor(deps: CoverageDependencies) {
    this.#deps = deps;
    this.#task = new BucketTask(deps.clock, async () => {
      await this.#run().catch((err: unknown) => {
        deps.logger.debug({ err }, "failed to compare the bucket with what it had");
      });
      await this.#save();
      const isWaiting = this.#loaded.missing.length > 0 || this.#mustUpload || this.#mayHaveGap;
      return isWaiting ? RETRY_MS : POLL_MS;
    });
  }

  get #loaded() {
    const { known = [], ...rest } = this.#deps.section.value ?? {};
    const none = { read_ms: 0, changed_ms: 0, missing: [], missing_after_ms: 0 };
    return (this.#state ??= { ...none, ...rest, known: new Map(known) });
  }

  /** Call when the local blocks are open. If blocks are missing it waits briefly, so that a complete copy causes no warning. */
  async start(): Promise<void> {
    this.#isStarted = true;
    // Read the bucket again, because a crash loses the uploads that were noted since the last save.
    this.#loaded.read_ms = 0;
    // The task tries again, and logs a failure.
    await within(
      this.#deps.clock,
      GAP_WAIT_MS,
      this.#readGap().catch(() => undefined),
    );
    await this.#publish();
    await this.#task.run(this.#loaded.missing.length > 0 ? WAIT_MS : 0);
  }

  /** Compares the missing ranges with the bucket again. Call after a flush. Returns whether there were any. */
  async refresh(): Promise<boolean> {
    this.#comparedAtMs = Number.NEGATIVE_INFINITY;
    const hasMissing = this.#loaded.missing.length > 0 || this.#gap !== undefined;
    if (hasMissing) await this.#task.run(WAIT_MS);
    return hasMissing;
  }

  async stop(): Promise<void> {
    this.#task.stop();
    this.#stopped.abort();
    if (this.#isStarted) await this.#save();
  }

  noteUpload(tenant: string, block: BlockTimes): void {
    const state = this.#loaded;
    state.known.set(tenant, union(state.known.get(tenant), timesOf([block])));
    state.changed_ms = this.#deps.clock.nowMs();
  }

  /** Marks every known range as missing until it is found in the bucket again. */
  async suspect(): Promise<void> {
    const state = this.#loaded;
    const nowMs = this.#deps.clock.nowMs();
    // Keep new holes separate from old ones: a block compacted between the two detections fills only the new hole.
    const holes = [...state.known].map(([tenant, times]): Hole => [tenant, times, nowMs]);
    state.missing = bounded([...state.missing, ...holes]);
    state.missing_after_ms = state.changed_ms;
    this.#suspicions++;
    this.#mustUpload = this.#mayHaveGap = true;
    this.#comparedAtMs = Number.NEGATIVE_INFINITY;
    await this.#save();
    if (!this.#isStarted) return;
    await this.#publish();
    void this.#task.run(0);
  }

  async #run(): Promise<void> {
    const { clock, uploadAgain } = this.#deps;
    const state = this.#loaded;
    if (this.#mayHaveGap) await this.#readGap();
    if (state.missing.length > 0) await this.#compare();
    if (this.#mustUpload) {
      const suspicions = this.#suspicions;
      await uploadAgain();
      this.#mustUpload = suspicions !== this.#suspicions;
    }
    // Read the ranges again daily, because retention, deletions and other writers change them.
    if (Math.abs(clock.nowMs() - state.read_ms) >= DAY_MS) await this.#readKnown();
  }

  async #readGap(): Promise<void> {
    const [before, suspicions] = [this.#gap, this.#suspicions];
    const gap = await this.#deps.readRestoreGap(this.#stopped.signal);
    if (suspicions !== this.#suspicions) return;
    [this.#gap, this.#mayHaveGap] = [gap, gap !== undefined];
    if (gap !== undefined && before === undefined) this.#deps.logger.warn({}, missingText(gap));
    if (gap?.untilMs !== before?.untilMs) await this.#publish();
  }

  async #compare(): Promise<void> {
    const { bucket, clock, logger } = this.#deps;
    const [state, suspicions] = [this.#loaded, this.#suspicions];
    const { count = 0, atMs = 0 } = (await readAdoption(bucket, this.#stopped.signal)) ?? {};
    // Compare the count as well as the time, in case a clock is wrong.
    const isGivenUp = atMs > state.missing_after_ms || count > (this.#adoptionCount ?? count);
    this.#adoptionCount = count;
    // Compare often at first: during a rollout, peers are still uploading their blocks again.
    const ageMs = minOf(state.missing.map(([, , sinceMs]) => Math.abs(clock.nowMs() - sinceMs)));
    const periodMs = Math.min(POLL_MS, ageMs / 4);
    const isDue = isGivenUp || clock.monotonicMs() - this.#comparedAtMs >= periodMs;
    if (!isDue) return;
    const holesOf = Map.groupBy(isGivenUp ? [] : state.missing, ([tenant]) => tenant);
    const found = await this.#read([...holesOf.keys()], (tenant, { minTimeMs, maxTimeMs }) =>
      (holesOf.get(tenant) ?? []).some(([, { counted = [] }]) =>
        counted.some(([fromMs, untilMs]) => minTimeMs < untilMs && fromMs < maxTimeMs),
      ),
    );
    if (suspicions !== this.#suspicions) return;
    state.missing = isGivenUp ? [] : this.#lacking((tenant) => found.get(tenant) ?? []);
    // Read `known` again, so that lost ranges remain only in `missing`.
    if (this.#comparedAtMs === Number.NEGATIVE_INFINITY || state.missing.length === 0)
      state.read_ms = 0;
    if (state.missing.length > 0 && this.#comparedAtMs === Number.NEGATIVE_INFINITY)
      logger.warn({ tenants: tenantsOf(state.missing).size }, missingText(hullOf(state.missing)));
    if (state.missing.length === 0) this.#adoptionCount = undefined;
    this.#comparedAtMs = clock.monotonicMs();
    await this.#publish();
  }

  async #readKnown(): Promise<void> {
    const { bucket, clock, isCurrent, onlyReplicaSinceMs } = this.#deps;
    const [state, suspicions] = [this.#loaded, this.#suspicions];
    const tenants = new Set([
      ...(await listTenants(bucket, this.#stopped.signal)),
      ...state.known.keys(),
    ]);
    const found = await this.#read(
      [...tenants],
      (tenant, { maxTimeMs }) => maxTimeMs > onlyReplicaSinceMs(tenant),
    );
    if (state.known.size > 0 && (!(await isCurrent()) || suspicions !== this.#suspicions)) return;
    const stored = [...found].filter(([, blocks]) => blocks.length > 0);
    state.known = new Map(stored.map(([tenant, blocks]) => [tenant, timesOf(blocks)]));
    state.read_ms = state.changed_ms = clock.nowMs();
  }

  /** Lists the tenants' blocks in the bucket and on disk. Reads sample counts for the newest that `mustCount` selects. */
  async #read(
    tenants: readonly string[],
    mustCount: (tenant: string, block: BlockTimes) => boolean,
  ): Promise<Map<string, FoundBlock[]>> {
    const { bucket, clock, localBlocks } = this.#deps;
    const options = { nowMs: clock.nowMs(), signal: this.#stopped.signal };
    const found = new Map<string, FoundBlock[]>();
    await mapConcurrently(tenants, TENANTS_AT_ONCE, async (tenant) => {
      const listed = await listBlocks(bucket, tenant, options).catch(noneIfRefused);
      const local = localBlocks(tenant);
      const ulids = new Set(local.map(({ ulid }) => ulid));
      const blocks: FoundBlock[] = local.map(withSamples);
      let countsLeft = COUNTED_MAX;
      // The gaps between the days of a merged copy would look lost once it is split.
      const days = listed.flatMap(indexedMembersOf);
      for (const block of days.sort((left, right) => right.maxTimeMs - left.maxTimeMs)) {
        const { ulid } = placeOf(block.ulid);
        const { minTimeMs, maxTimeMs, compactionLevel, resolutionMs } = block;
        if (ulids.has(ulid)) continue;
        const isMerged = compactionLevel > 1 || resolutionMs > 0;
        const isCounted = resolutionMs === 0 && mustCount(tenant, block) && countsLeft-- > 0;
        blocks.push({
          minTimeMs,
          maxTimeMs,
          ...(isMerged && { isMerged, mergedAtMs: ulidTimeMs(ulid) }),
          ...(isCounted && { samples: await countSamples(bucket, tenant, ulid, options.signal) }),
        });
      }
      found.set(tenant, blocks);
    });
    return found;
  }

  /** Returns the missing ranges that the given blocks do not cover and that are still within the retention. */
  #lacking(blocksOf: (tenant: string) => readonly FoundBlock[]): Hole[] {
    const holes = this.#loaded.missing.map(([tenant, times, sinceMs]): Hole => {
      // Ignore blocks compacted after the loss: their time range may span the hole without its samples.
      const blocks = blocksOf(tenant).filter(({ mergedAtMs = 0 }) => mergedAtMs <= sinceMs);
      return [tenant, lacking(times, blocks, this.#deps.keptSinceMs(tenant)), sinceMs];
    });
    return holes.filter(([, rest]) => boundsOf(rest).length > 0);
  }

  #publish(): Promise<void> {
    const rest = this.#lacking((tenant) => this.#deps.localBlocks(tenant).map(withSamples));
    const hull = rest.length === 0 ? undefined : hullOf(rest);
    const gap = this.#gap;
    if (gap === undefined) return this.#deps.publish(hull);
    return this.#deps.publish({
      fromMs: Math.min(gap.fromMs, hull?.fromMs ?? Infinity),
      untilMs: Math.max(gap.untilMs, hull?.untilMs ?? 0),
      tenantFilter: ANY_TENANT,
    });
  }

  #save(): Promise<boolean> {
    const { known, ...rest } = this.#loaded;
    return this.#deps.section.set({ ...rest, known: [...known] });
  }
}

function withSamples({ minTimeMs, maxTimeMs, stats }: LocalBlock): FoundBlock {
  return { minTimeMs, maxTimeMs, samples: stats.numSamples, isLocal: true };
}

/** Treats denied access as an empty listing, so that one tenant does not hold up the others. */
function noneIfRefused(error: unknown): [] {
  if (error instanceof OpError && error.code === "object-storage-refused") return [];
  throw error;
}

function tenantsOf(holes: readonly Hole[]): Set<string> {
  return new Set(holes.map(([tenant]) => tenant));
}

/** Joins a tenant's oldest holes if it has too many. It keeps the earlier date, which errs towards a warning. */
function bounded(holes: readonly Hole[]): Hole[] {
  return [...Map.groupBy(holes, ([tenant]) => tenant)].flatMap(([tenant, own]): Hole[] => {
    if (own.length <= HOLES_PER_TENANT_MAX) return own;
    const [[, first, firstMs], [, second, secondMs], ...rest] = own as [Hole, Hole, ...Hole[]];
    return [[tenant, union(first, second), Math.min(firstMs, secondMs)], ...rest];
  });
}

function hullOf(missing: readonly Hole[]): NonNullable<ReplicaState["missingBlocks"]> {
  const timesMs = missing.flatMap(([, times]) => boundsOf(times));
  const filter = tenantFilter(tenantsOf(missing), FILTER_BYTES_MAX);
  return {
    fromMs: Math.floor(minOf(timesMs)),
    untilMs: Math.ceil(maxOf(timesMs)),
    tenantFilter: filter,
  };
}

export function missingText({ fromMs, untilMs }: { fromMs: number; untilMs: number }): string {
  const [from, until] = [fromMs, untilMs].map((ms) => new Date(ms).toJSON());
  return `the bucket was emptied, exchanged or restored, and lacks blocks that it had between ${from} and ${until}; correct blocks_storage if it is wrong, copy those blocks, or run \`${ADOPT}\` with the server's storage flags to give them up`;
}

/** Returns the warning about missing blocks for a tenant and time range. Either may be left out to match any. */
export function missingBlocksText(
  members: readonly Member[],
  {
    tenant,
    minTimeMs = -Infinity,
    maxTimeMs = Infinity,
  }: Partial<BlockTimes> & { readonly tenant?: string },
): string | undefined {
  const live = members.filter(servesReads);
  // Prefer running members, whose entries are current. A query of old blocks may run without any.
  const missing = (live.length > 0 ? live : members)
    .flatMap(({ instance }) => stateOf(instance).missingBlocks ?? [])
    .filter((one) => tenant === undefined || mayHoldTenant(one.tenantFilter, tenant))
    .find(({ fromMs, untilMs }) => minTimeMs < untilMs && maxTimeMs >= fromMs);
  return missing && missingText(missing);
}
