/**
 * A single process is in no cluster's ring, so it leaves a record in the bucket while its disk may hold samples that the bucket
 * lacks (docs/formats/bucket-layout.md). Every ingester publishes the records of other disks, and queries warn.
 */
import { z } from "zod";
import type { Clock, Timer } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { Watch } from "../gossip/kv/watchers.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { Instance } from "../ring/instance.ts";
import { type Member, servesReads } from "../ring/ring-view.ts";
import { type ReplicaState, stateOf, type Writer } from "./state.ts";
import type { PersistedTokens } from "./token-file.ts";
import { AHEAD_MS } from "./write-quorums.ts";

const PREFIX = "__mimir_cluster/muninn-writers/";
const RECORD_BYTES_MAX = 4096;
/** Only the records that were written last are read. The others count as unreadable. */
const RECORDS_MAX = 16;
const REFRESH_MS = 10 * 60_000;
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

const schema = z.object({ id: z.string(), until_ms: z.int().nonnegative() });

export function absentWritersWarning(
  members: readonly Member[],
  minTimeMs: number,
): string | undefined {
  // The entry of a stopped member says nothing of what its disk has taken as a single process since.
  const live = members.filter(servesReads);
  const isUnread = ({ instance }: Member): boolean =>
    stateOf(instance).writersUnreadSinceMs !== undefined;
  if (live.length > 0 && live.every(isUnread)) {
    return `samples may be missing: no ingester has been able to read ${PREFIX} in the bucket, which tells whether a single process has samples that it has not uploaded; see the ingesters' logs`;
  }
  const writer = live
    .flatMap(({ instance }) => stateOf(instance).absentWriters ?? [])
    .find((one) => minTimeMs <= one.untilMs && !live.some((m) => isDiskOf(m.instance, one)));
  if (writer === undefined) return undefined;
  return `samples may be missing: the single process ${writer.id} wrote to this bucket and has not uploaded all its samples; flush it (POST /ingester/flush) or start it as a member of a cluster on this bucket, or, if its data directory is gone, delete ${PREFIX}${writer.epochMs}.json from the bucket`;
}

function isDiskOf(instance: Instance, { epochMs }: Writer): boolean {
  return stateOf(instance).writerEpochMs === epochMs;
}

export interface WriterRecordsDependencies {
  readonly isSingleProcess: boolean;
  readonly bucket: Bucket;
  /** Whether its check at the start has failed, so that waiting again is useless. */
  readonly isBucketDown?: () => boolean;
  readonly member: {
    readonly instance: Instance | undefined;
    readonly earlierTokens?: Pick<PersistedTokens, "writerEpochMs" | "hasOtherWriters"> | undefined;
    publishState(changes: ReplicaState): Promise<void>;
  };
  readonly ring: {
    readonly view: { readonly members: readonly Member[] };
    onChange(listener: () => void): Watch;
  };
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
  #isStopping = false;
  #watch: Watch | undefined;
  /** The record of this disk is in the bucket or on its way. */
  #hasOwnRecord = false;
  /** While pushes wait for the record. */
  #firstPush: Promise<void> | undefined;
  /** The record is known to be empty. */
  #hasEnded = false;
  #hasEndedEarlier = false;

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
    this.#recording = new BucketTask(deps.clock, () => this.#record().catch(onError));
  }

  /** Before the ingester serves queries. */
  async start(): Promise<void> {
    const { isSingleProcess, isBucketDown, member, ring, clock } = this.#deps;
    this.#watch = ring.onChange(() => {
      if (!this.#hasOwnRecord || !this.#isKnownToPeer) return;
      this.#hasOwnRecord = false;
      void this.refresh();
    });
    // A restart during an outage of the bucket must not stop the alerts of a process that was its only writer.
    const { earlierTokens: earlier } = member;
    if (!isSingleProcess || earlier === undefined || earlier.hasOtherWriters === true) {
      await member.publishState({ writersUnreadSinceMs: Math.max(1, Math.ceil(clock.nowMs())) });
    }
    await this.#listing.run(isBucketDown?.() ? 0 : WAIT_MS);
  }

  /** Only then does a ring account for this disk while it is down. */
  get #isKnownToPeer(): boolean {
    const { member, ring } = this.#deps;
    const own = member.instance;
    const isPeer = (one: Member): boolean => one.instance.id !== own?.id && servesReads(one);
    return own?.state === "ACTIVE" && ring.view.members.some(isPeer);
  }

  /** The one that changes the record of this disk. A member can only end it. */
  get #ownTask(): BucketTask {
    return this.#deps.isSingleProcess ? this.#recording : this.#listing;
  }

  /** Call it when the ingester has become ACTIVE, and after a flush. Never rejects. */
  refresh(): Promise<void> {
    return this.#ownTask.run(this.#isOutdated ? ENDING_WAIT_MS : WAIT_MS);
  }

  get #isOutdated(): boolean {
    return this.#hasOwnRecord && this.#deps.isFlushed();
  }

  /** Call it in the tick that stores a push, whose response waits for the result. */
  notePush(): Promise<void> | undefined {
    if (this.#deps.isSingleProcess && !this.#hasOwnRecord) {
      this.#hasOwnRecord = true;
      this.#firstPush = this.#recording.run(PUSH_WAIT_MS).then(() => {
        this.#firstPush = undefined;
      });
    }
    return this.#firstPush;
  }

  /** After the last push and flush. */
  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    this.#watch?.cancel();
    const { isSingleProcess } = this.#deps;
    // A bucket that hangs delays the stop only if the record would be left to warn of nothing.
    const mayWait = this.#ownTask.isIdle || this.#isOutdated;
    if ((isSingleProcess || this.#hasOwnRecord) && mayWait) await this.refresh();
    this.#listing.stop();
    this.#recording.stop();
    this.#stopped.abort();
  }

  async #record(): Promise<number> {
    const { member, isFlushed, clock } = this.#deps;
    const own = member.instance;
    // A new ingester's epoch is final only when it has become ACTIVE.
    if (own?.hasData !== true) return POLL_MS;
    const { writerEpochMs = own.registeredAtMs } = stateOf(own);
    // The tokens file first, or a crash could leave a record that no disk claims.
    await member.publishState({ writerEpochMs });
    const isDone = isFlushed();
    this.#hasOwnRecord = !isDone;
    if (!isDone) {
      const untilMs = Math.ceil(clock.nowMs()) + AHEAD_MS + (this.#isStopping ? 0 : REFRESH_MS);
      this.#hasEnded = false;
      await this.#put(writerEpochMs, JSON.stringify({ id: own.id, until_ms: untilMs }));
    } else if (!this.#hasEnded) await this.#put(writerEpochMs, "");
    this.#hasEnded = isDone;
    // The new record covers an earlier one, which this disk may have failed to end as a member.
    const earlierMs = member.earlierTokens?.writerEpochMs ?? writerEpochMs;
    if (earlierMs !== writerEpochMs && !this.#hasEndedEarlier) await this.#put(earlierMs, "");
    this.#hasEndedEarlier = true;
    return REFRESH_MS;
  }

  async #publishAbsent(): Promise<number> {
    const { isSingleProcess, member, ring, isFlushed } = this.#deps;
    const writers = await this.#read();
    const own = member.instance;
    if (own === undefined) return POLL_MS;
    const isOwn = (one: Writer): boolean =>
      isDiskOf(own, one) || one.epochMs === member.earlierTokens?.writerEpochMs;
    for (const { epochMs } of isSingleProcess ? [] : writers.filter(isOwn)) {
      const mayEnd = this.#isKnownToPeer || (this.#isStopping && isFlushed());
      if (mayEnd) await this.#put(epochMs, "");
      this.#hasOwnRecord = !mayEnd;
    }
    // A copy of this disk, or an operator, has ended it.
    const isEnded = this.#hasOwnRecord && this.#recording.isIdle && !writers.some(isOwn);
    if (isSingleProcess && isEnded) void this.refresh();
    const live = ring.view.members.filter(servesReads);
    const absent = writers
      .filter((one) => !isOwn(one) && !live.some(({ instance }) => isDiskOf(instance, one)))
      .sort((left, right) => right.untilMs - left.untilMs);
    await member.publishState({ absentWriters: absent, writersUnreadSinceMs: undefined });
    return isSingleProcess && absent.length === 0 ? QUIET_POLL_MS : POLL_MS;
  }

  async #read(): Promise<Writer[]> {
    const listed: Writer[] = [];
    const { signal } = this.#stopped;
    for await (const { key, attributes } of this.#deps.bucket.list(PREFIX, { signal })) {
      const epoch = /^(\d{1,15})\.json$/.exec(key.slice(PREFIX.length))?.[1];
      if (epoch === undefined || attributes === undefined || attributes.sizeBytes === 0) continue;
      // The most that a record of that age can state.
      const untilMs = Math.ceil(attributes.modifiedMs) + AHEAD_MS + REFRESH_MS;
      listed.push({ epochMs: Number(epoch), untilMs, id: "(unknown)" });
    }
    listed.sort((left, right) => right.untilMs - left.untilMs);
    const read = await Promise.all(listed.slice(0, RECORDS_MAX).map((one) => this.#readOne(one)));
    signal.throwIfAborted();
    return [...read.filter((one) => one !== undefined), ...listed.slice(RECORDS_MAX)];
  }

  async #readOne(listed: Writer): Promise<Writer | undefined> {
    const key = `${PREFIX}${listed.epochMs}.json`;
    try {
      const bytes = await this.#deps.bucket.get(key, RECORD_BYTES_MAX, this.#stopped.signal);
      if (bytes === undefined || bytes.length === 0) return undefined;
      const { id, until_ms: untilMs } = schema.parse(JSON.parse(Buffer.from(bytes).toString()));
      return { ...listed, untilMs, id };
    } catch {
      // An unreadable record proves no flush. The warning names it.
      return listed;
    }
  }

  /** An empty record stands for none: only compactors delete from the bucket. */
  #put(epochMs: number, text: string): Promise<void> {
    const body = new TextEncoder().encode(text);
    return this.#deps.bucket.put(`${PREFIX}${epochMs}.json`, body, this.#stopped.signal);
  }
}

/** Work on the bucket that runs one at a time, on request and again after the delay that it returns. It must not reject. */
class BucketTask {
  readonly #clock: Clock;
  readonly #work: () => Promise<number>;
  #last: Promise<void> = Promise.resolve();
  #pending = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(clock: Clock, work: () => Promise<number>) {
    this.#clock = clock;
    this.#work = work;
  }

  get isIdle(): boolean {
    return this.#pending === 0;
  }

  /** Resolves when it has run, or after `waitMs`. */
  async run(waitMs: number): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = this.#clock.after(waitMs, late.resolve);
    await Promise.race([this.#enqueue(), late.promise]);
    timer.cancel();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #enqueue(): Promise<void> {
    this.#pending++;
    this.#last = this.#last.then(async () => {
      const delayMs = this.#isStopped ? 0 : await this.#work();
      this.#pending--;
      this.#timer?.cancel();
      if (!this.#isStopped) this.#timer = this.#clock.after(delayMs, () => void this.#enqueue());
    });
    return this.#last;
  }
}
