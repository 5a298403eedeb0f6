/** Holds one group's dirty steps, which may differ from what their rule gives, and the texts that were in force at each time. */
import { maxOf } from "../../base/arrays.ts";
import { timeText } from "../../base/time-text.ts";
import type { CircleMember } from "../circles.ts";
import { mayRead } from "../eval/rule-inputs.ts";
import { type GroupPlan, tenantsReadBy } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import { HOLD_MARGIN_MS, HOLD_MS_MAX } from "../store/retention-hold.ts";
import type { StoredCorrections } from "../store/state-format.ts";
import { type Evaluation, readsOf, readsOwnTenant, timesReading } from "./rule-reads.ts";
import {
  type Backfilled,
  isBackfillId,
  type RuleText,
  recordingRules,
  textId,
} from "./rule-texts.ts";
import {
  clipped,
  type RuleCorrections,
  type Span,
  shareSteps,
  stepCount,
  stepUpTo,
  within,
  without,
  withSteps,
} from "./steps.ts";
import { WindowSize } from "./window.ts";

export const TEXT_KEPT_MS: number = 7 * 86_400_000;
const VERSIONS_MAX = 32;
const OTHER_STEPS_MAX = 8;
const LATER_RULES_MAX = 256;
const NOTE_KEPT_MS = 86_400_000;
const NOTE_LENGTH_MAX = 400;
/** The ruler stops trusting a hold earlier than the compactor ends it, because their clocks may differ. */
const HOLD_TRUSTED_MS = HOLD_MS_MAX - 2 * 3_600_000;
const TEXT_GONE = "the text that the rule had then is no longer kept";

/** This is one recording rule of a version. */
export interface Item {
  readonly version: Version;
  rule: Rule;
  dirty: readonly Span[];
  /** The steps before this time are only checked in case, as after a restart. If that is impossible, nobody needs to know. */
  sureMs: number;
  /** This is set while attempts fail. Its times are monotonic. */
  problem: { text: string; sinceMs: number; count: number; retryMs: number } | undefined;
}

export class Version {
  readonly id: string;
  readonly backfilled: Backfilled | undefined;
  readonly items: readonly Item[];
  readonly size: WindowSize = new WindowSize();
  plan: GroupPlan;
  /** The text is in force for these sample times. The current one has no end. */
  span: Span;
  /** The text is kept for a week from this time. */
  endedMs = Infinity;
  isStored = false;
  /** These rules of later groups were hidden in its circle. Without that order, its old steps would correct each other for ever. */
  order: StoredCorrections["versions"][number]["order"];

  constructor(text: RuleText, span: Span) {
    this.id = textId(text);
    this.plan = text.plan;
    this.backfilled = text.backfilled;
    this.span = span;
    this.items = recordingRules(text.plan)
      .filter(({ name }) => text.backfilled?.rules.includes(name) ?? true)
      .map((rule) => ({ version: this, rule, dirty: [], sureMs: Infinity, problem: undefined }));
  }

  /** Notes the current circle, or that there has been none since the sample time `sinceMs`. */
  noteCircle(member: CircleMember | undefined, sinceMs: number): void {
    const later = [...(member?.rules ?? [])].flatMap(([reader, rules]) =>
      rules.map(({ name, labels }) => ({ reader, name, labels })),
    );
    if (later.length > 0) this.order = { later: later.slice(0, LATER_RULES_MAX) };
    else if (this.order !== undefined) this.order = { toMs: sinceMs, ...this.order };
  }

  laterAt(rule: Rule, timeMs: number): Rule[] {
    const { later = [], toMs = Infinity } = this.order ?? {};
    const own = later.filter(({ reader }) => reader === rule.name && timeMs <= toMs);
    return own.map(({ name, labels }) => ({ ...rule, name, labels }));
  }
}

/**
 * Returns the time from which a text is in force, if it is first evaluated at `firstMs`. A longer query offset repeats past times, but
 * a step that an earlier text has recorded keeps that text.
 */
function startAfter(earlier: readonly Version[], plan: GroupPlan, firstMs: number): number {
  const endOf = (versions: readonly Version[]): number =>
    maxOf(versions.map(({ span }) => span[1] + 1));
  const sharing = earlier.filter((one) => shareSteps(one.plan, plan));
  return Math.max(Math.min(firstMs, endOf(earlier)), endOf(sharing));
}

/** A note tells of steps that were left alone. */
type Note = NonNullable<StoredCorrections["notes"]>[number];

export class Ledger {
  /** What arrived before this time is accounted for. */
  checkedMs: number;
  /** So are the blocks of the bucket index of this time. */
  blocksMs: number;
  /** No ingester knows what arrived in this time, so the blocks that ingesters uploaded then count as late. */
  blind: Span | undefined;
  /** The group has no steps before this time. */
  firstMs: number;
  current: Version;
  /** The versions that edits have ended are in the order of time. Those of backfills follow, in the order of their runs. */
  former: Version[] = [];
  backfills: Version[] = [];
  /** These are versions of removed groups whose rules this one continues. They have steps of their own. */
  inherited: Version[] = [];
  /** Each has a step and the interval of a group that had one of the rules when this group got it. That group may be gone. */
  otherSteps: NonNullable<StoredCorrections["otherSteps"]> = [];
  readonly #evaluation: Evaluation;
  /** The keys are rule names. */
  readonly #notes = new Map<string, Note>();
  /** Series that had not expired by this time are kept for the group. */
  #settledMs: number | undefined;

  /** `storedMs` is the cursor that the last owner left, if there was one. */
  constructor(
    plan: GroupPlan,
    cursorMs: number,
    storedMs: number | undefined,
    evaluation: Evaluation,
  ) {
    const fromMs = cursorMs - plan.offsetMs + 1;
    this.current = new Version({ plan }, [fromMs, Infinity]);
    this.checkedMs = this.blocksMs = cursorMs;
    this.firstMs = storedMs === undefined ? fromMs : (plan.stored.createdAtMs ?? 0) - plan.offsetMs;
    this.#evaluation = evaluation;
  }

  get versions(): Version[] {
    return [...this.backfills, ...this.inherited, ...this.former, this.current];
  }

  get items(): Item[] {
    return this.versions.flatMap(({ items }) => items);
  }

  get tenantsRead(): Set<string> {
    return new Set(this.versions.flatMap(({ plan }) => tenantsReadBy(plan)));
  }

  /** Lets series retention advance to what is accounted for, unless a step up to `doneMs` is dirty. */
  settle(doneMs: number, nowMs: number): void {
    const settledMs = this.#heldMs(nowMs);
    if (this.items.every(({ dirty }) => (dirty[0]?.[0] ?? Infinity) > doneMs))
      this.#settledMs = Math.max(settledMs, Math.min(this.checkedMs, this.blocksMs));
  }

  noteOtherSteps(plans: Iterable<GroupPlan>): void {
    const added = Array.from(plans, (plan) => [stepUpTo(plan, 0), plan.intervalMs] as const);
    this.#addOtherSteps(added);
  }

  #addOtherSteps(added: Ledger["otherSteps"]): void {
    const all = new Map(this.otherSteps.concat(added).map((one) => [one.join(), one]));
    this.otherSteps = [...all.values()].slice(-OTHER_STEPS_MAX);
  }

  /** Forgets the hold, because a compactor may have ignored it. */
  dropHold(): void {
    this.#settledMs = undefined;
  }

  /** Returns the time by which series must have expired for a compactor to have removed them. */
  seriesExpiryMs(nowMs: number): number {
    return Math.min(nowMs, this.#heldMs(nowMs));
  }

  /** A new hold begins in the future, because compactors do not know of it yet. */
  #heldMs(nowMs: number): number {
    const heldMs = this.#settledMs ?? -Infinity;
    const isValid = nowMs - HOLD_TRUSTED_MS < heldMs && heldMs <= nowMs + HOLD_MARGIN_MS;
    return (this.#settledMs = isValid ? heldMs : nowMs + HOLD_MARGIN_MS);
  }

  has({ id, fromMs }: { readonly id: string; readonly fromMs: number }): boolean {
    return this.versions.some((one) => one.id === id && one.span[0] === fromMs);
  }

  /** Takes over the ledger of a removed group, whose last version has been closed. */
  inherit(old: Ledger): void {
    if (!old.tenantsRead.isSubsetOf(this.tenantsRead)) this.dropHold();
    for (const version of old.versions) {
      if (version.items.length === 0 && version !== old.current) continue;
      if (this.has({ id: version.id, fromMs: version.span[0] })) continue;
      version.isStored = false;
      if (version.backfilled === undefined) this.inherited.push(version);
      else this.addBackfill(version);
    }
    this.inherited.sort((left, right) => left.endedMs - right.endedMs);
    for (const [rule, note] of old.#notes) this.#notes.getOrInsert(rule, note);
    this.checkedMs = Math.min(this.checkedMs, old.checkedMs);
    this.blocksMs = Math.min(this.blocksMs, old.blocksMs);
    this.firstMs = Math.min(this.firstMs, old.firstMs);
    this.#addOtherSteps(old.otherSteps);
    const [own = old.blind, other = own] = [this.blind, old.blind];
    this.blind = own && other && [Math.min(own[0], other[0]), Math.max(own[1], other[1])];
  }

  onEdit(before: GroupPlan, plan: GroupPlan, cursorMs: number): void {
    const { current } = this;
    const untilMs = Math.max(current.span[0] - 1, cursorMs - before.offsetMs);
    const next = new Version({ plan }, [untilMs + 1, Infinity]);
    if (next.id === current.id) {
      current.plan = plan;
      for (const [at, item] of current.items.entries()) item.rule = next.items[at]!.rule;
      return;
    }
    if (!new Set(tenantsReadBy(plan)).isSubsetOf(this.tenantsRead)) this.dropHold();
    this.current = next;
    this.close(current, untilMs, cursorMs);
    this.former.push(current);
    next.span = [startAfter(this.former, plan, cursorMs - plan.offsetMs + 1), Infinity];
  }

  /** Ends a version. Its dirty steps after the end pass to the version that follows. */
  close(version: Version, untilMs: number, nowMs: number): void {
    version.span = [version.span[0], untilMs];
    version.endedMs = nowMs;
    for (const item of version.items) {
      const later = within(version.plan, item.dirty, [untilMs + 1, Infinity]);
      item.dirty = within(version.plan, item.dirty, version.span);
      for (const span of later) this.markName(item.rule.name, span, item.sureMs <= span[1]);
    }
  }

  /** Marks the item's steps within these times. Returns whether it has any there. */
  mark(item: Item, times: Span, isSure: boolean): boolean {
    const { version, rule } = item;
    let spans = within(version.plan, [times], version.span);
    // The latest backfill of a step decides its text.
    for (const { backfilled } of this.backfills.slice(this.backfills.indexOf(version) + 1)) {
      if (backfilled?.rules.includes(rule.name))
        spans = without(version.plan, spans, backfilled.steps);
    }
    for (const span of spans) item.dirty = withSteps(item.dirty, span, version.plan.intervalMs);
    if (isSure) item.sureMs = Math.min(item.sureMs, spans[0]?.[0] ?? Infinity);
    return spans.length > 0;
  }

  markName(name: string, times: Span, isSure: boolean): void {
    for (const item of this.items) if (item.rule.name === name) this.mark(item, times, isSure);
  }

  /** Notes those of these times at which a rule of this name may have run with a text that is gone. */
  noteUnknown({ rule }: Item, times: Span, nowMs: number): void {
    const ownMs = (this.former[0] ?? this.current).span[0];
    const knownMs = this.inherited.reduce((least, { span }) => Math.min(least, span[0]), ownMs);
    const { plan } = this.current;
    let spans = within(plan, [times], [this.firstMs, knownMs - 1]);
    for (const { backfilled } of this.backfills)
      if (backfilled?.rules.includes(rule.name)) spans = without(plan, spans, backfilled.steps);
    for (const span of spans) this.#note(rule.name, span, TEXT_GONE, nowMs);
  }

  /** Marks the group's steps that read the item's results of these times. The log of arrivals is not used within a group. */
  markReaders(item: Item, times: Span, nowMs: number): void {
    for (const reader of this.items) {
      const { plan } = reader.version;
      if (!readsOwnTenant(plan)) continue;
      const rest = plan.rules.slice(plan.rules.indexOf(reader.rule));
      const isWrittenLater =
        reader.version === item.version
          ? rest.includes(item.rule)
          : rest.some(({ name }) => name === item.rule.name);
      const bounds: Span = [isWrittenLater ? times[0] + 1 : 0, nowMs - plan.offsetMs];
      for (const read of readsOf(plan, reader.rule, this.#evaluation)) {
        if ((read.name ?? item.rule.name) !== item.rule.name) continue;
        if (!mayRead([read.matchers], item.rule)) continue;
        this.mark(reader, clipped(timesReading(read, times), bounds), item.sureMs <= times[1]);
      }
    }
  }

  /** Marks the step after this time, which must end a series that a correction has added. */
  markNext({ version, rule }: Item, timeMs: number): void {
    this.markName(rule.name, [timeMs + 1, timeMs + version.plan.intervalMs], false);
  }

  clean(item: Item, times: Span): void {
    item.dirty = without(item.version.plan, item.dirty, times);
    if (item.dirty.length === 0) item.sureMs = Infinity;
  }

  /** Gives up the item's dirty steps within these times. `reason` follows the word "because". */
  leaveAlone(item: Item, times: Span, reason: string, nowMs: number): void {
    const sure = clipped(times, [item.sureMs, Infinity]);
    for (const span of sure[0] <= sure[1] ? within(item.version.plan, item.dirty, sure) : [])
      this.#note(item.rule.name, span, reason, nowMs);
    this.clean(item, times);
  }

  /** Notes that the item's steps within these times miss a change of their input. */
  noteSteps({ version, rule }: Item, times: Span, reason: string, nowMs: number): void {
    for (const span of within(version.plan, [times], version.span))
      this.#note(rule.name, span, reason, nowMs);
  }

  #note(rule: string, [fromMs, toMs]: Span, text: string, atMs: number): void {
    const reason = text.slice(0, NOTE_LENGTH_MAX);
    const last = this.#notes.get(rule);
    const both = last?.reason === reason ? last : { fromMs, toMs };
    const times = { fromMs: Math.min(fromMs, both.fromMs), toMs: Math.max(toMs, both.toMs) };
    this.#notes.set(rule, { rule, ...times, reason, atMs });
  }

  /** Adds the text of a backfill, which takes over the dirty steps in its range. */
  addBackfill(version: Version): void {
    this.backfills = [...this.backfills.filter(({ id }) => id !== version.id), version];
    this.backfills.sort((left, right) => left.endedMs - right.endedMs);
    for (const item of this.items) {
      const { dirty, sureMs, rule } = item;
      item.dirty = [];
      for (const span of dirty) this.markName(rule.name, span, sureMs <= span[1]);
    }
  }

  /** Drops old notes and texts, and returns the texts. `hasRoom` says whether the others fit into memory. */
  expire(nowMs: number, hasRoom: () => boolean): Version[] {
    for (const [rule, { atMs }] of this.#notes)
      if (atMs < nowMs - NOTE_KEPT_MS) this.#notes.delete(rule);
    const dropped: Version[] = [];
    for (const list of [this.inherited, this.former, this.backfills]) {
      const isOver = (): boolean =>
        list[0]!.endedMs < nowMs - TEXT_KEPT_MS || list.length > VERSIONS_MAX || !hasRoom();
      while (list.length > 0 && isOver()) dropped.push(list.shift()!);
    }
    for (const item of dropped.flatMap(({ items }) => items))
      this.leaveAlone(item, item.version.span, TEXT_GONE, nowMs);
    return dropped.filter(({ id }) => this.versions.every((other) => other.id !== id));
  }

  /** Takes over what the last owner has stored. `texts` lacks those that are gone. */
  restore(stored: StoredCorrections, texts: ReadonlyMap<string, RuleText>, nowMs: number): void {
    ({ checkedMs: this.checkedMs, blocksMs: this.blocksMs, firstMs: this.firstMs } = stored);
    this.blind = stored.blind;
    this.#addOtherSteps(stored.otherSteps ?? []);
    // An edit may have added a source tenant, whose series were not held.
    const held = new Set(stored.sources ?? [this.current.plan.stored.tenant]);
    this.#settledMs = this.tenantsRead.isSubsetOf(held) ? stored.settledMs : undefined;
    for (const note of stored.notes ?? []) this.#notes.set(note.rule, note);
    const own = this.former[0] ?? this.current;
    let former: Version[] = [];
    for (const one of stored.versions) {
      const { id, fromMs, toMs, endedMs, isStored, isInherited, dirty = {}, isSure } = one;
      const text = texts.get(id);
      const isOwn = toMs === undefined && id === own.id;
      const version = isOwn ? own : text && new Version(text, [fromMs, toMs ?? Infinity]);
      if (version === undefined) {
        // What is known must have no gap.
        if (!isBackfillId(id) && !isInherited) former = [];
        for (const span of isSure ? Object.values(dirty).flat() : [])
          for (const { rule } of own.items) this.#note(rule.name, span, TEXT_GONE, nowMs);
        continue;
      }
      version.isStored = isStored === true;
      version.order ??= one.order;
      if (isOwn) own.span = [fromMs, own.span[1]];
      else version.endedMs = endedMs ?? nowMs;
      for (const [at, item] of version.items.entries()) {
        for (const span of dirty[at] ?? []) this.mark(item, span, isSure === true);
      }
      if (isOwn) continue;
      if (toMs === undefined) {
        const repeatedMs = Math.max(0, own.plan.offsetMs - version.plan.offsetMs);
        this.close(version, own.span[0] - 1 + repeatedMs, nowMs);
        own.span = [startAfter(former.concat(version), own.plan, own.span[0]), own.span[1]];
      }
      if (isInherited) this.inherited.push(version);
      else (version.backfilled === undefined ? former : this.backfills).push(version);
    }
    this.former = former.concat(this.former);
  }

  stored(savedMs: number): StoredCorrections {
    const { checkedMs, blocksMs, firstMs, blind } = this;
    const versions = this.versions.map((version) => {
      const { id, span, endedMs, isStored, items, order } = version;
      const dirty = [...items.entries()].filter(([, item]) => item.dirty.length > 0);
      return {
        id,
        fromMs: span[0],
        ...(span[1] < Infinity && { toMs: span[1], endedMs }),
        ...(isStored && { isStored }),
        ...(order && { order }),
        ...(this.inherited.includes(version) && { isInherited: true }),
        ...(dirty.length > 0 && {
          dirty: Object.fromEntries(dirty.map(([at, item]) => [at, item.dirty])),
          isSure: items.some(({ sureMs }) => sureMs < Infinity),
        }),
      };
    });
    const notes = this.#notes.size > 0 ? [...this.#notes.values()] : undefined;
    const read = [...this.tenantsRead];
    const sources = read.some((one) => one !== this.current.plan.stored.tenant) ? read : undefined;
    const otherSteps = this.otherSteps.length > 0 ? this.otherSteps : undefined;
    const hold = { settledMs: this.#settledMs, sources };
    return { savedMs, checkedMs, blocksMs, firstMs, ...hold, otherSteps, blind, versions, notes };
  }

  /** Says what the rules API shows of each rule name. Steps after `doneMs` have not been evaluated yet. */
  status(doneMs: number): Map<string, RuleCorrections> {
    const all = new Map<string, RuleCorrections>();
    for (const [name, items] of Map.groupBy(this.items, ({ rule }) => rule.name)) {
      let dirty: RuleCorrections["dirty"];
      for (const { version, dirty: spans } of items) {
        for (const span of within(version.plan, spans, [0, doneMs])) {
          const [fromMs, toMs] = dirty?.span ?? span;
          const steps = (dirty?.steps ?? 0) + stepCount(version.plan, span);
          dirty = { span: [Math.min(fromMs, span[0]), Math.max(toMs, span[1])], steps };
        }
      }
      const problem = items.find(
        (one) => one.problem !== undefined && one.dirty.length > 0,
      )?.problem;
      const note = this.#notes.get(name);
      const warnings = [
        problem && `the correction of past results is retried: ${problem.text}`,
        note &&
          `late samples from ${timeText(note.fromMs)} to ${timeText(note.toMs)} were not applied, because ${note.reason}`,
      ].filter((text) => text !== undefined);
      if (dirty !== undefined || warnings.length > 0) all.set(name, { dirty, warnings });
    }
    return all;
  }
}
