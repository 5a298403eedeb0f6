/**
 * Keeps the recorded steps of this ruler's groups equal to their expressions (docs/internals/ruler.md#corrections).
 * Once a minute each tenant has a round, which marks what late samples have made dirty and then corrects it.
 */
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { ProcessMemory } from "../../base/process-memory.ts";
import { QueryGate } from "../../base/query-gate.ts";
import { Serial } from "../../base/serial.ts";
import { readDeletionHistory } from "../../blocks/deletions/deletions-store.ts";
import type { KnownDeletions } from "../../blocks/deletions/known-deletions.ts";
import { hashText } from "../../ring/hash-text.ts";
import type { GroupPlan } from "../plan.ts";
import { Sleeper } from "../sleeper.ts";
import type { Cursor } from "../store/state-format.ts";
import type { StateStore } from "../store/state-store.ts";
import {
  correctWindow,
  firstStep,
  nextWindow,
  type Window,
  type WindowDependencies,
} from "./correct-window.ts";
import { inheritLedgers } from "./heirs.ts";
import type { Item } from "./ledger.ts";
import { markCircle } from "./mark-touched.ts";
import { CORRECTION_SOURCE, type RuleBlockDependencies, storeBlock } from "./rule-blocks.ts";
import { RuleTexts, recordingRules, textId } from "./rule-texts.ts";
import type { RuleCorrections, Span } from "./steps.ts";
import { Poll, type WatchDependencies, WatchedGroup } from "./watched-group.ts";
import { lastWrittenMs } from "./written-steps.ts";

/** These come from the process. */
export interface CorrectionDependencies
  extends Pick<WindowDependencies, "stored" | "appender" | "evaluation">,
    Pick<WatchDependencies, "ask">,
    Omit<RuleBlockDependencies, "clock" | "logger" | "indexes"> {
  readonly indexes: WatchDependencies["indexes"] & RuleBlockDependencies["indexes"];
  readonly deletions: Pick<KnownDeletions, "of">;
  /** Blocks are written below this folder, which is the ruler's own. */
  readonly directory: string;
  /** Members of the previous release would count each revision as a series. */
  readonly hasOldMembers: () => boolean;
}

export interface CorrectorDependencies
  extends CorrectionDependencies,
    Pick<WindowDependencies, "io" | "limits" | "metrics" | "writersOf" | "circleOf">,
    Pick<WatchDependencies, "rulesSinceMs">,
    Pick<RuleBlockDependencies, "logger"> {
  readonly clock: Clock;
  readonly state: StateStore;
  readonly memory?: ProcessMemory | undefined;
  /** Returns the IDs of the tenant's groups, whichever ruler has them. */
  readonly idsOf: (tenant: string) => readonly string[];
  /** Returns the sample time up to which the group has been evaluated, or undefined if it does not run here. */
  readonly doneMs: (tenant: string, id: string) => number | undefined;
}

interface Tenant {
  /** The keys are group IDs. */
  readonly groups: Map<string, WatchedGroup>;
  readonly stopped: AbortController;
  /** It has last looked for the ledgers of removed groups at this time. */
  inheritedMs: number;
}

const ROUND_MS = 60_000;
/** A tenant's first round comes after this, and up to as much later, so that tenants spread out. */
const FIRST_ROUND_MS = 20_000;
/** A round follows chains of groups on this ruler up to this depth. Deeper ones wait for the next round. */
const FOLLOW_UPS_MAX = 8;
/** A slow correction then still leaves a place to other tenants. */
const PLACES = 2;

export class Corrector {
  readonly #deps: CorrectorDependencies & WatchDependencies;
  readonly #tenants = new Map<string, Tenant>();
  readonly #running = new Set<Promise<void>>();
  /** A tenant waits with one window at a time, so the number of tenants bounds the queue. */
  readonly #gate = new QueryGate({
    concurrentMax: PLACES,
    waitingPerTenantMax: Infinity,
    waitingMax: Infinity,
  });
  /** Each place has one folder, so a crash leaves nothing to pile up. */
  readonly #folders = Array.from({ length: PLACES }, (_, place) => `correction-${place}`);
  /** These groups wait to store a new text. They take turns, or thousands of them would hold up the alerts' calls. */
  readonly #unstored = new Set<WatchedGroup>();
  readonly #stores = new Serial();
  #isStopped = false;

  constructor(deps: CorrectorDependencies) {
    const memory = deps.memory ?? new ProcessMemory();
    this.#deps = { ...deps, memory, texts: new RuleTexts(deps.bucket) };
  }

  /** If the group was edited since the cursor was stored, returns the last time that has results of the former text. */
  async writtenBeforeTakeover(
    plan: GroupPlan,
    cursor: Cursor,
    signal: AbortSignal,
  ): Promise<number> {
    const { state, texts } = this.#deps;
    const id = cursor.corrections?.versions.at(-1)?.id;
    if (id === undefined || id === textId({ plan })) return cursor.timeMs;
    const text = await state.attempt("read a former text of a group", signal, (limited) =>
      texts.read(plan, id, limited),
    );
    return text ? await lastWrittenMs(text.plan, cursor.timeMs, signal, this.#deps) : cursor.timeMs;
  }

  /** Returns the last time that has results of `before`, for an edit that comes before a new owner has passed the last one. */
  async writtenBeforeEdit(
    before: GroupPlan,
    plan: GroupPlan,
    takenAtMs: number,
    signal: AbortSignal,
  ): Promise<number> {
    if (textId({ plan: before }) === textId({ plan })) return takenAtMs;
    return await lastWrittenMs(before, takenAtMs, signal, this.#deps);
  }

  /** The runner has its cursor. `storedMs` is the one from the bucket, and is undefined for a new group. */
  onResume(plan: GroupPlan, cursorMs: number, storedMs: number | undefined, cursor?: Cursor): void {
    // A group that no longer records may still have former texts.
    const hasPast = cursor?.corrections?.versions.some(({ id }) => id !== textId({ plan }));
    const known = this.#groupOf(plan);
    if (known !== undefined) known.onOvertaken(cursorMs);
    else if (recordingRules(plan).length > 0 || hasPast === true)
      this.#add(new WatchedGroup(plan, cursorMs, storedMs, this.#deps));
  }

  /** The evaluation times from `fromMs` to `toMs` lack results. */
  onMissed(plan: GroupPlan, fromMs: number, toMs: number): void {
    this.#groupOf(plan)?.onMissed([fromMs - plan.offsetMs, toMs - plan.offsetMs]);
  }

  /** `plan` replaces `before`, which was in force up to `cursorMs`. */
  onEdit(before: GroupPlan, plan: GroupPlan, cursorMs: number): void {
    const group = this.#groupOf(plan);
    if (group === undefined) return this.onResume(plan, cursorMs, undefined);
    group.onEdit(before, plan, cursorMs);
    this.#storeTexts(group);
  }

  /** The group has stopped running here. */
  forget({ stored: { tenant, id } }: GroupPlan): void {
    const own = this.#tenants.get(tenant);
    own?.groups.get(id)?.close();
    own?.groups.delete(id);
    if (own?.groups.size !== 0) return;
    own.stopped.abort();
    this.#tenants.delete(tenant);
  }

  /** The keys of the result are rule names. */
  status(plan: GroupPlan): ReadonlyMap<string, RuleCorrections> {
    const doneMs = this.#deps.doneMs(plan.stored.tenant, plan.stored.id) ?? 0;
    return this.#groupOf(plan)?.ledger.status(doneMs) ?? new Map();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    for (const { groups } of this.#tenants.values())
      for (const { ledger } of groups.values()) this.forget(ledger.current.plan);
    await Promise.all(this.#running);
  }

  #groupOf({ stored: { tenant, id } }: GroupPlan): WatchedGroup | undefined {
    return this.#tenants.get(tenant)?.groups.get(id);
  }

  #add(group: WatchedGroup): void {
    if (this.#isStopped) return group.close();
    const { tenant: name, id } = group.ledger.current.plan.stored;
    const tenant = this.#tenants.getOrInsertComputed(name, () => {
      const added: Tenant = { groups: new Map(), stopped: new AbortController(), inheritedMs: 0 };
      const running = this.#run(name, added).finally(() => this.#running.delete(running));
      this.#running.add(running);
      return added;
    });
    tenant.groups.set(id, group);
    void group.load();
    this.#storeTexts(group);
  }

  /** It does not wait for a round, because a next owner or an heir may need the text before that. */
  #storeTexts(group: WatchedGroup): void {
    for (const member of this.#circleOf(group)) member.noteCircle();
    if (this.#unstored.has(group)) return;
    this.#unstored.add(group);
    void this.#stores.run(() => {
      this.#unstored.delete(group);
      return group.maintain();
    });
  }

  async #run(name: string, tenant: Tenant): Promise<void> {
    const { clock, logger } = this.#deps;
    const { signal } = tenant.stopped;
    const sleeper = new Sleeper(clock, signal);
    let nextMs = clock.monotonicMs() + FIRST_ROUND_MS + (hashText(name) % FIRST_ROUND_MS);
    for (;;) {
      await sleeper.sleep(nextMs - clock.monotonicMs());
      if (signal.aborted) return;
      nextMs = clock.monotonicMs() + ROUND_MS;
      try {
        await this.#inherit(name, tenant);
        await this.#round(tenant, nextMs, sleeper);
      } catch (err) {
        if (!signal.aborted)
          logger.warn({ user: name, err }, "cannot correct recorded series; retrying");
      }
    }
  }

  /** After a change of the rules it looks more than once, because an heir may not run yet. */
  async #inherit(name: string, tenant: Tenant): Promise<void> {
    const { clock, idsOf, rulesSinceMs } = this.#deps;
    const nowMs = clock.nowMs();
    if (tenant.inheritedMs > rulesSinceMs(name) + ROUND_MS) return;
    if (await inheritLedgers(tenant.groups, idsOf(name), tenant.stopped.signal, this.#deps))
      tenant.inheritedMs = nowMs;
  }

  async #round(
    { groups, stopped: { signal } }: Tenant,
    untilMs: number,
    sleeper: Sleeper,
  ): Promise<void> {
    const { clock, hasOldMembers } = this.#deps;
    // A runner may report once more after it was stopped.
    for (const [
      id,
      {
        ledger: { current },
      },
    ] of groups)
      if (this.#deps.doneMs(current.plan.stored.tenant, id) === undefined)
        this.forget(current.plan);
    const all = [...groups.values()];
    // A bucket that hangs must leave time for corrections.
    for (const group of all)
      if (clock.monotonicMs() < untilMs - ROUND_MS / 2) await group.maintain();
    if (hasOldMembers()) {
      for (const { ledger } of all) ledger.dropHold();
      return;
    }
    const passed = new Map<Item, number>();
    const deletionsOf = this.#deletionReader(signal);
    for (let depth = 0; depth <= FOLLOW_UPS_MAX; depth++) {
      const poll = new Poll(all, signal, this.#deps);
      const waiting: WatchedGroup[] = [];
      // Later polls of a round only follow revisions. What senders have added meanwhile would be revised again a minute later.
      for (const group of all) if ((await group.check(poll)) || depth === 0) waiting.push(group);
      let hasWritten = false;
      // Groups take turns, and the one that has worked least recently begins, so none starves while rounds end early.
      waiting.sort((left, right) => left.workedMs - right.workedMs);
      for (let group = waiting.shift(); group !== undefined; group = waiting.shift()) {
        if (clock.monotonicMs() >= untilMs || hasOldMembers()) return;
        const startMs = clock.monotonicMs();
        const isWritten = await this.#correctNext(group, passed, deletionsOf, sleeper);
        if (isWritten === undefined) continue;
        hasWritten ||= isWritten;
        group.workedMs = startMs;
        waiting.push(group);
      }
      if (!hasWritten) return;
    }
  }

  /** Returns the groups of this ruler that are in a circle with this one, in their order. */
  #circleOf({ ledger }: WatchedGroup): WatchedGroup[] {
    const plans = this.#deps.circleOf(ledger.current.plan)?.groups ?? [];
    return plans.flatMap((plan) => this.#groupOf(plan) ?? []);
  }

  /** A circle's steps go in the order of time, whichever group has them, so each is corrected once. */
  #nextFor(own: WatchedGroup, passed: Map<Item, number>): [WatchedGroup, Window] | undefined {
    const deps = this.#deps;
    const doneMsOf = ({ isReady, ledger }: WatchedGroup): number | undefined => {
      const { tenant, id } = ledger.current.plan.stored;
      return isReady ? deps.doneMs(tenant, id) : undefined;
    };
    let first: [WatchedGroup, Window] | undefined;
    for (const group of this.#circleOf(own)) {
      const [names, doneMs] = [deps.circleOf(group.ledger.current.plan)?.rules, doneMsOf(group)];
      if (names === undefined || doneMs === undefined) continue;
      const step = firstStep(group.ledger, names, doneMs, passed, deps.clock.monotonicMs());
      if (step && step.steps[0] < (first?.[1].steps[0] ?? Infinity)) first = [group, step];
    }
    const doneMs = doneMsOf(own);
    if (first !== undefined || doneMs === undefined) return first;
    const window = nextWindow(own.ledger, doneMs, passed, deps);
    return window && [own, window];
  }

  #markReaders(group: WatchedGroup, item: Item, times: Span): void {
    const nowMs = this.#deps.clock.nowMs();
    group.ledger.markReaders(item, times, nowMs);
    for (const other of this.#circleOf(group))
      if (other !== group) markCircle(other.ledger, item, times, { ...this.#deps, nowMs });
  }

  /** Returns whether it has written anything, or undefined if the group and its circle have nothing to correct. */
  async #correctNext(
    own: WatchedGroup,
    passed: Map<Item, number>,
    deletionsOf: WindowDependencies["deletionsOf"],
    sleeper: Sleeper,
  ): Promise<boolean | undefined> {
    const deps = this.#deps;
    const next = this.#nextFor(own, passed);
    if (next === undefined) return undefined;
    const [group, window] = next;
    const { ledger, signal } = group;
    const { stored } = ledger.current.plan;
    const leave = await this.#gate.enter(stored.tenant, signal).catch(() => undefined);
    if (leave === undefined) return undefined;
    const folder = this.#folders.pop()!;
    const target = { directory: join(deps.directory, folder), source: CORRECTION_SOURCE };
    const startMs = deps.clock.monotonicMs();
    try {
      const isWritten = await correctWindow(ledger, window, passed, {
        ...deps,
        signal,
        deletionsOf,
        onChanged: (item, times) => this.#markReaders(group, item, times),
        storeBlock: (buffer) => storeBlock(stored, buffer, target, deps),
      });
      if (isWritten) group.wroteMs = deps.clock.monotonicMs();
      group.save();
      // Both places together then work no more than one thread would, which leaves room for live rules and queries.
      await sleeper.sleep(Math.min(ROUND_MS / 4, deps.clock.monotonicMs() - startMs));
      return isWritten;
    } catch (error) {
      if (signal.aborted) return undefined;
      throw error;
    } finally {
      this.#folders.push(folder);
      leave();
    }
  }

  /** The history is read only for a tenant that has ever deleted, and again when it changes. */
  #deletionReader(signal: AbortSignal): WindowDependencies["deletionsOf"] {
    const { deletions, bucket } = this.#deps;
    const read = new Map<string, ReturnType<WindowDependencies["deletionsOf"]>>();
    return async (tenant) => {
      const { version } = await deletions.of(tenant);
      if (version === "") return [];
      return await read.getOrInsertComputed(`${tenant} ${version}`, () =>
        readDeletionHistory(bucket, tenant, signal),
      );
    };
  }
}
