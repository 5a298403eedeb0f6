/** Finds the groups whose series a group reads, and their progress, so that a catch-up does not outrun them. */
import type { Clock } from "../base/clock.ts";
import { METRIC_NAME } from "../model/labels.ts";
import type { GroupProgress, MissedSpan } from "../rpc/ruler.ts";
import { type CircleMember, circlesOf } from "./circles.ts";
import type { Evaluation } from "./corrections/rule-reads.ts";
import { fixedValueOf, mayRead, namesWrittenBy, parsedSelectors } from "./eval/rule-inputs.ts";
import { type GroupPlan, tenantsReadBy } from "./plan.ts";
import type { Rule } from "./rules/types.ts";

export interface PlannedRule {
  readonly plan: GroupPlan;
  readonly rule: Rule;
}

/** A tenant's groups and their owners. Replaced when either changes. */
export class Assignment {
  readonly ids: readonly string[];
  /** The ruler has known these groups since this time. */
  readonly sinceMs: number;
  readonly #plans: () => readonly GroupPlan[];
  readonly #rulerOf: (groupId: string) => string | undefined;
  readonly #evaluation: Evaluation | undefined;
  #writers: Map<string, PlannedRule[]> | undefined;
  #circles: ReadonlyMap<string, CircleMember> | undefined;

  /** `evaluation` is undefined while nothing is corrected, and circles then get no special treatment. */
  constructor(
    ids: readonly string[],
    rulerOf: (groupId: string) => string | undefined,
    plans: () => readonly GroupPlan[],
    sinceMs: number,
    evaluation: Evaluation | undefined,
  ) {
    this.sinceMs = sinceMs;
    this.ids = ids;
    this.#rulerOf = rulerOf;
    this.#plans = plans;
    this.#evaluation = evaluation;
  }

  /** The groups of a circle have one owner, which corrects them together. */
  ownerOf(groupId: string): string | undefined {
    return this.#rulerOf(this.circleOf(groupId)?.groups[0]?.stored.id ?? groupId);
  }

  circleOf(groupId: string): CircleMember | undefined {
    this.#circles ??= this.#evaluation && circlesOf(this.#plans(), this.#evaluation);
    return this.#circles?.get(groupId);
  }

  /** Returns the rules that write this metric name, or all rules if it is undefined. */
  writersOf(metric: string | undefined): readonly PlannedRule[] {
    if (this.#writers === undefined) {
      this.#writers = new Map();
      for (const plan of this.#plans()) {
        for (const rule of plan.rules) {
          for (const name of namesWrittenBy(rule)) {
            if (!this.#writers.has(name)) this.#writers.set(name, []);
            this.#writers.get(name)?.push({ plan, rule });
          }
        }
      }
    }
    if (metric === undefined) return [...this.#writers.values()].flat();
    return this.#writers.get(metric) ?? [];
  }
}

export interface Input {
  readonly plan: GroupPlan;
  /** The input's next evaluation time, or -Infinity if no ruler reports it. */
  readonly owedMs: number;
  /** The input's last long run of skipped evaluations. */
  readonly gap: MissedSpan | undefined;
}

export interface InputsDependencies {
  readonly clock: Clock;
  readonly assignmentOf: (tenant: string) => Assignment | undefined;
  /** Returns the progress of a group that this ruler runs. */
  readonly ownProgress: (tenant: string, id: string) => GroupProgress | undefined;
  readonly progressOf: (ruler: string, tenant: string) => Promise<readonly GroupProgress[]>;
}

/** How often a waiting group looks again. Groups that ask a ruler within this time share the call. */
export const INPUT_POLL_MS = 250;

export class Inputs {
  readonly #rulerId: string;
  readonly #deps: InputsDependencies;
  /** Caches each reader's inputs until the assignment of the tenant that it reads is replaced. */
  readonly #read = new WeakMap<Assignment, WeakMap<GroupPlan, readonly GroupPlan[]>>();
  readonly #calls = new Map<string, Promise<ReadonlyMap<string, GroupProgress>>>();

  constructor(rulerId: string, deps: InputsDependencies) {
    this.#rulerId = rulerId;
    this.#deps = deps;
  }

  /** Returns the other groups whose series `reader` reads. */
  of(reader: GroupPlan): Promise<Input[]> {
    const inputs = tenantsReadBy(reader).flatMap((tenant) => {
      const assignment = this.#deps.assignmentOf(tenant);
      if (assignment === undefined) return [];
      const cache = this.#read.get(assignment) ?? new WeakMap<GroupPlan, readonly GroupPlan[]>();
      const plans = cache.get(reader) ?? groupsReadBy(reader, assignment);
      this.#read.set(assignment, cache.set(reader, plans));
      return plans.map((plan) => this.#inputOf(plan));
    });
    return Promise.all(inputs);
  }

  /** Tells whether another group of the circle is due, and has yet to write a step that comes before this one. */
  isCircleBehind({ stored: { tenant, id }, offsetMs }: GroupPlan, timeMs: number): boolean {
    const groups = this.#deps.assignmentOf(tenant)?.circleOf(id)?.groups ?? [];
    const own = groups.findIndex(({ stored }) => stored.id === id);
    return groups.some((other, at) => {
      const owedMs = this.#deps.ownProgress(tenant, other.stored.id)?.owedMs ?? Infinity;
      const leadMs = timeMs - offsetMs - (owedMs - other.offsetMs);
      return at !== own && owedMs <= timeMs && (leadMs > 0 || (leadMs === 0 && at < own));
    });
  }

  /** Returns a group's progress from its owner, or undefined if no ruler reports it. */
  async progressOf({ stored: { tenant, id } }: GroupPlan): Promise<GroupProgress | undefined> {
    const owner = this.#deps.assignmentOf(tenant)?.ownerOf(id);
    if (owner === undefined || owner === this.#rulerId) return this.#deps.ownProgress(tenant, id);
    return (await this.#ask(owner, tenant)).get(id);
  }

  async #inputOf(plan: GroupPlan): Promise<Input> {
    const progress = await this.progressOf(plan);
    return { plan, owedMs: progress?.owedMs ?? -Infinity, gap: progress?.gap };
  }

  #ask(ruler: string, tenant: string): Promise<ReadonlyMap<string, GroupProgress>> {
    const key = JSON.stringify([ruler, tenant]);
    const call =
      this.#calls.get(key) ??
      this.#deps
        .progressOf(ruler, tenant)
        // Ignore a failure: the RPC metrics count it.
        .catch((): GroupProgress[] => [])
        .then((groups) => {
          this.#deps.clock.after(INPUT_POLL_MS, () => void this.#calls.delete(key));
          return new Map(groups.map((one) => [one.id, one]));
        });
    this.#calls.set(key, call);
    return call;
  }
}

function groupsReadBy(reader: GroupPlan, assignment: Assignment): GroupPlan[] {
  const plans = new Set<GroupPlan>();
  for (const matchers of reader.rules.flatMap((rule) => parsedSelectors(rule, reader.limits))) {
    for (const { plan, rule } of assignment.writersOf(fixedValueOf(matchers, METRIC_NAME))) {
      if (plan.stored.id === reader.stored.id || plans.has(plan)) continue;
      if (mayRead([matchers], rule)) plans.add(plan);
    }
  }
  return [...plans];
}
