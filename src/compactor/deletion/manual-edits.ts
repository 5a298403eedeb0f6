/** What an operator has removed from later blocks, with tombstones or a deletion mark. Restoring an earlier block would bring it back. */
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import type { Inventory } from "../inventory.ts";
import { covers } from "../plan/redundant.ts";
import { shardOf } from "../plan/stream.ts";

export interface ManualEdit {
  readonly ulid: string;
  readonly kind: "tombstones" | "deletion mark";
}

export class ManualEdits {
  readonly #inventory: Inventory;
  readonly #metas: ReadonlyMap<string, BlockMeta>;
  readonly #edited: readonly BlockMeta[];

  constructor(inventory: Inventory) {
    this.#inventory = inventory;
    this.#metas = new Map(inventory.metas.map((meta) => [meta.ulid, meta]));
    this.#edited = inventory.metas.filter(
      (meta) => inventory.tombstoned.has(meta.ulid) || this.#isGivenUp(meta),
    );
  }

  undoneBy(block: BlockMeta): ManualEdit[] {
    const later = this.#descendants(block.ulid);
    const line = [block, ...[...later].flatMap((ulid) => this.#metas.get(ulid) ?? [])];
    const follows = (one: BlockMeta): boolean =>
      later.has(one.ulid) || line.some((earlier) => this.#mayFollow(one, earlier));
    return this.#edited
      .filter((one) => one !== block && follows(one))
      .map(({ ulid }) => ({
        ulid,
        kind: this.#inventory.tombstoned.has(ulid) ? "tombstones" : "deletion mark",
      }));
  }

  /** A block that is marked because it is corrupt was not meant to take its samples along. */
  #isGivenUp({ ulid }: BlockMeta): boolean {
    const { marks, unsound } = this.#inventory;
    return marks.get(ulid)?.cause.reason === "request" && !unsound.has(ulid);
  }

  /** For when marks do not lead from one to the other. Sources prove nothing, but here they only keep blocks. */
  #mayFollow(other: BlockMeta, block: BlockMeta): boolean {
    const [own, theirs] = [shardOf(block), shardOf(other)];
    const areApart = own?.count === theirs?.count && own?.index !== theirs?.index;
    if (areApart || !covers(other, block)) return false;
    if (other.origin?.ancestors.includes(block.ulid)) return true;
    const [sources, others] = [
      new Set(block.compaction.sources),
      new Set(other.compaction.sources),
    ];
    if (sources.isDisjointFrom(others) || this.#descendants(other.ulid).has(block.ulid))
      return false;
    // Earlier releases marked a block in favour of any that had its sources, whatever the levels.
    return (
      this.#inventory.marks.get(block.ulid)?.cause.reason === "unproved" ||
      others.size > sources.size ||
      other.compaction.level > block.compaction.level
    );
  }

  #descendants(ulid: string): Set<string> {
    const all = new Set(successorsOf(this.#inventory, ulid));
    for (const one of all) for (const next of successorsOf(this.#inventory, one)) all.add(next);
    return all;
  }
}

export function successorsOf({ marks }: Inventory, ulid: string): readonly string[] {
  const cause = marks.get(ulid)?.cause;
  return cause?.reason === "replaced" ? cause.successors : [];
}

export function undoText(edits: readonly ManualEdit[]): string {
  const names = edits.map(({ kind, ulid }) => `the ${kind} of ${ulid}`);
  return `a restore would undo ${names.join(" and ")}`;
}
