import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { runSeriesJob } from "../../src/querier/series-job.ts";
import {
  joinSeriesLists,
  readSeriesList,
  writeSeriesList,
} from "../../src/query-frontend/cache/series-list.ts";
import { encodeSeries, testSeries } from "../testkit/memory-queryable.ts";

/** Names and values that look like the text around them, and names that objects put first. */
const text = fc.oneof(
  fc.string({ unit: "binary", minLength: 1, maxLength: 4 }),
  fc.constantFrom("},{", '"},{"', "}", '"', "\\", ":", "7", "10", "__proto__", "\u{1f600}"),
);
const series = fc
  .dictionary(text, text, { maxKeys: 3, noNullPrototype: true })
  .map((labels) => testSeries(labels, 0, 1, [1]));
const allSeries = fc.uniqueArray(series, {
  selector: ({ labels }) => JSON.stringify(labels),
  maxLength: 8,
});

const answer = (all: readonly ReturnType<typeof testSeries>[]): Uint8Array =>
  runSeriesJob({ kind: "series", set: encodeSeries(all), limit: 0 });
const plain = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

test("lists that share series make the bytes of the whole", async () => {
  const places = fc.array(fc.integer({ min: 1, max: 7 }), { minLength: 8, maxLength: 8 });
  await fc.assert(
    fc.property(allSeries, places, (all, lists) => {
      // Bit by bit: in which of three lists a series is.
      const parts = [1, 2, 4].map((bit) => all.filter((_, i) => ((lists[i] as number) & bit) > 0));
      const texts = parts.map((part) => readSeriesList(answer(part)));
      assert.equal(plain(writeSeriesList(joinSeriesLists(texts))), plain(answer(all)));
    }),
  );
});
