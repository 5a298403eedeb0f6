/**
 * Publishes what this ingester holds: which tenants, and under which quorums. The response to a push that changes either waits
 * until the others are notified, so that a query right after it finds its samples.
 */

import { type Clock, every, type Timer } from "../base/clock.ts";
import { EMPTY_RING, type RingDescriptor } from "../ring/descriptor.ts";
import type { Instance } from "../ring/instance.ts";
import { holdersOf, type RingView } from "../ring/ring-view.ts";
import type { DeletionState } from "./deletion-state.ts";
import { type Dropped, mergeDropped } from "./dropped.ts";
import { inherited, lacksHistoryOf, unknownBeforeMs } from "./history.ts";
import { lookBackStartMs, ringTimeMs, type UploadProgress } from "./look-back.ts";
import { goneBeforeMs, unrepairedBeforeMs } from "./losses.ts";
import { hasCopied, hasEnoughOwners, requestMarks } from "./repair/marks.ts";
import type { RingMember } from "./ring-member.ts";
import { type PastQuorum, type Quorum, quorumText } from "./state/quorums.ts";
import { type ReplicaState, stateOf } from "./state.ts";
import { mayHoldTenant, tenantFilter } from "./tenant-filter.ts";
import { AHEAD_MS, isWeaker, quorumOf, SINGLE_REPLICA } from "./write-quorums.ts";

/** A quorum in use is extended to a full hour, so that the ring does not change with every push. */
const STEP_MS = 3_600_000;
/** How often closed tenants are dropped and local blocks are looked for. */
const REFRESH_MS = 10 * 60_000;
const CHECK_MS = 1000;

export interface ReplicaStatePublisherDependencies {
  readonly member: Pick<RingMember, "instance" | "publishState">;
  readonly clock: Clock;
  readonly ring: { readonly view: RingView; readonly descriptor?: RingDescriptor };
  /** 0: samples are kept for ever. */
  readonly retentionPeriodMs: number;
  /** Those that have a head or blocks here. */
  readonly tenants: () => readonly string[];
  /** The weakest that a push may be acknowledged under now. */
  readonly quorum: () => Quorum;
  readonly isWalBlocked?: () => boolean;
  readonly deletions?: (() => DeletionState) | undefined;
  /** Absent in a single process. */
  readonly uploads?: UploadProgress | undefined;
  /** Never rejects. Only with a signal does it ask the bucket, and leave out the blocks that are there. */
  readonly localBlocks: (signal?: AbortSignal) => Promise<ReplicaState["localBlocks"]>;
}

export class ReplicaStatePublisher {
  readonly #deps: ReplicaStatePublisherDependencies;
  /** Each with the announcement that its pushes wait for, while that lasts. */
  #tenants = new Map<string, Promise<void> | undefined>();
  /** Those with exemplars or metadata. */
  readonly #withExemplarsAndMetadata = new Set<string>();
  #isStarted = false;
  #quorum: PastQuorum = { ...SINGLE_REPLICA, untilMs: 0 };
  #quorumPublished: Promise<void> | undefined;
  /** While a request to copy under-replicated samples is open: no push since then had a weaker quorum than this. */
  #requested: Quorum | undefined;
  #timer: Timer | undefined;
  #checkTimer: Timer | undefined;
  readonly #stopped = new AbortController();

  constructor(deps: ReplicaStatePublisherDependencies) {
    this.#deps = deps;
  }

  /** After the WAL is replayed. */
  async start(): Promise<void> {
    const { clock, member, tenants } = this.#deps;
    // Samples without any record of how they were written: the token file is gone.
    if (this.#quorums.length === 0 && tenants().length > 0) {
      await this.#addQuorum({ ...SINGLE_REPLICA, untilMs: clock.nowMs() + AHEAD_MS });
    }
    this.#isStarted = true;
    await this.#refresh();
    await this.#check();
    this.#checkTimer = every(clock, CHECK_MS, () => this.#check());
    this.#timer = every(clock, REFRESH_MS, () => this.#refresh(this.#stopped.signal));
    // The start does not wait for the bucket.
    if (stateOf(member.instance ?? {}).localBlocks) void this.#refresh(this.#stopped.signal);
  }

  stop(): void {
    this.#stopped.abort();
    this.#timer?.cancel();
    this.#checkTimer?.cancel();
  }

  /** What the response to a push must wait for; undefined in the ordinary case. */
  notePush(tenant: string): Promise<unknown> | undefined {
    this.#noteQuorum();
    if (!this.#tenants.has(tenant)) this.#noteTenant(tenant);
    const published = this.#tenants.get(tenant);
    return published === undefined
      ? this.#quorumPublished
      : Promise.all([published, this.#quorumPublished]);
  }

  /** A tenant can have metadata here and no series. */
  noteExemplarsAndMetadata(tenant: string, isHeld: boolean): void {
    if (!isHeld) return void this.#withExemplarsAndMetadata.delete(tenant);
    this.#withExemplarsAndMetadata.add(tenant);
    if (this.#isStarted && !this.#tenants.has(tenant)) this.#noteTenant(tenant);
  }

  /** The ring may know of drops that a full disk could not record. */
  publishDropped(dropped: Dropped): Promise<void> {
    const { member } = this.#deps;
    const known = stateOf(member.instance ?? {}).dropped;
    return member.publishState({ dropped: mergeDropped([known, dropped]) });
  }

  #noteQuorum(): void {
    const { copies, zones } = this.#deps.quorum();
    if (this.#requested && isWeaker({ copies, zones }, this.#requested))
      this.#requested = undefined;
    const neededMs = this.#deps.clock.nowMs() + AHEAD_MS;
    const last = this.#quorum;
    const isSame = last.copies === copies && last.zones === zones;
    if (isSame && last.untilMs >= neededMs) return;
    this.#quorum = { copies, zones, untilMs: Math.ceil(neededMs / STEP_MS) * STEP_MS };
    const published = this.#addQuorum(this.#quorum).finally(() => {
      if (this.#quorumPublished === published) this.#quorumPublished = undefined;
    });
    // An extension comes minutes before it is needed.
    if (!isSame || last.untilMs < neededMs - AHEAD_MS / 3) this.#quorumPublished = published;
  }

  #noteTenant(tenant: string): void {
    const { member } = this.#deps;
    this.#tenants.set(tenant, undefined);
    if (mayHoldTenant(stateOf(member.instance ?? {}).tenantFilter, tenant)) return;
    // Before `start` only the ring knows the other tenants.
    const others = this.#timer === undefined ? this.#deps.tenants() : [];
    const filter = tenantFilter(new Set([...this.#tenants.keys(), ...others]));
    const published = member.publishState({ tenantFilter: filter }).finally(() => {
      if (this.#tenants.get(tenant) === published) this.#tenants.set(tenant, undefined);
    });
    this.#tenants.set(tenant, published);
  }

  get #quorums(): readonly PastQuorum[] {
    return stateOf(this.#deps.member.instance ?? {}).quorums ?? [];
  }

  #addQuorum(quorum: PastQuorum): Promise<void> {
    const { member } = this.#deps;
    const own = member.instance;
    // Or a loss that is repaired would look like one of these unreplicated samples (losses.ts).
    const isRepaired =
      quorum.copies === 1 &&
      own &&
      goneBeforeMs(own) > 0 &&
      this.#unrepairedBeforeMs(own) === 0 &&
      !stateOf(own).displaced;
    const quorums = [...this.#quorums, quorum];
    return member.publishState({ quorums, ...(isRepaired && { goneBeforeMs: 0 }) });
  }

  #unrepairedBeforeMs(own: Instance): number {
    const { descriptor = EMPTY_RING } = this.#deps.ring;
    // A ring that has merged since the start may know of an earlier disk.
    const { firstDataAtMs } = descriptor.get(own.id) ?? own;
    return unrepairedBeforeMs({ ...own, firstDataAtMs }, descriptor);
  }

  async #check(): Promise<void> {
    const { member, ring, deletions, isWalBlocked } = this.#deps;
    await Promise.all([
      this.#inherit(),
      member.publishState({
        clockBehindMs: ring.view.behindMs.get(member.instance?.id ?? ""),
        uploadedUntilMs: this.#uploadedUntilMs(),
        isWalBlocked: isWalBlocked?.() || undefined,
        missesDeletions: undefined,
        deletedTenants: undefined,
        ...deletions?.(),
      }),
      this.#checkUnderReplicated(),
    ]);
  }

  /** Readers add history to its entry from notes, which expire. */
  async #inherit(): Promise<void> {
    const { member, ring } = this.#deps;
    const own = member.instance;
    const shown = own && ring.descriptor?.get(own.id);
    if (own === undefined || shown === undefined) return;
    if (lacksHistoryOf(own, shown))
      return await member.publishState(
        inherited({ ...own, firstDataAtMs: shown.firstDataAtMs }, shown),
      );
    // Or the worst would be assumed of every later loss too.
    const unknownMs = unknownBeforeMs(shown);
    if (unknownMs > 0 && unknownMs + AHEAD_MS < this.#retainedFromMs)
      await member.publishState({ historySinceMs: undefined });
  }

  get #retainedFromMs(): number {
    const { ring, clock, retentionPeriodMs } = this.#deps;
    return Math.max(0, lookBackStartMs(ring.view, clock.nowMs() - (retentionPeriodMs || Infinity)));
  }

  #uploadedUntilMs(): number | undefined {
    const { member, ring, clock, retentionPeriodMs, uploads } = this.#deps;
    const own = member.instance;
    if (own === undefined || uploads === undefined) return undefined;
    const { uploadedUntilMs } = stateOf(own);
    // This disk cannot upload what a lost one had. That is given up after the retention, as for a departure.
    const hasLoss = this.#unrepairedBeforeMs(own) > clock.nowMs() - retentionPeriodMs;
    if (hasLoss && uploadedUntilMs !== undefined) return uploadedUntilMs;
    return uploads.next(uploadedUntilMs, ringTimeMs(ring.view, ring.descriptor));
  }

  /** Asks the others to copy the samples of weaker quorums. When all have, these count as written under the present one. */
  async #checkUnderReplicated(): Promise<void> {
    const { member, ring, quorum } = this.#deps;
    const own = member.instance;
    if (own === undefined) return;
    const present = quorumOf(ring.view);
    const retainedFromMs = this.#retainedFromMs;
    const isWeak = (one: PastQuorum): boolean =>
      one.untilMs > retainedFromMs && isWeaker(one, present);
    // What went with a lost disk cannot be copied.
    const canCopy = this.#quorums.some(isWeak) && this.#unrepairedBeforeMs(own) <= retainedFromMs;
    if (!canCopy || isWeaker(quorum(), present)) {
      this.#requested = undefined;
      return await member.publishState({ repairRequest: canCopy ? 0 : undefined });
    }
    if (this.#requested === undefined || quorumText(this.#requested) !== quorumText(present)) {
      this.#requested = present;
      // The next push publishes its quorum again.
      this.#quorum = { ...this.#quorum, untilMs: 0 };
      return await member.publishState({ repairRequest: own.heartbeatMs + 1 });
    }
    if (!isCopied(ring.view, own)) return;
    this.#requested = undefined;
    // The old quorum stays listed: queriers know a former single process by it.
    const quorums = this.#quorums.flatMap((one) =>
      isWeak(one)
        ? [
            { ...one, untilMs: 0 },
            { ...present, untilMs: one.untilMs },
          ]
        : [one],
    );
    const quorumRepairs = (stateOf(own).quorumRepairs ?? 0) + 1;
    await member.publishState({ quorums, quorumRepairs, repairRequest: undefined });
  }

  async #refresh(signal?: AbortSignal): Promise<void> {
    const { member, tenants, localBlocks } = this.#deps;
    const blocks = await localBlocks(signal);
    if (signal?.aborted) return;
    this.#tenants = new Map(
      [...tenants(), ...this.#withExemplarsAndMetadata].map((tenant) => [
        tenant,
        this.#tenants.get(tenant),
      ]),
    );
    const filter = tenantFilter(new Set(this.#tenants.keys()));
    await member.publishState({ tenantFilter: filter, localBlocks: blocks });
  }
}

/** Whether every ingester has compared everything since this one's latest request, and they are enough for a quorum. */
function isCopied(view: RingView, own: Instance): boolean {
  const holders = holdersOf(view.members);
  const seen = holders.find(({ id }) => id === own.id);
  const mark = requestMarks(view).get(own.id);
  if (mark === undefined || stateOf(seen ?? {}).repairRequest !== stateOf(own).repairRequest)
    return false;
  return hasEnoughOwners(view) && holders.every((one) => hasCopied(one, mark));
}
