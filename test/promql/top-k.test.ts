import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { NO_LABELS } from "../../src/promql/engine/label-table.ts";
import type { Series } from "../../src/promql/engine/series.ts";
import { SeriesList } from "../../src/promql/engine/series-list.ts";
import { bestK, isClear, isClearInOrder } from "../../src/promql/engine/top-k.ts";

function seriesOf(value: number): Series {
  const [values, present] = [Float64Array.of(value), Uint8Array.of(1)];
  return { labels: NO_LABELS, dropName: false, values, present };
}

test("without ties the best are the same in any order of the series", async () => {
  const values = fc.array(
    fc.oneof(fc.double(), fc.integer({ min: -4, max: 4 }), fc.constantFrom(0, -0, NaN)),
    { minLength: 5, maxLength: 40 },
  );
  const shuffled = values.chain((all) =>
    fc.tuple(
      fc.constant(all),
      fc.shuffledSubarray(
        all.map((_, i) => i),
        { minLength: all.length },
      ),
    ),
  );
  const seen = { inOrder: 0, clear: 0, tied: 0 };
  await fc.assert(
    fc.property(
      shuffled,
      fc.integer({ min: 1, max: 20 }),
      fc.constantFrom<1 | -1>(1, -1),
      ([all, order], k, sign) => {
        const list = SeriesList.of(1, all.map(seriesOf));
        const group = Int32Array.from(all.keys());
        const inOrder = isClearInOrder(list, group, 0, k, sign);
        const clear = isClear(list, group, 0, k, sign);
        seen[inOrder ? "inOrder" : clear ? "clear" : "tied"]++;
        const other = Int32Array.from(order);
        const [best, again] = [group, other].map((one) => bestK(list, one, 0, k, sign)) as [
          number[],
          number[],
        ];
        assert.equal(again.length, best.length);
        if (clear) assert.ok(again.every((series) => best.includes(series)));
        if (inOrder) assert.ok(clear && again.every((series, i) => series === best[i]));
      },
    ),
    { numRuns: 1000 },
  );
  assert.ok(Math.min(...Object.values(seen)) > 50, JSON.stringify(seen));
});
