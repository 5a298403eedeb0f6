/** Prepared and unprepared runs give the same bytes, whatever happens between two of them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { QueryThreads } from "../../src/querier/query-threads.ts";
import { QueryQueue } from "../../src/query/queue.ts";
import { oneThread } from "../lifecycle/one-thread.ts";
import { programmableQuery } from "../promql/generator/programmable.ts";
import { Dice } from "../sim/dice.ts";
import { histogram } from "../testkit/histograms.ts";
import { SEED } from "../testkit/seed.ts";
import {
  type LabelRecord,
  type PreparedSite,
  type Samples,
  startPrepared,
} from "./prepared-fixture.ts";

const SCRAPE_MS = 10_000;
const TENANTS = ["a", "b"];
const POLICIES = ['{job="a"}', '{env!="e0"}', '{job="b"} or {le="1"}'];
const LIMITS = [
  { max_fetched_series_per_query: 7 },
  { max_fetched_chunks_per_query: 12 },
  { max_fetched_chunk_bytes_per_query: 900 },
  { max_query_lookback: "12m" },
  { max_total_query_length: "4m" },
  { max_estimated_memory_consumption_per_query: 9000 },
  { blocked_queries: [{ pattern: ".*gauge.*", regex: true }] },
  { query_replica_labels: ["env"] },
  { align_queries_with_step: true },
];

function scrapes(fromMs: number, toMs: number, valueAt: (timeMs: number) => number): Samples {
  const samples = [];
  for (let timestampMs = fromMs; timestampMs <= toMs; timestampMs += SCRAPE_MS)
    samples.push({ timestampMs, value: valueAt(timestampMs) });
  return samples;
}

const at = (timeMs: number): string => String(timeMs / 1000);

async function live(site: PreparedSite, dice: Dice, turns: number): Promise<number> {
  const { clock } = site;
  const newLabels = (): LabelRecord => ({
    __name__: dice.oneOf(["m_total", "gauge", "h_bucket"]),
    job: dice.oneOf(["a", "b", "c"]),
    le: dice.oneOf(["0.1", "1", "+Inf"]),
    ...(dice.chance(0.5) && { env: dice.oneOf(["e0", "e1"]) }),
  });
  const targets = new Map(TENANTS.map((one) => [one, Array.from({ length: 20 }, newLabels)]));
  let scrapedMs = clock.nowMs() - 40 * 60_000;
  const scrape = async (): Promise<void> => {
    const valueAt = (timeMs: number): number => (timeMs % 1e7) / 1e3 + dice.between(0, 9) / 7;
    const [fromMs, toMs] = [scrapedMs + SCRAPE_MS, clock.nowMs()];
    for (const [tenant, all] of targets) {
      const distinct = [...new Map(all.map((one) => [JSON.stringify(one), one])).values()];
      await site.write(
        tenant,
        distinct.map((labels) => [labels, scrapes(fromMs, toMs, valueAt)]),
      );
    }
    scrapedMs += SCRAPE_MS * Math.floor((toMs - scrapedMs) / SCRAPE_MS);
  };
  const pass = async (ms: number): Promise<void> => {
    await clock.advance(ms);
    await scrape();
  };
  const one = (tenant: string, labels: LabelRecord, agoMs: number, value: Samples[0]["value"]) =>
    site.write(tenant, [[labels, [{ timestampMs: clock.nowMs() - agoMs, value }]]]);
  const common = (tenant: string, all: LabelRecord[]): (() => unknown)[] => [
    () => pass(dice.between(10, 90) * 1000),
    () => all.push(newLabels()),
    () => one(tenant, { ...newLabels(), pod: String(clock.nowMs()) }, dice.between(0, 9e5), 3),
    () => one(tenant, all.splice(dice.between(0, all.length - 1), 1)[0] ?? newLabels(), 0, "stale"),
    () => one(tenant, dice.oneOf(all), dice.between(1, 600_000), 1e4),
    () => site.setOverrides(dice.chance(0.5) ? {} : { [tenant]: dice.oneOf(LIMITS) }),
  ];
  // Only the second tenant gets what turns programs off for long.
  const rare = (all: LabelRecord[]): (() => unknown)[] => [
    () => one("b", { ...dice.oneOf(all), __revision__: "1" }, clock.nowMs() - scrapedMs, 77),
    () => one("b", { ...dice.oneOf(all), __otlp__: "deltas" }, 5000, 2),
    () => one("b", { ...dice.oneOf(all), prometheus_replica: "r1" }, 5000, 2),
    () => one("b", { ...newLabels(), native: "1" }, 0, histogram({ count: 1, zeroCount: 1 })),
  ];
  const queries = Array.from({ length: 5 }, () => programmableQuery(dice));
  let prepared = 0;
  await scrape();
  for (let turn = 1; turn <= turns; turn++) {
    const tenant = dice.oneOf(TENANTS);
    await dice.oneOf(common(tenant, targets.get(tenant)!))();
    if (turn % 8 === 0) await dice.oneOf(rare(targets.get("b")!))();
    if (turn === turns / 2) await site.flush();
    if (turn === turns / 2 + 2) await pass(30 * 60_000);
    if (turn === turns - 4) {
      const path = `/admin/tsdb/delete_series?match[]={job="a"}`;
      assert.equal(await site.call("a", path, "POST"), "204 ");
    }
    if (dice.chance(0.3)) queries[dice.between(0, queries.length - 1)] = programmableQuery(dice);
    for (const query of queries) {
      const endMs = clock.nowMs() - dice.oneOf([0, 0, 1500, 900_000]);
      const times = dice.chance(0.5)
        ? { time: at(endMs) }
        : { start: at(endMs - dice.between(1, 8) * 60_000), end: at(endMs), step: "45" };
      const policy = dice.chance(0.2) && { "extra_filters[]": dice.oneOf(POLICIES) };
      const asker = dice.oneOf(TENANTS);
      prepared += Number((await site.ask(asker, { query, ...times, ...policy })).isPrepared);
      if (dice.chance(0.3)) await site.askRule(asker, query, endMs);
    }
  }
  return prepared / (turns * queries.length);
}

test("among other tenants, policies, new and ended series, late samples, limits, a cut and a deletion [slow]", async () => {
  using _ = oneThread();
  for (let run = 0; run < Number(process.env["RUNS"] ?? 1); run++) {
    const site = await startPrepared();
    const share = await live(site, new Dice(SEED + run), 40);
    assert.ok(share > 0.2, `only ${share} of the queries ran as programs`);
  }
});

test("a prepared query sees each series that comes after it [slow]", async () => {
  using _ = oneThread();
  const site = await startPrepared();
  const nowMs = site.clock.nowMs();
  const add = (labels: LabelRecord, value: number, timestampMs = nowMs) =>
    site.write("a", [[{ __name__: "m", ...labels }, [{ timestampMs, value }]]]);
  const expect = async (query: string, value: number, isPrepared: boolean): Promise<void> => {
    // The first query of a tenant loads its bucket index.
    for (const isFirst of [true, false]) {
      const found = await site.ask("a", { query, time: at(nowMs) });
      assert.match(found.body, new RegExp(`,"${value}"]`));
      if (!isFirst) assert.equal(found.isPrepared, isPrepared, query);
      await site.askRule("a", query, nowMs);
    }
  };
  await add({ job: "idle" }, 0, nowMs - 600_000);
  await add({ job: "a" }, 1);
  await expect("sum(m)", 1, true);
  await add({ job: "b" }, 2);
  await expect("sum(m)", 3, true);
  await add({ job: "idle" }, 4);
  await expect("sum(m)", 7, true);
  await expect('sum(m{job="b"})', 2, true);
  await add({ job: "a", __revision__: "1" }, 8);
  await expect("sum(m)", 14, false);
  await expect('sum(m{job="b"})', 2, true);
  await add({ job: "b", prometheus_replica: "r1" }, 2);
  await expect('sum(m{job="b"})', 2, false);
});

test("a new small query takes no slot in the queue, and one with a long lookup is prepared when it comes again [slow]", async (t) => {
  using _ = oneThread();
  const site = await startPrepared();
  const nowMs = site.clock.nowMs();
  await site.write("a", [[{ __name__: "m", job: "a" }, [{ timestampMs: nowMs, value: 1 }]]]);
  await site.ask("a", { query: "up" });
  const queued = t.mock.method(QueryQueue.prototype, "run");
  assert.match(await site.call("a", `/query?query=sum(m)&time=${at(nowMs)}`), /,"1"]/);
  assert.equal(queued.mock.callCount(), 0);
  const query = `m{${Array.from({ length: 30 }, (_, i) => `job!="${i}"`).join()}}`;
  const runs = [];
  for (let run = 0; run < 3; run++)
    runs.push((await site.ask("a", { query, time: at(nowMs) })).isPrepared);
  assert.deepEqual(runs, [false, true, true]);
});

test("a wide query is prepared when it comes again, and runs in a worker [slow]", async (t) => {
  const site = await startPrepared();
  const nowMs = site.clock.nowMs();
  const samples = (i: number) => scrapes(nowMs - 1_300_000, nowMs, (ms) => (ms % 1e7) * (i + 0.1));
  const series = Array.from({ length: 4200 }, (_, i) => {
    const labels = { __name__: "m_total", pod: `p${i}`, job: `j${i % 7}` };
    return [labels, i % 20 === 0 ? samples(i) : samples(i).slice(-3)] as const;
  });
  await site.write("a", series);
  await site.ask("a", { query: "up" });
  const jobs = t.mock.method(QueryThreads.prototype, "runWithin");
  const query = "sum by (job) (rate(m_total[5m]))";
  const range = { query, start: at(nowMs - 900_000), end: at(nowMs), step: "60" };
  const runs = [];
  for (let run = 0; run < 3; run++) {
    runs.push((await site.ask("a", range)).isPrepared);
    await site.askRule("a", "m_total > 1e9", nowMs);
  }
  assert.deepEqual(runs, [false, true, true]);
  const programs = jobs.mock.calls.filter(({ arguments: [, job] }) => "program" in job);
  assert.equal(programs.length, 4);
});
