/** Which series an aggregation or a join puts together. */

import type { Aggregate } from "../syntax/ast.ts";
import { IdIndex } from "./hash-index.ts";
import type { LabelMapper, LabelTable } from "./label-table.ts";
import type { SeriesList } from "./series-list.ts";

export function groupKeys(table: LabelTable, expr: Aggregate): LabelMapper {
  return table.signature(expr.grouping, !expr.without);
}

export function groupLabels(table: LabelTable, expr: Aggregate): LabelMapper {
  return expr.without ? groupKeys(table, expr) : table.keeping(expr.grouping);
}

/** The indexes of each group's series. Groups and their series follow `order`, or else that of the list. */
export function grouped(
  table: LabelTable,
  expr: Aggregate,
  { labels }: SeriesList,
  order?: Int32Array,
): Int32Array[] {
  const keyOf = groupKeys(table, expr);
  const index = new IdIndex();
  const groupOf = new Int32Array(labels.length);
  for (let i = 0; i < labels.length; i++) groupOf[i] = index.add(keyOf(labels[order?.[i] ?? i]!));
  const groups = new Members(groupOf, index.size);
  const { members } = groups;
  if (order !== undefined)
    for (let i = 0; i < members.length; i++) members[i] = order[members[i]!]!;
  return Array.from({ length: index.size }, (_, group) => groups.of(group));
}

/** The members of numbered groups, each group's in ascending order. */
export class Members {
  /** Group g has members[starts[g] .. starts[g + 1]]. */
  readonly starts: Int32Array;
  readonly members: Int32Array;

  /** `groupOf`: the group of each member, or -1 for none. */
  constructor(groupOf: Int32Array, groupCount: number) {
    const ends = new Int32Array(groupCount + 2);
    for (let i = 0; i < groupOf.length; i++) if (groupOf[i]! >= 0) ends[groupOf[i]! + 2]!++;
    for (let group = 2; group < ends.length; group++) ends[group]! += ends[group - 1]!;
    this.members = new Int32Array(ends[groupCount + 1]!);
    for (let i = 0; i < groupOf.length; i++) {
      if (groupOf[i]! >= 0) this.members[ends[groupOf[i]! + 1]!++] = i;
    }
    this.starts = ends;
  }

  sizeOf(group: number): number {
    return this.starts[group + 1]! - this.starts[group]!;
  }

  of(group: number): Int32Array {
    return this.members.subarray(this.starts[group], this.starts[group + 1]);
  }
}
