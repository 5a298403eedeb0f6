import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { compareLabels, type Labels } from "../../src/model/labels.ts";
import { runSeriesJob } from "../../src/querier/series-job.ts";
import { encodeSeries } from "../testkit/memory-queryable.ts";

function jsonOf(sets: readonly Labels[], limit = 0): string {
  const set = encodeSeries(sets.map((labels) => ({ labels, chunks: [] })));
  return new TextDecoder().decode(runSeriesJob({ kind: "series", set, limit }));
}

const anyText = fc.oneof(
  fc.string({ unit: "grapheme", maxLength: 3 }),
  fc.constantFrom("\uffff", "\u{1f4a5}", '"', "1"),
);
/** Neighbours then share runs of symbols, short and long. */
const commonText = fc.constantFrom("a", "b", "long".repeat(10));
const labelSetsOf = (text: fc.Arbitrary<string>) =>
  fc.uniqueArray(
    fc
      .uniqueArray(fc.record({ name: text, value: text }), { selector: ({ name }) => name })
      .map((labels) => labels.sort((left, right) => compareLabels([left], [right]))),
    { selector: (labels) => JSON.stringify(labels), maxLength: 20 },
  );
const labelSets = fc.oneof(labelSetsOf(anyText), labelSetsOf(commonText));

test("label sets as a plain sort and JSON.stringify write them", async () => {
  await fc.assert(
    fc.property(labelSets, fc.nat(5), (sets, limit) => {
      const sorted = sets.toSorted(compareLabels);
      const wanted = limit === 0 ? sorted : sorted.slice(0, limit);
      const objects = wanted.map((labels) =>
        labels.map(({ name, value }) => `${JSON.stringify(name)}:${JSON.stringify(value)}`).join(),
      );
      assert.equal(jsonOf(sets, limit), `[${objects.map((members) => `{${members}}`).join()}]`);
    }),
  );
});

test("more series than fit in one text [slow]", () => {
  const sets = Array.from({ length: 25_000 }, (_, i) => [{ name: "n", value: `${i + 100_000}` }]);
  const expected = sets.map(([label]) => ({ n: label?.value }));
  assert.deepEqual(JSON.parse(jsonOf(sets)), expected);
});
