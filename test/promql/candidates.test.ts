/** What topk chooses from the candidates of all shards is what it chooses from all series, wherever that is said to be decided. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { QueryBudget } from "../../src/promql/engine/budget.ts";
import { byLabels, labelOrder } from "../../src/promql/engine/label-order.ts";
import { LabelTable } from "../../src/promql/engine/label-table.ts";
import type { Series } from "../../src/promql/engine/series.ts";
import { SeriesList } from "../../src/promql/engine/series-list.ts";
import { bestK } from "../../src/promql/engine/top-k.ts";
import { candidatesOf, isDecided } from "../../src/promql/partial/candidates.ts";
import type { Aggregate } from "../../src/promql/syntax/ast.ts";
import { parseExpr } from "../../src/promql/syntax/parser.ts";

const SHARDS = 4;

/** Few different values, so that there are ties. */
const value = fc.oneof(fc.integer({ min: 0, max: 9 }), fc.constantFrom(NaN, -0, Infinity, 2.5));
const placed = fc.record({ value, shard: fc.nat(SHARDS - 1) });

const table = new LabelTable();

function seriesOf(one: number, i: number): Series {
  const labels = table.of([{ name: "i", value: String(i) }]);
  return { labels, dropName: false, values: Float64Array.of(one), present: Uint8Array.of(1) };
}

test("candidates of shards", async () => {
  const seen = { decided: 0, tied: 0 };
  await fc.assert(
    fc.property(
      fc.array(placed, { minLength: 1, maxLength: 30 }),
      fc.integer({ min: 1, max: 6 }),
      fc.constantFrom("topk", "bottomk"),
      fc.boolean(),
      (all, k, op, isInstant) => {
        const options = { experimentalFunctions: [] };
        const expr = parseExpr(`${op}(${k}, m)`, options) as Aggregate;
        const budget = new QueryBudget({ samplesMax: 0 }, 0);
        const series = all.map((one, i) => seriesOf(one.value, i));
        const shards = Array.from({ length: SHARDS }, (_, shard) =>
          series.filter((__, i) => all[i]?.shard === shard),
        );
        const candidates = shards.flatMap((shard) =>
          candidatesOf(table, expr, SeriesList.of(1, shard), isInstant, budget),
        );
        const isKnown = isDecided(table, expr, SeriesList.of(1, candidates), isInstant, budget);
        seen[isKnown ? "decided" : "tied"]++;
        if (!isKnown) return;
        const [expected, found] = [series, candidates].map((from) => {
          const list = SeriesList.of(1, from);
          const order = labelOrder(table, list.labels);
          const best = bestK(list, order, 0, k, op === "topk" ? 1 : -1).map((i) => from[i]!);
          return (isInstant ? best : byLabels(table, best)).map(({ labels }) => labels);
        });
        assert.deepEqual(found, expected);
      },
    ),
    { numRuns: 3000 },
  );
  assert.ok(seen.decided > 500 && seen.tied > 500, JSON.stringify(seen));
});
