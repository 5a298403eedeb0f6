/**
 * Two query frontends and three queriers, each a process of its own, which find each other by gossip. As long as one querier is well, no query
 * fails, whatever happens to the others; and a client that goes away gives its querier's thread back.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { ClusterReader, ClusterWriter } from "./harness/cluster-writer.ts";
import { delay, pollUntil } from "./harness/poll.ts";

const TENANT = "frontend";
/** So that one is under way at a querier at any time. */
const READERS_PER_FRONTEND = 3;
const READ_PAUSE_MS = 100;
/** Takes many seconds: windows over windows, again and again. */
const HEAVY = Array.from(
  { length: 20 },
  (_, at) => `sum(sum_over_time(quantile_over_time(${at / 20}, written[1h])[1h:40ms]))`,
).join(" + ");
/** More than the writer has in all. */
const SERIES_PER_SHARD = 200;
/** Much less than that; as a rule it is a tenth of it. */
const FREE_MS_MAX = 2000;

describe("a cluster with query frontends", () => {
  let cluster: Cluster;
  let writer: ClusterWriter;

  before(async () => {
    cluster = await Cluster.start({
      ...{ ingesters: 1, distributors: 1, queriers: 3, frontends: 2 },
      flags: [
        "-ingester.ring.replication-factor=1",
        "-query-frontend.parallelize-shardable-queries=true",
        `-query-frontend.query-sharding-target-series-per-shard=${SERIES_PER_SHARD}`,
      ],
    });
    const targets = () => cluster.distributors.map(({ muninn }) => muninn);
    writer = new ClusterWriter({ tenant: TENANT, targets });
    writer.start();
    await writer.acknowledges(20);
  });

  after(async () => {
    await writer?.stop();
    await cluster?.[Symbol.asyncDispose]();
  });

  /** What queries say that were asked of both frontends all the time while it happened. */
  async function whileAsking(happen: () => Promise<void>): Promise<string> {
    const frontends = cluster.targets("query-frontend");
    const readers = frontends.flatMap((frontend) =>
      Array.from(
        { length: READERS_PER_FRONTEND },
        () => new ClusterReader(writer, frontend.api(TENANT), READ_PAUSE_MS),
      ),
    );
    for (const reader of readers) reader.start();
    try {
      await happen();
    } finally {
      await Promise.all(readers.map((reader) => reader.stop()));
    }
    assert.deepEqual(
      readers.flatMap(({ failures }) => failures),
      [],
    );
    return `${readers.reduce((sum, { queries }) => sum + queries, 0)} queries, none failed`;
  }

  test("kill -9 of a querier: no query fails", async (t) => {
    const [first] = cluster.targets("querier") as [ClusterNode];
    const said = await whileAsking(async () => {
      await delay(1000);
      await first.kill();
      await delay(3000);
      await first.start();
    });
    t.diagnostic(said);
  });

  test("all queriers restart, one after the other: no query fails", async (t) => {
    const said = await whileAsking(async () => {
      for (const querier of cluster.targets("querier")) {
        assert.equal((await querier.stop()).code, 0);
        await querier.start();
      }
    });
    t.diagnostic(said);
  });

  test("a query over many series is sharded the first time that it is asked", async () => {
    const timeMs = Date.now();
    const value = (i: number): number => i / 8;
    const wide = Array.from({ length: 4 * SERIES_PER_SHARD }, (_, i) => ({
      labels: { __name__: "wide", i: String(i) },
      samples: [{ timestampMs: timeMs, value: value(i) }],
    }));
    const [distributor] = cluster.distributors as [ClusterNode];
    await distributor.muninn.deliver(TENANT, wide);
    const [frontend] = cluster.targets("query-frontend") as [ClusterNode];
    const sharded = async (): Promise<number> =>
      await frontend.metric("cortex_frontend_query_sharding_rewrites_succeeded_total");
    const before = await sharded();
    const valueOf = async (query: string): Promise<string | undefined> => {
      const answer = await frontend.api(TENANT).instant(query, timeMs);
      return answer.resultType === "vector" ? answer.result[0]?.value[1] : undefined;
    };
    assert.equal(await valueOf("count(wide)"), String(wide.length));
    assert.equal(await sharded(), before + 1);
    assert.equal(await valueOf("topk(3, wide)"), String(value(wide.length - 1)));
    assert.equal(await sharded(), before + 2);
    // All have the same value, so it is asked as a whole in the end.
    assert.equal(await valueOf("topk(3, wide >= bool 0)"), "1");
  });

  test("a client that goes away gives the thread of its query back", async (t) => {
    const [frontend] = cluster.targets("query-frontend") as [ClusterNode];
    const isBusy = async (querier: ClusterNode): Promise<boolean> =>
      (await querier.metric("muninn_querier_busy_workers")) > 0;
    const client = new AbortController();
    const url = `${frontend.muninn.url}/prometheus/api/v1/query?query=${encodeURIComponent(HEAVY)}`;
    const asked = fetch(url, { headers: { "x-scope-orgid": TENANT }, signal: client.signal });
    const gone = assert.rejects(asked, { name: "AbortError" });
    const busy = await pollUntil("the query to be evaluated", 10_000, async () => {
      for (const querier of cluster.targets("querier")) if (await isBusy(querier)) return querier;
      return undefined;
    });
    const startMs = performance.now();
    client.abort();
    await gone;
    await pollUntil(
      "its thread to be free",
      FREE_MS_MAX,
      async () => !(await isBusy(busy)) || undefined,
    );
    t.diagnostic(`free after ${Math.round(performance.now() - startMs)} ms`);
  });

  test("kill -9 of all queriers: queries get 503, and the frontend is not ready", async () => {
    const [frontend] = cluster.targets("query-frontend") as [ClusterNode];
    await Promise.all(cluster.targets("querier").map((querier) => querier.kill()));
    const { muninn } = frontend;
    const options = { tenant: TENANT };
    assert.equal((await muninn.request("/prometheus/api/v1/query?query=up", options)).status, 503);
    const { status, body } = await muninn.request("/ready");
    assert.equal(status, 503);
    assert.match(body, /no querier/);
  });
});
