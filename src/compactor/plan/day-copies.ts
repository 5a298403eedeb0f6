/** A tenant's blocks as plans see them: each merged copy is replaced by its members (blocks/merged-copies.ts). */
import { membersOf } from "../../blocks/merged-copies.ts";
import type { AppliedEdits, BlockMeta } from "../../tsdb/block/block-meta.ts";
import { type DeletionPolicy, editsOf, lossesOf } from "./edits.ts";
import { withoutBlindEdits } from "./hints.ts";
import type { ExpiredBlock } from "./retention.ts";

type Ulids = Pick<ReadonlySet<string>, "has">;

/** Every plan asks for these, and a block's members are compared by identity. */
const KNOWN = new WeakMap<BlockMeta, readonly BlockMeta[]>();

export function isMerged({ origin }: BlockMeta): boolean {
  return origin?.members !== undefined;
}

export function dayCopiesOf(block: BlockMeta): readonly BlockMeta[] {
  if (!isMerged(block)) return [block];
  const members = KNOWN.get(block) ?? membersOf(block).map(withoutBlindEdits);
  KNOWN.set(block, members);
  return members;
}

/** What the edits in force have yet to take from the block, or from any of its members. */
export function pendingLosses(
  block: BlockMeta,
  policy: DeletionPolicy,
  nowMs: number,
): AppliedEdits {
  const all = dayCopiesOf(block).map((one) => lossesOf(one, editsOf(one, policy, nowMs)));
  const expiry = all.find((lost) => lost.expiry)?.expiry;
  return {
    deletions: [...new Set(all.flatMap((lost) => lost.deletions))],
    ...(expiry && { expiry }),
  };
}

export class DayCopies {
  readonly blocks: readonly BlockMeta[];
  readonly merged: readonly BlockMeta[];
  readonly #holders = new Map<string, string>();

  /** After a crash or a restore, several blocks hold the same member. It counts once, and as trusted if any of them is. */
  constructor(stored: readonly BlockMeta[], untrusted: Ulids) {
    this.merged = stored.filter(isMerged);
    const rankOf = (block: BlockMeta): number =>
      2 * Number(untrusted.has(block.ulid)) + Number(isMerged(block));
    const ranked = this.merged.length === 0 ? [] : stored.toSorted((a, b) => rankOf(a) - rankOf(b));
    for (const block of ranked) {
      for (const { ulid } of dayCopiesOf(block)) {
        if (!this.#holders.has(ulid)) this.#holders.set(ulid, block.ulid);
      }
    }
    this.blocks = stored.flatMap((block) =>
      dayCopiesOf(block).filter(({ ulid }) => this.holderOf(ulid) === block.ulid),
    );
  }

  /** The ULID of the block in the bucket that has the samples of one of `blocks`. */
  holderOf(ulid: string): string {
    return this.#holders.get(ulid) ?? ulid;
  }

  /** Those of `blocks` that one of these holds. */
  heldBy(holders: Ulids | undefined): Set<string> {
    const ulids = this.blocks.map(({ ulid }) => ulid);
    return new Set(ulids.filter((ulid) => holders?.has(this.holderOf(ulid))));
  }

  /** Merged copies that can go whole, because all of their members have expired and need no successor. */
  wholeExpired(expired: readonly ExpiredBlock[]): ExpiredBlock[] {
    const found = new Map(expired.flatMap((one) => (one.copy ? [] : [[one.ulid, one] as const])));
    return this.merged.flatMap((block) => {
      const members = dayCopiesOf(block).map(({ ulid }) => found.get(ulid));
      const last = members.includes(undefined) ? undefined : members.at(-1);
      return last === undefined ? [] : [{ ...last, ulid: block.ulid, block }];
    });
  }
}
