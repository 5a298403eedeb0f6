/** With default settings, one of two senders delivers a week's backlog, oldest first, beside its fresh samples. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeOtlp, nanos, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { finishDeletions, readDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { histogram, histogramMessage } from "../testkit/histograms.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { blocksOf, DAY_MS, HOUR_MS, keysOf, MINUTE_MS, TENANT } from "./bucket-fixture.ts";
import { SHAPES } from "./deletion-fixture.ts";
import { type LateSite, newLateSite } from "./late-fixture.ts";

const DAYS = 7;
const STEP_MS = 10 * MINUTE_MS;
const PER_DAY = DAY_MS / STEP_MS;
const NAMES = ["up", "latency", "level"];

function week(site: LateSite) {
  const startMs = (Math.floor(site.clock.nowMs() / DAY_MS) - DAYS) * DAY_MS;
  const send = async (job: string, timesMs: readonly number[]): Promise<void> => {
    const one = histogram({ positiveBuckets: [1] });
    await site.push(
      namedSeries(
        "up",
        { job },
        timesMs.map((timeMs) => [timeMs, 1]),
      ),
      {
        ...namedSeries("latency", { job }, []),
        histograms: timesMs.map((timeMs) => histogramMessage(one, timeMs)),
      },
    );
    const dataPoints = timesMs.map((timeMs) => ({ timeUnixNano: nanos(timeMs), asDouble: 1 }));
    const resource = { "service.name": job, "service.instance.id": "i" };
    const metrics = resourceMetrics(resource, [{ name: "level", gauge: { dataPoints } }]);
    const response = await site.post(
      "/otlp/v1/metrics",
      encodeOtlp({ resourceMetrics: [metrics] }),
      {
        "content-type": "application/x-protobuf",
      },
    );
    assert.deepEqual(response, { status: 200, body: "" });
  };
  return {
    sendDays: async (job: string, from: number, to: number, sendsFresh = false): Promise<void> => {
      for (let half = 2 * from; half < 2 * to; half++) {
        const firstMs = startMs + (half * DAY_MS) / 2 + 1000;
        if (sendsFresh) await send(job, [site.clock.nowMs()]);
        await send(
          job,
          Array.from({ length: PER_DAY / 2 }, (_, at) => firstMs + at * STEP_MS),
        );
        if (sendsFresh) await site.maintain();
      }
    },
    sendFresh: (job: string) => send(job, [site.clock.nowMs()]),
    expect: async (days: number, when: string): Promise<void> => {
      for (const name of NAMES) {
        const query = `sum(count_over_time(${name}[6h]))`;
        const points = await site.range(
          query,
          startMs + 6 * HOUR_MS,
          startMs + DAYS * DAY_MS,
          6 * HOUR_MS,
        );
        const count = points.reduce((sum, [, value]) => sum + Number(value), 0);
        assert.equal(count, days * PER_DAY, `${name}, ${when}`);
      }
    },
  };
}

async function cacheHits(site: LateSite): Promise<number> {
  const { body } = await site.at(0).call("/metrics", {}, "");
  return Number(/^cortex_frontend_query_result_cache_hits_total\S* (\d+)/m.exec(body)?.[1] ?? 0);
}

test("a week's backlog takes a block a day, and is in every result although those days have copies [slow]", async () => {
  const site = await newLateSite(SHAPES["a single process"]);
  const { sendDays, sendFresh, expect } = week(site);
  const settle = async (hours: number): Promise<void> => {
    await site.at(0).stop();
    await site.clock.advance(hours * HOUR_MS);
    await site.start(0);
    for (let round = 0; round < 3; round++) await site.compact();
  };
  await sendFresh("steady");
  await sendDays("steady", 0, DAYS);
  await site.flush();
  await settle(5);
  assert.ok((await keysOf(site.bucket, `${TENANT}/downsampled/`)).length > 0, "there are copies");
  await sendFresh("steady");
  await site.clock.advance(2 * MINUTE_MS);
  for (let round = 0; round < 3; round++) await expect(DAYS, "before");
  assert.ok((await cacheHits(site)) > 0);

  const before = (await blocksOf(site.bucket)).length;
  await sendDays("cut-off", 0, 3, true);
  await expect(DAYS + 3, "partly delivered");
  await site.kill(0);
  await expect(DAYS + 3, "after a kill");
  await sendDays("cut-off", 3, DAYS, true);
  await expect(2 * DAYS, "at once");
  await site.flush();
  const added = (await blocksOf(site.bucket)).length - before;
  assert.ok(
    added <= DAYS + 3,
    `${added} blocks: one a day, the present, and a day that a cut has split`,
  );
  await expect(2 * DAYS, "after the upload");
  await site.kill(0);
  await expect(2 * DAYS, "after the upload and a kill");
  await settle(24);
  await site.maintain();
  assert.deepEqual(await site.at(0).localBlocks(), []);
  await expect(2 * DAYS, "from the bucket alone");
  await site.stop();
});

test("a cluster stores a week's backlog, and repairs the member that was down meanwhile [slow]", async () => {
  const site = await newLateSite(SHAPES["a cluster"]);
  const { sendDays, sendFresh, expect } = week(site);
  await sendFresh("steady");
  await sendDays("cut-off", 0, DAYS - 1, true);
  await site.clock.advance(2 * MINUTE_MS);
  for (let round = 0; round < 3; round++) await expect(DAYS - 1, "before");
  assert.ok((await cacheHits(site)) > 0);
  await site.at(2).stop();
  await sendDays("cut-off", DAYS - 1, DAYS);
  await expect(DAYS, "at once");
  await site.start(2);
  await site.clock.advance(MINUTE_MS);
  const blocks = site.at(2).app.parts.ingester?.ingester.localData.tenants.getLive(TENANT)?.blocks;
  const endMs = Math.floor(site.clock.nowMs() / DAY_MS) * DAY_MS;
  const repaired = (blocks?.metas ?? []).filter(({ minTimeMs }) => minTimeMs >= endMs - DAY_MS);
  const samples = repaired.reduce((sum, { stats }) => sum + stats.numSamples, 0);
  assert.ok(samples >= NAMES.length * PER_DAY, `${samples} samples were repaired`);
  await site.flush();
  await expect(DAYS, "after the upload");
  await site.stop();
});

test("a backlog does not bring a deleted series back, also after the request has ended [slow]", async () => {
  const site = await newLateSite(SHAPES["a single process"], { limits: { adminApiEnabled: true } });
  const oldMs = site.clock.nowMs() - 2 * DAY_MS;
  const backlog = (offsetMs: number) =>
    site.tryPush(
      ...["secret", "kept"].map((name) => namedSeries(name, {}, [[oldMs + offsetMs, 1]])),
    );
  const counts = () =>
    Promise.all(
      ["secret", "kept"].map(
        async (name) => (await site.read(`query?query=${name}[9d]`)).data.result[0]?.values.length,
      ),
    );
  const admin = (path: string) =>
    site.at(0).call(`/prometheus/api/v1/admin/tsdb/${path}`, { method: "POST" });
  await site.at(0).push();
  assert.equal((await admin("delete_series?match[]=secret")).status, 204);
  assert.match((await backlog(0)).body, /is still active.*sample-in-deleted-range/);

  const pending = await readDeletions(site.bucket, TENANT);
  await site.at(0).stop();
  await site.clock.advance(DAY_MS + HOUR_MS);
  await finishDeletions(site.bucket, TENANT, pending, site.clock.nowMs());
  await site.start(0);
  await site.at(0).push();
  assert.match((await backlog(1)).body, /would bring back .* first POST .*finish_deletion\?id=/);
  assert.deepEqual(await counts(), [undefined, 2]);

  assert.equal((await admin(`finish_deletion?id=${pending[0]?.id}`)).status, 204);
  assert.equal((await backlog(2)).status, 200);
  assert.deepEqual(await counts(), [1, 3]);
  await site.stop();
});

test("a backlog's other value for a stored timestamp is logged by the cut or the compaction that meets it [slow]", async () => {
  const site = await newLateSite(SHAPES["a single process"]);
  const oldMs = site.clock.nowMs() - 3 * DAY_MS;
  const push = (name: string, value: number) =>
    site.push(
      namedSeries(name, {}, [
        [oldMs, value],
        [site.clock.nowMs(), 1],
      ]),
    );
  const logged = (): unknown[] =>
    site
      .at(0)
      .logger.lines.filter(({ message }) => message.includes("different values"))
      .map(({ fields }) => [fields["series"], fields["count"]]);
  for (const name of ["in_head", "in_block", "same"]) await push(name, 1);
  await push("in_head", 2);
  await push("same", 1);
  await site.flush();
  assert.deepEqual(logged(), [["in_head", 1]]);
  await push("in_block", 2);
  await push("same", 1);
  await site.flush();
  await site.at(0).stop();
  await site.clock.advance(HOUR_MS);
  await site.start(0);
  await site.compact();
  assert.deepEqual(logged(), [["in_block", 1]]);
  await site.stop();
});
