/**
 * Prometheus can compact several levels in a row, so a sidecar may never see a block's parents. Uploading that block would bring
 * back series that were deleted from the bucket. So the sidecar remembers the shipped blocks that it could be made of.
 */
import { maxOf, minOf } from "../base/arrays.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { isPartialCut } from "./block-source.ts";

/** Of blocks that are gone. One run of compactions replaces about a dozen. */
const GONE_MAX = 64;

export class ShippedParts {
  /** Oldest first. */
  readonly #metas = new Map<string, BlockMeta>();
  readonly #partial = new WeakSet<BlockMeta>();

  has(ulid: string): boolean {
    return this.#metas.has(ulid);
  }

  add(meta: BlockMeta): void {
    const last = (meta.compaction.parents ?? []).filter(
      ({ ulid, maxTimeMs }) => maxTimeMs >= meta.maxTimeMs && this.has(ulid),
    );
    const endsWithPartial = last.length > 0 && last.every(({ ulid }) => this.isPartial(ulid));
    if (isPartialCut(meta) || endsWithPartial) this.#partial.add(meta);
    this.#metas.set(meta.ulid, meta);
  }

  /** As `isPartialCut`. Before 3.14, Prometheus drops the hint when it merges blocks, so a block's parents count too. */
  isPartial(ulid: string): boolean {
    const meta = this.#metas.get(ulid);
    return meta !== undefined && this.#partial.has(meta);
  }

  /** Forgets the least recently present blocks. */
  retain(present: ReadonlySet<string>): void {
    for (const [ulid, meta] of [...this.#metas].filter(([one]) => present.has(one))) {
      this.#metas.delete(ulid);
      this.#metas.set(ulid, meta);
    }
    const gone = [...this.#metas.keys()].filter((ulid) => !present.has(ulid));
    for (const ulid of gone.slice(0, -GONE_MAX)) this.#metas.delete(ulid);
  }

  /** Sources alone prove nothing: the parts must also span the block and add up to its samples. */
  addUpTo({ compaction, minTimeMs, maxTimeMs, stats }: BlockMeta): boolean {
    const open = new Set(compaction.sources);
    const parts: BlockMeta[] = [];
    const largestFirst = [...this.#metas.values()].sort(
      (left, right) => right.compaction.sources.length - left.compaction.sources.length,
    );
    for (const part of largestFirst) {
      const { level, sources } = part.compaction;
      const fits = part.minTimeMs >= minTimeMs && part.maxTimeMs <= maxTimeMs;
      if (!fits || level >= compaction.level || sources.length === 0) continue;
      if (!sources.every((source) => open.has(source))) continue;
      for (const source of sources) open.delete(source);
      parts.push(part);
    }
    return (
      parts.length > 1 &&
      stats.numSamples > 0 &&
      open.size === 0 &&
      minOf(parts.map((part) => part.minTimeMs)) === minTimeMs &&
      maxOf(parts.map((part) => part.maxTimeMs)) === maxTimeMs &&
      parts.reduce((sum, part) => sum + part.stats.numSamples, 0) === stats.numSamples
    );
  }
}
