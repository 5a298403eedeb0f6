/**
 * An upload counts only if every querier reads the same bucket. So ingesters publish the ID of theirs, and each process compares
 * those with its own (docs/ring.md#members-on-different-buckets). What a ring entry says it has flushed is in the bucket that it names.
 */
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import type { BucketTrust } from "../blocks/bucket-trust.ts";
import { unlessUnavailable } from "../blocks/ingested.ts";
import type { Watch } from "../gossip/kv/watchers.ts";
import { type Instance, lossAtMs } from "../ring/instance.ts";
import {
  type Loss,
  localTimeMs,
  type Member,
  type RingView,
  servesReads,
} from "../ring/ring-view.ts";
import { exchangeWarning, wrongBucketWarning } from "./absent-writers.ts";
import { BucketTask } from "./bucket-task.ts";
import { flushedLosses, goneBeforeMs } from "./losses.ts";
import type { Registration } from "./registration.ts";
import type { RingMember } from "./ring-member.ts";
import { type EarlierBucket, namesText, stateOf } from "./state.ts";
import { AHEAD_MS } from "./write-quorums.ts";

/** No ingester has uploaded to the bucket. */
export const NO_ID = "none";
const POLL_MS = 60_000;
/** After a failure or a mismatch. */
const RETRY_MS = 10_000;
/** A start or a stop does not wait longer for the bucket or for peers. */
const WAIT_MS = 2_000;
/** Unless a flush would otherwise count as a loss. */
const CONFIRM_WAIT_MS = 5_000;

const ISOLATED =
  "this process has not joined its cluster, which may have another bucket; check memberlist.join and blocks_storage";

type Publisher = Pick<RingMember, "instance" | "publishState" | "reportLoss">;

export interface BucketIdentityDependencies {
  /** Undefined if the bucket has none. */
  readonly readId: (signal: AbortSignal) => Promise<string | undefined>;
  readonly cluster: { readonly isSynced: boolean };
  readonly ring: {
    readonly view: RingView;
    readonly retainedSinceMs: number;
    onChange(listener: () => void): Watch;
  };
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The flushes that went to another bucket than that of `own`. */
export function flushedElsewhere(losses: readonly Loss[], own: Instance | undefined): Loss[] {
  const { bucketId } = stateOf(own ?? {});
  if (bucketId === undefined) return [];
  return flushedLosses(losses).filter((one) => isOtherId(stateOf(one).bucketId, bucketId));
}

function isOtherId(id: string | undefined, ownId: string): boolean {
  return id !== undefined && id !== NO_ID && id !== ownId;
}

export class BucketIdentity implements BucketTrust {
  /** Of this process's ingester. It knows of an exchange before the ring does. */
  history: { earlierOn(id: string): EarlierBucket | undefined } | undefined;
  /** Of this process's ingester. It also notices a change that the IDs do not show. */
  registration:
    | Pick<Registration, "doubt" | "heldTenants" | "isAccepted" | "mustApply">
    | undefined;
  readonly #deps: BucketIdentityDependencies;
  readonly #stopped = new AbortController();
  readonly #task: BucketTask;
  #watch: Watch | undefined;
  #publisher: Publisher | undefined;
  #isPrivate = false;
  #onId: ((id: string) => void) | undefined;
  #id: string | undefined;
  /** Published before our last read began, and not what it found. An ID that is newer than that read proves nothing. */
  #foreignIds: ReadonlySet<string> = new Set();
  /** `#claims` when the ring last changed. */
  #seen: ReadonlySet<string> = new Set();
  #logged: string | undefined;
  #readsBegun = 0;
  #readApplied = 0;

  constructor(deps: BucketIdentityDependencies) {
    this.#deps = deps;
    this.#task = new BucketTask(deps.clock, async () => {
      const id = await this.read().catch(() => undefined);
      return id === undefined || this.#foreignIds.size > 0 ? RETRY_MS : POLL_MS;
    });
  }

  async start(mayWait: boolean): Promise<void> {
    this.#seen = this.#claims();
    this.#watch = this.#deps.ring.onChange(() => {
      const before = this.#seen;
      this.#seen = this.#claims();
      const isNew = [...this.#seen].some((one) => one !== this.#id && !before.has(one));
      if (isNew) void this.#task.run(0);
      // Not from within the listener, because it changes the ring.
      if (this.#foreignIds.size > 0) queueMicrotask(() => void this.#publish());
    });
    const first = this.#task.run(WAIT_MS);
    if (mayWait) await first;
  }

  stop(): void {
    this.#watch?.cancel();
    this.#task.stop();
    this.#stopped.abort();
  }

  /** For an ingester, once it is in the ring. `isPrivate`: others are not meant to read its bucket. */
  async publishAs(member: Publisher, isPrivate: boolean): Promise<void> {
    [this.#publisher, this.#isPrivate] = [member, isPrivate];
    await this.#publish();
  }

  /** Undefined until the bucket has been read. */
  get lastId(): string | undefined {
    return this.#id;
  }

  /** The one listener gets the ID as soon as it is known, and every change. */
  watchId(listener: (id: string) => void): void {
    this.#onId = listener;
    if (this.#id !== undefined) listener(this.#id);
  }

  /** Rejects if the bucket fails. */
  async read(signal = this.#stopped.signal): Promise<string> {
    const published = this.#publishedIds();
    const order = ++this.#readsBegun;
    const id = (await this.#deps.readId(signal)) ?? NO_ID;
    if (order < this.#readApplied) return id;
    published.delete(id);
    if (id !== this.#id) this.#onId?.(id);
    [this.#id, this.#foreignIds, this.#readApplied] = [id, published, order];
    // At the first read, the ring may still have this ingester's entry from before a correction.
    const warning = order === 1 ? undefined : this.warning;
    if (warning !== undefined && warning !== this.#logged) this.#deps.logger.warn({}, warning);
    this.#logged = warning;
    void this.#publish();
    return id;
  }

  /** Like `read`, but does not wait long, and never rejects. */
  async refresh(): Promise<void> {
    const late = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(WAIT_MS, late.resolve);
    await Promise.race([this.read().catch(() => undefined), late.promise]);
    timer.cancel();
  }

  /** Why this may be the wrong bucket. */
  get problem(): string | undefined {
    const earlier = this.#earlier;
    return (
      this.warning ??
      this.registration?.doubt ??
      (earlier && exchangeWarning(earlier)) ??
      wrongBucketWarning(this.#deps.ring.view.members, -Infinity)
    );
  }

  /** A member with a wrong bucket has another default cluster label, so it never hears of the right one. */
  get doubt(): string | undefined {
    const { cluster, ring } = this.#deps;
    const { unheardSeeds } = stateOf(this.#publisher?.instance ?? {});
    const lacksPeers =
      !cluster.isSynced || (unheardSeeds !== undefined && ring.view.minSuccess > 1);
    return this.problem ?? (lacksPeers && this.#peers().length === 0 ? ISOLATED : undefined);
  }

  /** A stopped peer counts too: repair may have read its samples just before. */
  get peerDoubt(): string | undefined {
    const peer = this.#peers().find((one) => one.hasData && stateOf(one).isUnregistered);
    return peer && `${peer.id} has not confirmed that this is its bucket; see its log`;
  }

  /** Before a change that only the bucket keeps is accepted. Rules may be stored elsewhere, so it passes if the bucket is down. */
  async mustBeShared(): Promise<void> {
    await this.refresh();
    const { doubt } = this;
    if (doubt !== undefined) throw new OpError("unavailable", `changes are refused while ${doubt}`);
  }

  async mustBeTrusted(): Promise<void> {
    await this.read().catch(unlessUnavailable);
    await this.registration?.mustApply();
    const { doubt } = this;
    if (doubt !== undefined) throw new OpError("unavailable", `deletions wait while ${doubt}`);
  }

  async mustKeepUploads(tenant: string): Promise<void> {
    await this.registration?.mustApply(tenant);
  }

  /** Whether there are other ingesters, and all have published this ID. */
  isUnanimous(id: string): boolean {
    const ids = new Set(this.#peers().map((one) => stateOf(one).bucketId));
    return id !== NO_ID && ids.size === 1 && ids.has(id);
  }

  get #earlier(): EarlierBucket | undefined {
    return this.#id === undefined ? undefined : this.history?.earlierOn(this.#id);
  }

  /** For every query: after a flush or a backfill, even recent samples may be only in the other bucket. */
  get warning(): string | undefined {
    const names = this.#foreignNames() ?? this.#disputingNames();
    if (names === undefined) return undefined;
    return `samples may be missing: the bucket of this process is not that of ${names}; give all members the same blocks_storage, mount its volume if it is a directory, and start or forget those that are stopped`;
  }

  /** For a query. Ingesters that have left may have known of no other bucket, so only a reader can tell. */
  warningFrom(minTimeMs: number): string | undefined {
    const { warning } = this;
    if (warning !== undefined || this.#foreignIds.size === 0) return warning;
    const { view } = this.#deps.ring;
    const departed = this.#flushed().filter(
      (one) =>
        this.#foreignIds.has(stateOf(one).bucketId ?? NO_ID) &&
        localTimeMs(view, one.id, one.lostDataAtMs) > minTimeMs - AHEAD_MS,
    );
    if (departed.length === 0) return undefined;
    return `samples may be missing: ${namesText(departed.map(({ id }) => id))} left the ring after a flush to another bucket; copy the blocks from there`;
  }

  /** Whether nothing speaks against peers reading our uploads. After the first upload they need a moment to look for its ID. */
  async isShared(): Promise<boolean> {
    const { ring, clock } = this.#deps;
    const isAgreed = (): boolean =>
      this.#peers(servesReads).every((one) => (stateOf(one).bucketId ?? this.#id) === this.#id);
    if (!isAgreed()) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const isUnconfirmed = this.warning === undefined && !this.isTrusted;
      const timer = clock.after(isUnconfirmed ? CONFIRM_WAIT_MS : WAIT_MS, resolve);
      const watch = ring.onChange(() => isAgreed() && resolve());
      await promise;
      timer.cancel();
      watch.cancel();
    }
    if (this.isTrusted) return true;
    const reason = this.problem ?? "no peer has confirmed this bucket";
    this.#deps.logger.warn(
      { reason },
      "despite the flush, this disk counts as lost unless it returns",
    );
    return false;
  }

  /** Any other ingester, even a departed one, may have the right bucket, so one must have confirmed ours. */
  get isTrusted(): boolean {
    if (this.warning !== undefined || this.registration?.heldTenants.length) return false;
    if ((this.#id ?? NO_ID) === NO_ID) return true;
    const ownId = this.#publisher?.instance?.id;
    const departed = this.#deps.ring.view.losses.filter(({ id }) => id !== ownId);
    const ids = [...this.#peers(), ...departed].map((one) => stateOf(one).bucketId);
    return ids.includes(this.#id) || ids.every((id) => id === undefined);
  }

  #flushed(): Loss[] {
    return flushedLosses(this.#deps.ring.view.losses);
  }

  #peers(isWanted: (member: Member) => boolean = () => true): Instance[] {
    const ownId = this.#publisher?.instance?.id;
    const members = this.#deps.ring.view.members.filter(isWanted);
    return members.map(({ instance }) => instance).filter(({ id }) => id !== ownId);
  }

  /** What may show that our ID is outdated: other IDs, and the peers that report a mismatch. */
  #claims(): Set<string> {
    const disputing = this.#peers().filter((one) => stateOf(one).otherBucket !== undefined);
    return new Set([...this.#publishedIds(), ...disputing.map(({ id }) => id)]);
  }

  #publishedIds(): Set<string> {
    const ids = [...this.#peers(), ...this.#flushed()].map((one) => stateOf(one).bucketId ?? NO_ID);
    return new Set(ids.filter((id) => id !== NO_ID));
  }

  #foreignNames(): string | undefined {
    if (this.#foreignIds.size === 0) return undefined;
    const foreign = this.#peers().filter((one) =>
      this.#foreignIds.has(stateOf(one).bucketId ?? NO_ID),
    );
    return foreign.length === 0 ? undefined : namesText(foreign.map(({ id }) => id));
  }

  /** Peers that have looked for an ID in vain. Theirs may be the right bucket, before its first upload. */
  #disputingNames(): string | undefined {
    if ((this.#id ?? NO_ID) === NO_ID) return undefined;
    const disputing = this.#peers(({ instance }) => {
      const { bucketId, otherBucket } = stateOf(instance);
      return bucketId === NO_ID && otherBucket !== undefined;
    });
    return disputing.length === 0 ? undefined : namesText(disputing.map(({ id }) => id));
  }

  /** The entry keeps the ID of its last run until ours is known. A flush to that bucket then no longer stands in for a disk. */
  async #publish(): Promise<void> {
    const { ring, logger } = this.#deps;
    const member = this.#publisher;
    const own = member?.instance;
    if (member === undefined || own === undefined || this.#id === undefined) return;
    const hasMoved = isOtherId(stateOf(own).bucketId, this.#id);
    const hasFlushedGap = lossAtMs(own) > Math.max(goneBeforeMs(own), ring.retainedSinceMs);
    const reported = hasMoved && hasFlushedGap ? member.reportLoss() : undefined;
    // With the ID, or others would trust the bucket during the WAL replay.
    const earlierBucket = hasMoved ? this.#earlier : undefined;
    await Promise.all([
      reported?.catch((err: unknown) => logger.error({ err }, "failed to record a loss")),
      member.publishState({
        ...(earlierBucket && { earlierBucket }),
        bucketId: this.#isPrivate ? undefined : this.#id,
        otherBucket: this.#isPrivate ? undefined : this.#foreignNames(),
      }),
    ]);
  }
}
