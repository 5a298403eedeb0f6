/**
 * topk and bottomk in shards of the series. The best k of all are among the best k of each shard. One more of each tells whether there is a
 * tie: which of equal series is chosen depends on all the others (top-k.ts), and the query has to stay whole.
 */

import { must } from "../../base/assert.ts";
import type { QueryBudget } from "../engine/budget.ts";
import { grouped } from "../engine/grouping.ts";
import type { LabelTable } from "../engine/label-table.ts";
import { copySeries, type Series } from "../engine/series.ts";
import type { SeriesList } from "../engine/series-list.ts";
import { bestK, ChosenSeries, isClear, isClearInOrder } from "../engine/top-k.ts";
import type { Aggregate } from "../syntax/ast.ts";

/** More series are not worth a shard. */
const CANDIDATES_MAX = 1000;

/** Of topk and bottomk with a number that is known before; undefined: of others. */
export function candidateCount({ op, param }: Aggregate): number | undefined {
  if ((op !== "topk" && op !== "bottomk") || param?.kind !== "number") return undefined;
  const count = Math.trunc(param.value);
  return count >= 1 && count <= CANDIDATES_MAX ? count : undefined;
}

/** Those of a shard that may be chosen of all, present where they are. */
export function candidatesOf(
  table: LabelTable,
  expr: Aggregate,
  shard: SeriesList,
  isInstant: boolean,
  budget: QueryBudget,
): Series[] {
  const [count, sign] = choiceOf(expr);
  const chosen = new ChosenSeries(shard);
  for (const group of grouped(table, expr, shard)) {
    // An instant query answers groups in the order of their first series, chosen or not.
    if (isInstant) chosen.stepsOf(firstOf(table, shard, group));
    for (let s = 0; s < shard.steps; s++) {
      budget.checkStop();
      for (const series of bestK(shard, group, s, count + 1, sign)) chosen.stepsOf(series)[s] = 1;
    }
  }
  const candidates: Series[] = [];
  chosen.emitTo((series) => candidates.push(copySeries(series)));
  return candidates;
}

/** By labels. */
function firstOf(table: LabelTable, { labels }: SeriesList, group: Int32Array): number {
  return group.reduce((first, one) =>
    table.compare(labels[one]!, labels[first]!) < 0 ? one : first,
  );
}

/** Whether the candidates of all shards come to what all series would. */
export function isDecided(
  table: LabelTable,
  expr: Aggregate,
  candidates: SeriesList,
  isInstant: boolean,
  budget: QueryBudget,
): boolean {
  const [count, sign] = choiceOf(expr);
  const isSure = isInstant ? isClearInOrder : isClear;
  for (const group of grouped(table, expr, candidates)) {
    for (let s = 0; s < candidates.steps; s++) {
      budget.checkStop();
      if (!isSure(candidates, group, s, count, sign)) return false;
    }
  }
  return true;
}

function choiceOf(expr: Aggregate): [count: number, sign: 1 | -1] {
  return [must(candidateCount(expr), "it may have shards"), expr.op === "topk" ? 1 : -1];
}
