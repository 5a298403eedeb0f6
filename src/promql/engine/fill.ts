/** `fill`, `fill_left` and `fill_right`: missing operands become series, which the join then matches like any other. */
import type { VectorMatching } from "../syntax/ast.ts";
import type { EvalContext } from "./eval-context.ts";
import { Members } from "./grouping.ts";
import { IdIndex } from "./hash-index.ts";
import { newRow } from "./rows.ts";
import type { SeriesList } from "./series-list.ts";

/** Adds to each side with a fill value one series per match group, present at the steps where only the other side has any. */
export function fillMissing(
  { budget, labels: table }: EvalContext,
  { fill, card, on, labels: names }: VectorMatching,
  left: SeriesList,
  right: SeriesList,
): void {
  if (fill === undefined) return;
  const signature = table.signature(names, on);
  const matchedLabels = on ? table.keeping(names) : signature;
  const index = new IdIndex();
  const groupsOf = (list: SeriesList): Int32Array =>
    Int32Array.from(list.labels, (labels) => index.add(signature(labels)));
  const [leftGroups, rightGroups] = [groupsOf(left), groupsOf(right)];
  const lefts = { list: left, groups: new Members(leftGroups, index.size) };
  const rights = { list: right, groups: new Members(rightGroups, index.size) };
  const row = newRow(left.steps);

  const fillSide = (own: Side, other: Side, value: number | undefined): void => {
    if (value === undefined) return;
    row.values.fill(value);
    for (let group = 0; group < index.size; group++) {
      budget.checkStop();
      const partner = other.groups.of(group)[0];
      if (partner === undefined) continue;
      row.present.fill(0);
      markSteps(other, group, row.present, 1);
      markSteps(own, group, row.present, 0);
      if (!row.present.includes(1)) continue;
      const labels = matchedLabels(other.list.labels[partner]!);
      const series = { labels, dropName: false, ...row };
      budget.holdSeries(series);
      own.list.push(series);
    }
  };
  // Prometheus swaps the operands of `group_right`, but not their fill values.
  const isSwapped = card === "one-to-many";
  fillSide(rights, lefts, isSwapped ? fill.left : fill.right);
  fillSide(lefts, rights, isSwapped ? fill.right : fill.left);
}

interface Side {
  readonly list: SeriesList;
  /** Of the series that the operand itself has. */
  readonly groups: Members;
}

/** Writes `mark` at the steps where the group has a series. */
function markSteps({ list, groups }: Side, group: number, steps: Uint8Array, mark: 0 | 1): void {
  for (const member of groups.of(group)) {
    const { present } = list.pageOf(member);
    const at = list.offsetOf(member);
    for (let s = 0; s < steps.length; s++) if (present[at + s] === 1) steps[s] = mark;
  }
}
