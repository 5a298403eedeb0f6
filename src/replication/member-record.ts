/**
 * Only peers can tell a member that its disk is an older snapshot, and they may have been restored too. So each member also
 * states in the bucket how far its disk has come (docs/formats/bucket-layout.md). Nobody else writes that record.
 * A copy under its name tells what became of that name to those whose ring does not know.
 */
import * as z from "zod";
import { maxOf } from "../base/arrays.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Watch } from "../gossip/kv/watchers.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { EMPTY_RING, type RingDescriptor } from "../ring/descriptor.ts";
import { hashText } from "../ring/hash-text.ts";
import { type Instance, lossAtMs } from "../ring/instance.ts";
import { flushMark, outdatedAtMs, progressOf } from "./losses.ts";
import type { WatchReplaced } from "./replaced-entries.ts";
import { type ReplicaState, stateOf } from "./state.ts";
import { formerEntries } from "./succession.ts";
import { type PersistedTokens, progressToCheck } from "./token-file.ts";
import { PREFIX, readJson } from "./writer-record.ts";

const READS_MAX = 16;

const schema = z.object({
  id: z.string(),
  progress_ms: z.int().nonnegative(),
  left_gone_ms: z.number().nonnegative().optional(),
});

type Stored = z.infer<typeof schema>;

/** A copy of a running disk has its WAL's ID, but takes new tokens. A new name changes neither. */
function diskKey({ walId, tokens }: Partial<PersistedTokens>): string | undefined {
  if (walId === undefined || tokens?.[0] === undefined) return undefined;
  return `${PREFIX}members/disk-${encodeURIComponent(walId)}-${tokens[0]}.json`;
}

function nameKey(id: string): string {
  return `${PREFIX}members/name-${hashText(id)}.json`;
}

/** Shared by the disks that have succeeded each other under a name. A ring that never knew them does not overwrite it. */
function entryKey({ id, firstDataAtMs }: Instance): string {
  return `${PREFIX}members/entry-${hashText(id)}-${Math.floor(firstDataAtMs)}.json`;
}

export interface MemberRecordDependencies {
  readonly bucket: Bucket;
  readonly member: {
    readonly instance: Instance | undefined;
    readonly earlierTokens?: Partial<PersistedTokens> | undefined;
    readonly uncheckedProgressMs?: number | undefined;
    readonly nameProgressMs?: number | undefined;
    readonly walId?: string | undefined;
    reportLoss?(isInBucket: boolean): Promise<void>;
    publishState(changes: ReplicaState): Promise<void>;
  };
  readonly ring: { readonly retainedSinceMs: number; readonly descriptor?: RingDescriptor };
  readonly watchReplaced?: WatchReplaced | undefined;
  readonly signal: AbortSignal;
  readonly logger: Logger;
}

export class MemberRecord {
  readonly #deps: MemberRecordDependencies;
  #written: string | undefined;
  #entryKey: string | undefined;
  #watch: Watch | undefined;
  /** Before it became ACTIVE, which changes its epoch. */
  #firstEntry: Instance | undefined;

  constructor(deps: MemberRecordDependencies) {
    this.#deps = deps;
    deps.signal.addEventListener("abort", () => this.#watch?.cancel());
  }

  /** Call it before the first `write`, which destroys the evidence. Rejects if the bucket fails. */
  async check(): Promise<void> {
    const { member, logger } = this.#deps;
    const [later] = await Promise.all([
      this.#laterRuns(),
      this.#checkFlushes(),
      member.earlierTokens === undefined && this.#inheritFlush(),
    ]);
    if (later.length === 0) return;
    logger.warn(
      { prefix: `${PREFIX}members/` },
      "the data directory is older than its record in the bucket, as after a restore: counting it as a lost disk",
    );
    await member.reportLoss?.(later.every((record) => this.#isFlushed(record)));
  }

  /** Of this disk or name, and unknown to both the tokens file and the ring. */
  async #laterRuns(): Promise<Stored[]> {
    const { member } = this.#deps;
    const { uncheckedProgressMs: knownMs, earlierTokens = {}, instance: own } = member;
    if (knownMs === undefined || own === undefined) return [];
    const key = knownMs === progressToCheck(earlierTokens) ? diskKey(earlierTokens) : undefined;
    // After a run without this check, the ring has the entry of that run.
    const ringMs = knownMs === earlierTokens.uncheckedProgressMs ? 0 : (member.nameProgressMs ?? 0);
    const records = await Promise.all([
      key === undefined ? undefined : this.#readIfAfter(key, knownMs),
      this.#readIfAfter(entryKey(own), Math.max(knownMs, ringMs)),
    ]);
    // After the rename, another disk may have taken the old name.
    const former = formerEntries(this.#deps.ring.descriptor ?? EMPTY_RING, own.id);
    const unchecked = former.filter(({ heartbeatMs }) => heartbeatMs >= knownMs);
    const ofFormer = await mapConcurrently(unchecked, READS_MAX, (entry) =>
      this.#readIfAfter(entryKey(entry), Math.max(knownMs, stateOf(entry).progressMs ?? 0)),
    );
    return [...records, ...ofFormer].filter((record) => record !== undefined);
  }

  async #readIfAfter(key: string, progressMs: number): Promise<Stored | undefined> {
    const record = await readJson(this.#deps.bucket, key, schema, this.#deps.signal);
    return record !== undefined && record.progress_ms > progressMs ? record : undefined;
  }

  /** Our ring may be stale, and an ingester that has left or is forgotten never checks its own flush. */
  async #checkFlushes(): Promise<void> {
    const { member } = this.#deps;
    const { descriptor: ring = EMPTY_RING } = this.#deps.ring;
    const flushed = [...ring.values()].filter(
      (entry) => stateOf(entry).flushedGoneBeforeMs !== undefined,
    );
    const found = await mapConcurrently(flushed, READS_MAX, async (entry) => {
      const record = await this.#readIfAfter(entryKey(entry), progressOf(entry));
      return record === undefined || this.#isFlushed(record) ? [] : [entry];
    });
    const outdated = found.flat();
    const nowMs = Math.ceil(member.instance?.heartbeatMs ?? 0);
    // A later time would be a new loss.
    const atMs = maxOf(outdated.map((entry) => outdatedAtMs(entry, ring) || nowMs));
    const marks = outdated.map(flushMark);
    await member.publishState({ outdatedFlushes: marks.length > 0 ? { atMs, marks } : undefined });
  }

  #isFlushed({ left_gone_ms: goneBeforeMs = Infinity }: Stored): boolean {
    return goneBeforeMs <= Math.max(0, this.#deps.ring.retainedSinceMs);
  }

  /**
   * A member that has kept the old ring may join later. Its entry of this name then turns into a loss (`lossAtMs`). That is a
   * flush only if both the entry and the record say so: either may have missed a later run.
   */
  async #inheritFlush(): Promise<void> {
    const { member, watchReplaced } = this.#deps;
    this.#firstEntry ??= member.instance;
    if (this.#firstEntry === undefined) return;
    const recordedMs = (await this.#readName(this.#firstEntry.id))?.left_gone_ms;
    if (recordedMs === undefined) return;
    this.#watch?.cancel();
    this.#watch = watchReplaced?.(this.#firstEntry, (note) => {
      const goneMs = stateOf(note).flushedGoneBeforeMs;
      if (member.instance === undefined || lossAtMs(member.instance) > 0) return;
      const goneBeforeMs = goneMs === undefined ? undefined : Math.max(goneMs, recordedMs);
      void member.publishState({ goneBeforeMs });
    });
  }

  /** Whether one of these ingesters has come further than its entry in our ring, as in a group that we cannot reach. */
  async hasAnyRunSince(ids: readonly string[]): Promise<boolean> {
    const isAhead = async (id: string): Promise<boolean> => {
      const recordedMs = (await this.#readName(id))?.progress_ms ?? 0;
      // The entry of an earlier release has none.
      const { progressMs = Infinity } = stateOf(this.#deps.ring.descriptor?.get(id) ?? {});
      return recordedMs > progressMs;
    };
    return (await mapConcurrently(ids, READS_MAX, isAhead)).includes(true);
  }

  async #readName(id: string): Promise<Stored | undefined> {
    const record = await readJson(this.#deps.bucket, nameKey(id), schema, this.#deps.signal);
    return record?.id === id ? record : undefined;
  }

  /** States only what the ring entry does, which is durable on the disk. Rejects if the bucket fails. */
  async write(): Promise<void> {
    const { bucket, member, ring, signal } = this.#deps;
    const { instance: own, walId } = member;
    if (own === undefined) return;
    const { progressMs, flushedGoneBeforeMs } = stateOf(own);
    const key = diskKey({ walId, tokens: own.tokens });
    if (key === undefined || progressMs === undefined) return;
    const record = { id: own.id, progress_ms: progressMs, left_gone_ms: flushedGoneBeforeMs };
    const text = JSON.stringify(record);
    // A ring that has merged since the start may know of an earlier disk.
    const ofEntry = entryKey(ring.descriptor?.get(own.id) ?? own);
    if (text === this.#written && ofEntry === this.#entryKey) return;
    const body = new TextEncoder().encode(text);
    const isStartOrFlush = this.#written === undefined || flushedGoneBeforeMs !== undefined;
    const earlierKey = diskKey({ walId: member.earlierTokens?.walId, tokens: own.tokens }) ?? key;
    // A snapshot from before the WAL was replaced reads that record. It never learns of a flush there.
    if (this.#written === undefined && earlierKey !== key) {
      const unflushed = JSON.stringify({ ...record, left_gone_ms: undefined });
      await bucket.put(earlierKey, new TextEncoder().encode(unflushed), signal);
    }
    const copies = isStartOrFlush || ofEntry !== this.#entryKey ? [nameKey(own.id), ofEntry] : [];
    await Promise.all(copies.map((copy) => bucket.put(copy, body, signal)));
    await bucket.put(key, body, signal);
    this.#written = text;
    this.#entryKey = ofEntry;
  }
}
