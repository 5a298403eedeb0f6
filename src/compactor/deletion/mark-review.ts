/** Checks each deletion mark against the bucket and the settings as they are now. A mark is only as good as its proof today. */

import { filesId } from "../../blocks/block-listing.ts";
import { isChangedSince } from "../../blocks/content.ts";
import { losesSamples, type MarkCause } from "../../blocks/deletion-mark.ts";
import { META_FILE } from "../../blocks/layout.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import type { Inventory } from "../inventory.ts";
import { DayCopies, isMerged } from "../plan/day-copies.ts";
import { type DeletionPolicy, withdrawnEdit } from "../plan/edits.ts";
import { covers } from "../plan/redundant.ts";
import { expiredBlocks } from "../plan/retention.ts";
import { streamKey } from "../plan/stream.ts";
import { ManualEdits, successorsOf, undoText } from "./manual-edits.ts";

export type Finding =
  | { readonly verdict: "holds" }
  | { readonly verdict: "fails"; readonly why: string }
  /** The block is neither deleted nor restored. `edited`: the blocks whose tombstones or marks a restore would undo. */
  | { readonly verdict: "unknown"; readonly why: string; readonly edited?: readonly string[] };

export interface ReviewOptions extends DeletionPolicy {
  /** 0: unfinished uploads are kept. */
  readonly partialDelayMs: number;
  /** Why retention cannot be evaluated. */
  readonly pauseReason: string | undefined;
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
  readonly #edits: ManualEdits;
  readonly #findings = new Map<string, Finding>();

  constructor(inventory: Inventory, options: ReviewOptions) {
    this.#inventory = inventory;
    this.#options = options;
    this.#edits = new ManualEdits(inventory);
    this.#metas = new Map(inventory.metas.map((meta) => [meta.ulid, meta]));
  }

  of(ulid: string): Finding {
    const finding = this.#findings.get(ulid) ?? this.#review(ulid);
    this.#findings.set(ulid, finding);
    return finding;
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
      const { pauseReason, partialDelayMs } = this.#options;
      if (filesId(files) !== cause.files) return fails("its upload has gone on");
      if (pauseReason !== undefined) return unknown(pauseReason);
      return partialDelayMs > 0 ? HOLDS : fails("unfinished uploads are now kept");
    }
    // Its deletion has begun.
    if (!files.has(META_FILE)) return HOLDS;
    const meta = this.#metas.get(ulid);
    if (meta === undefined) return unknown("its meta.json is corrupt");
    if (cause.reason === "replaced")
      return this.#unlessEdited(meta, this.#replacement(meta, cause));
    if (cause.reason === "unproved")
      return this.#unlessEdited(meta, fails("nothing records what replaced it"));
    if (this.#options.pauseReason !== undefined) return unknown(this.#options.pauseReason);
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
    const days = new DayCopies(blocks, untrusted);
    const { nowMs } = this.#options;
    const expired = expiredBlocks(
      days.blocks,
      days.heldBy(untrusted),
      this.#options,
      nowMs,
      marked,
    );
    const all = [...expired, ...days.wholeExpired(expired)];
    return new Map(all.map(({ ulid, copy }) => [ulid, copy && days.holderOf(copy)]));
  }

  #replacement(meta: BlockMeta, cause: Replaced): Finding {
    if (this.#restsOn(meta.ulid, meta.ulid, new Set())) {
      return fails("it and its successor are each marked in favour of the other");
    }
    const { pauseReason, nowMs } = this.#options;
    const editsPauseReason = cause.edits.expiry === undefined ? undefined : pauseReason;
    const fault =
      this.#faultOf(meta, cause) ??
      (editsPauseReason === undefined
        ? withdrawnEdit(cause.edits, meta, this.#options, nowMs)
        : undefined);
    if (fault !== undefined) return fails(fault);
    return editsPauseReason === undefined ? HOLDS : unknown(editsPauseReason);
  }

  /** A restored block is merged in for good, so what an operator has removed since would silently return. */
  #unlessEdited(block: BlockMeta, finding: Finding): Finding {
    if (finding.verdict !== "fails") return finding;
    const edits = this.#edits.undoneBy(block);
    if (edits.length === 0) return finding;
    const why = `a replaced block is neither deleted nor restored: ${finding.why}, and ${undoText(edits)}`;
    return { verdict: "unknown", why, edited: edits.map(({ ulid }) => ulid) };
  }

  /** Why the successors may lack samples of the block. */
  #faultOf(block: BlockMeta, cause: Replaced): string | undefined {
    for (const ulid of cause.successors) {
      const fault = this.#successorFault(ulid, block);
      if (fault !== undefined) return `its successor ${ulid} ${fault}`;
    }
    const made = cause.successors.map((ulid) => this.#metas.get(ulid) as BlockMeta);
    const changed = [block, ...made].find((one) => isChangedSince(cause, one));
    if (changed !== undefined)
      return `the external labels or files of ${changed.ulid} have changed`;
    // Earlier releases could cut the wrong series, and 0.1.0 drops histograms.
    const unrecorded = made.find(({ origin }) => origin === undefined);
    return unrecorded && `its successor ${unrecorded.ulid} has no record of what it was made from`;
  }

  #successorFault(ulid: string, block: BlockMeta): string | undefined {
    const { marks, unsound, listed } = this.#inventory;
    const successor = this.#metas.get(ulid);
    if (successor === undefined) return listed.has(ulid) ? "has no readable meta.json" : "is gone";
    // A piece of a merged copy has only some of its days.
    const isPiece = isMerged(block) && streamKey(successor) === streamKey(block);
    if (!isPiece && !covers(successor, block)) return "does not cover its time range and labels";
    const fault = unsound.get(ulid);
    const isReplaced = losslessSuccessors(marks.get(ulid)?.cause) !== undefined;
    return fault !== undefined && isReplaced && this.of(ulid).verdict !== "fails"
      ? undefined
      : fault;
  }

  #restsOn(ulid: string, target: string, seen: Set<string>): boolean {
    if (seen.has(ulid)) return false;
    seen.add(ulid);
    return successorsOf(this.#inventory, ulid).some(
      (next) => next === target || this.#restsOn(next, target, seen),
    );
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
