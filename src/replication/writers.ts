/**
 * A single process is in no cluster's ring, so it leaves a record in the bucket while its disk may hold samples that the bucket
 * lacks (docs/formats/bucket-layout.md). Ingesters of a cluster publish the records that they find, and queries warn.
 */
import { z } from "zod";
import type { Clock, Timer } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import type { Watch } from "../gossip/kv/watchers.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { Instance } from "../ring/instance.ts";
import { type Member, servesReads } from "../ring/ring-view.ts";
import { type ReplicaState, stateOf, type Writer } from "./state.ts";
import { AHEAD_MS } from "./write-quorums.ts";

const PREFIX = "__mimir_cluster/muninn-writers/";
const RECORD_BYTES_MAX = 4096;
/** Only the records that were written last are read. The others count as unreadable. */
const RECORDS_MAX = 16;
const REFRESH_MS = 10 * 60_000;
/** Members list the records this often, which bounds how long a new writer goes unnoticed. Also the delay after a failure. */
const POLL_MS = 10_000;
/** A start or a stop does not wait longer for the bucket. */
const WAIT_MS = 2_000;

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
  return `samples may be missing: the single process ${writer.id} wrote to this bucket and has not uploaded all its samples; start it as a member of this cluster, or, if its disk is gone, delete ${PREFIX}${writer.epochMs}.json from the bucket`;
}

function isDiskOf(instance: Instance, { epochMs }: Writer): boolean {
  return stateOf(instance).writerEpochMs === epochMs;
}

export interface WriterRecordsDependencies {
  readonly isSingleProcess: boolean;
  readonly bucket: Bucket;
  readonly member: {
    readonly instance: Instance | undefined;
    readonly earlierWriterEpochMs?: number | undefined;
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
  #timer: Timer | undefined;
  #last: Promise<void> = Promise.resolve();
  #isStopping = false;
  #inFlight = 0;
  #watch: Watch | undefined;
  /** The record of this disk is still in the bucket. */
  #hasOwnRecord = false;
  #hasEndedEarlier = false;

  constructor(deps: WriterRecordsDependencies) {
    this.#deps = deps;
  }

  /** Before the ingester serves queries. */
  async start(): Promise<void> {
    if (this.#deps.isSingleProcess) return;
    this.#watch = this.#deps.ring.onChange(() => {
      if (!this.#hasOwnRecord || !this.#isKnownToPeer) return;
      this.#hasOwnRecord = false;
      void this.refresh();
    });
    const { member, clock } = this.#deps;
    await member.publishState({ writersUnreadSinceMs: Math.max(1, Math.ceil(clock.nowMs())) });
    await this.refresh();
  }

  /** Only then does a ring account for this disk while it is down. */
  get #isKnownToPeer(): boolean {
    const { member, ring } = this.#deps;
    const own = member.instance;
    const isPeer = (one: Member): boolean => one.instance.id !== own?.id && servesReads(one);
    return own?.state === "ACTIVE" && ring.view.members.some(isPeer);
  }

  /** Call it when the ingester has become ACTIVE. Never rejects. */
  async refresh(): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(WAIT_MS, late.resolve);
    this.#inFlight++;
    this.#last = this.#last.then(() => this.#refresh()).finally(() => this.#inFlight--);
    await Promise.race([this.#last, late.promise]);
    timer.cancel();
  }

  /** After the last push and flush. */
  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    this.#timer?.cancel();
    this.#watch?.cancel();
    const hasRecord = this.#deps.isSingleProcess || this.#hasOwnRecord;
    // A bucket that hangs must not delay the stop. The earlier record stays then, which errs towards a warning.
    if (hasRecord && this.#inFlight === 0) await this.refresh();
    this.#stopped.abort();
  }

  async #refresh(): Promise<void> {
    const { isSingleProcess, member, clock, logger } = this.#deps;
    const own = member.instance;
    if (own === undefined || this.#stopped.signal.aborted) return;
    let delayMs = isSingleProcess ? REFRESH_MS : POLL_MS;
    try {
      if (isSingleProcess) await this.#record(own);
      else await this.#publishAbsent(own);
    } catch (err) {
      if (this.#stopped.signal.aborted) return;
      logger.warn({ err, prefix: PREFIX }, "failed to sync the records of writers in the bucket");
      delayMs = POLL_MS;
    }
    this.#timer?.cancel();
    if (!this.#isStopping) this.#timer = clock.after(delayMs, () => void this.refresh());
  }

  async #record(own: Instance): Promise<void> {
    const { id, hasData, registeredAtMs } = own;
    const { member, isFlushed, clock } = this.#deps;
    // A new ingester's epoch is final only when it has become ACTIVE.
    if (!hasData) return;
    const { writerEpochMs = registeredAtMs } = stateOf(own);
    // The tokens file first, or a crash could leave a record that no disk claims.
    await member.publishState({ writerEpochMs });
    const untilMs = Math.ceil(clock.nowMs()) + AHEAD_MS + (this.#isStopping ? 0 : REFRESH_MS);
    const isDone = this.#isStopping && isFlushed();
    await this.#put(writerEpochMs, isDone ? "" : JSON.stringify({ id, until_ms: untilMs }));
    // The new record covers an earlier one, which this disk may have failed to end as a member.
    const { earlierWriterEpochMs: earlierMs = writerEpochMs } = member;
    if (earlierMs !== writerEpochMs && !this.#hasEndedEarlier) await this.#put(earlierMs, "");
    this.#hasEndedEarlier = true;
  }

  async #publishAbsent(own: Instance): Promise<void> {
    const { member, ring, isFlushed } = this.#deps;
    const others: Writer[] = [];
    for (const writer of await this.#read()) {
      const { epochMs } = writer;
      if (!isDiskOf(own, writer)) others.push(writer);
      else if (this.#isKnownToPeer || (this.#isStopping && isFlushed())) {
        await this.#put(epochMs, "");
        this.#hasOwnRecord = false;
      } else this.#hasOwnRecord = true;
    }
    const live = ring.view.members.filter(servesReads);
    const absent = others.filter((one) => !live.some(({ instance }) => isDiskOf(instance, one)));
    absent.sort((left, right) => right.untilMs - left.untilMs);
    await member.publishState({ absentWriters: absent, writersUnreadSinceMs: undefined });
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
