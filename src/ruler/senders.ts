/** Asks the ingesters how far a tenant's senders have come, and the distributors whether their pushes fail (decision 0034). */

import { maxOf, minOf } from "../base/arrays.ts";
import type { Clock } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import type { PushFailures, SenderProgress } from "../rpc/sender-progress.ts";
import { FAILING_MS } from "./outages.ts";
import { type GroupPlan, tenantsReadBy } from "./plan.ts";

/** Starts one call for each member. A member that knows nothing answers undefined. */
type Ask<Answer> = (tenant: string) => readonly Promise<Answer | undefined>[];

export interface SendersDependencies {
  readonly clock: Clock;
  readonly senderProgress: Ask<SenderProgress>;
  readonly pushFailures: Ask<PushFailures>;
}

/** Groups that ask within this time share the calls. */
const SHARED_MS = 500;
/** Members that take longer are left out. */
const ANSWER_MS = 1_000;

export class Senders {
  readonly #progress: (tenant: string) => Promise<SenderProgress[]>;
  readonly #failures: (tenant: string) => Promise<PushFailures[]>;

  constructor({ clock, senderProgress, pushFailures }: SendersDependencies) {
    this.#progress = shared(clock, senderProgress);
    this.#failures = shared(clock, pushFailures);
  }

  /** Returns the time up to which the samples that a group reads have arrived, or undefined if that is not known. */
  async reachedMs(plan: GroupPlan): Promise<number | undefined> {
    const all = await Promise.all(tenantsReadBy(plan).map((tenant) => this.progressOf(tenant)));
    return all.includes(undefined) ? undefined : minOf(all.map((one) => one?.sentMs ?? Infinity));
  }

  /** An ingester has only some of the series, or may have been away, so the most advanced answer counts. */
  async progressOf(tenant: string): Promise<SenderProgress | undefined> {
    const all = await this.#progress(tenant);
    if (all.length === 0) return undefined;
    return {
      sentMs: maxOf(all.map(({ sentMs }) => sentMs)),
      idleMs: minOf(all.map(({ idleMs }) => idleMs)),
    };
  }

  async areFailing(tenant: string): Promise<boolean> {
    return (await this.#failures(tenant)).some(({ lastAgoMs }) => lastAgoMs <= FAILING_MS);
  }

  async failuresOf(tenant: string): Promise<PushFailures | undefined> {
    const all = await this.#failures(tenant);
    if (all.length === 0) return undefined;
    return {
      firstAgoMs: maxOf(all.map(({ firstAgoMs }) => firstAgoMs)),
      lastAgoMs: minOf(all.map(({ lastAgoMs }) => lastAgoMs)),
    };
  }
}

function shared<Answer>(clock: Clock, ask: Ask<Answer>): (tenant: string) => Promise<Answer[]> {
  const calls = new Map<string, Promise<Answer[]>>();
  const collect = async (tenant: string): Promise<Answer[]> => {
    const answers: (Answer | undefined)[] = [];
    const all = ask(tenant).map(async (call) => answers.push(await call));
    await within(clock, ANSWER_MS, Promise.allSettled(all));
    clock.after(SHARED_MS, () => void calls.delete(tenant));
    return answers.filter((one) => one !== undefined);
  };
  return (tenant) => calls.getOrInsertComputed(tenant, collect);
}
