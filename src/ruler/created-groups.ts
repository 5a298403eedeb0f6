/**
 * Finds the groups that are created while this ruler runs. One with the same name may have been deleted while its owner was
 * down, and have left its state (docs/ruler-failures.md#groups-that-are-created-again).
 */
import type { Clock } from "../base/clock.ts";
import type { TenantRules } from "./store/source.ts";
import { ABSENT_MS, type StateStore } from "./store/state-store.ts";

export class CreatedGroups {
  readonly #clock: Clock;
  readonly #state: Pick<StateStore, "noteCreated">;
  /** By tenant: since when all its loads have been whole, on the monotonic clock. */
  readonly #wholeSinceMs = new Map<string, number>();

  constructor(clock: Clock, state: Pick<StateStore, "noteCreated">) {
    this.#clock = clock;
    this.#state = state;
  }

  /** Undefined: no rules, which may also be a volume that is not mounted. */
  noteLoad(tenant: string, before: TenantRules | undefined, after: TenantRules | undefined): void {
    const nowMs = this.#clock.monotonicMs();
    const sinceMs = this.#wholeSinceMs.get(tenant) ?? nowMs;
    if (after?.problems.length === 0) this.#wholeSinceMs.set(tenant, sinceMs);
    else this.#wholeSinceMs.delete(tenant);
    if (after === undefined || nowMs - sinceMs < ABSENT_MS) return;
    if (after.groups.every(({ id }, at) => id === before?.groups[at]?.id)) return;
    const known = new Set(before?.groups.map(({ id }) => id));
    for (const { id } of after.groups)
      if (!known.has(id)) this.#state.noteCreated(id, nowMs - sinceMs);
  }

  /** Any group may exist while rule storage cannot be read. */
  noteFailure(): void {
    this.#wholeSinceMs.clear();
  }
}
