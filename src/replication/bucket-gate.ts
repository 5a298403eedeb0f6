/**
 * The gate checks the bucket's ID before calls go through (docs/internals/formats/bucket-layout.md#bucket-id). It treats another
 * installation's bucket as unavailable, so that we neither write to it nor apply its deletions. In an outage calls fail at once.
 */
import * as z from "zod";
import { type Clock, every } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import { untilAborted } from "../base/until-aborted.ts";
import type { BucketTrust } from "../blocks/bucket-trust.ts";
import { createBucketId, readBucketId } from "../blocks/ingested.ts";
import type { Watch } from "../gossip/kv/watchers.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { BucketGuard } from "../objstore/guarded.ts";
import { type Instance, lossAtMs } from "../ring/instance.ts";
import {
  holdersOf,
  type Loss,
  localTimeMs,
  type RingView,
  servesReads,
} from "../ring/ring-view.ts";
import type { Section } from "../tsdb/manifest.ts";
import { ADOPT, readAdoption } from "./adoption.ts";
import { BucketTask, POLL_MS, RETRY_MS } from "./bucket-task.ts";
import { RECORDS_PREFIX } from "./disk-record.ts";
import { flushedLosses, goneBeforeMs } from "./losses.ts";
import type { RingMember } from "./ring-member.ts";
import { namesText, stateOf } from "./state.ts";
import { AHEAD_MS } from "./write-quorums.ts";

/** A write reads the bucket's ID again if the last read is older than this. */
const WRITE_CHECK_MS = 60_000;
/** During an outage, a call waits for a running read of the ID only until that read is this old. */
const DOWN_WAIT_MS = 1_000;
/** How long a start or a rule change waits for the bucket's ID. */
const WAIT_MS = 2_000;
/** A read of the ID that takes longer counts as an outage. */
const SILENT_MS = 5_000;
const GIVE_UP_MS = 15_000;
const IDS_MAX = 16;

export const bucketSection = z.object({
  /** IDs of the buckets that this disk has used, the current one last. */
  ids: z.array(z.string()),
  /** The name of the object by which release 0.3.0 recognised its bucket. It is dropped after the first check. */
  registration: z.string().optional(),
});

export interface BucketGateDependencies {
  /** The bucket itself, without the gate. */
  readonly bucket: Bucket;
  /** Absent in a process without an ingester. */
  readonly disk?:
    | {
        readonly section: Section<z.infer<typeof bucketSection>>;
        /** Reports whether the bucket has a deletion that would remove local data and has not been applied yet. */
        hasUnseenDeletions(signal: AbortSignal): Promise<boolean>;
        newId(): string;
      }
    | undefined;
  /** False for a single process. */
  readonly isShared: boolean;
  readonly cluster: { readonly isSynced: boolean };
  readonly ring: {
    readonly view: RingView;
    readonly retainedSinceMs: number;
    onChange(listener: () => void): Watch;
  };
  /** Called with the reason why the bucket cannot be used, or with undefined when it can. */
  readonly onHealth: (problem: string | undefined) => void;
  readonly clock: Clock;
}

/** Returns the departed ingesters that flushed to a bucket other than `id`. */
export function flushedElsewhere(losses: readonly Loss[], id: string | undefined): Loss[] {
  if (id === undefined) return [];
  return flushedLosses(losses).filter((one) => (idOf(one) ?? id) !== id);
}

/** Returns the bucket ID in a ring entry. Release 0.3.0 publishes "none" before its first upload. */
export function idOf(entry: Parameters<typeof stateOf>[0]): string | undefined {
  const { bucketId } = stateOf(entry);
  return bucketId === "none" ? undefined : bucketId;
}

export class BucketGate implements BucketGuard, BucketTrust {
  readonly #deps: BucketGateDependencies;
  readonly #stopped = new AbortController();
  readonly #task: BucketTask;
  readonly #listeners: ((hasMoved: boolean) => Promise<void>)[] = [];
  #watch: Watch | undefined;
  #member: Pick<RingMember, "instance" | "publishState" | "reportLoss"> | undefined;
  /** The ID of the bucket that last passed the check. */
  #id: string | undefined;
  /** The error with which calls fail while the gate is closed. */
  #failure: Error | undefined;
  #isForeign = false;
  /** The ID that the last check found, also in a bucket that it did not pass. Undefined if the bucket could not be read. */
  found: { readonly id: string | undefined } | undefined;
  #checking: { readonly sinceMs: number; readonly done: Promise<void> } | undefined;
  /** Callbacks that reject the reads in flight when an outage is found. */
  readonly #reads = new Set<(error: Error) => void>();
  #outage = new AbortController();
  #isTiming = false;
  #answeredAtMs = Number.NEGATIVE_INFINITY;
  #checkedAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: BucketGateDependencies) {
    this.#deps = deps;
    this.#failure = this.#unavailable("it has not responded yet");
    this.#task = new BucketTask(deps.clock, async () => {
      await this.#checkAnew();
      return this.#failure === undefined ? POLL_MS : RETRY_MS;
    });
  }

  async start(mayWait: boolean): Promise<void> {
    const claims = (): string =>
      [...this.#ringIds(), ...this.#peersInUse().map((one) => one.id)].sort().join();
    let before = claims();
    this.#watch = this.#deps.ring.onChange(() => {
      if (before !== (before = claims())) void this.#task.run(0);
    });
    await this.#task.run(mayWait ? WAIT_MS : 0);
  }

  stop(): void {
    this.#watch?.cancel();
    this.#task.stop();
    this.#stopped.abort();
  }

  /** Publishes the bucket's ID in the ingester's ring entry, now and after each check. */
  async publishAs(
    member: Pick<RingMember, "instance" | "publishState" | "reportLoss">,
  ): Promise<void> {
    this.#member = member;
    await this.#publish();
  }

  /** Adds a listener that runs before the gate opens on a bucket new to this process. `hasMoved`: the disk last used another. */
  onOpen(listener: (hasMoved: boolean) => Promise<void>): void {
    this.#listeners.push(listener);
  }

  /** Checks the bucket now. Never rejects. */
  recheck(): Promise<void> {
    return this.#task.run(WAIT_MS);
  }

  admit(isWrite: boolean): Promise<void> | undefined {
    const ageMs = this.#deps.clock.monotonicMs() - this.#checkedAtMs;
    if (isWrite && this.#isIsolated) return Promise.reject(this.#unavailable(ISOLATED));
    if (this.#failure === undefined) {
      return isWrite && ageMs > WRITE_CHECK_MS ? this.#passAfter(this.#check()) : undefined;
    }
    return this.#passAfter(this.#isForeign && ageMs < DOWN_WAIT_MS ? undefined : this.#check());
  }

  observe<Result>(call: Promise<Result>, isWrite: boolean): Promise<Result> {
    const { clock } = this.#deps;
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    if (!isWrite) this.#reads.add(reject);
    // One timer is enough to notice that no call returns.
    const timer = this.#isTiming
      ? undefined
      : clock.after(DOWN_WAIT_MS, () => this.#suspectOutage());
    this.#isTiming = true;
    const end = (): void => {
      this.#reads.delete(reject);
      timer?.cancel();
      if (timer !== undefined) this.#isTiming = false;
    };
    call.then(
      (result) => {
        this.#answeredAtMs = clock.monotonicMs();
        end();
        resolve(result);
      },
      (error: unknown) => {
        end();
        if (error instanceof OpError && error.code === "object-storage-unavailable")
          this.#suspectOutage();
        reject(error);
      },
    );
    return promise;
  }

  get outage(): AbortSignal {
    return this.#outage.signal;
  }

  #suspectOutage(): void {
    this.#isTiming = false;
    const isQuiet = this.#deps.clock.monotonicMs() - this.#answeredAtMs >= DOWN_WAIT_MS;
    if (isQuiet && this.#failure === undefined && this.#checking === undefined)
      void this.#task.run(0);
  }

  get hasMoved(): boolean {
    return this.usedIds.length > 1;
  }

  async mustBeTrusted(): Promise<void> {
    await this.#passAfter(this.#checkAnew());
    if (this.#isIsolated) throw this.#unavailable(ISOLATED);
  }

  /** Throws if this may be the wrong bucket. An outage alone does not throw, because rules may be stored elsewhere. */
  async mustAcceptChanges(): Promise<void> {
    await within(this.#deps.clock, WAIT_MS, this.#checkAnew());
    const problem = this.problem ?? (this.#isIsolated ? ISOLATED : undefined);
    if (problem !== undefined) throw new OpError("unavailable", `changes are refused: ${problem}`);
  }

  /** The reason to suspect that this is the wrong bucket, if there is one. */
  get problem(): string | undefined {
    return this.#isForeign ? this.#failure?.message : this.mismatch;
  }

  /** A description of the running ingesters that upload to another bucket, if there are any. */
  get mismatch(): string | undefined {
    if (this.#id === undefined) return undefined;
    const others = this.#peersInUse().filter((one) => idOf(one) !== this.#id);
    return others.length === 0 ? undefined : mismatchText(others);
  }

  /** Returns a query warning if ingesters use another bucket. Stopped and departed ones count, since ours may be the wrong one. */
  warningFrom(minTimeMs: number): string | undefined {
    if (this.#id === undefined || !this.#deps.isShared) return undefined;
    const { view } = this.#deps.ring;
    const isOther = (one: Instance | Loss): boolean => (idOf(one) ?? this.#id) !== this.#id;
    const others = holdersOf(view.members).filter(isOther);
    if (others.length > 0)
      return `samples may be missing: ${mismatchText(others)}, and start or forget those that are stopped`;
    const departed = view.losses.filter(
      (one) => isOther(one) && localTimeMs(view, one.id, one.lostDataAtMs) > minTimeMs - AHEAD_MS,
    );
    if (departed.length === 0) return undefined;
    return `samples may be missing: ${namesText(departed.map(({ id }) => id))} left the ring with another bucket; correct blocks_storage if it is wrong, and copy the blocks from there`;
  }

  /** True if the process has neither a disk nor a ring from which to learn the right bucket. */
  get #isIsolated(): boolean {
    const { disk, cluster, ring } = this.#deps;
    return disk === undefined && !cluster.isSynced && ring.view.members.length === 0;
  }

  get #isSilent(): boolean {
    return this.#deps.clock.monotonicMs() - this.#answeredAtMs >= SILENT_MS;
  }

  /** The IDs of the buckets that this disk has used. */
  get usedIds(): readonly string[] {
    return this.#deps.disk?.section.value?.ids ?? [];
  }

  #ringIds(): Set<string> {
    const members = this.#deps.isShared ? this.#deps.ring.view.members : [];
    return new Set(members.flatMap(({ instance }) => idOf(instance) ?? []));
  }

  /** Returns the other running ingesters that have accepted their bucket. */
  #peersInUse(): Instance[] {
    const members = this.#deps.isShared ? this.#deps.ring.view.members.filter(servesReads) : [];
    return members
      .map(({ instance }) => instance)
      .filter((one) => one.id !== this.#member?.instance?.id)
      .filter((one) => idOf(one) !== undefined && stateOf(one).otherBucket === undefined);
  }

  async #passAfter(checked: Promise<void> | undefined): Promise<void> {
    const { clock } = this.#deps;
    const waitMs = (this.#checking?.sinceMs ?? -Infinity) + DOWN_WAIT_MS - clock.monotonicMs();
    if (this.#failure === undefined) await checked;
    else if (checked !== undefined && waitMs > 0) await within(clock, waitMs, checked);
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Checks the bucket with a new read, because one in flight may predate the caller's reason to ask. */
  async #checkAnew(): Promise<void> {
    if (this.#checking !== undefined) await this.#checking.done;
    await this.#check();
  }

  /** Reads the bucket's ID and opens or closes the gate. Concurrent callers share one check. Never rejects. */
  #check(): Promise<void> {
    const { clock } = this.#deps;
    if (this.#checking !== undefined) return this.#checking.done;
    const slow = every(clock, SILENT_MS, () => {
      // Fail only if no other call got a response either: this read may just be queued behind them.
      if (this.#isSilent) this.#fail(this.#unavailable("it does not respond"));
    });
    const done = this.#decide()
      .catch((error: unknown) => {
        this.found = undefined;
        const code = error instanceof OpError ? error.code : undefined;
        if (code === "object-storage-unavailable") return this.#fail(error as Error);
        if (code !== "object-storage-refused" || this.#isForeign)
          return this.#fail(this.#unavailable(errorMessage(error)));
        // Access may be denied for this key only, so let the other calls find out for themselves.
        this.#failure = undefined;
        this.#deps.onHealth(errorMessage(error));
      })
      .finally(() => {
        slow.cancel();
        // Abort uploads only after the check has ended, because a large upload may itself have delayed the response.
        if (this.#failure !== undefined && (this.#isForeign || this.#isSilent)) {
          this.#outage.abort(this.#failure);
          this.#outage = new AbortController();
        }
        this.#checking = undefined;
        this.#checkedAtMs = clock.monotonicMs();
        void this.#publish();
      });
    this.#checking = { sinceMs: clock.monotonicMs(), done };
    return done;
  }

  #fail(error: Error): void {
    if (this.#stopped.signal.aborted) return;
    this.#failure = error;
    this.#deps.onHealth(errorMessage(error));
    for (const reject of this.#reads) reject(error);
    this.#reads.clear();
  }

  async #decide(): Promise<void> {
    const { bucket, disk, onHealth } = this.#deps;
    const { signal } = this.#stopped;
    let id = await this.#readId();
    const objection = await this.#objectionTo(id);
    if (objection !== undefined) {
      [this.found, this.#isForeign] = [{ id }, true];
      return this.#fail(this.#unavailable(objection));
    }
    if (disk !== undefined) id ??= await createBucketId(bucket, disk.newId(), signal);
    if (id !== undefined && (id !== this.#id || disk?.section.value?.registration)) {
      const before = this.usedIds;
      const hasMoved = (before.at(-1) ?? id) !== id;
      // Run the listeners before storing the new ID, so that a crash cannot hide the change.
      await Promise.all(this.#listeners.map((listener) => listener(hasMoved)));
      await disk?.section.set({ ids: [...before.filter((one) => one !== id), id].slice(-IDS_MAX) });
    }
    [this.#id, this.#failure, this.#isForeign] = [id, undefined, false];
    this.found = { id };
    onHealth(undefined);
  }

  /** Reads the bucket's ID with a deadline, so that a hung request cannot hide the end of an outage. */
  async #readId(): Promise<string | undefined> {
    const late = new AbortController();
    const timer = this.#deps.clock.after(GIVE_UP_MS, () =>
      late.abort(this.#unavailable("it does not respond")),
    );
    const signal = AbortSignal.any([this.#stopped.signal, late.signal]);
    return await untilAborted(readBucketId(this.#deps.bucket, signal), signal).finally(() =>
      timer.cancel(),
    );
  }

  /** Returns why the bucket with this ID, or without an ID, must not be used. Returns undefined if it may be. */
  async #objectionTo(id: string | undefined): Promise<string | undefined> {
    const { bucket, disk } = this.#deps;
    const { signal } = this.#stopped;
    const { ids: own = [], registration } = disk?.section.value ?? {};
    const ofRing = this.#ringIds();
    const known = own.length > 0 ? own : [...ofRing];
    const isKnown = known.length === 0 || known.includes(id ?? "");
    if (isKnown && registration === undefined) return undefined;
    if (disk === undefined) return `it is not the bucket of the ingesters; ${CORRECT}`;
    const former = known.at(-1) ?? registration ?? "";
    const { succeeds = [] } = (await readAdoption(bucket, signal)) ?? {};
    if (succeeds.includes(former)) return undefined;
    const cure = `${CORRECT}, or run \`${ADOPT} --from=${former}\` with the server's storage flags to use it`;
    if (isKnown && (await bucket.attributes(`${RECORDS_PREFIX}registered/${registration}`, signal)))
      return undefined;
    if (!isKnown && id !== undefined && !ofRing.has(id))
      return `it belongs to another installation; ${cure}`;
    const peers = id === undefined ? this.#peersInUse().map((one) => one.id) : [];
    if (peers.length > 0) return `it is not the bucket of ${namesText(peers)}; ${cure}`;
    if (!(await disk.hasUnseenDeletions(signal))) return undefined;
    return `it is not the bucket that this data directory last used, and its deletions would remove data; ${cure}`;
  }

  /** Publishes the bucket's ID. After a change of bucket, samples that an earlier disk flushed to the old one count as lost. */
  async #publish(): Promise<void> {
    const member = this.#member;
    const own = member?.instance;
    if (member === undefined || own === undefined) return;
    const bucketId = this.#deps.isShared ? (this.usedIds.at(-1) ?? idOf(own)) : undefined;
    // A disk that has used the old bucket tracks the missing blocks itself (coverage.ts).
    const earlierId = idOf(own) ?? bucketId;
    const hasMoved = earlierId !== bucketId && !this.usedIds.includes(earlierId ?? "");
    const hasFlushedGap =
      lossAtMs(own) > Math.max(goneBeforeMs(own), this.#deps.ring.retainedSinceMs);
    await Promise.all([
      // Ignore a full disk: the loss is in the ring anyway.
      hasMoved && hasFlushedGap && member.reportLoss().catch(() => undefined),
      member.publishState({
        bucketId,
        otherBucket: this.#isForeign && this.#deps.isShared ? "its cluster" : undefined,
      }),
    ]);
  }

  #unavailable(why: string): OpError {
    const { name } = this.#deps.bucket;
    return new OpError("object-storage-unavailable", `${name} is unavailable: ${why}`, {
      bucket: name,
    });
  }
}

function mismatchText(others: readonly Instance[]): string {
  return `the bucket of this process is not that of ${namesText(others.map(({ id }) => id))}; give all members the same blocks_storage, mount its volume if it is a directory`;
}

const CORRECT = "correct blocks_storage if it is wrong";
const ISOLATED =
  "this process has not joined its cluster, which may have another bucket; check memberlist.join and blocks_storage";
