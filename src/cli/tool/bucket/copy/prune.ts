/**
 * Brings a copy to the state of its source, so that a restore brings back nothing that was deleted. An absence may also be a loss
 * or a mistake, so what has no replacement is only set aside.
 */
import { DELETION_MARK_FILE, META_FILE, tenantDeletionMark } from "../../../../blocks/layout.ts";
import { objectSource } from "../../../../objstore/object-source.ts";
import { COPY_RECORD } from "../../../../replication/copy-record.ts";
import { TOMBSTONES_FILE } from "../../../../tsdb/block/block-files.ts";
import { blockOf, type Contents, isComplete, listContents } from "./contents.ts";
import { replacedIn } from "./replaced.ts";
import { type Buckets, transfer } from "./transfer.ts";

/** Objects keep their keys below this folder, which servers ignore. */
export const SET_ASIDE = "__mimir_cluster/muninn-set-aside";

/** Each counts blocks and other objects. */
export interface Pruned {
  removed: number;
  setAside: number;
  /** They stay in their place, although the source lacks them. */
  kept: number;
}

interface PruneOptions {
  /** Nothing is set aside, and what was is removed. */
  readonly deletesAll: boolean;
  /** The copy has blocks from other sources. */
  readonly keepsBlocks: boolean;
}

export class Pruner {
  readonly counts: Pruned = { removed: 0, setAside: 0, kept: 0 };
  readonly #buckets: Buckets;
  readonly #problems: string[];
  readonly #options: PruneOptions;

  constructor(buckets: Buckets, problems: string[], options: PruneOptions) {
    this.#buckets = buckets;
    this.#problems = problems;
    this.#options = options;
  }

  /** `source` is a listing of `folder`, all of whose blocks are copied. */
  async folder(folder: string, source: Contents): Promise<void> {
    const { to } = this.#buckets;
    const copy = await listContents(to, folder);
    // Another bucket or copy has been put into this folder.
    if (
      copy.others.keys().some((key) => key.includes("/__mimir_cluster/") && !source.others.has(key))
    )
      return;
    const tenantMark = tenantDeletionMark(folder.slice(0, -1));
    const kept = await this.#blocks(source, copy, source.others.has(tenantMark));
    this.counts.kept += kept.size;
    for (const [directory, files] of copy.blocks) {
      const { key } = files.get(TOMBSTONES_FILE) ?? {};
      const current = source.blocks.get(directory);
      if (key === undefined || !isComplete(current) || current.has(TOMBSTONES_FILE)) continue;
      if (await this.#lacks(key)) await to.delete(key);
    }
    for (const key of copy.others.keys()) {
      const block = blockOf(key);
      if (source.others.has(key) || kept.has(block ?? "")) continue;
      if (block === undefined && key !== tenantMark) await this.object(key);
      // A mark that was taken back would delete data after a restore.
      else if (await this.#lacks(key)) await to.delete(key);
    }
  }

  /** What matches `state` describes the running cluster and holds no user's data, so it is not set aside. */
  async cluster(folder: string, source: Contents, state: RegExp): Promise<void> {
    const { to } = this.#buckets;
    for (const key of (await listContents(to, folder)).others.keys()) {
      if (key.startsWith(`${SET_ASIDE}/`)) {
        if (this.#options.deletesAll) await to.delete(key);
      } else if (source.others.has(key) || key === COPY_RECORD) continue;
      else await (state.test(key) ? to.delete(key) : this.object(key));
    }
  }

  /** Takes an object that is no part of a block out of the copy, unless the source has it. */
  async object(key: string): Promise<void> {
    if (await this.#lacks(key)) await this.#takeOut([key], this.#options.deletesAll);
  }

  /** Returns the directories of the blocks that stay, although the source lacks them. */
  async #blocks(source: Contents, copy: Contents, isTenantDeleted: boolean): Promise<Set<string>> {
    const { from, to } = this.#buckets;
    const { deletesAll, keepsBlocks } = this.#options;
    const orphans = [...copy.blocks].filter(([name]) => !isComplete(source.blocks.get(name)));
    const replaced =
      orphans.length > 0 && !deletesAll ? await replacedIn(to, source, copy) : undefined;
    const kept = new Set<string>();
    for (const [directory, files] of orphans) {
      const metaKey = `${directory}/${META_FILE}`;
      const isSpent = deletesAll || !files.has(META_FILE) || replaced?.has(directory) === true;
      const isDeleted = isTenantDeleted || source.others.has(`${directory}/${DELETION_MARK_FILE}`);
      if (!(await this.#lacks(metaKey)) || (keepsBlocks && !isSpent)) kept.add(directory);
      else if (!isSpent && !isDeleted && source.blocks.has(directory)) {
        kept.add(directory);
        this.#problems.push(
          `${directory} is damaged in ${from.name} (${META_FILE} is missing); its earlier copy is kept`,
        );
      } else {
        const rest = [...files.values()].map(({ key }) => key).filter((key) => key !== metaKey);
        await this.#takeOut([metaKey, ...rest], isSpent);
      }
    }
    return kept;
  }

  /** The first key is written last and deleted first, so that one of the two places always has a whole block. */
  async #takeOut(keys: readonly string[], isSpent: boolean): Promise<void> {
    const { to } = this.#buckets;
    for (const key of isSpent ? [] : keys.toReversed()) {
      const sizeBytes = (await to.attributes(key))?.sizeBytes;
      if (sizeBytes !== undefined)
        await transfer(to, `${SET_ASIDE}/${key}`, objectSource(to, key, sizeBytes));
    }
    for (const key of keys) await to.delete(key);
    this.counts[isSpent ? "removed" : "setAside"]++;
  }

  async #lacks(key: string): Promise<boolean> {
    return (await this.#buckets.from.attributes(key)) === undefined;
  }
}
