/** Rows that share pages stay apart, with few and many steps, over several pages. */
import assert from "node:assert/strict";
import test from "node:test";
import { must } from "../../src/base/assert.ts";
import { finishGroup, foldOf, newGroup } from "../../src/promql/engine/group.ts";
import { GroupList } from "../../src/promql/engine/group-list.ts";
import { labelOrder } from "../../src/promql/engine/label-order.ts";
import { LabelTable } from "../../src/promql/engine/label-table.ts";
import { copySeries, type Emit, type Series } from "../../src/promql/engine/series.ts";
import { SeriesList } from "../../src/promql/engine/series-list.ts";

const table = new LabelTable();

/** In the order of their labels. */
function seriesOf(count: number, steps: number, salt = 0): Series[] {
  return Array.from({ length: count }, (_, i) => ({
    labels: table.of([{ name: "i", value: String(i).padStart(6, "0") }]),
    dropName: i % 3 === 0,
    values: Float64Array.from({ length: steps }, (__, s) => i + s / 7 + salt),
    present: Uint8Array.from({ length: steps }, (__, s) => Number((i + s + salt) % 4 > 0)),
    histograms: undefined,
  }));
}

/** The receiver overwrites what it gets, as operators may. */
function received(send: (emit: Emit) => void): Series[] {
  const all: Series[] = [];
  send((series) => {
    all.push(copySeries(series));
    series.values.fill(-1);
    series.present.fill(0);
  });
  return all;
}

test("a list of series gives back what was pushed [slow]", () => {
  for (const steps of [1, 3, 33, 1000, 9000]) {
    const all = seriesOf(Math.ceil(17_000 / steps) + 1, steps);
    const list = SeriesList.of(steps, all);
    assert.deepEqual(
      received((emit) => list.emitTo(emit)),
      all,
    );
    assert.deepEqual(
      received((emit) => list.drainTo(emit)),
      all,
    );
  }
});

test("groups in pages come to what groups of their own do", () => {
  for (const op of ["sum", "avg", "min", "max", "count", "group", "stddev"] as const) {
    for (const steps of [1, 55, 255, 256, 1500]) {
      const fold = must(foldOf(op), "it has a fold");
      const count = Math.ceil(1100 / steps) + 1;
      const rounds = [0, 1, 2].map((salt) => seriesOf(count, steps, salt));
      const groups = rounds[0]!.map((series) => newGroup(op, steps, series));
      const list = new GroupList(op, steps);
      for (const { labels, dropName } of groups) list.add(labels, dropName);
      for (const round of rounds) {
        for (const [i, { values, present }] of round.entries()) {
          fold(groups[i]!, 0, values, present);
          fold(list.pageOf(i), list.offsetOf(i), values, present);
        }
      }
      for (const group of groups) finishGroup(op, group);
      assert.deepEqual(
        received((emit) => list.finishTo(labelOrder(table, list.labels), emit)),
        groups.map(copySeries),
      );
    }
  }
});
