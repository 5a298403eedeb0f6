/** A tenant with lossless copies answers exactly as one that has only raw blocks, through the life of its data. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { FUNCTION_NAMES, functionInfo } from "../../src/promql/syntax/functions.ts";
import { isLossless } from "../../src/tsdb/block/lossless.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "../compactor/fixture.ts";
import { SEED } from "../testkit/seed.ts";
import { historyApi, historySeries, SCRAPE_MS, settle, uploadDays } from "./history-fixture.ts";

const DAYS = 4;
const RANGE_FUNCTIONS = FUNCTION_NAMES.filter((name) => functionInfo(name).args.includes("matrix"));
const RANGES_MS = [SCRAPE_MS, 3 * SCRAPE_MS, 1_860_000, 6 * HOUR_MS, DAY_MS, 3 * DAY_MS + 17];
const STEPS_MS = [1_800_000, 1_234_567, 6 * HOUR_MS, DAY_MS];

function questions(random: SeededRandom): string[] {
  const pick = <Item>(items: readonly Item[]) => items[random.uint32() % items.length]!;
  const range = () => `[${pick(RANGES_MS)}ms]${pick(["", "", " offset 1h1ms"])}`;
  const calls = RANGE_FUNCTIONS.map((name) => {
    const args = functionInfo(name).args.map((type) => (type === "matrix" ? `m${range()}` : "0.5"));
    return `${name}(${args.join(", ")})`;
  });
  const others = [
    "m",
    "timestamp(m)",
    `rate(m${range()})`,
    `increase(m${range()})`,
    `max by (kind) (rate(m${range()}))`,
    "max_over_time(rate(m[10m])[3h:20m])",
    `increase(m[1d] @ ${(START_MS + 2 * DAY_MS) / 1000})`,
  ];
  const seconds = (fromMs: number) =>
    (START_MS + fromMs + pick([0, 0, 1, 4321, SCRAPE_MS - 1])) / 1000;
  const ranged = [...calls, ...others].map((query) => {
    const [start, end] = [seconds(pick([0, 30 * HOUR_MS])), seconds(DAYS * DAY_MS)];
    return `query_range?query=${encodeURIComponent(query)}&start=${start}&end=${end}&step=${pick(STEPS_MS) / 1000}`;
  });
  const instant = [...others, "m[26h]"].map(
    (query) => `query?query=${encodeURIComponent(query)}&time=${seconds(pick([2, 3, 4]) * DAY_MS)}`,
  );
  return [...ranged, ...instant];
}

function twins() {
  const random = new SeededRandom(SEED);
  const [raw, copied] = [new TestTenant(), new TestTenant()];
  copied.limits = { ...copied.limits, compactorDownsamplingEnabled: true };
  const both = async (change: (tenant: TestTenant) => Promise<unknown>) => {
    for (const tenant of [raw, copied]) await change(tenant);
  };
  /** Asks a share of the questions, to keep the test short. */
  const compare = async (stage: string, share = 0.2) => {
    await using expected = historyApi(raw);
    await using actual = historyApi(copied);
    for (const path of questions(random).filter(() => random.float() < share)) {
      const [want, got] = [(await expected.get(path)).body, (await actual.get(path)).body];
      const where = `${stage}: ${decodeURIComponent(path)}`;
      assert.equal(want.status, "success", `${where}: ${want.error}`);
      const lines = ({ data, warnings, infos }: typeof want) => [
        ...(data?.result ?? []).map((series: unknown) => JSON.stringify(series)).sort(),
        ...[...(warnings ?? []), ...(infos ?? [])].sort(),
      ];
      const [wanted, found] = [lines(want), lines(got)];
      assert.equal(got.error, undefined, where);
      assert.equal(found.length, wanted.length, where);
      for (const [i, line] of found.entries()) assert.equal(line, wanted[i], where);
    }
  };
  const expireRaw = async () => {
    copied.limits = { ...copied.limits, compactorRetentionRawMs: DAY_MS };
    await both(settle);
    const left = await copied.blocks();
    assert.ok(left.length > 0 && left.every(isLossless), "only lossless copies are left");
  };
  return { raw, copied, both, compare, expireRaw };
}

function lateSamples(offsetMs: number) {
  return historySeries(SEED + offsetMs, DAYS).map(({ labels, samples }) => ({
    labels,
    samples: samples
      .filter(([timeMs]) => Math.abs(timeMs - START_MS - 2 * DAY_MS) < 2 * HOUR_MS)
      .map(([timeMs, value]) => [timeMs + offsetMs, value] as const),
  }));
}

function deleteSome(tenant: TestTenant, id: string, kinds: string, fromMs: number) {
  const deletion = {
    id: `01ARZ3NDEKTSV4RRFFQ69G5FA${id}`,
    selectors: [`{kind=~"${kinds}"}`],
    minTimeMs: START_MS + fromMs,
    maxTimeMs: START_MS + fromMs + 7 * HOUR_MS + 1,
    requestedAtMs: tenant.clock.nowMs(),
  };
  return changeDeletions(tenant.bucket, TENANT, (all) => [...all, deletion]);
}

test("copies answer as raw blocks do, with late samples and deletions [slow]", async () => {
  const { copied, both, compare, expireRaw } = twins();
  const series = historySeries(SEED, DAYS);
  await both((tenant) => uploadDays(tenant, series));
  await both((tenant) => tenant.clock.advance((DAYS + 1) * DAY_MS));
  await both(settle);
  const copies = (await copied.blocks()).filter(isLossless);
  assert.ok(
    copies.some(({ minTimeMs, maxTimeMs }) => maxTimeMs - minTimeMs > DAY_MS),
    "copies are merged",
  );
  await compare("copied");

  await both((tenant) => uploadDays(tenant, lateSamples(777)));
  await both((tenant) => deleteSome(tenant, "A", "resets|stale|histogram", 20 * HOUR_MS));
  await both((tenant) => tenant.compactor().clean());
  await compare("late samples and a deletion are pending");
  await expireRaw();
  await compare("raw blocks have expired", 1);

  await both((tenant) => uploadDays(tenant, lateSamples(1555)));
  await both((tenant) => deleteSome(tenant, "B", "counter|flapping|mixed", 70 * HOUR_MS));
  await both((tenant) => tenant.compactor().clean());
  await compare("late samples and a deletion are pending without raw blocks");
  await expireRaw();
  await compare("all is rewritten");
});

test("copies of replicas are deduplicated as their raw blocks are [slow]", async () => {
  const { both, compare, expireRaw } = twins();
  for (const [index, replica] of ["a", "b"].entries()) {
    const series = historySeries(SEED + index, DAYS).map(({ labels, samples }) => ({
      labels,
      samples: samples
        .filter(([timeMs]) => Math.floor(timeMs / (5 * HOUR_MS)) % 4 !== index)
        .map(([timeMs, value]) => [timeMs + 40_000 * index, value] as const),
    }));
    await both((tenant) => uploadDays(tenant, series, { replica }));
  }
  await both((tenant) => tenant.clock.advance((DAYS + 1) * DAY_MS));
  await expireRaw();
  await compare("replicas", 0.5);
});

test("labels and series are those of the days asked for, also out of a merged copy [slow]", async () => {
  const { both, copied, raw, expireRaw } = twins();
  const pods = Array.from({ length: DAYS }, (_, day) => ({
    labels: { __name__: "m", pod: `pod-${day}`, [`day_${day}`]: "yes" },
    samples: [[START_MS + day * DAY_MS + 12 * HOUR_MS, 1] as const],
  }));
  await both((tenant) => uploadDays(tenant, pods));
  await both((tenant) => tenant.clock.advance((DAYS + 1) * DAY_MS));
  for (const change of [() => both(settle), expireRaw]) {
    await change();
    await using expected = historyApi(raw);
    await using actual = historyApi(copied);
    for (const route of [
      "labels?",
      "label/pod/values?",
      "label/pod/values?match[]=m&",
      "series?match[]=m&",
    ]) {
      for (const [from, to] of [
        [25, 26],
        [30, 66],
        [0, 96],
      ] as const) {
        const path = `${route}start=${START_MS / 1000 + from * 3600}&end=${START_MS / 1000 + to * 3600}`;
        assert.deepEqual((await actual.get(path)).body, (await expected.get(path)).body, path);
      }
    }
    const path = `label/pod/values?start=${START_MS / 1000 + 90_000}&end=${START_MS / 1000 + 93_600}`;
    assert.deepEqual((await actual.get(path)).body.data, ["pod-1"]);
  }
});

test("a query that passes its limit of bytes on raw blocks passes it beside copies", async () => {
  const { both, copied, raw } = twins();
  const doubles = historySeries(SEED, DAYS).filter(({ labels }) => labels["kind"] === "doubles");
  await both((tenant) => uploadDays(tenant, doubles));
  await both((tenant) => tenant.clock.advance((DAYS + 1) * DAY_MS));
  await both(settle);
  await using expected = historyApi(raw);
  await using actual = historyApi(copied);
  const path = `query?query=sum_over_time(m[25h])&time=${(START_MS + 3 * DAY_MS) / 1000}&stats=all`;
  const [want, unlimited] = [(await expected.get(path)).body, (await actual.get(path)).body];
  const bytesOf = ({ data }: typeof want): number => data.stats.storage.blocks.chunkBytes;
  assert.ok(bytesOf(unlimited) > 1.2 * bytesOf(want), "the copy's chunks hold two whole days");
  actual.setLimits({ maxFetchedChunkBytesPerQuery: Math.ceil(1.1 * bytesOf(want)) });
  assert.deepEqual((await actual.get(path)).body.data?.result, want.data.result);
  actual.setLimits({ maxFetchedChunkBytesPerQuery: Math.ceil(bytesOf(want) / 2) });
  assert.equal((await actual.get(path)).status, 422);
});
