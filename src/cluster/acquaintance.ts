/**
 * How a process that starts gets to know its cluster. It neither takes writes nor answers queries before somebody who knows all of the
 * ring has told it: with a part of it, it would ask a part of the ingesters and believe the answer.
 *
 *     ask those of the list, and all whom they name or who send us packets
 *        │  one of them is settled ──► it has told everything: known
 *        │  all answer, none is settled, and no ingester with data is missing, for 2 s ──► the cluster is new, or starts again
 *        └─ else ask again, for 10 s; for 30 s if the ring tells of ingesters that do not answer ──► it goes on all the same:
 *              as the first member, if it is an ingester and knows of no other; else it goes on asking
 *
 * Members say in their gossip metadata that they are settled: all but those that still ask. What others say about a member may be older
 * than its last restart, so only what it says of itself counts.
 *
 * All are asked at the same time, and a question may outlast its round. So a silent seed holds up a start for one round if another
 * one knows the cluster. If none does, the process waits for each answer or timeout at least once: the silent one may only be slow.
 */
import type { Clock } from "../base/clock.ts";
import { addressText } from "../base/network.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { JoinOutcome } from "../gossip/join.ts";
import { addressesOf, isLiveAt, metaTexts, others } from "./members.ts";

/** If all that it was told of answer and none of them knows more, it waits so long for others to make themselves heard. */
const NEW_CLUSTER_AFTER_MS = 2_000;
const FIRST_MEMBER_AFTER_MS = 10_000;
const WITHOUT_MISSING_AFTER_MS = 30_000;
/** Of those that are not in the list, in one round. */
const OTHERS_ASKED_MAX = 10;
/** A round waits so long for its answers. */
const ROUND_MS = 1_000;

export interface Round {
  readonly passedMs: number;
  /** One who knows the cluster has told everything. */
  readonly isTold: boolean;
  /** Others than this process. */
  readonly joined: number;
  readonly failures: number;
  /** Ingesters that may hold samples, by the ring as far as it is known, and are not among those who answer. */
  readonly missing: number;
  /** This process is one. */
  readonly isIngester: boolean;
}

export type Verdict = "known" | "new-cluster" | "first-member" | "gives-up" | "asks-again";

export function judge(round: Round): Verdict {
  const { passedMs, isTold, joined, failures, missing, isIngester } = round;
  if (isTold) return "known";
  const isComplete = failures === 0 && missing === 0;
  if (isComplete && (joined === 0 || passedMs >= NEW_CLUSTER_AFTER_MS)) return "new-cluster";
  const patienceMs = missing > 0 ? WITHOUT_MISSING_AFTER_MS : FIRST_MEMBER_AFTER_MS;
  if (passedMs < patienceMs) return "asks-again";
  return isIngester && missing === 0 ? "first-member" : "gives-up";
}

export interface AcquaintanceOptions {
  readonly joinMembers: readonly string[];
  readonly retryMs: number;
  readonly isIngester: boolean;
}

export interface AcquaintanceDependencies {
  readonly gossip: Gossip;
  readonly clock: Clock;
  /** Ids of the other ingesters that may hold samples, as far as the ring is known. */
  readonly holders: () => readonly string[];
}

export interface Acquainted {
  readonly verdict: Exclude<Verdict, "asks-again">;
  readonly outcome: JoinOutcome;
}

export class Acquaintance {
  readonly #options: AcquaintanceOptions;
  readonly #deps: AcquaintanceDependencies;
  readonly #senders = new Set<string>();
  /** Addresses and targets. Who has told all that he knows is asked again only when he knows the cluster. */
  readonly #answered = new Set<string>();
  /** What each address that answered says of itself. */
  readonly #metas = new Map<string, Uint8Array>();
  /** By target, of its last question. */
  readonly #failures = new Map<string, JoinOutcome["failures"]>();
  /** By target. */
  readonly #underWay = new Map<string, Promise<void>>();
  #isCancelled = false;
  #endPause = (): void => {};
  #progress: string | undefined;

  constructor(options: AcquaintanceOptions, deps: AcquaintanceDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  /** What is waited for, for people; undefined before and after. */
  get progress(): string | undefined {
    return this.#progress;
  }

  /** Ends `make` after its present round. */
  cancel(): void {
    this.#isCancelled = true;
    this.#endPause();
  }

  /** Until the time is over, `work` is done, or this is cancelled. */
  async #pause(delayMs: number, work?: Promise<unknown>): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(delayMs, resolve);
    this.#endPause = resolve;
    await Promise.race([promise, work ?? promise]);
    timer.cancel();
  }

  async make(): Promise<Acquainted> {
    const { gossip, clock } = this.#deps;
    const beganMs = clock.monotonicMs();
    const listening = gossip.onPacket((from) => {
      if (this.#senders.size < OTHERS_ASKED_MAX) this.#senders.add(addressText(from));
    });
    try {
      for (;;) {
        const outcome = await this.#ask();
        const missing = this.#missing();
        const verdict = judge({
          passedMs: clock.monotonicMs() - beganMs,
          isTold: outcome.metas.some(isSettled),
          joined: outcome.joined,
          failures: outcome.failures.length,
          missing: missing.length,
          isIngester: this.#options.isIngester,
        });
        const isFinal = verdict === "known" || (verdict !== "asks-again" && !this.#awaitsAnswer);
        if (isFinal) return { verdict, outcome };
        if (this.#isCancelled) return { verdict: "gives-up", outcome };
        this.#tell(outcome, missing);
        await this.#pause(this.#options.retryMs);
      }
    } finally {
      listening.cancel();
      this.#progress = undefined;
    }
  }

  /** Of all rounds so far. Who has yet to answer counts as a failure. */
  async #ask(): Promise<JoinOutcome> {
    const { gossip } = this.#deps;
    const known = others(gossip);
    const settled = addressesOf(known.filter(({ meta }) => isSettled(meta)));
    const all = [...this.#options.joinMembers, ...addressesOf(known), ...this.#senders];
    this.#senders.clear();
    const unasked = all.filter((target) => !this.#answered.has(target));
    const targets = [...new Set([...settled, ...unasked])].slice(
      0,
      this.#options.joinMembers.length + OTHERS_ASKED_MAX,
    );
    for (const target of targets) {
      if (!this.#underWay.has(target)) this.#underWay.set(target, this.#askOne(target, settled));
    }
    await this.#pause(ROUND_MS, Promise.all(this.#underWay.values()));
    const failures = [...new Set([...targets, ...this.#underWay.keys()])].flatMap(
      (target) =>
        this.#failures.get(target) ??
        (this.#underWay.has(target) ? [{ target, reason: "no response yet" }] : []),
    );
    return { joined: this.#metas.size, failures, metas: [...this.#metas.values()] };
  }

  async #askOne(target: string, settled: readonly string[]): Promise<void> {
    const { gossip } = this.#deps;
    const { failures } = await gossip.join([target], {
      // Seeds outside the cluster that we were told of are still asked: they may be its other half.
      skips: (address) =>
        this.#metas.values().some(isSettled)
          ? isLiveAt(gossip, address)
          : this.#answered.has(address) && !settled.includes(address),
      onJoined: (address, meta) => {
        this.#answered.add(address);
        this.#metas.set(address, meta ?? new Uint8Array());
      },
    });
    this.#underWay.delete(target);
    if (failures.length > 0) this.#failures.set(target, failures);
    else {
      this.#failures.delete(target);
      this.#answered.add(target);
    }
  }

  /** From somebody who has not failed to give one. */
  get #awaitsAnswer(): boolean {
    return this.#underWay.keys().some((target) => !this.#failures.has(target));
  }

  #missing(): readonly string[] {
    const present = new Set(
      others(this.#deps.gossip).map(({ meta }) => metaTexts(meta)["ingester"]),
    );
    return this.#deps.holders().filter((id) => !present.has(id));
  }

  #tell({ failures }: JoinOutcome, missing: readonly string[]): void {
    const who = [...missing, ...failures.map(({ target }) => target)];
    const whom = who.length === 0 ? "" : `; no response from ${who.join(", ")}`;
    this.#progress = `waiting for the initial cluster state from a member${whom}`;
  }
}

function isSettled(meta: Uint8Array): boolean {
  return metaTexts(meta)["settled"] === "yes";
}
