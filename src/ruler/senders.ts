/** Tells from the ingesters whether a tenant's senders still owe samples that a rule would read (decision 0034). */

import { minOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { DEFAULT_RULE_OFFSET_MS } from "../model/limits/constants.ts";
import { type SenderProgress, SILENT_PAUSES } from "../rpc/sender-progress.ts";
import { type GroupPlan, tenantsReadBy } from "./plan.ts";

export interface SendersDependencies {
  readonly clock: Clock;
  /** Asks each of the tenant's ingesters. One that knows no pace answers undefined. */
  readonly senderProgress: (tenant: string) => readonly Promise<SenderProgress | undefined>[];
  /** True if each series is on several ingesters. */
  readonly hasReplicas: boolean;
}

interface Options {
  readonly forGracePeriodMs: number;
}

/** How often a waiting group looks again. */
export const SENDER_POLL_MS = 1_000;
/** Groups that ask within this time share the calls. */
const SHARED_MS = 500;
/** Ingesters that take longer are left out. */
const ANSWER_MS = 1_000;

export class Senders {
  readonly #graceMs: number;
  readonly #deps: SendersDependencies;
  readonly #calls = new Map<string, Promise<SenderProgress | undefined>>();

  constructor({ forGracePeriodMs }: Options, deps: SendersDependencies) {
    this.#graceMs = forGracePeriodMs;
    this.#deps = deps;
  }

  /** Reports whether the evaluation at `timeMs` should wait for samples. `isHeld`: the group is late because it has waited. */
  async owe(plan: GroupPlan, timeMs: number, isHeld: boolean): Promise<boolean> {
    const all = await this.#of(plan);
    const nowMs = this.#deps.clock.nowMs();
    if (nowMs - timeMs >= this.#graceMs) return false;
    const sampleMs = timeMs - plan.offsetMs;
    // A shorter offset was chosen to be prompt, so the ordinary delay of samples starts no wait.
    const dueMs = isHeld ? sampleMs : Math.min(sampleMs, timeMs - DEFAULT_RULE_OFFSET_MS);
    return all.some((progress) => {
      if (progress === undefined) return false;
      const { sentMs, pauseMs, backlogMs = Infinity, owedMs = Infinity } = progress;
      const isGivenUp = nowMs - plan.offsetMs - sentMs >= this.#graceMs + pauseMs;
      if (pauseMs > this.#graceMs || isGivenUp) return false;
      const isSilent = sentMs < dueMs && this.areSilent(progress);
      return isSilent || sentMs + pauseMs <= dueMs || backlogMs < dueMs || owedMs <= dueMs;
    });
  }

  /** Returns the time up to which the samples that a group reads have arrived, or undefined if that is not known. */
  async reachedMs(plan: GroupPlan): Promise<number | undefined> {
    const all = await this.#of(plan);
    return all.includes(undefined) ? undefined : minOf(all.map((one) => one?.sentMs ?? Infinity));
  }

  /** Reports whether the next samples are overdue. Senders that pause for longer than the grace period are never expected. */
  areSilent({ idleMs, pauseMs }: SenderProgress): boolean {
    return pauseMs <= this.#graceMs && idleMs > SILENT_PAUSES * pauseMs;
  }

  progressOf(tenant: string): Promise<SenderProgress | undefined> {
    return this.#calls.getOrInsertComputed(tenant, () => this.#ask(tenant));
  }

  #of(plan: GroupPlan): Promise<(SenderProgress | undefined)[]> {
    return Promise.all(tenantsReadBy(plan).map((tenant) => this.progressOf(tenant)));
  }

  /** An ingester has only some of the series, or may have been away, so the most advanced answer counts. */
  async #ask(tenant: string): Promise<SenderProgress | undefined> {
    const { clock, senderProgress, hasReplicas } = this.#deps;
    const owedMs: number[] = [];
    let merged: SenderProgress | undefined;
    const add = (one: SenderProgress | undefined): void => {
      if (one === undefined) return;
      owedMs.push(one.owedMs ?? Infinity);
      const { sentMs, idleMs, pauseMs, backlogMs = Infinity } = merged ?? one;
      merged = {
        sentMs: Math.max(sentMs, one.sentMs),
        idleMs: Math.min(idleMs, one.idleMs),
        pauseMs: Math.min(pauseMs, one.pauseMs),
        backlogMs: Math.min(backlogMs, one.backlogMs ?? Infinity),
      };
    };
    // A failure starts no wait.
    const calls = Promise.allSettled(senderProgress(tenant).map((call) => call.then(add)));
    await within(clock, ANSWER_MS, calls);
    clock.after(SHARED_MS, () => void this.#calls.delete(tenant));
    // What only one replica lacks has reached the others.
    const [firstMs, secondMs = firstMs] = owedMs.toSorted((a, b) => a - b);
    return merged && { ...merged, owedMs: hasReplicas ? secondMs : firstMs };
  }
}
