import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import { decodeBucketIndex, encodeBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { blocksDigest } from "../../src/blocks/state-digests.ts";
import { downloadBlock } from "../../src/compactor/jobs/download-block.ts";
import { allSamples, onlyGateway } from "../../src/querier/sources/all-samples.ts";
import { parseBlockMeta } from "../../src/tsdb/block/block-meta-json.ts";
import { markDeleted, text, ulid } from "../blocks/bucket-fixture.ts";
import { putBlock } from "../testkit/bucket-block.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { seriesSet } from "../testkit/series-set.ts";
import { EVERYTHING, fixtures, type GatewayFixture, newGateway, UP } from "./gateway-fixture.ts";

const BLOCK = { tenant: "t", ulid: ulid(1) };
const META = `t/${BLOCK.ulid}/meta.json`;
const US = { externalLabels: { site: "us" } };

/** By a querier that has just refreshed its bucket index. */
async function query(fixture: GatewayFixture) {
  await fixture.indexes.reload("t");
  const queryable = allSamples(
    { ingesterRetentionMs: 3_600_000 },
    {
      ...fixture,
      registry: new Registry(),
      ingesters: new MemoryQueryable({}),
      ingesterRing: { view: { members: [], losses: [], lastLossMs: 0, minSuccess: 1 } },
      gatewaysFor: onlyGateway(fixture.gateway),
    },
  );
  return readSeriesSet(await queryable.select("t", { ...EVERYTHING, matchers: UP }));
}

async function relabel({ bucket, clock }: GatewayFixture, from: string, to: string) {
  await clock.advance(1000);
  const json = new TextDecoder().decode(await bucket.get(META, 9999));
  await bucket.put(META, text(json.replace(`"${from}"`, `"${to}"`)));
}

function restarted({ bucket, clock, files }: GatewayFixture): GatewayFixture {
  return newGateway({ bucket, clock, files });
}

for (const restarts of [false, true]) {
  const how = restarts ? "after a restart" : "in a running process";

  test(`an edited external label is served ${how}, and so is its reversal`, async () => {
    let fixture = newGateway();
    await putBlock(fixture.bucket, BLOCK, fixtures(1), US);
    for (const [from, to] of [
      ["us", "eu"],
      ["eu", "us"],
      ["us", "eu"],
    ] as const) {
      assert.match(Object.keys(await query(fixture)).join(), new RegExp(`site\\W+${from}`));
      await relabel(fixture, from, to);
      if (restarts) fixture = restarted(fixture);
    }
    assert.match(Object.keys(await query(fixture)).join(), /site\W+eu/);
  });

  test(`chunks that arrive after the first query are read ${how}`, async () => {
    const fixture = newGateway();
    const { bucket } = fixture;
    await putBlock(bucket, BLOCK, fixtures(1), { isPlain: true });
    const key = `t/${BLOCK.ulid}/chunks/000001`;
    const chunks = (await bucket.get(key, 1 << 20))!;
    await bucket.delete(key);
    await assert.rejects(query(fixture), { code: "store-consistency-check-failed" });
    await bucket.put(key, chunks);
    const found = await query(restarts ? restarted(fixture) : fixture);
    assert.deepEqual(found, readSeriesSet(seriesSet(fixtures(1))));
  });
}

test("no cache serves a block that was replaced under its ULID [slow]", async () => {
  const fixture = newGateway();
  await putBlock(fixture.bucket, BLOCK, fixtures(40));
  for (let round = 0; round < 3; round++) await query(fixture);
  const digest = async () => blocksDigest(await fixture.indexes.get("t"), EVERYTHING);
  const before = await digest();
  const other = fixtures(40, 290, 1000);
  await putBlock(fixture.bucket, BLOCK, other);
  const expected = readSeriesSet(seriesSet(other.filter((_, i) => i % 2 === 0)));
  assert.deepEqual(await query(fixture), expected);
  assert.notEqual(await digest(), before);
});

test("a header is fetched once for a change, and not for a mark, a new time or an old index", async () => {
  const fixture = newGateway();
  const { bucket, clock, gateway, calls } = fixture;
  await putBlock(bucket, BLOCK, fixtures(1), US);
  const versionNow = async (): Promise<string> => {
    const { index } = await buildBucketIndex(bucket, "t", undefined, { nowMs: 0 });
    return (await decodeBucketIndex(await encodeBucketIndex(index), "")).blocks[0]!.version!;
  };
  const fetchesFor = async (...versions: (string | undefined)[]): Promise<number> => {
    calls.length = 0;
    const reads = versions.map(async (version) => {
      const blocks = { blocks: [BLOCK.ulid], versions: version ? { [BLOCK.ulid]: version } : {} };
      const { answer } = await gateway.select("t", { ...EVERYTHING, matchers: UP, ...blocks });
      assert.equal(answer.seriesCount, 1);
    });
    await Promise.all(reads);
    return calls.filter(({ key }) => key === META).length;
  };
  const first = await versionNow();
  assert.equal(await fetchesFor(undefined), 1);
  await markDeleted(bucket, "t", BLOCK.ulid, clock.nowMs());
  assert.equal(await versionNow(), first);
  await relabel(fixture, "us", "us");
  assert.equal(await fetchesFor(first, await versionNow()), 0);
  await relabel(fixture, "us", "eu");
  const second = await versionNow();
  assert.equal(await fetchesFor(undefined, second, second, undefined), 1);
  assert.equal(await fetchesFor(first, second, first), 1);
  assert.equal(await fetchesFor(first, second), 0);
});

test("a job does not go on with a block that was relabelled since its plan", async (t) => {
  const fixture = newGateway();
  const { bucket, files } = fixture;
  await putBlock(bucket, BLOCK, fixtures(1), US);
  const meta = parseBlockMeta((await bucket.get(META, 9999))!, META);
  const download = { tenant: "t", meta, directory: "job" };
  await downloadBlock(bucket, files, download, t.signal);
  await relabel(fixture, "us", "eu");
  await assert.rejects(downloadBlock(bucket, files, download, t.signal), {
    message: /external labels have changed/,
  });
});
