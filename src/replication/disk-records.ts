/**
 * Keeps this disk's record in the bucket, and publishes what other disks' records imply (docs/internals/formats/disk-records.md). A
 * record that is ahead of its disk shows that the disk was restored. One that is behind shows that the bucket was.
 */
import { isDeepStrictEqual } from "node:util";
import * as z from "zod";
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import { type Random, randomId } from "../base/random.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { lossAtMs } from "../ring/instance.ts";
import { holdersOf, servesReads } from "../ring/ring-view.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import type { Section } from "../tsdb/manifest.ts";
import { judgeRecords, type Verdict } from "./absent-disks.ts";
import { BucketTask, POLL_MS, RETRY_MS } from "./bucket-task.ts";
import {
  type DiskRecord,
  HANDED_OVER,
  keyOf,
  type RecordContent,
  readRecords,
} from "./disk-record.ts";
import type { RingMember } from "./ring-member.ts";
import { stateOf } from "./state.ts";
import { AHEAD_MS, isWeaker, quorumOf, quorumsSince } from "./write-quorums.ts";

/** How long a start, a flush or a stop waits for the bucket. */
const WAIT_MS = 2_000;
/** A longer wait for the write that marks the disk as flushed. Without that write, queries would warn needlessly. */
const ENDING_WAIT_MS = 10_000;
/** How long a push waits for the record. It is well below the distributor's timeout. */
const PUSH_WAIT_MS = 400;

export const diskSection = z.object({
  id: z.string(),
  /** The highest sequence number that a record of this disk can have, or -1 if that is unknown. */
  issued: z.int(),
  /** The highest sequence number that the bucket has acknowledged. */
  confirmed: z.int(),
  /** The name of the writer record that this disk kept under release 0.3.0, until that has ended. */
  writer_record: z.string().optional(),
});

export interface DiskRecordsDependencies {
  readonly isSingleProcess: boolean;
  readonly bucket: Bucket;
  readonly section: Section<z.infer<typeof diskSection>>;
  readonly member: Pick<
    RingMember,
    "instance" | "earlierTokens" | "isClone" | "damagedAtMs" | "publishState" | "reportLoss"
  >;
  readonly ring: Pick<RingWatch, "view" | "descriptor" | "retainedSinceMs" | "onChange">;
  /** Whether the bucket has every sample of this ingester. */
  readonly isFlushed: () => boolean;
  /** Returns the position of the WAL's end (wal-end.ts). */
  readonly readWalEnd: () => Promise<string | undefined>;
  /** Called when the bucket has lost what this disk wrote. It is awaited before the record that shows this is overwritten. */
  readonly onBucketBehind: () => Promise<void>;
  readonly url?: (() => string) | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class DiskRecords {
  readonly #deps: DiskRecordsDependencies;
  readonly #stopped = new AbortController();
  readonly #task: BucketTask;
  #watch: { cancel(): void } | undefined;
  /** The records at the last listing, without those of running peers. Undefined before the first listing. */
  #records: Map<string, DiskRecord> | undefined;
  #hasPush = false;
  #hasUpload = false;
  #isOpen = false;
  /** The stored record covers pushes until this time. A later push waits for a new record. */
  #coveredUntilMs = 0;
  #firstPush: Promise<void> | undefined;
  /** Increases whenever blocks are uploaded again, which tells queriers to list the bucket. */
  #revision = 0;
  #isStopping = false;
  #hasFailed = false;

  constructor(deps: DiskRecordsDependencies) {
    this.#deps = deps;
    this.#task = new BucketTask(deps.clock, async () => {
      try {
        const { absentDisks } = await this.#sync();
        this.#hasFailed = false;
        return absentDisks === undefined ? POLL_MS : RETRY_MS;
      } catch (err) {
        if (!this.#hasFailed && !this.#stopped.signal.aborted)
          deps.logger.warn({ err }, "failed to sync the disk records in the bucket");
        this.#hasFailed = true;
        return RETRY_MS;
      }
    });
  }

  /** Loads the disk's ID and reads the records. Call before the ingester serves queries. */
  async start(): Promise<void> {
    const { isSingleProcess, section, member, ring, clock } = this.#deps;
    // If the manifest is lost, take the ID from the tokens file. Other checks report what was lost with it.
    const { diskId: id, writerEpochMs, walId, registeredAtMs } = member.earlierTokens ?? {};
    if (section.value === undefined && id) await section.set({ id, issued: -1, confirmed: 0 });
    if (section.value === undefined || member.isClone) await this.#takeNewId();
    // Releases 0.1.0 and 0.2.0 drop both keys from the tokens file. A disk's first writer record is named by its registration.
    const epochMs = writerEpochMs ?? (walId === undefined ? registeredAtMs : undefined);
    if (epochMs !== undefined) await section.set({ ...this.#disk, writer_record: String(epochMs) });
    // A sole writer needs no records to answer, so a restart during a bucket outage does not stop its alerts.
    const isSure = isSingleProcess && member.earlierTokens && !member.earlierTokens.hasOtherWriters;
    await member.publishState({
      diskId: this.#disk.id,
      recordsUnreadSinceMs: isSure ? undefined : Math.max(1, Math.ceil(clock.nowMs())),
    });
    const disks = (): string => {
      const { members, losses } = ring.view;
      const parts = members.map((one) => `${stateOf(one.instance).diskId} ${servesReads(one)}`);
      return [...parts, ...losses.map(({ id, goneBeforeMs }) => `${id} ${goneBeforeMs}`)].join();
    };
    let before = disks();
    this.#watch = ring.onChange(() => {
      if (before === (before = disks())) return;
      // A disk that is back ends its warning even while the bucket is down.
      if (this.#records !== undefined) queueMicrotask(() => void this.#publish(false));
      void this.#task.run(0);
    });
    await this.#task.run(WAIT_MS);
  }

  /** Updates the record. Call when the ingester has become ACTIVE and after a flush. Never rejects. */
  refresh(): Promise<void> {
    return this.#task.run(this.#isOpen && this.#isFlushed ? ENDING_WAIT_MS : WAIT_MS);
  }

  /** True if the last sync with the bucket succeeded and no other is running. */
  get isCurrent(): boolean {
    return this.#records !== undefined && !this.#hasFailed && this.#task.isIdle;
  }

  /** Makes sure that the record covers a push. Call in the tick that stores the push, and await the result before responding. */
  notePush(): Promise<void> | undefined {
    const nowMs = this.#deps.clock.nowMs();
    this.#hasPush = true;
    if (nowMs < this.#coveredUntilMs) return this.#firstPush;
    // Wait until the push is stored, so that a rejected one costs no bucket request.
    this.#firstPush ??= Promise.resolve().then(async () => {
      if (!this.#deps.isFlushed()) {
        this.#coveredUntilMs = nowMs + POLL_MS;
        await this.#task.run(PUSH_WAIT_MS);
      }
      this.#firstPush = undefined;
    });
    return this.#firstPush;
  }

  /** Schedules a new record after an upload. Otherwise a copy of the bucket from before the upload would look current. */
  noteUpload(): void {
    this.#hasUpload = true;
  }

  /** Tells queriers to list the bucket, because blocks were uploaded again. */
  async noteUploadedAgain(): Promise<void> {
    this.#revision = Math.max(this.#revision + 1, Math.ceil(this.#deps.clock.nowMs()));
    await this.#publish(false);
  }

  /** Writes the final record. Call after the last push and flush. */
  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    this.#watch?.cancel();
    if (this.#deps.section.value !== undefined) await this.refresh();
    this.#task.stop();
    this.#stopped.abort();
  }

  get #disk(): z.infer<typeof diskSection> {
    return this.#deps.section.value ?? { id: "", issued: 0, confirmed: 0 };
  }

  /** A disk that has lost samples never counts as flushed, because only its record can tell its successor of the loss. */
  get #isFlushed(): boolean {
    const { member, ring, isFlushed } = this.#deps;
    return isFlushed() && (member.damagedAtMs ?? 0) <= Math.max(0, ring.retainedSinceMs);
  }

  async #takeNewId(): Promise<void> {
    // The leading letter distinguishes the ID from the name of a writer record of release 0.3.0.
    await this.#deps.section.set({
      id: `d${randomId(this.#deps.random)}`,
      issued: 0,
      confirmed: 0,
    });
  }

  async #sync(): Promise<Verdict> {
    const { bucket, ring } = this.#deps;
    const isFirst = this.#records === undefined;
    const running = new Set(
      ring.view.members.filter(servesReads).map((one) => stateOf(one.instance).diskId),
    );
    const isWanted = (id: string): boolean => id === this.#disk.id || !running.has(id);
    const records = await readRecords(
      bucket,
      this.#records ?? new Map(),
      isWanted,
      this.#stopped.signal,
    );
    await this.#checkOwn(records.get(this.#disk.id));
    if (isFirst) await Promise.all([this.#inheritFlush(records), this.#checkLegacy(records)]);
    this.#records = records;
    const verdict = await this.#publish(true);
    if (await this.#write(records.get(this.#disk.id)?.content)) await this.#endLegacy(records);
    for (const id of verdict.spent) await this.#handOver(id);
    return verdict;
  }

  async #checkOwn(record: DiskRecord | undefined): Promise<void> {
    const { isSingleProcess, member, section, onBucketBehind, logger } = this.#deps;
    const { issued, confirmed } = this.#disk;
    const { sequence = confirmed, flushed = false } = record?.content ?? {};
    if (issued < 0) await section.set({ ...this.#disk, issued: sequence });
    else if (sequence > issued) {
      logger.warn(
        { record: keyOf(this.#disk.id) },
        "the data directory is older than its record in the bucket, as after a restore: queries warn of what it lacks",
      );
      // Peers repair a cluster member. For a single process, the old record stays and causes the warning.
      if (!isSingleProcess) await member.reportLoss(flushed);
      await this.#takeNewId();
    } else if ((record === undefined ? 0 : sequence) < confirmed) {
      logger.warn({}, "the bucket is older than this data directory: looking for missing blocks");
      await onBucketBehind();
      await section.set({ ...this.#disk, confirmed: 0 });
    }
  }

  /** Publishes that earlier disks of this name were flushed. A member that joins with the old ring would otherwise report a loss. */
  async #inheritFlush(records: ReadonlyMap<string, DiskRecord>): Promise<void> {
    const { isSingleProcess, member } = this.#deps;
    const own = member.instance;
    if (isSingleProcess || own === undefined || member.earlierTokens || lossAtMs(own) > 0) return;
    const earlier = [...records.values()].filter(({ content }) => content?.id === own.id);
    const areFlushed = earlier.length > 0 && earlier.every(({ content }) => content?.flushed);
    if (areFlushed) await member.publishState({ goneBeforeMs: 0 });
  }

  /** Disowns a writer record of release 0.3.0 that is ahead of the WAL, which means that the disk was restored. */
  async #checkLegacy(records: ReadonlyMap<string, DiskRecord>): Promise<void> {
    const { section, readWalEnd } = this.#deps;
    const { content } = records.get(this.#disk.writer_record ?? "") ?? {};
    const walEnd = content?.wal_end ?? content?.wal_progress;
    if (walEnd !== undefined && walEnd > ((await readWalEnd()) ?? ""))
      await section.set({ ...this.#disk, writer_record: undefined });
  }

  /** Retires the writer records of release 0.3.0: a single process's at once, and a cluster's when all members are upgraded. */
  async #endLegacy(records: ReadonlyMap<string, DiskRecord>): Promise<void> {
    const { member, ring, section } = this.#deps;
    const { clusterEpochMs } = stateOf(member.instance ?? {});
    const own = this.#disk.writer_record;
    const areUpgraded = holdersOf(ring.view.ringMembers).every((one) => stateOf(one).diskId);
    const ids = [own ?? "", ...(areUpgraded ? [`cluster-${clusterEpochMs}`] : [])];
    for (const id of ids) {
      const { sizeBytes = HANDED_OVER.length } = records.get(id) ?? {};
      if (sizeBytes !== HANDED_OVER.length) await this.#handOver(id);
    }
    if (own !== undefined) await section.set({ ...this.#disk, writer_record: undefined });
    if (areUpgraded) await member.publishState({ clusterEpochMs: undefined });
  }

  /** Publishes the result in one ring update, so that no querier sees a warning end before it knows to list the bucket. */
  async #publish(isListed: boolean): Promise<Verdict> {
    const { member, ring } = this.#deps;
    const others = [...(this.#records?.values() ?? [])].filter(
      ({ diskId }) => diskId !== this.#disk.id && diskId !== this.#disk.writer_record,
    );
    const verdict = judgeRecords(others, ring);
    const { absentDisks, flushedMs, digest } = verdict;
    await member.publishState({
      absentDisks,
      outsideFlushMs: flushedMs > 0 ? flushedMs : undefined,
      bucketRevision:
        flushedMs > 0 || this.#revision > 0 ? (digest + this.#revision).toString(36) : undefined,
      ...(isListed && { diskId: this.#disk.id, recordsUnreadSinceMs: undefined }),
    });
    return verdict;
  }

  /** Writes this disk's record if it has changed. Returns false if the ingester cannot have a record yet. */
  async #write(stored: RecordContent | undefined): Promise<boolean> {
    const { member, ring, section, clock } = this.#deps;
    const own = member.instance;
    // A new ingester's epoch is final only when it has become ACTIVE.
    if (own === undefined || (own.firstDataAtMs === 0 && !own.hasData)) return false;
    const [nowMs, flushed] = [Math.ceil(clock.nowMs()), this.#isFlushed];
    const quorum = quorumsSince(stateOf(own), quorumOf(ring.view), ring.retainedSinceMs).reduce(
      (weakest, one) => (isWeaker(one, weakest) ? one : weakest),
    );
    const hasPush = this.#hasPush && !(flushed && stored?.flushed && !this.#hasUpload);
    const { missingBlocks: lost } = stateOf(own);
    const missing = lost && {
      from_ms: lost.fromMs,
      until_ms: lost.untilMs,
      tenant_filter: lost.tenantFilter,
    };
    const isSame =
      stored?.id === own.id &&
      stored.flushed === flushed &&
      isDeepStrictEqual(stored.missing, missing) &&
      (flushed || !isWeaker(quorum, stored.quorum));
    this.#isOpen = stored !== undefined && !stored.flushed;
    if (isSame && !hasPush && !this.#hasUpload && this.#disk.confirmed > 0) return true;
    // Set this before the write: a push that arrives during the write needs the next record.
    if (flushed || this.#isStopping) this.#coveredUntilMs = 0;
    else if (hasPush) this.#coveredUntilMs = nowMs + 2 * POLL_MS;
    const hasNews = flushed ? this.#hasUpload || this.#isOpen : hasPush || !this.#isOpen;
    const pending = { hasPush: this.#hasPush, hasUpload: this.#hasUpload };
    [this.#hasPush, this.#hasUpload] = [false, false];
    try {
      // Save the manifest first, or a crash would look like a restore. If the disk is full, reuse the sequence number.
      const before = this.#disk;
      if (!(await section.set({ ...before, issued: before.issued + 1 }))) void section.set(before);
      const { id, issued } = this.#disk;
      const untilMs = flushed ? nowMs : Math.max(nowMs, this.#coveredUntilMs) + AHEAD_MS;
      const content: RecordContent = {
        version: 1,
        id: own.id,
        zone: own.zone,
        epoch_ms: own.registeredAtMs,
        progress_ms: stateOf(own).progressMs ?? nowMs,
        sequence: issued,
        quorum,
        until_ms: hasNews ? untilMs : (stored?.until_ms ?? 0),
        flushed,
        url: this.#deps.url?.(),
        missing,
      };
      await this.#put(id, JSON.stringify(content));
      this.#isOpen = !flushed;
      await section.set({ ...this.#disk, id, issued, confirmed: issued });
    } catch (error) {
      this.#hasPush ||= pending.hasPush;
      this.#hasUpload ||= pending.hasUpload;
      throw error;
    }
    return true;
  }

  #handOver(id: string): Promise<void> {
    return this.#put(id, HANDED_OVER);
  }

  async #put(id: string, text: string): Promise<void> {
    // Drop the cached record, because a listing may not show a change within the same second.
    this.#records?.delete(id);
    await this.#deps.bucket.put(keyOf(id), new TextEncoder().encode(text), this.#stopped.signal);
  }
}
