/**
 * The initial sync with the cluster. A process serves neither writes nor queries until a synced
 * member has sent it the ring: with a partial ring it would read too few ingesters and return
 * incomplete results.
 *
 *     join the seeds, the members that they know, and any sender of a packet
 *       ├─ they refuse our secret ──► retry until they do not
 *       ├─ for 10 s they have another bucket ──► other-bucket
 *       ├─ one of them is synced ──► synced
 *       ├─ for 2 s all respond, none is synced, no ingester with data is missing ──► new-cluster
 *       └─ otherwise retry for 10 s, or 30 s if an ingester with data is missing, and then
 *            ├─ an ingester that knows of no missing one ──► first-member
 *            └─ any other process ──► unsynced: it starts, and retries in the background
 *
 * Members advertise in their gossip metadata that they are synced. Only a member's own response
 * counts, because gossip about it may predate its last restart.
 *
 * Joins run concurrently and may outlast their round, so an unresponsive seed costs one round if
 * another is synced. If none is, each join is awaited at least once: the seed may just be slow.
 */
import type { Clock } from "../base/clock.ts";
import { addressText } from "../base/network.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { JoinOutcome } from "../gossip/join.ts";
import { addressesOf, isLiveAt, isSynced, others, parseMeta } from "./members.ts";
import type { Refusal } from "./refusal.ts";

/** How long a new cluster waits for further members to appear. */
const NEW_CLUSTER_AFTER_MS = 2_000;
const FIRST_MEMBER_AFTER_MS = 10_000;
const MISSING_TIMEOUT_MS = 30_000;
/** Time for more members to come up, which may outnumber the refusing ones. */
const OTHER_BUCKET_AFTER_MS = 10_000;
const REFUSED_RETRY_MS = 1_000;
/** Targets per round, besides the seeds. */
const EXTRA_TARGETS_MAX = 10;
/** How long a round waits for responses. */
const ROUND_MS = 1_000;

export interface Round {
  readonly elapsedMs: number;
  /** A synced member has sent its state. */
  readonly hasSyncedPeer: boolean;
  /** Members that have responded. */
  readonly joined: number;
  readonly failures: number;
  /** Ingesters with data, according to the ring so far, that are not live members. */
  readonly missing: number;
  readonly isIngester: boolean;
}

export type Decision = "synced" | "new-cluster" | "first-member" | "unsynced" | "retry";

export function decide(round: Round): Decision {
  const { elapsedMs, hasSyncedPeer, joined, failures, missing, isIngester } = round;
  if (hasSyncedPeer) return "synced";
  const isComplete = failures === 0 && missing === 0;
  if (isComplete && (joined === 0 || elapsedMs >= NEW_CLUSTER_AFTER_MS)) return "new-cluster";
  const timeoutMs = missing > 0 ? MISSING_TIMEOUT_MS : FIRST_MEMBER_AFTER_MS;
  if (elapsedMs < timeoutMs) return "retry";
  return isIngester && missing === 0 ? "first-member" : "unsynced";
}

export interface BootstrapOptions {
  readonly joinMembers: readonly string[];
  readonly retryMs: number;
  readonly isIngester: boolean;
}

export interface BootstrapDependencies {
  readonly gossip: Gossip;
  readonly clock: Clock;
  /** Ids of the other ingesters that may hold samples, according to the ring so far. */
  readonly ingestersWithData: () => readonly string[];
  readonly refusal: (failures: JoinOutcome["failures"]) => Refusal | undefined;
}

export interface BootstrapResult {
  readonly decision: Exclude<Decision, "retry"> | "other-bucket";
  readonly outcome: JoinOutcome;
}

export class Bootstrap {
  readonly #options: BootstrapOptions;
  readonly #deps: BootstrapDependencies;
  readonly #senders = new Set<string>();
  /** Addresses and targets. One that has responded is joined again only once it is synced. */
  readonly #responded = new Set<string>();
  /** Each responding address's own metadata. */
  readonly #metas = new Map<string, Uint8Array>();
  /** The failures of each target's last join. */
  readonly #failures = new Map<string, JoinOutcome["failures"]>();
  /** By target. */
  readonly #inFlight = new Map<string, Promise<void>>();
  #isCancelled = false;
  #endPause = (): void => {};
  #progress: string | undefined;

  constructor(options: BootstrapOptions, deps: BootstrapDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  /** A status text while `run` is waiting. */
  get progress(): string | undefined {
    return this.#progress;
  }

  /** Ends `run` after its current round. */
  cancel(): void {
    this.#isCancelled = true;
    this.#endPause();
  }

  /** Waits until the delay ends, `work` settles or the bootstrap is cancelled. */
  async #pause(delayMs: number, work?: Promise<unknown>): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(delayMs, resolve);
    this.#endPause = resolve;
    await Promise.race([promise, work ?? promise]);
    timer.cancel();
  }

  async run(): Promise<BootstrapResult> {
    const { gossip, clock } = this.#deps;
    let startMs = clock.monotonicMs();
    let otherBucketSinceMs: number | undefined;
    const listening = gossip.onPacket((from) => {
      if (this.#senders.size < EXTRA_TARGETS_MAX) this.#senders.add(addressText(from));
    });
    try {
      for (;;) {
        const outcome = await this.#runRound();
        const refusal = this.#deps.refusal(outcome.failures);
        if (refusal?.cause !== "bucket") otherBucketSinceMs = undefined;
        if (refusal !== undefined && !this.#isCancelled) {
          // A restart of the refusing members must not make this the first member at once.
          startMs = clock.monotonicMs();
          if (refusal.cause === "bucket") otherBucketSinceMs ??= startMs;
          if (startMs - (otherBucketSinceMs ?? startMs) >= OTHER_BUCKET_AFTER_MS)
            return { decision: "other-bucket", outcome };
          this.#progress = refusal.text;
          await this.#pause(Math.max(this.#options.retryMs, REFUSED_RETRY_MS));
          continue;
        }
        const missing = this.#missing();
        const decision = decide({
          elapsedMs: clock.monotonicMs() - startMs,
          hasSyncedPeer: outcome.metas.some(isSynced),
          joined: outcome.joined,
          failures: outcome.failures.length,
          missing: missing.length,
          isIngester: this.#options.isIngester,
        });
        const isFinal = decision === "synced" || (decision !== "retry" && !this.#awaitsResponse);
        if (isFinal) return { decision, outcome };
        if (this.#isCancelled) return { decision: "unsynced", outcome };
        this.#setProgress(outcome, missing);
        await this.#pause(this.#options.retryMs);
      }
    } finally {
      listening.cancel();
      this.#progress = undefined;
    }
  }

  /** Returns the outcome of all rounds so far. A join in flight counts as a failure. */
  async #runRound(): Promise<JoinOutcome> {
    const { gossip } = this.#deps;
    const known = others(gossip);
    const synced = addressesOf(known.filter(({ meta }) => isSynced(meta)));
    const all = [...this.#options.joinMembers, ...addressesOf(known), ...this.#senders];
    this.#senders.clear();
    const pending = all.filter((target) => !this.#responded.has(target));
    const targets = [...new Set([...synced, ...pending])].slice(
      0,
      this.#options.joinMembers.length + EXTRA_TARGETS_MAX,
    );
    for (const target of targets) {
      if (!this.#inFlight.has(target)) this.#inFlight.set(target, this.#join(target, synced));
    }
    await this.#pause(ROUND_MS, Promise.all(this.#inFlight.values()));
    const failures = [...new Set([...targets, ...this.#inFlight.keys()])].flatMap(
      (target) =>
        this.#failures.get(target) ??
        (this.#inFlight.has(target) ? [{ target, reason: "no response yet" }] : []),
    );
    return { joined: this.#metas.size, failures, metas: [...this.#metas.values()] };
  }

  async #join(target: string, synced: readonly string[]): Promise<void> {
    const { gossip } = this.#deps;
    const { failures } = await gossip.join([target], {
      // Seeds outside the synced cluster are still joined: they may be across a partition.
      skips: (address) =>
        this.#metas.values().some(isSynced)
          ? isLiveAt(gossip, address)
          : this.#responded.has(address) && !synced.includes(address),
      onJoined: (address, meta) => {
        this.#responded.add(address);
        this.#metas.set(address, meta ?? new Uint8Array());
      },
    });
    this.#inFlight.delete(target);
    if (failures.length > 0) this.#failures.set(target, failures);
    else {
      this.#failures.delete(target);
      this.#responded.add(target);
    }
  }

  /** True while a join is in flight whose target has not failed before. */
  get #awaitsResponse(): boolean {
    return this.#inFlight.keys().some((target) => !this.#failures.has(target));
  }

  #missing(): readonly string[] {
    const present = new Set(
      others(this.#deps.gossip).map(({ meta }) => parseMeta(meta)["ingester"]),
    );
    return this.#deps.ingestersWithData().filter((id) => !present.has(id));
  }

  #setProgress({ failures }: JoinOutcome, missing: readonly string[]): void {
    const unresponsive = [...missing, ...failures.map(({ target }) => target)];
    const detail = unresponsive.length === 0 ? "" : `; no response from ${unresponsive.join(", ")}`;
    this.#progress = `waiting for the initial cluster state from a member${detail}`;
  }
}
