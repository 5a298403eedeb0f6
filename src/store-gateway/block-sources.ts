/** The files of blocks as things to read from: ranges of objects, through caches, each request's reads counted. */

import type { ByteSource } from "../base/byte-source.ts";
import { OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import { listBlockFiles } from "../blocks/block-listing.ts";
import {
  contentId,
  declaredSizes,
  type FileSizes,
  listedSizes,
  segmentSizes,
} from "../blocks/block-version.ts";
import { readTombstones } from "../blocks/bucket-tombstones.ts";
import {
  type BlockDescription,
  type IndexHeader,
  writeIndexHeader,
} from "../blocks/index-header-file.ts";
import {
  blockFile,
  blockFolders,
  downsampledFolder,
  INDEX_FILE,
  META_FILE,
} from "../blocks/layout.ts";
import { PatternCache } from "../model/compiled-matcher.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { missing } from "../objstore/errors.ts";
import { objectSource } from "../objstore/object-source.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { META_MAX_BYTES, parseBlockMeta } from "../tsdb/block/block-meta-json.ts";
import type { IndexToc } from "../tsdb/block/index-toc.ts";
import type { StoreGatewayMetrics } from "./metrics.ts";
import type { HitListener, RangeCache } from "./range-cache.ts";
import { type DataType, ReadTally } from "./read-tally.ts";

export interface BlockName {
  readonly tenant: string;
  readonly ulid: string;
  /** The block folder to try first; updated when the block is found in the other one. */
  folder: string;
}

export interface BlockSourcesDependencies {
  readonly bucket: Bucket;
  /** Undefined: the bucket is as near as a cache would be. */
  readonly indexCache: RangeCache | undefined;
  readonly chunksCache: RangeCache | undefined;
  readonly metrics: StoreGatewayMetrics;
}

export interface HeaderRequest {
  readonly block: BlockName;
  readonly path: string;
  readonly files: FileSystem;
  readonly tally: ReadTally;
}

export interface BucketHeader extends IndexHeader {
  /** To be called once the header is verified. Until then, reads bypass the cache and refill it. */
  useCache(): void;
}

/** The table of contents is the end of the index, and in small blocks the postings offset table is near it. */
const TAIL_BYTES = 64 * 1024;

export class BlockSources {
  readonly patterns: PatternCache;
  readonly #deps: BlockSourcesDependencies;

  constructor(deps: BlockSourcesDependencies) {
    this.#deps = deps;
    this.patterns = new PatternCache();
  }

  index(block: BlockName, sizeBytes: number, toc: IndexToc, reading: Reading): ByteSource {
    const typeAt = (offsetBytes: number): DataType =>
      offsetBytes >= toc.postings ? "postings" : "series";
    const { cacheRequests, cacheHits } = this.#deps.metrics;
    return this.#source(block, INDEX_FILE, sizeBytes, {
      cache: this.#deps.indexCache,
      reading,
      typeAt,
      onPages: (offsetBytes, pages, hits) => {
        const type = typeAt(offsetBytes) === "postings" ? "Postings" : "SeriesForPostings";
        cacheRequests.inc({ item_type: type }, pages);
        cacheHits.inc({ item_type: type }, hits);
      },
    });
  }

  /** `path`: "chunks/000001". */
  chunks(block: BlockName, path: string, sizeBytes: number, reading: Reading): ByteSource {
    return this.#source(block, path, sizeBytes, {
      cache: this.#deps.chunksCache,
      reading,
      typeAt: () => "chunks",
      onPages: () => undefined,
    });
  }

  /** Copies to `path` what has to be known of a block. Rejects with "object-missing" if the bucket has no such block. */
  fetchHeader(request: HeaderRequest): Promise<void> {
    return inEitherFolder(request.block, (folder) => this.#fetchHeader(request, folder));
  }

  /** A header without a file: its parts are ranges of the index in the bucket, read through the index cache. */
  async bucketHeader(block: BlockName, tally: ReadTally): Promise<BucketHeader> {
    const { indexBytes, ...description } = await inEitherFolder(block, (folder) =>
      this.#describe(block, folder, tally),
    );
    const id = contentId(description.metaJson, indexBytes, description.segmentSizesBytes);
    const sourceFor = (reading: Omit<Reading, "contentId">): ByteSource =>
      this.#source(block, INDEX_FILE, indexBytes, {
        cache: this.#deps.indexCache,
        reading: { ...reading, contentId: id },
        typeAt: () => "series",
        onPages: () => undefined,
      });
    // A corrupt cached page must not make the block look corrupt.
    let source = sourceFor({ tally, isRenewed: true });
    return {
      ...description,
      index: { ...source, read: (offset, length, signal) => source.read(offset, length, signal) },
      sizeOnDiskBytes: 0,
      useCache: () => {
        source = sourceFor({ tally: new ReadTally(), isRenewed: false });
      },
      close: () => Promise.resolve(),
    };
  }

  /** Never cached: the file can change. Undefined: nothing is deleted. */
  async tombstones(
    { tenant, ulid }: BlockName,
    meta: BlockMeta,
    tally: ReadTally,
  ): ReturnType<typeof readTombstones> {
    for (const folder of meta.thanos?.resolutionMs ? blockFolders(tenant) : [tenant]) {
      const found = await readTombstones(this.#deps.bucket, folder, ulid);
      tally.request(found?.sizeBytes ?? 0);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  async #describe(
    block: BlockName,
    folder: string,
    tally: ReadTally,
  ): Promise<BlockDescription & { readonly indexBytes: number }> {
    const metaKey = blockFile(folder, block.ulid, META_FILE);
    const metaJson = await this.#deps.bucket.get(metaKey, META_MAX_BYTES);
    tally.request(metaJson?.length ?? 0);
    if (metaJson === undefined) throw missing(this.#deps.bucket.name, metaKey);
    const meta = parseBlockMeta(metaJson, metaKey);
    const sizes = declaredSizes(meta) ?? (await this.#listSizes(folder, block.ulid, tally));
    const indexBytes = sizes.get(INDEX_FILE);
    if (indexBytes === undefined) {
      throw missing(this.#deps.bucket.name, blockFile(folder, block.ulid, INDEX_FILE));
    }
    return { metaJson, segmentSizesBytes: segmentSizes(sizes), indexBytes };
  }

  async #fetchHeader({ block, path, files, tally }: HeaderRequest, folder: string): Promise<void> {
    const { indexBytes, ...description } = await this.#describe(block, folder, tally);
    const source = objectSource(
      this.#deps.bucket,
      blockFile(folder, block.ulid, INDEX_FILE),
      indexBytes,
    );
    const counted = tally.fromBucket(source, () => "series");
    await writeIndexHeader(files, path, await withTail(counted, TAIL_BYTES), description);
  }

  #source(
    block: BlockName,
    path: string,
    sizeBytes: number,
    { cache, reading: { tally, isRenewed, contentId: id }, typeAt, onPages }: CachedRead,
  ): ByteSource {
    const objectIn = (folder: string): ByteSource =>
      objectSource(this.#deps.bucket, blockFile(folder, block.ulid, path), sizeBytes);
    const object: ByteSource = {
      ...objectIn(block.folder),
      read: (offsetBytes, lengthBytes, signal) =>
        inEitherFolder(block, (folder) => objectIn(folder).read(offsetBytes, lengthBytes, signal)),
    };
    // The bytes are the same in both folders, so the key names neither.
    const key = `${blockFile(block.tenant, block.ulid, path)}@${id}`;
    const bucket = tally.fromBucket(object, typeAt);
    const source = cache?.over(bucket, { key, isRenewed, onPages }) ?? bucket;
    return tally.inAll(source, typeAt);
  }

  async #listSizes(folder: string, ulid: string, tally: ReadTally): Promise<FileSizes> {
    tally.request(0);
    return listedSizes(await listBlockFiles(this.#deps.bucket, folder, ulid));
  }
}

/** Queriers name a block by its ULID alone, and it can be migrated between two reads. */
async function inEitherFolder<Result>(
  block: BlockName,
  read: (folder: string) => Promise<Result>,
): Promise<Result> {
  const { tenant, folder } = block;
  try {
    return await read(folder);
  } catch (error) {
    if (!(error instanceof OpError && error.code === "object-missing")) throw error;
    const other = folder === tenant ? downsampledFolder(tenant) : tenant;
    const result = await read(other);
    block.folder = other;
    return result;
  }
}

/** How the reads of one request are done. */
export interface Reading {
  readonly tally: ReadTally;
  /** What the caches have is not to be used. */
  readonly isRenewed: boolean;
  /** Of the block's header. Pages of other content are not used. */
  readonly contentId: string;
}

interface CachedRead {
  readonly cache: RangeCache | undefined;
  readonly reading: Reading;
  readonly typeAt: (offsetBytes: number) => DataType;
  readonly onPages: HitListener;
}

/** The same source, whose last bytes are read at once and then had from memory. */
async function withTail(source: ByteSource, tailMaxBytes: number): Promise<ByteSource> {
  const tailBytes = Math.min(tailMaxBytes, source.sizeBytes);
  const tailAt = source.sizeBytes - tailBytes;
  const tail = await source.read(tailAt, tailBytes);
  return {
    ...source,
    read: (offsetBytes, lengthBytes, signal) =>
      offsetBytes >= tailAt && offsetBytes + lengthBytes <= source.sizeBytes
        ? Promise.resolve(tail.slice(offsetBytes - tailAt, offsetBytes - tailAt + lengthBytes))
        : source.read(offsetBytes, lengthBytes, signal),
  };
}
