/** For any order, delay and repetition of pushes, and through faults, every recorded step ends equal to its expression. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../../src/base/random.ts";
import { readBucketIndex } from "../../../src/blocks/bucket-index-json.ts";
import { stepsIn } from "../../../src/ruler/corrections/steps.ts";
import { labelsKey } from "../../../src/ruler/eval/label-sets.ts";
import { BucketRules } from "../../../src/ruler/store/bucket-rules.ts";
import { Scenario } from "../../sim/scenario.ts";
import { namedSeries, writeBody } from "../../testkit/remote-write.ts";
import { SEED } from "../../testkit/seed.ts";
import type { TimeSeries } from "../../testkit/write-request.ts";
import { groupOf } from "../fixture.ts";
import { Site, scrapes, timeOf } from "./site.ts";

/** The rules of one group. `later` reads them from another. */
const RULES = [
  { record: "total", expr: "sum(sum_over_time(m[40s]))" },
  { record: "high", expr: "last_over_time(m[15s]) > 50" },
  { record: "missing", expr: 'absent_over_time(m{target="0"}[25s])' },
  { record: "earlier", expr: "max_over_time(m[30s:10s] offset 20s)" },
  { record: "highest", expr: "max(max_over_time(high[1m]))" },
];
const LATER = { record: "later", expr: "sum_over_time(total[45s])" };
/** These carry every change forward for ever, through both groups. */
const SUM = { record: "sum", expr: "(carry offset 1s or vector(0)) + (total or vector(0))" };
const CARRY = { record: "carry", expr: "sum + 1" };
const GROUPS = [
  { name: "g", interval: "10s", rules: [...RULES, SUM] },
  { name: "reader", interval: "15s", rules: [LATER] },
  { name: "circle", interval: "20s", rules: [CARRY] },
];
const FIRST_S = 30;
const SETTLED_S = 180;

interface Push {
  readonly second: number;
  readonly series: TimeSeries;
}

/** Three targets are scraped until second `to`. Some scrapes are lost, some late, and some sent twice. */
function pushesOf(
  below: (limit: number) => number,
  to: number,
  msOf: (second: number) => number,
): Push[] {
  return ["0", "1", "2"]
    .flatMap((target) =>
      scrapes(0, to).flatMap((second) => {
        const series = namedSeries("m", { target }, [[msOf(second), below(100)]]);
        const delay = (): number => 1 + [0, below(30), below(to - second + 1)][below(3)]!;
        const copies = target === "0" && second % 100 < 30 ? 0 : 1 + below(2);
        return Array.from({ length: copies }, () => ({ second: second + delay(), series }));
      }),
    )
    .sort((left, right) => left.second - right.second);
}

function diceOf(seed: number): (limit: number) => number {
  const random = new SeededRandom(seed);
  return (limit) => random.uint32() % limit;
}

for (const seed of [SEED, SEED + 1]) {
  test(`one process ends right after restarts, crashes and compaction, also from its cache (seed ${seed}) [slow]`, () =>
    Site.run(["-query-frontend.max-cache-freshness=1m", "-ruler.max-catch-up=1m"], async (site) => {
      const below = diceOf(seed);
      const to = 240;
      const aligned = { align_evaluation_time_on_interval: seed % 2 === 0 };
      for (const { rules, ...group } of GROUPS) await site.put(rules, { ...group, ...aligned });
      const faults = [
        () => site.stop().then(() => site.start()),
        () => site.kill().then(() => site.start()),
        () => site.compact(),
      ];
      const pushes = pushesOf(below, to, timeOf);
      const faultAt = new Map(
        faults.map((fault) => [pushes.length - 1 - below((pushes.length / 2) | 0), fault]),
      );
      for (const [at, { second, series }] of pushes.entries()) {
        await site.until(second);
        await site.push([series]);
        if (at % 10 === 0 && second > 2 * FIRST_S) await site.points("total", FIRST_S, second);
        await faultAt.get(at)?.();
      }
      await site.until(site.second + SETTLED_S);
      const assertAllRight = async (): Promise<void> => {
        for (const { name, rules } of GROUPS)
          for (const rule of rules) await site.assertRight(rule, FIRST_S, to + 90, name);
      };
      await assertAllRight();
      await assertAllRight();
      // Only queries whose start is a multiple of their step are cached.
      const hits = await site.metric("cortex_frontend_query_result_cache_hits_total");
      assert.equal(hits > 0, aligned.align_evaluation_time_on_interval);
      // The compactor merges the blocks of a time only after it has ended.
      await site.compact();
      await site.stop();
      await site.clock.advance(3 * 3_600_000);
      await site.start();
      await site.compact();
      const { blocks } = (await readBucketIndex(site.bucket, "t")) ?? assert.fail("no index");
      assert.ok(blocks.some(({ compactionLevel }) => compactionLevel > 1));
      await assertAllRight();
    }));

  test(`a cluster ends right after takeovers, a pause and the repair of a lost disk (seed ${seed}) [slow]`, () =>
    Scenario.run({ seed: seed % 1000, rulers: true, repairs: true }, async (it) => {
      const { cluster } = it;
      const { clock } = cluster;
      const below = diceOf(seed);
      const to = 150;
      const startMs = clock.nowMs();
      const msOf = (second: number): number => startMs + 1000 * second;
      const until = (second: number) => cluster.sleep(Math.max(0, msOf(second) - clock.nowMs()));
      const rulers = () => cluster.up("ingester").flatMap(({ process }) => process?.ruler ?? []);
      const ownerNode = () =>
        cluster
          .up("ingester")
          .find(({ process }) =>
            process?.ruler?.ruler.groups.some(({ plan }) => plan.stored.name === "g"),
          ) ?? it.ingesters[0];
      for (const group of GROUPS)
        await new BucketRules(cluster.bucket, clock, 300).put("t", "ns", groupOf(group));
      await Promise.all(rulers().map(({ ruler }) => ruler.sync("t")));

      const send = async (): Promise<void> => {
        const { distributor } = cluster.up("distributor")[0]?.process ?? {};
        for (const { second, series } of pushesOf(below, to, msOf)) {
          await until(second);
          while ((await distributor?.push("t", writeBody(series)))?.status !== 200)
            await cluster.sleep(500);
        }
      };
      const strike = async (): Promise<void> => {
        await until(20 + below(20));
        const lost = it.ingesters[below(3)]!;
        cluster.loseDisk(lost);
        await it.start(lost);
        await it.untilSafe();
        await until(70 + below(20));
        const paused = ownerNode().process?.clock;
        paused?.freeze();
        await cluster.sleep(25_000);
        paused?.thaw();
        await it.untilSafe();
        await until(to - 10 + below(20));
        const owner = ownerNode();
        if (below(2) === 0) cluster.kill(owner);
        else await it.stop(owner);
        await cluster.sleep(1000 * below(40));
        await it.start(owner);
      };
      await Promise.all([send().then(() => cluster.sleep(1000 * SETTLED_S)), strike()]);

      const { queries } = rulers()[0] ?? assert.fail("a ruler runs");
      const runners = rulers().flatMap(({ ruler }) => ruler.groups);
      assert.equal(runners.length, GROUPS.length);
      for (const { plan } of runners) {
        const [timeMs, endMs] =
          stepsIn(plan, [msOf(FIRST_S), msOf(to + 90)]) ?? assert.fail("no steps");
        const points = async (query: string): Promise<unknown[]> => {
          const request = { query, timeMs, range: { endMs, stepMs: plan.intervalMs } };
          const { samples } = await queries.vector("t", request, new AbortController().signal);
          return samples.map(({ labels, timeMs: atMs = 0, value }) => [
            labelsKey(labels.filter(({ name }) => name !== "__name__")),
            atMs - startMs,
            value,
          ]);
        };
        for (const { name, expr } of plan.rules) {
          const expected = await points(expr);
          assert.ok(expected.length > 0, expr);
          assert.deepEqual(await points(name), expected, name);
        }
      }
    }));
}
