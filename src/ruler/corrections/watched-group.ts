/** Keeps a group's ledger up to date with late input, and stores it with the ruler's progress. */
import type { Clock } from "../../base/clock.ts";
import type { ProcessMemory } from "../../base/process-memory.ts";
import type { BucketIndex } from "../../blocks/bucket-index.ts";
import type { BucketIndexes } from "../../blocks/bucket-indexes.ts";
import { pacer } from "../eval/pace.ts";
import { Claim, groupBytes } from "../memory.ts";
import { evaluationTimeMs, type GroupPlan } from "../plan.ts";
import { nameIdOf } from "../store/source.ts";
import type { Cursor } from "../store/state-format.ts";
import type { StateStore } from "../store/state-store.ts";
import {
  type Arrived,
  type AskArrivals,
  askArrivals,
  doubt,
  newBlocks,
  type Touch,
  UPLOAD_MARGIN_MS,
  ulidsOf,
} from "./late-input.ts";
import { Ledger, TEXT_KEPT_MS, Version } from "./ledger.ts";
import {
  type MarkContext,
  markOverwritten,
  markShared,
  markTouched,
  sharersOf,
} from "./mark-touched.ts";
import {
  type ListedText,
  type RuleText,
  type RuleTexts,
  recordingRules,
  textKey,
} from "./rule-texts.ts";
import type { Span } from "./steps.ts";
import { lastWrittenMs, type WrittenDependencies } from "./written-steps.ts";

export interface WatchDependencies
  extends Omit<MarkContext, "nowMs">,
    Pick<WrittenDependencies, "stored"> {
  readonly clock: Clock;
  readonly memory: ProcessMemory;
  readonly state: Pick<StateStore, "recentProgress" | "setCorrections" | "attempt" | "removeText">;
  readonly texts: RuleTexts;
  readonly ask: AskArrivals;
  readonly indexes: Pick<BucketIndexes, "getSoon">;
  readonly doneMs: (tenant: string, id: string) => number | undefined;
}

/** When a log is lost or the owner changes, the steps of this long before are checked: a push may have been in flight, and clocks differ. */
const SLACK_MS = 60_000;
/** A group takes late results with its names for its own for this long after it has written revisions. */
const OWN_WRITES_MS = 3 * 60_000;

/** The groups of a tenant share the calls of one poll. */
export class Poll {
  readonly pace: () => Promise<void> | undefined;
  readonly #sinceMs: number;
  readonly #signal: AbortSignal;
  readonly #deps: WatchDependencies;
  readonly #arrived = new Map<string, Promise<Arrived | undefined>>();
  readonly #indexes = new Map<string, Promise<BucketIndex | undefined>>();
  readonly #since = new Map<string, ReturnType<Arrived["since"]>>();
  #backfills: Promise<readonly ListedText[] | undefined> | undefined;

  constructor(groups: readonly WatchedGroup[], signal: AbortSignal, deps: WatchDependencies) {
    const nowMs = deps.clock.nowMs();
    this.#sinceMs = groups.reduce((least, { checkedMs }) => Math.min(least, checkedMs), nowMs);
    this.#signal = signal;
    this.#deps = deps;
    this.pace = pacer(deps.clock, signal);
  }

  /** Returns undefined if the ingesters cannot tell. */
  async arrived(
    tenant: string,
    checkedMs: number,
  ): Promise<(ReturnType<Arrived["since"]> & { askedMs: number }) | undefined> {
    const { ask, clock } = this.#deps;
    const arrived = await this.#arrived.getOrInsertComputed(tenant, () =>
      askArrivals(tenant, this.#sinceMs, { ask, clock, signal: this.#signal }),
    );
    if (arrived === undefined || checkedMs < this.#sinceMs) return undefined;
    const since = this.#since.getOrInsertComputed(`${tenant} ${checkedMs}`, () =>
      arrived.since(checkedMs),
    );
    return { ...since, askedMs: arrived.askedMs };
  }

  index(tenant: string): Promise<BucketIndex | undefined> {
    return this.#indexes.getOrInsertComputed(tenant, () => this.#deps.indexes.getSoon(tenant));
  }

  /** Returns undefined if the bucket fails. */
  backfills(tenant: string): Promise<readonly ListedText[] | undefined> {
    const { state, texts } = this.#deps;
    return (this.#backfills ??= state.attempt(
      "list the texts of backfills",
      this.#signal,
      (limited) => texts.backfills(tenant, limited),
    ));
  }
}

export class WatchedGroup {
  readonly ledger: Ledger;
  /** These two are monotonic. */
  workedMs = -Infinity;
  wroteMs = -Infinity;
  readonly #deps: WatchDependencies;
  readonly #stopped = new AbortController();
  /** It holds the memory of the former texts. */
  readonly #claim: Claim;
  #loading: Promise<void> | undefined;
  #isLoaded: boolean;
  /** True from a takeover until the first check. */
  #isInherited: boolean;
  #cursor: Cursor | undefined;
  #savedMs = 0;
  #doneMs: number;
  /** For each tenant that the group reads, these are the ingesters whose logs covered the last poll, and the blocks of the last index. */
  readonly #witnesses = new Map<string, ReadonlySet<string>>();
  readonly #ulids = new Map<string, ReadonlySet<string>>();

  constructor(
    plan: GroupPlan,
    cursorMs: number,
    storedMs: number | undefined,
    deps: WatchDependencies,
  ) {
    this.#deps = deps;
    this.ledger = new Ledger(plan, cursorMs, storedMs, deps.evaluation);
    this.#claim = new Claim(deps.memory, "rule-groups", plan.stored.tenant);
    this.#isInherited = storedMs !== undefined;
    this.#isLoaded = !this.#isInherited;
    this.#doneMs = cursorMs - plan.offsetMs;
    if (storedMs === undefined) this.#noteSharers(plan);
    this.save();
  }

  onEdit(before: GroupPlan, plan: GroupPlan, cursorMs: number): void {
    this.ledger.onEdit(before, plan, cursorMs);
    this.#noteSharers(plan);
    this.save();
  }

  noteCircle(): void {
    const { current } = this.ledger;
    const { circleOf, rulesSinceMs } = this.#deps;
    const { plan } = current;
    current.noteCircle(circleOf(plan), rulesSinceMs(plan.stored.tenant) - plan.offsetMs);
  }

  /** Once such a group has lost the rule, its samples would pass for a sender's, and their series would be left alone. */
  #noteSharers(plan: GroupPlan): void {
    const sharers = recordingRules(plan).flatMap((rule) => sharersOf({ plan, rule }, this.#deps));
    this.ledger.noteOtherSteps(new Set(sharers.map((one) => one.plan)));
  }

  get signal(): AbortSignal {
    return this.#stopped.signal;
  }

  get isReady(): boolean {
    return this.#isLoaded && !this.#isInherited && !this.signal.aborted;
  }

  /** A time in the future is from a clock that has been set back since. */
  get checkedMs(): number {
    const nowMs = this.#deps.clock.nowMs();
    if (this.ledger.checkedMs > nowMs) this.ledger.checkedMs = nowMs - 2 * SLACK_MS;
    return this.ledger.checkedMs;
  }

  close(): void {
    this.#stopped.abort();
    this.#claim.set(0);
  }

  onMissed(times: Span, isSure = true): void {
    for (const item of this.ledger.current.items) this.ledger.mark(item, times, isSure);
    this.save();
  }

  /** Another ruler has run the group meanwhile, and only it knows which steps it has missed. */
  onOvertaken(cursorMs: number): void {
    this.onMissed([this.#doneMs + 1, cursorMs - this.ledger.current.plan.offsetMs], false);
  }

  /** Takes over a removed group's ledger. Returns false if its own is not loaded yet. */
  inherit(old: Ledger): boolean {
    if (!this.#isLoaded || this.signal.aborted) return false;
    this.ledger.inherit(old);
    this.#isInherited = true;
    this.#ulids.clear();
    return true;
  }

  save(): void {
    if (!this.#isLoaded || this.signal.aborted) return;
    const { state, clock } = this.#deps;
    this.#savedMs = Math.max(this.#savedMs + 1, clock.nowMs());
    state.setCorrections(
      this.ledger.current.plan.stored.id,
      this.ledger.stored(this.#savedMs),
      this.#cursor,
    );
  }

  /** Reads the last owner's ledger. If the bucket fails, a later call tries again. */
  load(): Promise<void> {
    if (this.#isLoaded) return Promise.resolve();
    return (this.#loading ??= this.#load().finally(() => (this.#loading = undefined)));
  }

  async #load(): Promise<void> {
    const { state, clock } = this.#deps;
    const { ledger, signal } = this;
    const progress = await state.recentProgress(signal);
    if (progress === undefined) return;
    const { id: ownId, plan } = ledger.former[0] ?? ledger.current;
    this.#cursor = progress.get(plan.stored.id);
    const stored = this.#cursor?.corrections;
    const texts = new Map<string, RuleText>();
    for (const { id, toMs } of stored?.versions ?? []) {
      if (id === ownId && toMs === undefined) continue;
      const read = await this.#readText(id);
      if (read === undefined) return;
      if (read.text !== undefined) texts.set(id, read.text);
    }
    if (stored !== undefined) ledger.restore(stored, texts, clock.nowMs());
    else if (this.#cursor !== undefined) {
      // A group with only alerting rules leaves no ledger either, and has no earlier steps to warn of.
      const beforeMs = evaluationTimeMs(plan, this.#cursor.timeMs) - 1;
      if ((await lastWrittenMs(plan, beforeMs, signal, this.#deps)) === beforeMs)
        ledger.firstMs = (ledger.former[0] ?? ledger.current).span[0];
    }
    this.#savedMs = stored?.savedMs ?? 0;
    this.#isLoaded = true;
    this.save();
  }

  #readText(id: string): Promise<{ text: RuleText | undefined } | undefined> {
    const { state, texts } = this.#deps;
    return state.attempt("read a former text of a group", this.signal, async (limited) => ({
      text: await texts.read(this.ledger.current.plan, id, limited),
    }));
  }

  /** Stores new texts, and drops old ones. */
  async maintain(): Promise<void> {
    const { state, texts, clock, doneMs } = this.#deps;
    const { ledger, signal } = this;
    await this.load();
    if (!this.#isLoaded || signal.aborted) return;
    const { plan } = ledger.current;
    this.#doneMs = doneMs(plan.stored.tenant, plan.stored.id) ?? this.#doneMs;
    this.noteCircle();
    ledger.settle(this.#doneMs, clock.nowMs());
    const hasRoom = (): boolean => {
      const others = ledger.versions.filter((one) => one !== ledger.current);
      const bytes = others.reduce((sum, one) => sum + groupBytes(one.plan.stored.group), 0);
      return this.#claim.tryAdd(bytes - this.#claim.bytes);
    };
    const dropped = ledger.expire(clock.nowMs(), hasRoom);
    hasRoom();
    for (const { id } of dropped) await state.removeText(textKey(plan, id), signal);
    for (const version of ledger.versions.filter(({ isStored }) => !isStored)) {
      const write = (limited: AbortSignal) => texts.write(version, limited).then(() => true);
      version.isStored = (await state.attempt("store the text of a group", signal, write)) === true;
    }
    this.save();
  }

  /** Marks what has arrived since the last check. Returns whether the results of other rules have made a step dirty. */
  async check(poll: Poll): Promise<boolean> {
    const { ledger, checkedMs } = this;
    if (!this.#isLoaded || this.signal.aborted) return false;
    await poll.pace();
    const { tenant: own } = ledger.current.plan.stored;
    let [askedMs, indexedMs, followsRules] = [Infinity, Infinity, false];
    for (const tenant of ledger.tenantsRead.add(own)) {
      const [arrived, index] = await Promise.all([
        poll.arrived(tenant, checkedMs),
        poll.index(tenant),
      ]);
      if (arrived === undefined) return false;
      const nowMs = this.#deps.clock.nowMs();
      const touches = [...arrived.touches];
      if (this.#isInherited || this.#witnesses.get(tenant)?.isSubsetOf(arrived.witnesses) === false)
        touches.push(doubt([checkedMs - SLACK_MS, nowMs], nowMs));
      this.#witnesses.set(tenant, arrived.witnesses);
      if (arrived.isBlind) {
        ledger.blind = [ledger.blind?.[0] ?? checkedMs - SLACK_MS, nowMs + SLACK_MS];
        this.#ulids.delete(tenant);
      }
      const seen = {
        blocksMs: ledger.blocksMs,
        blind: ledger.blind,
        ulids: this.#ulids.get(tenant),
      };
      const blocks = index === undefined ? [] : newBlocks(index, seen, nowMs);
      if (tenant === own && !(await this.#adoptBackfills(blocks, poll))) return false;
      if (index !== undefined) this.#ulids.set(tenant, ulidsOf(index));
      const context = { ...this.#deps, nowMs };
      if (markTouched(ledger, tenant, touches.concat(blocks), context)) followsRules = true;
      if (tenant === own && this.#deps.clock.monotonicMs() - this.wroteMs > OWN_WRITES_MS)
        markOverwritten(ledger, touches);
      if (tenant === own) markShared(ledger, touches.concat(blocks), context);
      askedMs = Math.min(askedMs, arrived.askedMs);
      indexedMs = Math.min(indexedMs, index?.updatedAtMs ?? ledger.blocksMs);
    }
    [ledger.checkedMs, ledger.blocksMs] = [askedMs, Math.min(askedMs, indexedMs)];
    if (ledger.blocksMs > (ledger.blind?.[1] ?? 0) + UPLOAD_MARGIN_MS) ledger.blind = undefined;
    if (this.#isInherited) this.#markAllReaders();
    this.#isInherited = false;
    this.save();
    return followsRules;
  }

  /** The last owner may have written revisions, and died before it stored which steps read them. */
  #markAllReaders(): void {
    const { ledger } = this;
    for (const item of ledger.items) {
      for (const span of item.dirty) {
        ledger.markReaders(item, span, this.#deps.clock.nowMs());
        ledger.markNext(item, span[1]);
      }
    }
  }

  /**
   * A backfill puts its text in force, or the next late sample would bring the old values back. Its blocks are checked once they can be
   * read, because they may hide corrections that were made meanwhile. Returns false if the bucket fails.
   */
  async #adoptBackfills(blocks: readonly Touch[], poll: Poll): Promise<boolean> {
    const { ledger } = this;
    const backfilled = blocks.filter(({ isBackfill }) => isBackfill === true);
    if (backfilled.length === 0) return true;
    const { stored } = ledger.current.plan;
    const listed = await poll.backfills(stored.tenant);
    if (listed === undefined) return false;
    for (const { nameId, id, modifiedMs } of listed) {
      const isKnown = ledger.backfills.some((one) => one.id === id && one.endedMs === modifiedMs);
      const isOld = modifiedMs < this.#deps.clock.nowMs() - TEXT_KEPT_MS;
      if (nameId !== nameIdOf(stored.id) || isKnown || isOld) continue;
      const read = await this.#readText(id);
      if (read === undefined) return false;
      if (read.text?.backfilled === undefined) continue;
      const version = new Version(read.text, read.text.backfilled.steps);
      ledger.addBackfill(Object.assign(version, { endedMs: modifiedMs, isStored: true }));
    }
    for (const item of ledger.backfills.flatMap(({ items }) => items))
      for (const { times } of backfilled) ledger.mark(item, times, false);
    return true;
  }
}
