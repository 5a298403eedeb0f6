/** A year of a small tenant, in virtual time: what was written can be asked for as if nobody had touched it. */

import assert from "node:assert/strict";
import test from "node:test";
import { membersOf } from "../../src/blocks/merged-copies.ts";
import { RESOLUTIONS_MS } from "../../src/tsdb/block/block-meta.ts";
import { isLossless } from "../../src/tsdb/block/lossless.ts";
import { type QueryFixture, queryFixture } from "../querier/query-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { labelsOf, MemoryQueryable } from "../testkit/memory-queryable.ts";
import { cutChunks, type SeriesFixture } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { blocksQueryable, DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";

const DAYS = 365;
const SCRAPE_MS = 30 * 60_000;
/** No sample stands where windows meet. */
const OFFSET_MS = 7 * 60_000;

type LabelSet = Readonly<Record<string, string>>;

/** Pods come and go every week. */
function labelSetsAt(timeMs: number): LabelSet[] {
  const week = Math.floor(timeMs / (7 * DAY_MS));
  return [
    { __name__: "up", job: "api" },
    { __name__: "requests_total", pod: `api-${week}` },
  ];
}

interface Range {
  readonly fromMs: number;
  readonly toMs: number;
}

function samplesOf(labels: LabelSet, { fromMs, toMs }: Range): [number, number][] {
  const slope = labels["pod"] === undefined ? 1 : 3;
  return Array.from({ length: (toMs - fromMs) / SCRAPE_MS }, (_, i) => {
    const timeMs = fromMs + i * SCRAPE_MS;
    return [START_MS + OFFSET_MS + timeMs, (timeMs / SCRAPE_MS) * slope];
  });
}

/** What was written, in plain arrays. */
class Truth {
  readonly #series = new Map<string, { labels: LabelSet; samples: [number, number][] }>();

  add(labels: LabelSet, samples: readonly [number, number][]): void {
    const key = JSON.stringify(labels);
    const known = this.#series.get(key) ?? { labels, samples: [] };
    known.samples.push(...samples);
    this.#series.set(key, known);
  }

  queryable(): MemoryQueryable {
    const series = [...this.#series.values()].map(({ labels, samples }) => ({
      labels: labelsOf(labels),
      chunks: [samples],
    }));
    return new MemoryQueryable({ [TENANT]: series });
  }
}

/** Two replicas on some days, each with holes that the other one fills. */
async function uploadRange(tenant: TestTenant, truth: Truth, range: Range): Promise<void> {
  const isReplicated = Math.floor(range.fromMs / DAY_MS) % 20 === 0;
  const series = labelSetsAt(range.fromMs).map((labels) => {
    const samples = samplesOf(labels, range);
    truth.add(labels, samples);
    return { labels, samples };
  });
  for (const replica of isReplicated ? [0, 1] : [2]) {
    const isKept = (i: number): boolean => replica === 2 || i % 3 !== replica;
    const fixtures = series.map(({ labels, samples }): SeriesFixture => {
      const kept = samples.filter((_, i) => isKept(i));
      return { labels, chunks: cutChunks(columnsOf(kept)) };
    });
    await tenant.upload(fixtures, range);
  }
}

async function compactedYear(): Promise<{ tenant: TestTenant; truth: Truth }> {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  const truth = new Truth();
  const disk = new MemoryFileSystem();
  let compactor = tenant.compactor(disk);
  for (let day = 0; day < DAYS; day++) {
    // Later only so that the test does not take long.
    const rangeMs = (day < 22 ? 2 : 12) * HOUR_MS;
    for (let fromMs = day * DAY_MS; fromMs < (day + 1) * DAY_MS; fromMs += rangeMs) {
      await uploadRange(tenant, truth, { fromMs, toMs: fromMs + rangeMs });
    }
    await tenant.clock.advance(DAY_MS);
    // Each day at first; later the compactor is away for days, and another one goes on.
    if (day > 14 && day % 10 !== 0) continue;
    if (day % 50 === 0) compactor = tenant.compactor(disk);
    await compactor.compact();
    await compactor.clean();
  }
  for (let day = 0; day < 3; day++) {
    await tenant.clock.advance(DAY_MS);
    await compactor.compact();
    await compactor.clean();
  }
  return { tenant, truth };
}

test("a year of a small tenant: one raw block a day, few copies, and the same answers as before [slow]", async () => {
  const { tenant, truth } = await compactedYear();
  const blocks = await tenant.blocks({ withMarked: true });
  const counts = Map.groupBy(blocks, ({ thanos }) => thanos?.resolutionMs);
  assert.equal(counts.get(RESOLUTIONS_MS.raw)?.length, DAYS);
  const copies = (await tenant.blocks()).filter(isLossless);
  assert.equal(copies.flatMap(membersOf).length, DAYS);
  assert.ok(copies.length <= 16, `${copies.length} copies`);
  assert.equal(counts.get(RESOLUTIONS_MS.hour), undefined);

  await using before = queryFixture([truth.queryable()]);
  await using after = queryFixture([blocksQueryable(tenant)]);
  const range = `start=${START_MS / 1000}&end=${(START_MS + DAYS * DAY_MS) / 1000}`;
  const ask = async (api: QueryFixture, query: string, rest: string): Promise<unknown> => {
    const url = `query_range?query=${encodeURIComponent(query)}&${range}&lookback_delta=1h&${rest}`;
    const { status, body } = await api.get(url);
    assert.equal(status, 200, body.error);
    assert.ok(body.data.result.length > 0, query);
    return body.data.result;
  };
  for (const [query, step] of [
    ["up", "1h"],
    ["requests_total", "1d"],
    ["rate(requests_total[3h])", "6h"],
    ["sum(max_over_time(requests_total[1d])) - on() max(up)", "1d"],
  ] as const) {
    const raw = `step=${step}&max_source_resolution=0s`;
    assert.deepEqual(await ask(after, query, raw), await ask(before, query, raw), query);
  }
  const query = "sum(count_over_time(requests_total[1d]))";
  const exact = await ask(before, query, "step=1d");
  assert.deepEqual(await ask(after, query, "step=1d&max_source_resolution=1h"), exact);
});
