/** Leaving out labels, caching selections and framing change no series, however blocks and replicas share the samples. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Registry } from "prom-client";
import { must } from "../../src/base/assert.ts";
import { OpError } from "../../src/base/errors.ts";
import { finish } from "../../src/base/work.ts";
import { BlocksReader } from "../../src/querier/sources/blocks/blocks-reader.ts";
import { blocksReadMetrics } from "../../src/querier/sources/blocks/metrics.ts";
import { mergedQueryable } from "../../src/querier/sources/merged-queryable.ts";
import { TieredQueryable } from "../../src/querier/sources/tiered-queryable.ts";
import type { IngesterReads } from "../../src/rpc/ingester.ts";
import type { StoreGatewayClient } from "../../src/rpc/store-gateway.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { withEveryLabel } from "../../src/storage/merge-answers.ts";
import { projectLabels } from "../../src/storage/project-labels.ts";
import type { Queryable, SelectRequest } from "../../src/storage/queryable.ts";
import { decodeSeriesSet, encodeSeriesSet } from "../../src/storage/series-set-frame.ts";
import { shardOfSeries, withSeries } from "../../src/storage/series-shard.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { newGateway } from "../store-gateway/gateway-fixture.ts";
import { putBlock } from "../testkit/bucket-block.ts";
import { labelsOf, MemoryQueryable } from "../testkit/memory-queryable.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { cutChunks, seriesSet } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { indexed } from "./blocks/fixture.ts";
import { ringFixture, SELECT_ALL } from "./ring-fixture.ts";

type LabelRecord = Record<string, string>;

const END_MS = 20;
const labelRecord = fc.record(
  { a: fc.constantFrom("1", "2"), b: fc.constantFrom("1", "a"), site: fc.constantFrom("x", "y") },
  { requiredKeys: ["a"] },
);
const times = fc.uniqueArray(fc.nat(END_MS - 1), { minLength: 1, maxLength: 6 });
const held = fc.uniqueArray(fc.record({ labels: labelRecord, times }), {
  minLength: 1,
  maxLength: 5,
  selector: ({ labels }) => JSON.stringify(labels),
});

/** "older": of a release that does not know `labelsWithIds`. "cut": its samples are in a local block. */
const replicaKind = fc.constantFrom("head", "head", "head", "older", "cut");
const ring = fc.record({
  series: held,
  kinds: fc.tuple(replicaKind, replicaKind, replicaKind),
  /** By sample time, the replica that lacks it; 3: none. */
  lacking: fc.array(fc.nat(3), { minLength: END_MS, maxLength: END_MS }),
  minimizeRequests: fc.boolean(),
});

interface Ring {
  readonly series: readonly { readonly labels: LabelRecord; readonly times: number[] }[];
  readonly kinds: readonly ("head" | "older" | "cut")[];
  readonly lacking: readonly number[];
  readonly minimizeRequests: boolean;
}

const scenario = fc.record({
  blocks: fc.array(
    fc.record({
      series: held,
      external: fc.constantFrom<LabelRecord>({}, {}, { site: "x" }, { zone: "z" }),
      owner: fc.constantFrom(0, 0, 1),
      isLoadedByOwner: fc.constantFrom(true, true, false),
    }),
    { minLength: 1, maxLength: 3 },
  ),
  replicas: fc.array(fc.oneof(fc.constant([]), held), { minLength: 1, maxLength: 2 }),
  /** The second store-gateway may be of a release that sends all labels. */
  second: fc.constantFrom("current", "older"),
  completeSinceMs: fc.constantFrom(END_MS, 1000),
  labelsWanted: fc.subarray(["a", "b", "site", "zone"]),
  shard: fc.constantFrom(undefined, undefined, { index: 1, count: 2 }),
  ranges: fc.array(fc.tuple(fc.nat(END_MS), fc.nat(END_MS)), { minLength: 2, maxLength: 4 }),
});

type Scenario = typeof scenario extends fc.Arbitrary<infer Value> ? Value : never;

function samplesAt(timesMs: readonly number[]): [number, number][] {
  return timesMs.toSorted((a, b) => a - b).map((timeMs) => [timeMs, 1]);
}

class ProjectingIngester extends MemoryQueryable {
  override async select(tenant: string, request: SelectRequest): Promise<EncodedSeriesSet> {
    return finish(projectLabels(await super.select(tenant, request), request.labelsWanted));
  }
}

function sent(set: EncodedSeriesSet): EncodedSeriesSet {
  const decoded = decodeSeriesSet(encodeSeriesSet(set));
  assert.ok(decoded.kind === "set");
  const chunkBytes = set.chunkByteLengths.reduce((sum, length) => sum + length, 0);
  assert.equal(decoded.set.data.length, chunkBytes);
  return decoded.set;
}

/** Three real ingesters, of which any two have all samples. */
async function ringOf(given: Ring, stack: AsyncDisposableStack): Promise<Queryable> {
  const clients = new Map<string, IngesterReads>();
  for (const [replica, kind] of given.kinds.entries()) {
    const fixture = await IngesterFixture.start();
    const { ingester } = fixture;
    stack.defer(() => fixture.during(ingester.stop()));
    const series = given.series
      .map(({ labels, times }) => ({
        labels,
        samples: samplesAt(times.filter((timeMs) => given.lacking[timeMs] !== replica)),
      }))
      .filter(({ samples }) => samples.length > 0);
    if (series.length > 0) await fixture.push("t", replica === 1 ? series.toReversed() : series);
    if (kind === "cut") await fixture.flush();
    const unused = () => Promise.reject(new OpError("unavailable", "only select is served"));
    clients.set(String(replica), {
      ...{ labelNames: unused, labelValues: unused, series: unused, lateSamples: unused },
      select: async (tenant, request) => {
        const asked = kind === "older" ? { ...request, labelsWithIds: undefined } : request;
        return sent(await ingester.select(tenant, asked));
      },
    });
  }
  return ringFixture(
    [...clients.keys()].map((id) => ({ id })),
    {
      queryable: { minimizeRequests: given.minimizeRequests },
      deps: { clientFor: ({ instance }) => must(clients.get(instance.id), "a client") },
    },
  ).queryable;
}

async function storeOf(given: Scenario, replicas?: Queryable): Promise<TieredQueryable> {
  const { gateway, bucket } = newGateway();
  for (const [i, { series, external }] of given.blocks.entries()) {
    const fixtures = series.map((one) => ({
      labels: one.labels,
      chunks: cutChunks(columnsOf(samplesAt(one.times)), 2),
    }));
    const options = { maxTimeMs: END_MS, externalLabels: external };
    await putBlock(bucket, { tenant: "t", ulid: ulid(i) }, fixtures, options);
  }
  const blockOf = (id: string) => given.blocks.find((_, i) => ulid(i) === id);
  const unused = () => Promise.reject(new OpError("unavailable", "only select is served"));
  const clientOf = (owner: number): StoreGatewayClient => ({
    ...{ labelNames: unused, labelValues: unused, series: unused },
    select: async (tenant, request) => {
      const isOlder = owner === 1 && given.second === "older";
      const blocks = request.blocks.filter(
        (id) => blockOf(id)?.owner !== owner || blockOf(id)?.isLoadedByOwner,
      );
      const asked = isOlder ? withEveryLabel(request) : request;
      const found = await gateway.select(tenant, { ...asked, blocks });
      assert.ok(found.answer.chunkMinTimesMs.every((timeMs) => timeMs <= request.maxTimeMs));
      assert.ok(found.answer.chunkMaxTimesMs.every((timeMs) => timeMs >= request.minTimeMs));
      return { ...found, answer: sent(found.answer) };
    },
  });
  const gateways = [0, 1].map((owner) => ({ id: String(owner), client: clientOf(owner) }));
  const blocks = given.blocks.map((_, i) => indexed(ulid(i), 0, END_MS));
  const index = async () => ({ blocks, deletionMarks: [], updatedAtMs: 0 });
  const ingesters = given.replicas.map((series) => {
    const t = series.map((one) => ({
      labels: labelsOf(one.labels),
      chunks: [samplesAt(one.times)],
    }));
    return new ProjectingIngester({ t });
  });
  return new TieredQueryable({
    ingesters: replicas ?? mergedQueryable(ingesters),
    completeSinceMs: () => given.completeSinceMs,
    retainedSinceMs: () => Infinity,
    freshSinceMs: () => Infinity,
    blocks: new BlocksReader({
      indexes: { get: index, getSoon: index, reload: index },
      gatewaysFor: (_, id) => (blockOf(id)?.owner === 0 ? gateways : gateways.toReversed()),
      metrics: blocksReadMetrics(new Registry()),
    }),
  });
}

/** One line for each series with samples in the range: its wanted labels and those times. */
function lines(all: [pairs: string, times: number[]][], request: SelectRequest): string[] {
  const isWanted = (pair: string) => request.labelsWanted?.includes(pair.split("=")[0] ?? "");
  return all
    .flatMap(([pairs, timesMs]) => {
      const within = timesMs.filter((ms) => ms >= request.minTimeMs && ms <= request.maxTimeMs);
      const distinct = [...new Set(within)].sort((a, b) => a - b);
      return within.length === 0
        ? []
        : [`${pairs.split(",").filter(isWanted).join()} ${distinct.join()}`];
    })
    .sort();
}

function expected({ blocks, replicas }: Scenario, request: SelectRequest): string[] {
  const stored = blocks.flatMap(({ series, external }) =>
    series.map((one) => ({ ...one, labels: { ...external, ...one.labels } })),
  );
  const { index, count } = request.shard ?? { index: 0, count: 1 };
  const inShard = [...stored, ...replicas.flat()].filter(
    ({ labels }) => shardOfSeries(seriesSet([{ labels, chunks: [] }]), 0, count) === index,
  );
  const byLabels = Map.groupBy(inShard, ({ labels }) =>
    labelsOf(labels)
      .map(({ name, value }) => `${name}=${value}`)
      .join(),
  );
  return lines(
    [...byLabels].map(([pairs, all]) => [pairs, all.flatMap((one) => one.times)]),
    request,
  );
}

function found(set: EncodedSeriesSet, request: SelectRequest): string[] {
  const each = Array.from({ length: set.seriesCount }, (_, series) =>
    Object.entries(readSeriesSet(finish(withSeries(set, Uint32Array.of(series))))),
  );
  return lines(
    each.flat().map(([pairs, samples]) => [pairs, samples.map(([ms]) => ms)]),
    request,
  );
}

test("series stay whole and apart, whichever labels are wanted [slow]", async () => {
  await fc.assert(
    fc.property(scenario, async (given) => {
      const store = await storeOf(given);
      const { labelsWanted, shard } = given;
      // Each range twice: the second read fills the cache, which the next range must not misuse.
      for (const [from, length] of given.ranges.flatMap((range) => [range, range])) {
        const range = { minTimeMs: from, maxTimeMs: from + length };
        const request = { ...SELECT_ALL, ...range, labelsWanted, shard };
        assert.deepEqual(
          found(await store.select("t", request), request),
          expected(given, request),
        );
      }
    }),
    { numRuns: Number(process.env["PROJECTION_RUNS"] ?? 40) },
  );
});

test("series stay whole and apart through three replicas, alone and with blocks [slow]", async () => {
  await fc.assert(
    fc.property(scenario, ring, async (others, given) => {
      await using stack = new AsyncDisposableStack();
      const replicas = await ringOf(given, stack);
      const store = await storeOf(others, replicas);
      const { labelsWanted, shard } = others;
      const all = { ...others, replicas: [given.series] };
      for (const [from, length] of [[0, END_MS] as const, ...others.ranges]) {
        const range = { minTimeMs: from, maxTimeMs: from + length };
        const request = { ...SELECT_ALL, ...range, labelsWanted, shard };
        const set = await replicas.select("t", request);
        assert.equal(set.seriesIds, undefined);
        assert.deepEqual(found(set, request), expected({ ...all, blocks: [] }, request));
        const unprojected = await replicas.select("t", withEveryLabel(request));
        assert.deepEqual(set.chunkOffsets, unprojected.chunkOffsets);
        assert.deepEqual(found(await store.select("t", request), request), expected(all, request));
      }
    }),
    { numRuns: Number(process.env["PROJECTION_RUNS"] ?? 40) },
  );
});

test("heads send only the wanted labels, also where a result has several pieces [slow]", async () => {
  const series = Array.from({ length: 12_000 }, (_, i) => ({
    labels: { a: "1", b: `long-${i}` },
    times: [i % END_MS, END_MS],
  }));
  const lacking = Array.from({ length: END_MS }, (_, timeMs) => timeMs % 4);
  await using stack = new AsyncDisposableStack();
  const kinds: Ring["kinds"] = ["head", "head", "head"];
  const replicas = await ringOf({ series, kinds, lacking, minimizeRequests: true }, stack);
  const request = { ...SELECT_ALL, minTimeMs: 0, maxTimeMs: END_MS, labelsWanted: ["a"] };
  const set = await replicas.select("t", request);
  assert.equal(Buffer.from(set.symbolBytes).length, "a1".length);
  assert.deepEqual(
    found(set, request),
    lines(
      series.map(({ times }) => ["a=1", times]),
      request,
    ),
  );
});

test("replicas whose series differ only in unwanted labels are not taken for equal", async () => {
  const series = [0, 1].map((i) => ({ labels: { a: "1", b: String(i) }, times: [i] }));
  const given = { series, lacking: [0, 1], minimizeRequests: false };
  await using stack = new AsyncDisposableStack();
  const replicas = await ringOf({ ...given, kinds: ["head", "head", "head"] }, stack);
  const request = { ...SELECT_ALL, minTimeMs: 0, maxTimeMs: END_MS, labelsWanted: ["a"] };
  assert.deepEqual(found(await replicas.select("t", request), request), ["a=1 0", "a=1 1"]);
});

test("blocks that are the only source send only the wanted labels", async () => {
  const series = [{ labels: { a: "1", b: "long" }, times: [1] }];
  const block = { series, external: {}, owner: 0, isLoadedByOwner: true } as const;
  for (const blocks of [[block], [block, block]]) {
    const given = { blocks, replicas: [[]], second: "current", completeSinceMs: 1000 };
    const store = await storeOf(given as unknown as Scenario);
    const request = { ...SELECT_ALL, minTimeMs: 0, maxTimeMs: END_MS, labelsWanted: ["a"] };
    assert.equal(Buffer.from((await store.select("t", request)).symbolBytes).length, "a1".length);
  }
});
