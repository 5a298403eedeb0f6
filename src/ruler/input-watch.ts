/** How far the rules whose series a rule reads have come, whichever ruler runs them. */
import type { Clock } from "../base/clock.ts";
import type { GroupProgress, RuleProgress } from "../rpc/ruler.ts";
import { OTHER_GROUP_POLL_MS } from "./eval/backlog.ts";
import { BRIDGED_MS, LOOKBACK_MS } from "./eval/gaps.ts";
import {
  type Input,
  type InputRules,
  type InputsOf,
  type NegatedRead,
  namesReadBy,
  namesWrittenBy,
  negatedReads,
  readsFrom,
  readsRangeOf,
  type Window,
  windowsOf,
} from "./eval/rule-inputs.ts";
import { exactKey } from "./eval/rule-state.ts";
import { type GroupPlan, sourcesOf, tenantsReadBy } from "./plan.ts";
import type { Rule } from "./rules/types.ts";
import type { RunnerDependencies } from "./runner-types.ts";

/** A tenant's groups. Replaced whenever they, its limits or the ring change. */
export interface Assignment {
  readonly ids: readonly string[];
  readonly plans: () => readonly GroupPlan[];
  readonly ownerOf: (groupId: string) => string | undefined;
}

export interface InputWatchDependencies {
  readonly clock: Clock;
  readonly assignmentOf: (tenant: string) => Assignment | undefined;
  /** Of a group that this ruler runs and has restored. */
  readonly ownProgress: (
    tenant: string,
    groupId: string,
    names: ReadonlySet<string>,
  ) => GroupProgress | undefined;
  /** Asks another ruler. */
  readonly progressOf: (ruler: string, tenant: string) => Promise<readonly GroupProgress[]>;
}

/** The rules of one group that a rule reads. */
interface Source {
  readonly plan: GroupPlan;
  readonly owner: string | undefined;
  readonly names: ReadonlySet<string>;
  /** One for each rule. */
  readonly ruleNames: readonly string[];
  /** The reader has a range selector over them. */
  readonly isRange: boolean;
  /** As in `Input`, by rule name. */
  readonly negated: ReadonlyMap<string, readonly NegatedRead[]>;
  /** For each of the group's rules with one of these names, in order. */
  readonly windows: readonly (readonly Window[])[];
}

interface Index {
  /** The groups that write each metric name, so that a reader need not try all rules of its tenant. */
  readonly writers: ReadonlyMap<string, ReadonlySet<GroupPlan>>;
  readonly byReader: WeakMap<Rule, readonly Source[]>;
}

interface Report {
  groups: ReadonlyMap<string, GroupProgress>;
  /** Of the last response or failure, on the monotonic clock. Infinity while a call is under way. */
  atMs: number;
  /** The same, whether or not a call is under way. */
  answeredAtMs: number;
  /** When the call that returned `groups` began, on the wall clock. */
  askedMs: number;
  /** Resolves when the last call has ended, or has taken too long to wait for. */
  call?: Promise<void>;
}

interface Takeover {
  /** By the tenants that the group reads. */
  readonly assignments: ReadonlyMap<string, Assignment | undefined>;
  readonly timeMs: number;
  /** On the monotonic clock. */
  readonly atMs: number;
}

/** Renewed this often, a report shows a reader that is on time that it need not wait. */
const REPORT_FRESH_MS = BRIDGED_MS / 3;
/** An input that was stuck longer ago may have recovered. A waiting reader asks more often than this. */
const STUCK_FRESH_MS = 15_000;
const CALL_WAIT_MS = 2_000;
const REPORT_KEPT_MS = 2 * BRIDGED_MS;

export class InputWatch {
  readonly #id: string;
  readonly #deps: InputWatchDependencies;
  readonly #indexes = new WeakMap<Assignment, Index>();
  /** By ruler and tenant. */
  readonly #reports = new Map<string, Report>();
  /** By the plan that a group was taken over with. */
  readonly #takeovers = new Map<GroupPlan, Takeover>();

  /** For the evaluators of groups. */
  readonly lookups: Pick<
    RunnerDependencies,
    "inputsOf" | "checkInputs" | "inputRulesOf" | "exists" | "namesakesOf"
  > = {
    inputsOf: (reader, plan, evaluation) => this.inputsOf(reader, plan, evaluation),
    checkInputs: (reader, plan, evaluation) => this.check(reader, plan, evaluation),
    inputRulesOf: (reader, plan, timeMs) => this.inputRulesOf(reader, plan, timeMs),
    exists: (rule, plan) => this.exists(rule, plan),
    namesakesOf: (rule, plan, isWanted) => this.namesakesOf(rule, plan, isWanted),
  };

  constructor(rulerId: string, deps: InputWatchDependencies) {
    this.#id = rulerId;
    this.#deps = deps;
  }

  /** Edits wait for the times up to a takeover, so the rules of that moment are the inputs of those times. */
  noteTakeover(plan: GroupPlan): void {
    const { clock, assignmentOf } = this.#deps;
    const assignments = new Map(tenantsReadBy(plan).map((one) => [one, assignmentOf(one)]));
    this.#takeovers.set(plan, { assignments, timeMs: clock.nowMs(), atMs: clock.monotonicMs() });
  }

  /**
   * Never blocks: an input whose owner has not reported it yet counts as owing everything. The
   * reader lacks an input if that has an `owedMs` before `timeMs`.
   */
  inputsOf(
    reader: Rule,
    plan: GroupPlan,
    { timeMs, isLate }: { readonly timeMs: number; readonly isLate: boolean },
  ): Input[] {
    const { clock } = this.#deps;
    return tenantsReadBy(plan).flatMap((tenant) =>
      this.#sourcesAt(reader, plan, tenant, timeMs).flatMap((one) => {
        const { plan: source, owner, names, isRange, negated, windows } = one;
        const peer = owner === this.#id ? undefined : owner;
        // The reader meets a sample this much later than it is written.
        const lagMs = plan.offsetMs - source.offsetMs;
        const report = peer === undefined ? undefined : this.#reportOf(peer, tenant);
        const isCurrent = report === undefined || isCurrentAt(report, timeMs);
        const slackOf = ({ owedMs, missedMs, skippedMs = 0, isDelayed }: RuleProgress): number => {
          // It finds no sample of an input that has had no result since a gap.
          if (isLate || (missedMs > 0 && missedMs + source.intervalMs >= owedMs)) return 0;
          // Every sample counts in a range. An input that is merely slow would delay every evaluation.
          if (isRange && (isDelayed || !isCurrent)) return 0;
          // The lookback excludes its start.
          const spareMs = LOOKBACK_MS - 1 - source.intervalMs - skippedMs + Math.min(0, lagMs);
          return Math.max(0, Math.min(BRIDGED_MS, spareMs));
        };
        const unknown = { owedMs: 0, missedMs: 0, pauseMs: 0, isStuck: false, isDelayed: true };
        const answeredAtMs = report?.answeredAtMs ?? Infinity;
        const isOutdated = isLate && clock.monotonicMs() - answeredAtMs > STUCK_FRESH_MS;
        const inputs = (
          this.#progressOf(source, peer, names) ??
          Array.from(names, (name): RuleProgress => ({ name, ...unknown }))
        ).map((input, at, { length }) => ({
          ...input,
          negated: negated.get(input.name) ?? [],
          // The owner may have another version of the group.
          windows: length === windows.length ? (windows[at] ?? []) : windows.flat(),
          nextMs: input.owedMs + lagMs,
          missed: input.missed?.map(({ fromMs, toMs, depth }) => ({
            fromMs: fromMs + lagMs,
            toMs: toMs + lagMs,
            depth,
          })),
          slowMs: input.slowMs && Math.min(input.slowMs, clock.nowMs()) + lagMs,
          isStuck: input.isStuck && !isOutdated,
          // With a lag, a reader on time also finds the sample of exactly its own sample time.
          owedMs: input.owedMs + Math.max(0, lagMs - 1) + slackOf(input),
          // A gap must not cause another, or groups that read each other would renew it for ever.
          dueMs: input.owedMs + Math.max(0, lagMs - 1) + slackOf({ ...input, missedMs: 0 }),
          // A gap lies in the past, whatever the clock of the input's owner says.
          missedMs:
            input.missedMs > 0 ? Math.min(input.missedMs, clock.nowMs() - 1) + lagMs : -Infinity,
        }));
        const isBehind = inputs.some(({ owedMs }) => owedMs < timeMs);
        if (peer !== undefined) {
          this.#renew(peer, tenant, isBehind ? OTHER_GROUP_POLL_MS / 2 : REPORT_FRESH_MS);
        }
        return inputs;
      }),
    );
  }

  /** Asks the owners of inputs that seem to be behind. An old report must not hold a rule while its group goes on. */
  async check(reader: Rule, plan: GroupPlan, evaluation: Parameters<InputsOf>[2]): Promise<void> {
    const { timeMs } = evaluation;
    const old = tenantsReadBy(plan)
      .flatMap((tenant) =>
        this.#sourcesAt(reader, plan, tenant, timeMs).flatMap(({ owner }) =>
          owner === undefined || owner === this.#id ? [] : this.#reportOf(owner, tenant),
        ),
      )
      .filter((report) => !isCurrentAt(report, timeMs));
    if (old.length === 0) return;
    // This starts the calls.
    if (this.inputsOf(reader, plan, evaluation).every(({ owedMs }) => owedMs >= timeMs)) return;
    for (const { call } of old) await call;
  }

  inputRulesOf(reader: Rule, plan: GroupPlan, timeMs: number): InputRules[] {
    return tenantsReadBy(plan).flatMap((tenant) =>
      this.#sourcesAt(reader, plan, tenant, timeMs).map(({ plan: source, ruleNames }) => ({
        groupId: source.stored.id,
        names: ruleNames,
        lagMs: plan.offsetMs - source.offsetMs,
      })),
    );
  }

  /** Whether any group of the tenant has the same rule, with a source of this plan. */
  exists(rule: Rule, of: GroupPlan): boolean {
    const isSame = (one: Rule): boolean =>
      one.expr === rule.expr && exactKey(one) === exactKey(rule);
    const plans = this.#deps.assignmentOf(of.stored.tenant)?.plans() ?? [];
    return plans.some(
      (plan) => plan.rules.some(isSame) && !sourcesOf(plan).isDisjointFrom(sourcesOf(of)),
    );
  }

  /** The tenant's other rules of this kind and name. */
  namesakesOf(rule: Rule, of: GroupPlan, isWanted = (_other: GroupPlan): boolean => true): Rule[] {
    const plans = this.#deps.assignmentOf(of.stored.tenant)?.plans() ?? [];
    // The group may have been edited since `of`.
    const others = plans.filter((one) => one.stored.id !== of.stored.id && isWanted(one));
    return [of, ...others].flatMap(({ rules }) =>
      rules.filter((one) => one !== rule && one.kind === rule.kind && one.name === rule.name),
    );
  }

  /** Drops the reports and takeovers that no rule asks for any more. */
  sweep(): void {
    const beforeMs = this.#deps.clock.monotonicMs() - REPORT_KEPT_MS;
    for (const [key, { atMs }] of this.#reports) if (atMs < beforeMs) this.#reports.delete(key);
    for (const [plan, { atMs }] of this.#takeovers) {
      if (atMs >= beforeMs) break;
      this.#takeovers.delete(plan);
    }
  }

  #sourcesAt(reader: Rule, plan: GroupPlan, tenant: string, timeMs: number): readonly Source[] {
    const assignment = this.#deps.assignmentOf(tenant);
    if (assignment === undefined) return [];
    const sources = this.#sourcesOf(reader, plan, assignment);
    const takeover = this.#takeovers.get(plan);
    const before =
      takeover !== undefined && timeMs <= takeover.timeMs && takeover.assignments.get(tenant);
    if (!before || before === assignment) return sources;
    const earlier = this.#sourcesOf(reader, plan, before)
      .filter((one) => assignment.ids.includes(one.plan.stored.id))
      .map((one) => ({ ...one, owner: assignment.ownerOf(one.plan.stored.id) }));
    return sources.concat(earlier);
  }

  #sourcesOf(reader: Rule, { limits }: GroupPlan, assignment: Assignment): readonly Source[] {
    const index = this.#indexes.get(assignment) ?? indexOf(assignment.plans());
    this.#indexes.set(assignment, index);
    const { writers, byReader } = index;
    const known = byReader.get(reader);
    if (known !== undefined) return known;
    const plans = namesReadBy(reader, limits)?.flatMap((name) => [...(writers.get(name) ?? [])]);
    const sources = [...new Set(plans ?? assignment.plans())].flatMap((plan) => {
      const read = plan.rules.filter((one) => readsFrom(reader, one, limits));
      if (read.length === 0) return [];
      const owner = assignment.ownerOf(plan.stored.id);
      const ruleNames = read.map(({ name }) => name);
      const isRange = readsRangeOf(reader, read, limits);
      const negated = new Map<string, NegatedRead[]>();
      for (const one of reader.kind === "alert" ? read : []) {
        for (const query of negatedReads(reader, one, limits))
          negated.set(one.name, [...(negated.get(one.name) ?? []), query]);
      }
      const names = new Set(ruleNames);
      const windows = plan.rules
        .filter(({ name }) => names.has(name))
        .map((one) => windowsOf(reader, one, limits));
      return { plan, owner, names, ruleNames, isRange, negated, windows };
    });
    byReader.set(reader, sources);
    return sources;
  }

  /** Undefined: not known yet. `peer`: the group's owner, unless that is this ruler. */
  #progressOf(
    { stored: { tenant, id } }: GroupPlan,
    peer: string | undefined,
    names: ReadonlySet<string>,
  ): RuleProgress[] | undefined {
    const progress =
      peer === undefined
        ? this.#deps.ownProgress(tenant, id, names)
        : this.#reportOf(peer, tenant).groups.get(id);
    return progress?.rules.filter(({ name }) => names.has(name));
  }

  /** The last one. An old report only understates progress, but may show an outage that has ended. */
  #reportOf(ruler: string, tenant: string): Report {
    const key = JSON.stringify([ruler, tenant]);
    const report = this.#reports.get(key) ?? {
      groups: new Map(),
      atMs: -Infinity,
      answeredAtMs: -Infinity,
      askedMs: -Infinity,
    };
    this.#reports.set(key, report);
    return report;
  }

  /** In the background. */
  #renew(ruler: string, tenant: string, ageMaxMs: number): void {
    const { clock, progressOf } = this.#deps;
    const report = this.#reportOf(ruler, tenant);
    if (clock.monotonicMs() - report.atMs < ageMaxMs) return;
    report.atMs = Infinity;
    const askedMs = clock.nowMs();
    const ended = Promise.withResolvers<void>();
    const timer = clock.after(CALL_WAIT_MS, ended.resolve);
    report.call = ended.promise;
    void progressOf(ruler, tenant)
      // Its readers show that they wait, and the call's metrics count the failure.
      .catch(() => undefined)
      .then((groups) => {
        if (groups !== undefined) report.groups = new Map(groups.map((one) => [one.id, one]));
        report.atMs = report.answeredAtMs = clock.monotonicMs();
        if (groups !== undefined) report.askedMs = askedMs;
        timer.cancel();
        return ended.resolve();
      });
  }
}

function isCurrentAt({ askedMs }: Report, timeMs: number): boolean {
  return askedMs >= timeMs - OTHER_GROUP_POLL_MS;
}

function indexOf(plans: readonly GroupPlan[]): Index {
  const writers = new Map<string, Set<GroupPlan>>();
  for (const plan of plans) {
    for (const name of plan.rules.flatMap(namesWrittenBy)) {
      writers.set(name, (writers.get(name) ?? new Set<GroupPlan>()).add(plan));
    }
  }
  return { writers, byReader: new WeakMap() };
}
