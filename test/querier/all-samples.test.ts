/** What the composition root makes of ingesters, store-gateways and the bucket. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { BlockOwners } from "../../src/blocks/block-owners.ts";
import type { BucketIndex } from "../../src/blocks/bucket-index.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import {
  type AllSamplesDependencies,
  allSamples,
  gatewaysOfRing,
  heldBySingleProcess,
  onlyGateway,
} from "../../src/querier/sources/all-samples.ts";
import { type Dropped, droppedBy } from "../../src/replication/dropped.ts";
import { REPLICA_RULES } from "../../src/replication/rules.ts";
import { withState } from "../../src/replication/state.ts";
import { Ring } from "../../src/ring/ring.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { grow, ids, instance } from "../ring/fixture.ts";
import { newGateway } from "../store-gateway/gateway-fixture.ts";
import { putBlock } from "../testkit/bucket-block.ts";
import { MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { columnsOf } from "../testkit/xor.ts";
import { indexed } from "./blocks/fixture.ts";
import { LABELS_ALL, SELECT_ALL } from "./ring-fixture.ts";

const HOUR_MS = 3_600_000;
const NONE_DROPPED = { dropped_until: "0" };
const LIMITS = { forTenant: () => defaultConfig().limits, version: 1 };

const up = (fromMs: number, toMs: number): [number, number][] =>
  Array.from({ length: (toMs - fromMs) / 60_000 }, (_, i) => [fromMs + i * 60_000, 1]);

const stamped = (index: BucketIndex): BucketIndex => ({
  ...index,
  blocks: index.blocks.map((block) => ({ ...block, source: "receive", isIngested: true })),
});

test("a bucket that nobody has indexed, and what ingesters have of the last hours, are one [slow]", async () => {
  const { gateway, indexes, bucket, clock, registry } = newGateway();
  const nowMs = clock.nowMs();
  const startMs = nowMs - 48 * HOUR_MS;
  const block = { tenant: "t", ulid: ulid(1) };
  const labels = { __name__: "up" };
  const old = up(startMs, startMs + 2 * HOUR_MS);
  const times = { minTimeMs: startMs, maxTimeMs: startMs + 2 * HOUR_MS, isPlain: true };
  await putBlock(bucket, block, [{ labels, chunks: cutChunks(columnsOf(old)) }], times);
  const recent = up(nowMs - HOUR_MS, nowMs);
  const values = recent.map(() => 1);
  const holder = instance("i", { registeredAtMs: startMs });
  const queryable = allSamples(
    { ingesterRetentionMs: 24 * HOUR_MS },
    {
      ingesters: new MemoryQueryable({ t: [testSeries(labels, nowMs - HOUR_MS, 60_000, values)] }),
      ingesterRing: {
        view: {
          members: [{ instance: holder, isAlive: true }],
          losses: [],
          lastLossMs: 0,
          minSuccess: 1,
        },
      },
      indexes,
      gatewaysFor: onlyGateway(gateway),
      clock,
      registry,
    },
  );
  const request = { ...SELECT_ALL, minTimeMs: startMs, maxTimeMs: nowMs };
  const read = async () => readSeriesSet(await queryable.select("t", request));
  assert.deepEqual(
    (await read())["__name__=up"]?.map(([timeMs]) => timeMs),
    [...old, ...recent].map(([timeMs]) => timeMs),
  );

  // A sidecar has uploaded what its Prometheus had an hour ago.
  const sidecar = { minTimeMs: nowMs - 3 * HOUR_MS, maxTimeMs: nowMs - HOUR_MS };
  const theirs = up(sidecar.minTimeMs, sidecar.maxTimeMs);
  const chunks = cutChunks(columnsOf(theirs));
  const externalLabels = { cluster: "eu" };
  const options = { ...sidecar, externalLabels };
  await putBlock(bucket, { tenant: "t", ulid: ulid(2) }, [{ labels, chunks }], options);
  await indexes.reload("t");
  assert.equal((await read())["__name__=up,cluster=eu"]?.length, theirs.length);
  const late = { ...request, minTimeMs: nowMs - 2 * HOUR_MS };
  const names = await queryable.labelNames("t", { ...LABELS_ALL, ...late });
  assert.deepEqual(names, ["__name__", "cluster"]);
});

for (const [name, hasDropped, heardMs] of [
  ["ingesters have dropped blocks", true, 0],
  ["the ring may have forgotten departures", false, 8 * HOUR_MS],
] as const) {
  test(`a querier whose clock is behind reads the bucket as far as ${name}`, async () => {
    const { gateway, indexes, bucket, clock, registry } = newGateway();
    const minTimeMs = clock.nowMs() - 10 * HOUR_MS;
    const times = { minTimeMs, maxTimeMs: minTimeMs + HOUR_MS };
    const dropped = up(times.minTimeMs, times.maxTimeMs);
    const series = [{ labels: { __name__: "up" }, chunks: cutChunks(columnsOf(dropped)) }];
    await putBlock(bucket, { tenant: "t", ulid: ulid(1) }, series, times);
    const metadata = withState({}, { dropped: droppedBy(hasDropped ? times.maxTimeMs : 0) });
    const holder = instance("i", { registeredAtMs: 0, metadata });
    const queryable = allSamples(
      { ingesterRetentionMs: 13 * HOUR_MS },
      {
        ingesters: new MemoryQueryable({}),
        ingesterRing: {
          view: {
            members: [{ instance: holder, isAlive: true }],
            losses: [],
            lastLossMs: 0,
            minSuccess: 1,
          },
          descriptor: new Map([["i", { ...holder, heartbeatMs: clock.nowMs() + heardMs }]]),
        },
        indexes: {
          get: async (tenant) => stamped(await indexes.get(tenant)),
          getSoon: async (tenant) => stamped(await indexes.get(tenant)),
          reload: async (tenant) => stamped(await indexes.reload(tenant)),
        },
        gatewaysFor: onlyGateway(gateway),
        clock,
        registry,
      },
    );
    const found = readSeriesSet(await queryable.select("t", { ...SELECT_ALL, ...times }));
    assert.equal(found["__name__=up"]?.length, dropped.length);
  });
}

for (const [name, options] of [
  ["the querier looks back for read-only ingesters", { ingesterRetentionMs: 13 * HOUR_MS }],
  [
    "the ring remembers departures",
    { ingesterRetentionMs: 48 * HOUR_MS, departuresKeptMs: 24 * HOUR_MS },
  ],
] as const) {
  test(`ingesters with a long retention are relied on only as far as ${name}`, async () => {
    const { gateway, indexes, bucket, clock, registry } = newGateway();
    const minTimeMs = clock.nowMs() - 30 * HOUR_MS;
    const times = { minTimeMs, maxTimeMs: minTimeMs + HOUR_MS };
    const shipped = up(times.minTimeMs, times.maxTimeMs);
    const series = [{ labels: { __name__: "up" }, chunks: cutChunks(columnsOf(shipped)) }];
    await putBlock(bucket, { tenant: "t", ulid: ulid(1) }, series, times);
    const metadata = { retention_seconds: String(48 * 3600), dropped_until: "0" };
    const holder = instance("i", { registeredAtMs: 0, heartbeatMs: clock.nowMs(), metadata });
    const queryable = allSamples(options, {
      ingesters: new MemoryQueryable({}),
      ingesterRing: {
        view: {
          members: [{ instance: holder, isAlive: true }],
          losses: [],
          lastLossMs: 0,
          minSuccess: 1,
        },
      },
      indexes: {
        get: async (tenant) => stamped(await indexes.get(tenant)),
        getSoon: async (tenant) => stamped(await indexes.get(tenant)),
        reload: async (tenant) => stamped(await indexes.reload(tenant)),
      },
      gatewaysFor: onlyGateway(gateway),
      clock,
      registry,
    });
    const found = readSeriesSet(await queryable.select("t", { ...SELECT_ALL, ...times }));
    assert.equal(found["__name__=up"]?.length, shipped.length);
  });
}

test("without a store-gateway, the time that ingesters retain is served, with a warning beyond the ring's memory", async () => {
  const { indexes, bucket, clock, registry } = newGateway();
  const labels = { __name__: "up" };
  const agoMs = (hours: number): number => clock.nowMs() - hours * HOUR_MS;
  for (const hours of [60, 30, 4]) {
    const times = { minTimeMs: agoMs(hours), maxTimeMs: agoMs(hours - 1) };
    const chunks = cutChunks(columnsOf(up(times.minTimeMs, times.maxTimeMs)));
    await putBlock(bucket, { tenant: "t", ulid: ulid(hours) }, [{ labels, chunks }], times);
  }
  const holder = instance("i", {
    registeredAtMs: 0,
    heartbeatMs: clock.nowMs(),
    metadata: NONE_DROPPED,
  });
  const descriptor = new Map([["i", holder]]);
  const queryable = allSamples(
    { ingesterRetentionMs: 48 * HOUR_MS, departuresKeptMs: 24 * HOUR_MS },
    {
      ingesters: new MemoryQueryable({ t: [testSeries(labels, agoMs(30), 26 * HOUR_MS, [1, 1])] }),
      ingesterRing: {
        descriptor,
        view: {
          members: [{ instance: holder, isAlive: true }],
          losses: [],
          lastLossMs: 0,
          minSuccess: 1,
        },
      },
      indexes: {
        get: async (tenant) => stamped(await indexes.get(tenant)),
        getSoon: async (tenant) => stamped(await indexes.get(tenant)),
        reload: async (tenant) => stamped(await indexes.reload(tenant)),
      },
      gatewaysFor: () => [],
      clock,
      registry,
    },
  );
  const select = (hours: number) =>
    queryable.select("t", { ...SELECT_ALL, minTimeMs: agoMs(hours) });
  assert.equal((await select(6)).warnings, undefined);
  const found = await select(40);
  assert.equal(readSeriesSet(found)["__name__=up"]?.length, 2);
  assert.match(String(found.warnings), /no store-gateway/);
  const names = await queryable.labelNames("t", { ...LABELS_ALL, minTimeMs: agoMs(40) });
  assert.deepEqual(names, ["__name__"]);
  await assert.rejects(select(70), { code: "store-consistency-check-failed" });
  // A heartbeat stays ahead after its clock was corrected.
  descriptor.set("i", { ...holder, heartbeatMs: agoMs(-365 * 24) });
  assert.match(String((await select(6)).warnings), /no store-gateway/);
});

test("the recent blocks of a restored tenant are read from the bucket, as ingesters dropped them", async () => {
  const { gateway, indexes, bucket, clock, registry } = newGateway();
  const minTimeMs = clock.nowMs() - 3 * HOUR_MS;
  const times = { minTimeMs, maxTimeMs: minTimeMs + HOUR_MS };
  const shipped = up(times.minTimeMs, times.maxTimeMs);
  const series = [{ labels: { __name__: "up" }, chunks: cutChunks(columnsOf(shipped)) }];
  await putBlock(bucket, { tenant: "t", ulid: ulid(1) }, series, times);
  const countAfter = async (dropped: Dropped | undefined): Promise<number | undefined> => {
    const holder = instance("i", { registeredAtMs: 0, metadata: withState({}, { dropped }) });
    registry.clear();
    const queryable = allSamples(
      { ingesterRetentionMs: 13 * HOUR_MS },
      {
        ingesters: new MemoryQueryable({}),
        ingesterRing: {
          view: {
            members: [{ instance: holder, isAlive: true }],
            losses: [],
            lastLossMs: 0,
            minSuccess: 1,
          },
        },
        indexes: {
          get: async (tenant) => stamped(await indexes.get(tenant)),
          getSoon: async (tenant) => stamped(await indexes.get(tenant)),
          reload: async (tenant) => stamped(await indexes.reload(tenant)),
        },
        gatewaysFor: onlyGateway(gateway),
        clock,
        registry,
      },
    );
    const found = readSeriesSet(await queryable.select("t", { ...SELECT_ALL, ...times }));
    return found["__name__=up"]?.length;
  };
  assert.equal(await countAfter(droppedBy(times.maxTimeMs, "t")), shipped.length);
  assert.equal(await countAfter(undefined), shipped.length, "an earlier release does not tell");
  assert.equal(await countAfter(droppedBy(times.maxTimeMs, "other")), undefined, "another tenant");
  assert.equal(await countAfter(droppedBy(minTimeMs - HOUR_MS, "t")), undefined, "older samples");
  assert.equal(await countAfter(droppedBy(0)), undefined, "left to the ingesters");
});

test("a single process that starts with its clock behind does not vouch for later merged blocks", async () => {
  const clock = new TestClock();
  const isHeld = heldBySingleProcess(clock, () => false);
  const fromMs = clock.nowMs() + 24 * HOUR_MS;
  const merged = indexed(ulid(1), fromMs, fromMs + 2 * HOUR_MS, { compactionLevel: 2 });
  assert.equal(isHeld?.("t", merged), false);
  await clock.advance(27 * HOUR_MS);
  assert.equal(isHeld?.("t", merged), true);
});

test("a bucket that is down does not keep anybody from what ingesters have", async () => {
  const { gateway, indexes, bucket, clock, registry } = newGateway();
  bucket.before = () => new Promise(() => undefined);
  const nowMs = clock.nowMs();
  const labels = { __name__: "up" };
  const holder = instance("i", { registeredAtMs: 0, metadata: NONE_DROPPED });
  const queryable = allSamples(
    { ingesterRetentionMs: 24 * HOUR_MS },
    {
      ingesters: new MemoryQueryable({ t: [testSeries(labels, nowMs - 10, 1, [1])] }),
      ingesterRing: {
        view: {
          members: [{ instance: holder, isAlive: true }],
          losses: [],
          lastLossMs: 0,
          minSuccess: 1,
        },
      },
      indexes,
      gatewaysFor: onlyGateway(gateway),
      clock,
      registry,
    },
  );
  const request = { ...SELECT_ALL, minTimeMs: nowMs - HOUR_MS, maxTimeMs: nowMs };
  const first = queryable.select("t", request);
  await clock.advance(1_000);
  assert.equal((await first).seriesCount, 1);
  const second = await queryable.select("t", request);
  assert.match(second.warnings?.[0] ?? "", /did not come by remote write may be missing/);
});

test("gateways of the ring: the same order for everybody, another one for each block; who does not answer comes last [slow]", async () => {
  const ring = new Ring({
    replicas: REPLICA_RULES,
    replicationFactor: 3,
    zoneAware: false,
    heartbeatTimeoutMs: 1,
    shardsMax: 9,
  });
  ring.update(new Map(grow({ count: 5 }).map((one) => [one.id, one])), instance("").heartbeatMs);
  const owners = new BlockOwners(
    {
      shard: (request) => ring.shard(request),
      version: 1,
      onChange: () => ({ cancel: () => undefined }),
    },
    LIMITS,
  );
  const avoided = new Set<string>();
  const gatewaysFor: AllSamplesDependencies["gatewaysFor"] = gatewaysOfRing(owners, {
    clientFor: () => newGateway().gateway,
    isAvoided: (id) => avoided.has(id),
  });
  const order = (block: number) => gatewaysFor("t", ulid(block)).map(({ id }) => id);
  const blocks = Array.from({ length: 50 }, (_, i) => i);
  assert.equal(new Set(blocks.map((block) => order(block)[0])).size, 5);
  for (const block of blocks) {
    const all = order(block);
    assert.equal(new Set(all).size, 3);
    assert.deepEqual(ids(owners.of("t", ulid(block))), all);
    assert.ok(all.every((id) => owners.isOwner(id, "t", ulid(block))));
  }
  const [first = "", second, third] = order(0);
  avoided.add(first);
  assert.deepEqual(order(0), [second, third, first]);
});
