/** A result is cached only if the querier computed it from the state that the frontend has. */
import assert from "node:assert/strict";
import test from "node:test";
import type { BucketIndex } from "../../src/blocks/bucket-index.ts";
import { DeletedIntervals } from "../../src/blocks/deletions/deleted-intervals.ts";
import type { KnownDeletions } from "../../src/blocks/deletions/known-deletions.ts";
import { WithoutDeleted } from "../../src/blocks/deletions/without-deleted.ts";
import { blocksStateDigest, deletionsStateDigest } from "../../src/blocks/state-digests.ts";
import type { QueryService } from "../../src/query/service.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { QUERIER_CALLS } from "../../src/rpc/calls/querier.ts";
import { STORE_GATEWAY_CALLS } from "../../src/rpc/calls/store-gateway.ts";
import { UNKNOWN_STATE } from "../../src/storage/queryable.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { DAY_MS, HOUR_MS } from "../compactor/fixture.ts";
import { indexed } from "../querier/blocks/fixture.ts";
import { decoded, signal as NEVER, sentResponse } from "../rpc/codecs.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ask, frontendFixture } from "./frontend-fixture.ts";

const EMPTY: BucketIndex = { blocks: [], deletionMarks: [], updatedAtMs: 0 };
const FIRST_DAY: BucketIndex = { ...EMPTY, blocks: [indexed(ulid(1), 0, 12 * HOUR_MS)] };

test("only splits with the frontend's views are cached [slow]", async (t) => {
  const cases: [string, BucketIndex, BucketIndex, string[], number][] = [
    ["the same", FIRST_DAY, FIRST_DAY, [deletionsStateDigest("t", "")], 48],
    ["a block that only the querier has", EMPTY, FIRST_DAY, [], 24],
    ["a block that only the frontend has", FIRST_DAY, EMPTY, [], 24],
    ["other deletions", EMPTY, EMPTY, [deletionsStateDigest("t", "1")], 0],
    ["an earlier release", EMPTY, EMPTY, [UNKNOWN_STATE], 0],
  ];
  for (const [name, ofFrontend, ofQuerier, views, cachedSteps] of cases) {
    const clock = new TestClock(10 * DAY_MS);
    await using fixture = frontendFixture(new MemoryIngester(), { clock, splitIntervalMs: DAY_MS });
    fixture.bucket.index = ofFrontend;
    const query = fixture.querier.query.bind(fixture.querier);
    const reporting: QueryService["query"] = (tenant, request, signal, stats) => {
      const range = { minTimeMs: request.startMs, maxTimeMs: request.endMs };
      for (const view of [blocksStateDigest(tenant, ofQuerier, range), ...views])
        stats?.views.add(view);
      return query(tenant, request, signal, stats);
    };
    t.mock.method(fixture.querier, "query", reporting);
    const question = { query: "m", startMs: 0, endMs: 47 * HOUR_MS, stepMs: HOUR_MS };
    // The first run joins both days, and the second no longer if that kept them out of the cache.
    for (let run = 0; run < 2; run++) {
      await ask(fixture.frontend, question);
      await fixture.results.written();
    }
    const stats = newQueryStats();
    await ask(fixture.frontend, question, stats);
    assert.equal(stats.cachedSteps, cachedSteps, name);
  }
});

test("views cross the network", () => {
  const { query, series } = QUERIER_CALLS;
  const result = { body: new Uint8Array(), warnings: [], infos: [], truncated: false };
  for (const views of [[], ["t -"]]) {
    const [sent, received] = [{ ...newQueryStats(), views: new Set(views) }, newQueryStats()];
    const response = sentResponse(query, result, ["t", {} as never, NEVER, sent]);
    decoded(query, response, ["t", {} as never, NEVER, received]);
    assert.deepEqual([...received.views], views);
    assert.deepEqual(decoded(series, sentResponse(series, { ...result, views })).views, views);
  }
  const cost = { requests: 0, bytes: 0 };
  const read = { blocks: [], failures: [], cost, tombstones: { [ulid(1)]: "tombstones-1-20" } };
  const { labelNames } = STORE_GATEWAY_CALLS;
  const names = { ...read, answer: [] };
  assert.deepEqual(decoded(labelNames, sentResponse(labelNames, names)), names);
});

test("a querier reports the series deletions that it has applied", async () => {
  const deletions = { of: async () => ({ cuts: new DeletedIntervals([]), version: "1" }) };
  const source = new WithoutDeleted(new MemoryIngester(), deletions as unknown as KnownDeletions);
  const views: string[] = [];
  const request = { minTimeMs: 0, maxTimeMs: 1, reportDigest: (view: string) => views.push(view) };
  const limits = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
  await source.select("t", { ...request, matchers: [], limits });
  await source.series("t", { ...request, matcherSets: [], seriesMax: 0 });
  assert.deepEqual(views, [deletionsStateDigest("t", "1"), deletionsStateDigest("t", "1")]);
});
