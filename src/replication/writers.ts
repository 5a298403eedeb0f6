/**
 * A single process is in no cluster's ring, so it leaves a record in the bucket while its disk may hold samples that the bucket
 * lacks (docs/formats/bucket-layout.md). So does a cluster (cluster-record.ts). Every ingester publishes the records of other disks,
 * and queries warn.
 */
import { maxOf } from "../base/arrays.ts";
import type { Clock, Timer } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { Watch } from "../gossip/kv/watchers.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { hashText } from "../ring/hash-text.ts";
import { type Member, type RingView, servesReads } from "../ring/ring-view.ts";
import { isDiskOf } from "./absent-writers.ts";
import type { BucketHistory } from "./bucket-history.ts";
import { BucketTask } from "./bucket-task.ts";
import { ClusterRecord } from "./cluster-record.ts";
import { MemberRecord, type MemberRecordDependencies } from "./member-record.ts";
import { stateOf, type Writer } from "./state.ts";
import { lastLossMs } from "./token-file.ts";
import type { WalIdentity } from "./wal-end.ts";
import { AHEAD_MS } from "./write-quorums.ts";
import {
  type BucketRecord,
  FLUSHED,
  flushKeyOf,
  HANDED_OVER,
  isAheadOf,
  isCoveredBy,
  keyOf,
  type ListedRecord,
  type OpenRecord,
  PREFIX,
  REFRESH_MS,
  type RecordedWal,
  type RecordName,
  readNewest,
  readRecord,
  readRecords,
  recordText,
} from "./writer-record.ts";

/** The records are listed this often, which bounds how long a new writer goes unnoticed. Also the delay after a failure. */
const POLL_MS = 10_000;
/** The same for a single process that has found no other writer. Listings are billed. */
const QUIET_POLL_MS = 60_000;
/** A start, a flush or a stop does not wait longer for the bucket. */
const WAIT_MS = 2_000;
/** Unless the record would be left to warn of samples that have just been uploaded. */
const ENDING_WAIT_MS = 10_000;
/** The same for a push, well below the distributor's timeout. */
const PUSH_WAIT_MS = 500;
/** From the first push after a start until the record shows that the WAL has grown. */
const FIRST_PROGRESS_MS = 1_000;
/** A member states its progress this often, which bounds how recent a snapshot can be and still be noticed after a crash. */
const MEMBER_PROGRESS_MS = 60_000;

/** Differs after every end of a record, whatever the clocks say. */
function digestOf(
  ended: readonly ListedRecord[],
  ofBuckets: readonly BucketRecord[],
): string | undefined {
  const parts = ended.map(({ epochMs, modifiedMs }) => `${epochMs}@${modifiedMs}`);
  for (const { id, untilMs, isOpen } of ofBuckets) if (!isOpen) parts.push(`${id}@${untilMs}`);
  return parts.length === 0 ? undefined : hashText(parts.sort().join()).toString(36);
}

export interface WriterRecordsDependencies {
  readonly isSingleProcess: boolean;
  /** False for a member whose bucket is on its own disk. */
  readonly sharesBucket?: boolean;
  readonly bucket: Bucket;
  readonly history?: BucketHistory | undefined;
  /** Whether its check at the start has failed, so that waiting again is useless. */
  readonly isBucketDown?: () => boolean;
  readonly member: MemberRecordDependencies["member"] & {
    /** Before its replay. */
    readonly earlierWal?: WalIdentity | undefined;
    readonly damagedAtMs?: number | undefined;
    readWal?(): Promise<RecordedWal>;
    noteRecordChecked?(): Promise<void>;
  };
  readonly ring: MemberRecordDependencies["ring"] & {
    readonly view: RingView;
    onChange(listener: () => void): Watch;
  };
  readonly watchReplaced?: MemberRecordDependencies["watchReplaced"];
  /** Whether the bucket has every sample of this ingester. */
  readonly isFlushed: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class WriterRecords {
  readonly #deps: WriterRecordsDependencies;
  readonly #stopped = new AbortController();
  /** Apart, so that a listing that hangs does not hold up the record. */
  readonly #listing: BucketTask;
  readonly #recording: BucketTask;
  readonly #cluster: ClusterRecord | undefined;
  readonly #memberRecord: MemberRecord | undefined;
  #isStopping = false;
  #watch: Watch | undefined;
  /** The record of this disk is in the bucket or on its way. */
  #hasOwnRecord = false;
  /** While pushes wait for the record. */
  #firstPush: Promise<void> | undefined;
  /** The record has ended or was never written; undefined: unknown. Ending it again would look like a flush. */
  #hasEnded: boolean | undefined;
  #hasEndedEarlier = false;
  #hasGivenUpEarlier = false;
  /** The furthest that this process has stated in a record. */
  #stated: WalIdentity | undefined;
  #statedLossMs = 0;
  #hasReadOwn = false;
  #progressTimer: Timer | undefined;
  /** The records of disks outside the ring at the last listing; before the first, the ring entry tells. */
  #lastSeen: readonly Omit<Writer, "id">[] | undefined;
  /** The latest time of one that was deleted. What its process had uploaded is on no ingester either. */
  #deletedMs = Number.NEGATIVE_INFINITY;

  constructor(deps: WriterRecordsDependencies) {
    this.#deps = deps;
    const onError = (err: unknown): number => {
      if (!this.#stopped.signal.aborted) {
        const message = "failed to sync the records of writers in the bucket";
        deps.logger.warn({ err, prefix: PREFIX }, message);
      }
      return POLL_MS;
    };
    this.#listing = new BucketTask(deps.clock, () => this.#publishAbsent().catch(onError));
    const record = (): Promise<number> =>
      deps.isSingleProcess ? this.#record() : this.#recordMember();
    this.#recording = new BucketTask(deps.clock, () => record().catch(onError));
    if (deps.isSingleProcess || deps.sharesBucket !== true) return;
    const put = (epochMs: number, text: string): Promise<void> =>
      this.#put({ epochMs, isCluster: true }, text);
    const memberRecord = new MemberRecord({ ...deps, signal: this.#stopped.signal });
    const hasAnyRunSince = memberRecord.hasAnyRunSince.bind(memberRecord);
    this.#memberRecord = memberRecord;
    this.#cluster = new ClusterRecord({
      ...deps,
      hasAnyRunSince,
      put,
      readNewest: (record) => readNewest(deps.bucket, record, this.#stopped.signal),
    });
  }

  /** Before the ingester serves queries. */
  async start(): Promise<void> {
    const { isSingleProcess, isBucketDown, history, member, ring, clock } = this.#deps;
    this.#watch = ring.onChange(() => {
      if (this.#cluster?.ringCheck.catchUp()) {
        void member.publishState({ unknownMembers: undefined });
        void this.#listing.run(0);
      }
      if (!this.#hasOwnRecord || !this.#mayHandOver) return;
      this.#hasOwnRecord = false;
      void this.refresh();
    });
    // A restart during an outage of the bucket must not stop the alerts of a process that was its only writer.
    const { earlierTokens: earlier } = member;
    if (earlier === undefined) this.#hasEnded ??= true;
    let isListing = false;
    await history?.start(() => {
      // The listing may be slow or fail.
      if (history.earlier) void member.publishState({ earlierBucket: history.earlier });
      if (isListing) void this.#listing.run(0);
    });
    if (!isSingleProcess || earlier === undefined || earlier.hasOtherWriters || history?.earlier) {
      await member.publishState({ writersUnreadSinceMs: Math.max(1, Math.ceil(clock.nowMs())) });
    }
    isListing = true;
    await this.#listing.run(isBucketDown?.() ? 0 : WAIT_MS);
  }

  /** The record that the tokens file named at the start, unless it has turned out to be a copy's. */
  get #earlierEpochMs(): number | undefined {
    return this.#hasGivenUpEarlier ? undefined : this.#deps.member.earlierTokens?.writerEpochMs;
  }

  /** The WAL at a start without a tokens file. */
  get #unnamedWal(): WalIdentity | undefined {
    const { earlierTokens, earlierWal } = this.#deps.member;
    return earlierTokens === undefined ? earlierWal : undefined;
  }

  /** No record that was written from this disk states more. */
  get #reached(): WalIdentity | undefined {
    return this.#stated ?? this.#deps.member.earlierWal;
  }

  /** Queries warn of samples that this disk has lost. Only its record can tell the next disk, so no flush ends that. */
  get #hasLoss(): boolean {
    const { member, ring } = this.#deps;
    return (member.damagedAtMs ?? 0) > Math.max(0, ring.retainedSinceMs);
  }

  get #isFlushed(): boolean {
    return this.#deps.isFlushed() && !this.#hasLoss;
  }

  /** Only with a peer does a ring account for this disk while it is down. A flushed cluster opens no record for a loss. */
  get #mayHandOver(): boolean {
    const { member, ring } = this.#deps;
    const own = member.instance;
    const isPeer = (one: Member): boolean => one.instance.id !== own?.id && servesReads(one);
    return !this.#hasLoss && own?.state === "ACTIVE" && ring.view.members.some(isPeer);
  }

  /** The one that changes the record of this disk. A member can only end it, and keeps that of its cluster. */
  get #ownTask(): BucketTask {
    return this.#deps.isSingleProcess ? this.#recording : this.#listing;
  }

  /** Call it when the ingester has become ACTIVE, and after a flush. Never rejects. */
  async refresh(): Promise<void> {
    const waitMs = this.#isOutdated ? ENDING_WAIT_MS : WAIT_MS;
    await Promise.all([this.#ownTask.run(waitMs), this.#refreshMember()]);
  }

  async #refreshMember(): Promise<void> {
    if (this.#memberRecord !== undefined) await this.#recording.run(WAIT_MS);
  }

  get #isOutdated(): boolean {
    if (this.#hasOwnRecord && this.#isFlushed) return true;
    return this.#cluster?.isOpen === true && this.#deps.isFlushed();
  }

  /** Call it in the tick that stores a push, whose response waits for the result. */
  notePush(): Promise<void> | undefined {
    if (!this.#deps.isSingleProcess) return this.#noteMemberPush();
    this.#progressTimer ??= this.#deps.clock.after(FIRST_PROGRESS_MS, () => void this.refresh());
    if (!this.#hasOwnRecord) {
      this.#hasOwnRecord = true;
      this.#firstPush = this.#recording.run(PUSH_WAIT_MS).then(() => {
        this.#firstPush = undefined;
      });
    }
    return this.#firstPush;
  }

  #noteMemberPush(): Promise<void> | undefined {
    const cluster = this.#cluster;
    if (cluster === undefined || cluster.hasPush) return this.#firstPush;
    cluster.hasPush = true;
    // After the push is stored: one that is rejected must cost no request to the bucket.
    this.#firstPush = Promise.resolve().then(async () => {
      const announced = cluster.announce();
      await Promise.all([announced, cluster.hasPush && this.#listing.run(PUSH_WAIT_MS)]);
      this.#firstPush = undefined;
    });
    return this.#firstPush;
  }

  /** After the last push and flush. */
  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    this.#watch?.cancel();
    this.#progressTimer?.cancel();
    const { isSingleProcess } = this.#deps;
    // A bucket that hangs delays the stop only if the record would be left to warn of nothing.
    const mayWait = this.#ownTask.isIdle || this.#isOutdated;
    const isLast = this.#cluster?.leave() === true;
    if ((isSingleProcess || this.#hasOwnRecord || isLast) && mayWait) await this.refresh();
    else await this.#refreshMember();
    this.#listing.stop();
    this.#recording.stop();
    this.#stopped.abort();
  }

  async #recordMember(): Promise<number> {
    // The listing reads it first.
    if (!this.#hasReadOwn) return POLL_MS;
    await this.#memberRecord?.write();
    return MEMBER_PROGRESS_MS;
  }

  async #record(): Promise<number> {
    const { member, clock } = this.#deps;
    await this.#checkOwn();
    const own = member.instance;
    // A new ingester's epoch is final only when it has become ACTIVE.
    if (own?.hasData !== true) return POLL_MS;
    const { writerEpochMs = own.registeredAtMs } = stateOf(own);
    // The tokens file first, or a crash could leave a record that no disk claims.
    await member.publishState({ writerEpochMs });
    const wal = await member.readWal?.();
    const isDone = this.#isFlushed;
    this.#hasOwnRecord = !isDone;
    if (!isDone) {
      const untilMs = Math.ceil(clock.nowMs()) + AHEAD_MS + (this.#isStopping ? 0 : REFRESH_MS);
      this.#hasEnded = false;
      this.#noteStated(wal);
      const running = { ...wal, walEnd: undefined, walProgress: wal?.walEnd };
      const whole = this.#isStopping ? { ...wal } : running;
      // Only the tokens file knows of a loss, so a disk without it must not claim the record.
      const stated = this.#hasLoss ? { ...running, volumeId: undefined } : whole;
      await this.#put({ epochMs: writerEpochMs }, recordText(own.id, untilMs, stated));
    } else if (!this.#hasEnded) await this.#endFlushed({ epochMs: writerEpochMs }, own.id, wal);
    this.#hasEnded = isDone;
    // The new record covers an earlier one, which this disk has failed to end as a member, or has lost the name of.
    for (const epochMs of this.#hasEndedEarlier ? [] : await this.#earlierEpochs()) {
      if (epochMs !== writerEpochMs) await this.#put({ epochMs }, HANDED_OVER);
    }
    this.#hasEndedEarlier = true;
    return REFRESH_MS;
  }

  #noteStated(wal: RecordedWal | undefined): void {
    this.#statedLossMs = Math.max(this.#statedLossMs, wal?.lastLossMs ?? 0);
    const isFurther = (wal?.walEnd ?? "") >= (this.#reached?.walEnd ?? "");
    if (isFurther || wal?.walId !== this.#reached?.walId) this.#stated = wal;
  }

  /** An older snapshot of this disk lacks the exemplars and metadata up to here, and must be able to tell. */
  async #endFlushed(name: RecordName, id: string, wal: RecordedWal | undefined): Promise<void> {
    this.#noteStated(wal);
    const text = recordText(id, Math.ceil(this.#deps.clock.nowMs()), wal ?? {});
    await this.#put(name, text, flushKeyOf(name));
    await this.#put(name, FLUSHED);
  }

  /** Before the first write, which would destroy the evidence of a restore. */
  async #checkOwn(): Promise<void> {
    if (this.#hasReadOwn) return;
    const { bucket, member } = this.#deps;
    const epochMs = this.#earlierEpochMs;
    if (epochMs !== undefined) {
      const read = (key?: string): Promise<OpenRecord | undefined> =>
        readRecord(bucket, { epochMs }, this.#stopped.signal, key);
      await this.#giveUpIfAhead((await read()) ?? (await read(flushKeyOf({ epochMs }))));
    }
    await this.#memberRecord?.check();
    await member.noteRecordChecked?.();
    this.#hasReadOwn = true;
  }

  /** A record that is further than this disk is that of a later life or a copy, so it counts as another writer's from now on. */
  async #giveUpIfAhead(record: OpenRecord | undefined): Promise<void> {
    if (record === undefined) return;
    if (!isAheadOf(record, this.#reached) && !this.#hasLaterLoss(record)) return;
    const { isSingleProcess, member, clock, logger } = this.#deps;
    const { epochMs } = record.writer;
    if (epochMs === this.#earlierEpochMs) this.#hasGivenUpEarlier = true;
    if (member.instance === undefined || !isDiskOf(member.instance, record.writer)) return;
    logger.warn(
      { record: keyOf(record.writer) },
      "the data directory is older than its record in the bucket, as after a restore: queries warn of what it lacks",
    );
    const nextMs = Math.max(Math.ceil(clock.nowMs()), epochMs + 1);
    await member.publishState({ writerEpochMs: isSingleProcess ? nextMs : undefined });
    // So that queries warn at once.
    if (this.#listing.isIdle) void this.#listing.run(0);
  }

  #hasLaterLoss({ wal }: OpenRecord): boolean {
    const { earlierTokens: file } = this.#deps.member;
    // An earlier release drops the losses from the file, and so does repair in a cluster.
    if (file?.walId === undefined || file.hasPeers) return false;
    return (wal.lastLossMs ?? 0) > Math.max(lastLossMs(file), this.#statedLossMs);
  }

  async #earlierEpochs(): Promise<number[]> {
    if (this.#earlierEpochMs !== undefined) return [this.#earlierEpochMs];
    if (this.#unnamedWal?.walId === undefined) return [];
    const { open } = await readRecords(this.#deps.bucket, this.#stopped.signal);
    return open
      .filter((one) => isCoveredBy(one, this.#unnamedWal))
      .map(({ writer }) => writer.epochMs);
  }

  async #publishAbsent(): Promise<number> {
    const { isSingleProcess, bucket, history, member, ring, clock } = this.#deps;
    await this.#checkOwn();
    const isOwn = (epochMs: number): boolean => this.#cluster?.isOwn(epochMs) === true;
    const { signal } = this.#stopped;
    const { open, ended, ofCluster, ofBuckets } = await readRecords(bucket, signal, isOwn);
    for (const one of open) await this.#giveUpIfAhead(one);
    const own = member.instance;
    if (own === undefined) return POLL_MS;
    const isNamed = (one: RecordName): boolean =>
      !one.isCluster && (isDiskOf(own, one) || one.epochMs === this.#earlierEpochMs);
    const owned = open.filter((one) => isNamed(one.writer) || isCoveredBy(one, this.#unnamedWal));
    for (const { writer } of isSingleProcess ? [] : owned) {
      const mayEnd = this.#mayHandOver || (this.#isStopping && this.#isFlushed);
      if (this.#mayHandOver) await this.#put(writer, HANDED_OVER);
      else if (mayEnd) await this.#endFlushed(writer, own.id, await member.readWal?.());
      this.#hasOwnRecord = !mayEnd;
    }
    this.#hasEnded ??= owned.length === 0;
    // A copy of this disk or an operator has ended it, or the last block has been uploaded.
    const isWrong = this.#hasOwnRecord && (owned.length === 0 || this.#isFlushed);
    if (isSingleProcess && isWrong && this.#recording.isIdle) void this.refresh();
    const live = ring.view.members.filter(servesReads);
    const absent = open
      .filter((one) => !owned.includes(one))
      .map(({ writer }) => writer)
      .filter((one) => !live.some(({ instance }) => isDiskOf(instance, one)))
      .sort((left, right) => right.untilMs - left.untilMs);
    const others = ended.filter((one) => !isNamed(one));
    const listed = new Set(
      [...open.map(({ writer }) => writer), ...ended, ...ofCluster].map(keyOf),
    );
    const isOutside = (one: RecordName): boolean =>
      !ring.view.members.some(({ instance }) => isDiskOf(instance, one));
    const flushed = others
      .filter((one) => one.state === "flushed" && isOutside(one))
      .map((one) => ({ ...one, untilMs: one.modifiedMs }));
    if (this.#lastSeen === undefined) {
      const { absentWriters = [], writerFlushedMs = -Infinity } = stateOf(own);
      this.#lastSeen = absentWriters;
      const isListed = [...ended, ...ofCluster].some((one) => one.modifiedMs === writerFlushedMs);
      if (!isListed) this.#deletedMs = writerFlushedMs;
    }
    for (const { untilMs } of this.#lastSeen.filter((one) => !listed.has(keyOf(one)))) {
      this.#deletedMs = Math.max(this.#deletedMs, Math.min(untilMs, Math.ceil(clock.nowMs())));
    }
    this.#lastSeen = [...absent, ...flushed];
    const unknownMembers = await this.#cluster?.ringCheck.check(ofCluster);
    const goneMs = Math.max(this.#deletedMs, this.#cluster?.ringCheck.givenUpMs ?? -Infinity);
    const flushedMs = maxOf([goneMs, ...flushed.map(({ untilMs }) => untilMs)]);
    const earlierBucket = await history?.check(ofBuckets);
    // Together, so that no querier sees a warning end before it knows to list the bucket.
    await member.publishState({
      absentWriters: absent,
      earlierBucket,
      ...(unknownMembers && { unknownMembers }),
      endedWriters: digestOf(others, ofBuckets),
      writerFlushedMs: flushedMs < 0 ? undefined : flushedMs,
      writersUnreadSinceMs: undefined,
    });
    const foreign = open
      .filter(({ writer }) => writer.isCluster)
      .map(({ writer }) => writer.epochMs);
    await this.#cluster?.sync(ofCluster, foreign);
    await history?.record(bucket, ofBuckets, signal);
    return isSingleProcess && absent.length === 0 && !earlierBucket ? QUIET_POLL_MS : POLL_MS;
  }

  #put(name: RecordName, text: string, key = keyOf(name)): Promise<void> {
    const body = new TextEncoder().encode(text);
    return this.#deps.bucket.put(key, body, this.#stopped.signal);
  }
}
