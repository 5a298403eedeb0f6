import assert from "node:assert/strict";
import { test } from "node:test";
import { mergedQueryable } from "../../src/querier/sources/merged-queryable.ts";
import { emptySeriesSet } from "../../src/storage/encoded-series.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";

const REQUEST = {
  matchers: [],
  minTimeMs: 0,
  maxTimeMs: 1,
  limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
};

test("what one source warns of is said of the whole, once", async () => {
  const warning = (text: string): Queryable => {
    const source = new MemoryQueryable({});
    source.select = async () => ({ ...emptySeriesSet(), warnings: [text] });
    return source;
  };
  const quiet = new MemoryQueryable({});
  const set = await mergedQueryable([warning("a"), quiet, warning("b"), warning("a")]).select(
    "t",
    REQUEST,
  );
  assert.deepEqual(set.warnings, ["a", "b"]);
  assert.equal((await mergedQueryable([quiet, quiet]).select("t", REQUEST)).warnings, undefined);
});
