/**
 * OTLP has no stale markers, so a resource that changes an attribute has two `target_info` series for the length of the lookback. Where
 * Prometheus fails a join for that, this takes the newer one, as `info()` does (docs/internals/decisions/0033-otlp-identity.md).
 */
import { type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Grid } from "../plan/grid.ts";
import { type Expr, unwrapParens } from "../syntax/ast.ts";
import type { EvalContext } from "./eval-context.ts";
import type { LabelSet } from "./label-table.ts";
import { SeriesList } from "./series-list.ts";

/** These resource attributes describe a target. Two values of any other label, such as `cluster`, may mean two targets. */
const DESCRIBES = /^(cloud|container|deployment|faas|host|k8s|os|process|service|telemetry)[._]/;
/** Targets of one name may run in several of these. */
const SURROUNDINGS = /^(k8s[._](cluster|namespace)|deployment[._]environment)/;
/** More descriptions of one target stay as they are, since each is compared with all others. */
const VERSIONS_MAX = 256;

/** `ones` has the series of `expr`, which is the side of a join that must have no duplicates. */
export function dropOutdatedTargets(
  context: EvalContext,
  expr: Expr,
  matching: { readonly labels: readonly string[]; readonly on: boolean },
  grid: Grid,
  ones: SeriesList,
): void {
  const selector = unwrapParens(expr);
  const table = context.labels;
  const isTargetInfo =
    selector.kind === "vector-selector" &&
    selector.matchers.some(
      ({ name, type, value }) => name === METRIC_NAME && type === "=" && value === "target_info",
    );
  if (!isTargetInfo) return;
  const target = table.signature(["instance", "job"], true);
  // Series that the join tells apart are no duplicates, and each may have a partner.
  const partner = table.signature(matching.labels, matching.on);
  const keyOf = (labels: LabelSet): string => `${target(labels)} ${partner(labels)}`;
  const changed = Map.groupBy(ones.labels.keys(), (index) => keyOf(ones.labels[index]!))
    .values()
    .filter(({ length }) => length > 1 && length <= VERSIONS_MAX)
    .toArray();
  if (changed.length === 0) return;
  const wanted = new Set(changed.flat().map((index) => ones.labels[index]!));
  const times = new SeriesList(grid.count);
  const places = new Map<LabelSet, number>();
  context.sampleTimes(selector, grid, (series) => {
    if (!wanted.has(series.labels)) return;
    context.budget.holdSeries(series);
    places.set(series.labels, times.push(series));
  });
  for (const indexes of changed) {
    const versions = indexes.flatMap((index) => {
      const place = places.get(ones.labels[index]!);
      return place === undefined
        ? []
        : { index, place, labels: table.toLabels(ones.labels[index]!) };
    });
    for (const older of versions) {
      const { present } = ones.pageOf(older.index);
      const at = ones.offsetOf(older.index);
      for (const { place, labels } of versions) {
        context.budget.checkStop();
        if (place === older.place || !isSameTarget(older.labels, labels)) continue;
        for (let s = 0; s < grid.count; s++) {
          if (times.isPresent(place, s) && times.valueAt(place, s) > times.valueAt(older.place, s))
            present[at + s] = 0;
        }
      }
    }
  }
  times.release(context.budget);
}

/** A label may come or go, but only one that describes the target may change its value. */
function isSameTarget(left: Labels, right: Labels): boolean {
  const values = new Map(left.map(({ name, value }) => [name, value]));
  return right.every(
    ({ name, value }) =>
      (values.get(name) ?? value) === value || (DESCRIBES.test(name) && !SURROUNDINGS.test(name)),
  );
}
