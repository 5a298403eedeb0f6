/** Keeps what is known of each query text: its reads, and its program with the series that it was made for. */
import { Buffer } from "node:buffer";
import type { Clock } from "../../base/clock.ts";
import { FairCache } from "../../base/fair-cache.ts";
import type { ProcessMemory } from "../../base/process-memory.ts";
import type { Work } from "../../base/work.ts";
import type { ClosedChunks } from "../../kernel/host/row-block.ts";
import type { Labels } from "../../model/labels.ts";
import type { Limits } from "../../model/limits.ts";
import { unpackedBytes, unpackVector } from "../../promql/engine/result-vector.ts";
import type { Compiled, Program } from "../../promql/prepared/compile.ts";
import type { ClosedChunksStore, SelectedSeries } from "../../storage/direct-source.ts";

export interface ProgramRead {
  /** It reads from so long after the first step until so long after the last. */
  readonly fromMs: number;
  readonly toMs: number;
  readonly newestOnly: boolean;
}

export interface Preparation {
  /** The tenant's syntax is among them. */
  readonly limits: Limits;
  readonly reads: readonly ProgramRead[];
  /** This is the least of `fromMs`. */
  readonly fromMs: number;
  /** The query is not tried again before this monotonic time. */
  readonly restsUntilMs: number;
  /** Its series are too many, or too hard to find, for one step of the main thread. */
  readonly isWide: boolean;
  /** The request that has found it to be wide has yet to be sent to the ordinary path. */
  isDeferred: boolean;
  readonly prepared?: Prepared | undefined;
}

export interface Prepared {
  /** See DirectHead. */
  readonly numbering: number;
  readonly program: Program;
  /** Each read has one of both. */
  readonly series: readonly SelectedSeries[];
  readonly closed: readonly ClosedChunksStore[];
  /** A rule has the labels of each row here, which take `labelBytes`. */
  readonly labels: readonly Labels[];
  readonly labelBytes: number;
  /** The last run has decoded so many. */
  samples: number;
  runs: number;
}

const SIZE_MAX_BYTES = 64 * 2 ** 20;
/** The cache takes this share of the process's memory, if that is less. */
const MEMORY_SHARE = 1 / 64;
/** One program, or the closed chunks of one read, may take this share of the cache. */
const PROGRAM_SHARE = 1 / 8;
/** A query that its series rule out is left alone for so long. Trying a wide one costs as much as several ordinary runs. */
const REST_MS = { small: 60_000, wide: 30 * 60_000 };
/** The objects of a preparation, of a read, of a matcher and of kept chunks take about this much. */
const OBJECT_BYTES = { preparation: 1024, read: 768, matcher: 128, chunks: 768 };

export class Preparations {
  readonly #cache: FairCache<Preparation | ClosedChunks>;
  readonly programBytesMax: number;
  readonly #clock: Clock;

  constructor(clock: Clock, memory: ProcessMemory | undefined) {
    const sizeMaxBytes = Math.min(SIZE_MAX_BYTES, (memory?.limitBytes ?? Infinity) * MEMORY_SHARE);
    this.#cache = new FairCache(sizeMaxBytes, memory);
    this.programBytesMax = PROGRAM_SHARE * sizeMaxBytes;
    this.#clock = clock;
  }

  /** `key` must not begin with a digit. */
  get(tenant: string, key: string, limits: Limits): Preparation | undefined {
    const known = this.#cache.get(tenant, key) as Preparation | undefined;
    return known?.limits === limits ? known : undefined;
  }

  set(tenant: string, key: string, preparation: Preparation): void {
    const sizeBytes = sizeOf(preparation);
    if (sizeBytes <= this.programBytesMax) this.#cache.set(tenant, key, preparation, sizeBytes);
    else this.rest(tenant, key, preparation);
  }

  rest(tenant: string, key: string, preparation: Preparation): void {
    const restMs = preparation.isWide ? REST_MS.wide : REST_MS.small;
    const restsUntilMs = this.#clock.monotonicMs() + restMs;
    const resting = { ...preparation, prepared: undefined, restsUntilMs };
    this.#cache.set(tenant, key, resting, sizeOf(resting));
  }

  /** Queries over the same series share their closed chunks. Others with the same key only replace them. */
  closedChunks(tenant: string, numbering: number, { refs }: SelectedSeries): ClosedChunksStore {
    return new KeptChunks(
      this.#cache,
      tenant,
      `${numbering} ${refs.length} ${refs[0]} ${refs.at(-1)}`,
      this.programBytesMax,
    );
  }
}

class KeptChunks implements ClosedChunksStore {
  readonly #cache: FairCache<Preparation | ClosedChunks>;
  readonly #tenant: string;
  readonly #key: string;
  readonly #readBytesMax: number;

  constructor(
    cache: FairCache<Preparation | ClosedChunks>,
    tenant: string,
    key: string,
    readBytesMax: number,
  ) {
    this.#readBytesMax = readBytesMax;
    this.#cache = cache;
    // The name may be a slice of a long header.
    this.#tenant = Buffer.from(tenant).toString();
    this.#key = key;
  }

  get(block: number): ClosedChunks | undefined {
    return this.#cache.get(this.#tenant, this.#keyOf(block)) as ClosedChunks | undefined;
  }

  set(block: number, chunks: ClosedChunks, readBytes: number): boolean {
    if (readBytes > this.#readBytesMax) return false;
    const sizeBytes = OBJECT_BYTES.chunks + chunks.data.length + 3 * chunks.files.byteLength;
    this.#cache.set(this.#tenant, this.#keyOf(block), chunks, sizeBytes);
    return true;
  }

  #keyOf(block: number): string {
    return block === 0 ? this.#key : `${this.#key} ${block}`;
  }
}

/** Unpacks the labels of a rule's rows once, so that its runs only add values. */
export function* rowLabels({ labels }: Compiled): Work<Pick<Prepared, "labels" | "labelBytes">> {
  if (labels === undefined) return { labels: [], labelBytes: 0 };
  const vector = { ...labels, values: new Float64Array(labels.offsets.length - 1) };
  const samples = yield* unpackVector(vector);
  return { labels: samples.map((sample) => sample.labels), labelBytes: unpackedBytes(vector) };
}

function sizeOf({ reads, prepared }: Preparation): number {
  let sizeBytes = OBJECT_BYTES.preparation + OBJECT_BYTES.read * reads.length;
  if (prepared === undefined) return sizeBytes;
  for (const { refs, idleRefs, matchers } of prepared.series) {
    sizeBytes += refs.byteLength + idleRefs.byteLength;
    for (const { name, value } of matchers)
      sizeBytes += OBJECT_BYTES.matcher + name.length + value.length;
  }
  return sizeBytes + prepared.program.code.length + prepared.labelBytes;
}
