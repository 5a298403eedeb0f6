/**
 * Sources of aggregation groups for sharded or sliced evaluation. Every step plans the whole query,
 * so positions in messages are right:
 *
 *     per shard or time slice    samples ──► groups
 *     once                       all groups ──► the rest of the query
 */

import type { QueryBudget } from "../engine/budget.ts";
import { addToGroup, type Group, type GroupOp, newGroup } from "../engine/group.ts";
import { overlaidHistograms } from "../engine/histogram-steps.ts";
import { HistogramTotals, type TotalsContext } from "../engine/histogram-totals.ts";
import type { LabelSet, LabelTable } from "../engine/label-table.ts";
import { SeriesList } from "../engine/series-list.ts";
import { type QueryPlan, queryParts } from "../plan/plan.ts";
import type { QueryPart } from "../plan/shardable.ts";
import type { SharedExpr } from "../plan/shared.ts";
import type { Aggregate, Call, Expr } from "../syntax/ast.ts";
import { candidatesOf, isDecided } from "./candidates.ts";
import { decodePartialResult } from "./partial-result.ts";

export interface GroupSource {
  /** The operation that merges the call's partial results, if it is partitioned. */
  opOf(call: Call): GroupOp | undefined;
  /** See EvalContext. */
  groupsOf(expr: Aggregate | Call, gather: () => readonly Group[]): readonly Group[];
  candidatesOf(expr: Aggregate, gather: () => SeriesList): SeriesList;
}

export const LOCAL_GROUPS: GroupSource = {
  opOf: () => undefined,
  groupsOf: (_expr, gather) => gather(),
  candidatesOf: (_expr, gather) => gather(),
};

/** Records the groups of one shard or slice, and hides them from the rest of the query. */
export class PartialGroups implements GroupSource {
  readonly #shared: ReadonlyMap<Expr, SharedExpr>;
  readonly #groups = new Map<Expr, readonly Group[]>();
  readonly #parts: readonly QueryPart[];
  readonly #isInstant: boolean;
  readonly #budget: QueryBudget;
  readonly #table: LabelTable;

  constructor(plan: QueryPlan, budget: QueryBudget, table: LabelTable) {
    this.#shared = plan.shared;
    this.#parts = queryParts(plan);
    this.#isInstant = plan.isInstant;
    this.#budget = budget;
    this.#table = table;
  }

  opOf(call: Call): GroupOp | undefined {
    return this.#parts.find(({ expr }) => expr === call)?.op;
  }

  groupsOf(expr: Aggregate | Call, gather: () => readonly Group[]): readonly Group[] {
    this.#groups.set(expr, gather());
    return [];
  }

  /** A candidate is a group of its own. */
  candidatesOf(expr: Aggregate, gather: () => SeriesList): SeriesList {
    const all = gather();
    const candidates = candidatesOf(this.#table, expr, all, this.#isInstant, this.#budget);
    all.release(this.#budget);
    for (const { values } of candidates) this.#budget.holdRow(values.length);
    const groups = candidates.map((series) => ({ ...newGroup(expr.op, 0, series), ...series }));
    this.#groups.set(expr, groups);
    return new SeriesList(all.steps);
  }

  /** The groups recorded for this expression or an equal one. Empty if it has no steps. */
  keptOf(expr: Aggregate | Call): readonly Group[] {
    const places = [expr, ...(this.#shared.get(expr) ?? [])];
    const place = places.find((one) => this.#groups.has(one));
    return (place && this.#groups.get(place)) ?? [];
  }
}

interface GivenPart {
  readonly op: GroupOp;
  readonly steps: number;
  readonly groups: readonly Group[];
}

/** Merges partial results. Time slices must be in time order. */
export class MergedGroups implements GroupSource {
  /** The candidates tie, so the choice needs the other series; or histograms conflict, and the annotation names a series. */
  needsWhole = false;
  readonly #context: TotalsContext;
  readonly #given = new Map<Expr, GivenPart>();
  readonly #isInstant: boolean;
  readonly #budget: QueryBudget;
  readonly #table: LabelTable;

  constructor(context: TotalsContext, results: readonly Uint8Array[]) {
    const { plan, budget, labels: table } = context;
    this.#context = context;
    const parts = queryParts(plan);
    const decoded = results.map((result) => decodePartialResult(table, result, parts));
    for (const [i, { expr, op, grid }] of parts.entries()) {
      this.#given.set(expr, {
        op,
        steps: grid.count,
        groups: decoded.flatMap((result) => result[i] ?? []),
      });
    }
    this.#isInstant = plan.isInstant;
    this.#budget = budget;
    this.#table = table;
  }

  opOf(call: Call): GroupOp | undefined {
    return this.#given.get(call)?.op;
  }

  groupsOf(expr: Aggregate | Call, gather: () => readonly Group[]): readonly Group[] {
    const given = this.#given.get(expr);
    // An aggregation of such aggregations.
    if (given === undefined) return gather();
    const groups = new Map<LabelSet, Group>();
    const { op } = given;
    const totals = new HistogramTotals(this.#context, expr, op === "avg");
    for (const part of given.groups) {
      let group = groups.get(part.labels);
      if (group === undefined) {
        this.#budget.holdLabelled(part.values.length);
        group = newGroup(op, part.values.length, part);
        groups.set(part.labels, group);
      }
      if (op === "last") group.histograms = overlaidHistograms(group, part);
      if (op === "last" || part.histograms === undefined) addToGroup(op, group, part);
      else {
        const floatSteps = totals.add(group, part, part);
        addToGroup(op, group, { ...part, present: floatSteps });
      }
    }
    totals.finish();
    this.needsWhole ||= totals.needsWhole;
    return [...groups.values()];
  }

  candidatesOf(expr: Aggregate, gather: () => SeriesList): SeriesList {
    const given = this.#given.get(expr);
    if (given === undefined) return gather();
    const candidates = SeriesList.of(given.steps, given.groups);
    for (const { values } of given.groups) this.#budget.holdRow(values.length);
    if (!isDecided(this.#table, expr, candidates, this.#isInstant, this.#budget))
      this.needsWhole = true;
    return candidates;
  }
}
