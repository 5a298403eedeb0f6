/** A lossless copy with a damaged chunk, through store-gateway and querier. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { BucketIndex } from "../../src/blocks/bucket-index.ts";
import { crc32c } from "../../src/kernel/host/crc32c.ts";
import { allSamples, onlyGateway } from "../../src/querier/sources/all-samples.ts";
import { newQueryStats } from "../../src/query/stats.ts";
import { CHUNK_ENCODING } from "../../src/storage/encoded-series.ts";
import { isLossless } from "../../src/tsdb/block/lossless.ts";
import { SectionReader } from "../../src/tsdb/block/section-reader.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "../compactor/fixture.ts";
import { ask, frontendFixture } from "../query-frontend/frontend-fixture.ts";
import { newGateway } from "../store-gateway/gateway-fixture.ts";
import { encodedSeries } from "../testkit/encoded-series.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";

const DAYS = 3;
const QUESTION = {
  query: "sum_over_time(m[1h])",
  ...{ startMs: START_MS + HOUR_MS, endMs: START_MS + DAYS * DAY_MS, stepMs: HOUR_MS },
};

const tenant = new TestTenant();
tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
for (let day = 0; day < DAYS; day++) {
  const times = Float64Array.from({ length: 1440 }, (_, i) => START_MS + day * DAY_MS + i * 60_000);
  const series = encodedSeries({ __name__: "m" }, { times, values: times.map((_, i) => i * i) });
  await tenant.upload([series], { fromMs: day * DAY_MS, toMs: (day + 1) * DAY_MS });
}
await tenant.compactUntil(DAYS);
const { bucket, clock } = tenant;

/** With a store-gateway that has cached nothing. */
function opened(hasRaw: boolean | "hidden") {
  const store = newGateway({ bucket, clock });
  const index = async (): Promise<BucketIndex> => {
    const whole = await store.indexes.get(TENANT);
    const blocks = whole.blocks.filter(({ resolutionMs }) => hasRaw === true || resolutionMs > 0);
    const raw = whole.blocks.filter(({ resolutionMs }) => resolutionMs === 0);
    return { ...whole, blocks, ...(hasRaw === "hidden" && { hiddenBlocks: raw }) };
  };
  const samples = allSamples(
    { ingesterRetentionMs: HOUR_MS },
    {
      ...store,
      ingesters: new MemoryQueryable({}),
      ingesterRing: { view: { members: [], losses: [], lastLossMs: 0, minSuccess: 1 } },
      indexes: { get: index, getSoon: index, reload: index },
      gatewaysFor: onlyGateway(store.gateway),
    },
  );
  const source = Object.assign(new MemoryIngester(), { select: samples.select.bind(samples) });
  return frontendFixture(source, { clock, splitIntervalMs: DAY_MS });
}

const copy = (await tenant.blocks()).find(isLossless)?.ulid ?? assert.fail("no copy");
const key = (await tenant.keys()).find((one) => one.endsWith(`${copy}/chunks/000001`)) ?? "";
const intact = (await bucket.get(key, 2 ** 20)) ?? assert.fail("no chunks");

/** Overwrites the second half of the first chunk. */
function damaged(hasValidChecksum: boolean): Uint8Array {
  const bytes = intact.slice();
  const reader = new SectionReader(bytes, key, 0);
  reader.at = 8;
  const length = reader.uvarint();
  const [begin, end] = [reader.at, reader.at + 1 + length];
  assert.equal(bytes[begin], CHUNK_ENCODING.packed);
  bytes.fill(0xff, begin + (length >> 1), end);
  if (hasValidChecksum)
    new DataView(bytes.buffer).setUint32(end, crc32c(bytes.subarray(begin, end)));
  return bytes;
}

for (const [what, hasValidChecksum, reason] of [
  ["a wrong checksum", false, "checksum"],
  ["a chunk that cannot be decoded", true, "malformed chunk"],
] as const) {
  test(`${what} in a lossless copy: raw blocks are read, or the error names the copy [slow]`, async () => {
    await bucket.put(key, intact);
    await using before = opened(true);
    const stats = newQueryStats();
    const expected = await ask(before.querier, QUESTION, stats);
    assert.ok(expected.answer?.json.includes("values") && stats.blocks.has(copy));
    await bucket.put(key, damaged(hasValidChecksum));

    await using withRaw = opened(true);
    assert.deepEqual(await ask(withRaw.querier, QUESTION), expected);
    assert.deepEqual(await ask(withRaw.frontend, QUESTION), expected);

    await using awaitingDeletion = opened("hidden");
    assert.deepEqual(await ask(awaitingDeletion.querier, QUESTION), expected);

    await using expired = opened(false);
    const named = new RegExp(`block ${copy} \\(.*${reason}`);
    const request = { ...QUESTION, lookbackMs: undefined, timeoutMs: undefined, limit: 0 };
    await assert.rejects(expired.querier.query(TENANT, request, new AbortController().signal), {
      code: "store-consistency-check-failed",
      message: named,
    });
    const { answer } = await ask(expired.querier, { ...QUESTION, partialResponse: true });
    assert.match(answer?.warnings.join() ?? "", named);
  });
}
