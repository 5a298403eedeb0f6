/** Checks each deletion mark against the bucket and the settings as they are now. A mark is only as good as its proof today. */

import { filesId } from "../../blocks/block-listing.ts";
import { isChangedSince } from "../../blocks/content.ts";
import { losesSamples, type MarkCause } from "../../blocks/deletion-mark.ts";
import { META_FILE } from "../../blocks/layout.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import type { Inventory } from "../inventory.ts";
import { type Wishes, withdrawnEdit } from "../plan/edits.ts";
import { covers } from "../plan/redundant.ts";
import { expiredBlocks } from "../plan/retention.ts";
import type { Doubt } from "./actions.ts";

export type Finding =
  | { readonly verdict: "holds" }
  | { readonly verdict: "fails"; readonly why: string }
  /** The block is neither deleted nor restored. `pause`: nothing but this finding reports that. */
  | { readonly verdict: "unknown"; readonly why: string; readonly pause?: Doubt["reason"] };

export interface ReviewOptions extends Wishes {
  /** 0: unfinished uploads are kept. */
  readonly partialDelayMs: number;
  /** Why retention cannot be evaluated. */
  readonly doubt: string | undefined;
  readonly nowMs: number;
}

type Replaced = Extract<MarkCause, { reason: "replaced" }>;

const HOLDS: Finding = { verdict: "holds" };

export class MarkReview {
  readonly #inventory: Inventory;
  readonly #options: ReviewOptions;
  readonly #metas: ReadonlyMap<string, BlockMeta>;
  /** With the copy in whose favour each expires. */
  #expired: ReadonlyMap<string, string | undefined> | undefined;
  readonly #findings = new Map<string, Finding>();

  constructor(inventory: Inventory, options: ReviewOptions) {
    this.#inventory = inventory;
    this.#options = options;
    this.#metas = new Map(inventory.metas.map((meta) => [meta.ulid, meta]));
  }

  of(ulid: string): Finding {
    const finding = this.#findings.get(ulid) ?? this.#review(ulid);
    this.#findings.set(ulid, finding);
    return finding;
  }

  /** Of the marks that have been reviewed. */
  get doubts(): Doubt[] {
    const reasons = new Map<string, Doubt["reason"]>();
    for (const finding of this.#findings.values()) {
      if (finding.verdict === "unknown" && finding.pause) reasons.set(finding.why, finding.pause);
    }
    return Array.from(reasons, ([message, reason]) => ({ reason, message }));
  }

  /** A retention mark on the block would hold. */
  isExpired(ulid: string): boolean {
    this.#expired ??= this.#findExpired();
    return this.#expired.has(ulid);
  }

  /** The blocks that have a marked block's samples. None once its deletion has begun. */
  proofOf(ulid: string): readonly string[] {
    const cause = this.#inventory.marks.get(ulid)?.cause;
    if (!this.#metas.has(ulid)) return [];
    if (cause?.reason === "replaced") return cause.successors;
    const isExpired = cause?.reason === "retention" && this.isExpired(ulid);
    const copy = isExpired ? this.#expired?.get(ulid) : undefined;
    return copy === undefined ? [] : [copy];
  }

  #review(ulid: string): Finding {
    const { marks, listed } = this.#inventory;
    const cause = marks.get(ulid)?.cause;
    const { files, brokenLinks } = listed.get(ulid) ?? {};
    if (brokenLinks !== undefined) return unknown(`the symbolic link ${brokenLinks[0]} is broken`);
    if (cause === undefined || files === undefined || cause.reason === "request") return HOLDS;
    if (cause.reason === "abandoned-upload") {
      const { doubt, partialDelayMs } = this.#options;
      if (filesId(files) !== cause.files) return fails("its upload has gone on");
      if (doubt !== undefined) return unknown(doubt);
      return partialDelayMs > 0 ? HOLDS : fails("unfinished uploads are now kept");
    }
    // Its deletion has begun.
    if (!files.has(META_FILE)) return HOLDS;
    const meta = this.#metas.get(ulid);
    if (meta === undefined) return unknown("its meta.json is corrupt");
    if (cause.reason === "replaced") return this.#replacement(meta, cause);
    if (cause.reason === "unproved") return fails("nothing records what replaced it");
    if (this.#options.doubt !== undefined) return unknown(this.#options.doubt);
    return this.isExpired(ulid) ? HOLDS : fails("retention no longer expires it");
  }

  #findExpired(): ReadonlyMap<string, string | undefined> {
    const { metas, marks, unsound, notToCompact } = this.#inventory;
    // A copy with a retention mark is either about to be restored, or of a resolution that is no longer needed.
    const blocks = metas.filter(({ ulid }) => {
      const cause = marks.get(ulid)?.cause;
      if (cause === undefined || cause.reason === "retention") return true;
      // A copy of which an edit left nothing has no successor to stand in for it.
      return cause.reason === "replaced" && (isEmptied(cause) || this.of(ulid).verdict === "fails");
    });
    const untrusted = { has: (ulid: string) => unsound.has(ulid) || notToCompact.has(ulid) };
    const marked = { has: (ulid: string) => marks.get(ulid)?.cause.reason === "retention" };
    const expired = expiredBlocks(blocks, untrusted, this.#options, this.#options.nowMs, marked);
    return new Map(expired.map(({ ulid, copy }) => [ulid, copy]));
  }

  #replacement(meta: BlockMeta, cause: Replaced): Finding {
    const { successors, edits } = cause;
    if (this.#restsOn(meta.ulid, meta.ulid, new Set())) {
      return fails("it and its successor are each marked in favour of the other");
    }
    for (const ulid of successors) {
      const fault = this.#mismatchOf(ulid, meta);
      if (fault !== undefined) return fails(`its successor ${ulid} ${fault}`);
    }
    const made = successors.map((ulid) => this.#metas.get(ulid) as BlockMeta);
    const changed = [meta, ...made].find((block) => isChangedSince(cause, block));
    if (changed !== undefined) {
      return fails(`the external labels or files of ${changed.ulid} have changed`);
    }
    const { doubt, nowMs } = this.#options;
    const editsDoubt = edits.expiry === undefined ? undefined : doubt;
    const withdrawn = withdrawnEdit(edits, meta, this.#options, nowMs);
    if (withdrawn !== undefined && editsDoubt === undefined) return fails(withdrawn);
    for (const successor of made) {
      const fault = this.#faultOf(successor);
      if (fault === undefined) continue;
      const why = `its successor ${successor.ulid} ${fault}`;
      // Queries of a successor that is still there are right or fail. With the block back they would be silently wrong.
      const [cut] = made.some(({ ulid }) => this.#isGivenUp(ulid)) ? [] : this.#tombstoned(cause);
      if (cut === undefined) return fails(why);
      const message = `blocks are neither deleted nor restored: their successor ${successor.ulid} ${fault}, and a restore would undo the tombstones of ${cut}`;
      return { verdict: "unknown", why: message, pause: "tombstones" };
    }
    return editsDoubt === undefined ? HOLDS : unknown(editsDoubt);
  }

  #mismatchOf(ulid: string, block: BlockMeta): string | undefined {
    const successor = this.#metas.get(ulid);
    if (successor === undefined) {
      return this.#inventory.listed.has(ulid) ? "has no readable meta.json" : "is gone";
    }
    return covers(successor, block) ? undefined : "does not cover its time range and labels";
  }

  /** Why the successor may lack samples of the blocks that it replaced. */
  #faultOf({ ulid, origin }: BlockMeta): string | undefined {
    const { marks, unsound } = this.#inventory;
    const fault = unsound.get(ulid);
    const isReplaced = losslessSuccessors(marks.get(ulid)?.cause) !== undefined;
    if (fault !== undefined && !(isReplaced && this.of(ulid).verdict !== "fails")) return fault;
    // Earlier releases could cut the wrong series, and 0.1.0 drops histograms.
    const isUnproved = origin === undefined && !this.#isGivenUp(ulid);
    return isUnproved ? "has no record of what it was made from" : undefined;
  }

  #isGivenUp(ulid: string): boolean {
    return this.#inventory.marks.get(ulid)?.cause.reason === "request";
  }

  /** The successors, and theirs in turn, that have tombstones. */
  #tombstoned({ successors }: Replaced): string[] {
    const { marks, tombstoned } = this.#inventory;
    const all = new Set(successors);
    for (const ulid of all) {
      const cause = marks.get(ulid)?.cause;
      if (cause?.reason === "replaced") for (const next of cause.successors) all.add(next);
    }
    return [...all].filter((ulid) => tombstoned.has(ulid) && !this.#isGivenUp(ulid));
  }

  #restsOn(ulid: string, target: string, seen: Set<string>): boolean {
    const cause = this.#inventory.marks.get(ulid)?.cause;
    if (cause?.reason !== "replaced" || seen.has(ulid)) return false;
    seen.add(ulid);
    return cause.successors.some((next) => next === target || this.#restsOn(next, target, seen));
  }
}

/** The blocks that can stand in for a replaced one. Not if an edit cut samples, since it may yet be withdrawn. */
export function losslessSuccessors(cause: MarkCause | undefined): readonly string[] | undefined {
  return cause?.reason === "replaced" && !losesSamples(cause) ? cause.successors : undefined;
}

export function isEmptied(cause: MarkCause): boolean {
  return cause.reason === "replaced" && cause.successors.length === 0;
}

function fails(why: string): Finding {
  return { verdict: "fails", why };
}

function unknown(why: string): Finding {
  return { verdict: "unknown", why };
}
