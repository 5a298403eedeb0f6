/** A query frontend, a querier and an ingester, each a process of its own: whom a client asks makes no difference. */
import assert from "node:assert/strict";
import { test } from "node:test";
import snappy from "snappyjs";
import { must } from "../../src/base/assert.ts";
import { encodeReadRequest } from "../../src/wire/remote-read.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { type AppFixture, during, portOf, push, until } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

interface Said {
  readonly status: number;
  readonly type: string | null;
  readonly body: string;
}

const TENANT = "team-a";
const UP = { type: "=", name: "__name__", value: "up" } as const;
const NO_STORE = { "cache-control": "no-store" };

async function startCluster() {
  const { clock, network } = newNetwork();
  const join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
  const start = (id: string, target: Parameters<typeof member>[1]): AppFixture =>
    member(id, target, {
      ...{ clock, network, join, replicationFactor: 1, multitenancy: true },
      queryFrontend: { parallelizeShardableQueries: true, queryShardingTargetSeriesPerShard: 0 },
    });
  const store = start("10.0.0.1", ["ingester", "distributor"]);
  const querier = start("10.0.0.2", ["querier"]);
  const frontend = start("10.0.0.3", ["query-frontend"]);
  const all = [store, querier, frontend];
  await during(clock, Promise.all(all.map(({ app }) => app.start())));
  await until(clock, () =>
    all.every(({ app }) => {
      const { ingester } = must(app.parts.rings, "every member follows the rings");
      return app.readiness().isReady && ingester.view.members[0]?.instance.state === "ACTIVE";
    }),
  );
  return { clock, store, querier, frontend };
}

test("every endpoint of the query API answers through a frontend as its querier does [slow]", async () => {
  const { clock, store, querier, frontend } = await startCluster();
  const nowMs = clock.nowMs();
  const series = ["a", "b", "c"].map((job, at) =>
    namedSeries("up", { job }, [
      [nowMs - 60_000, at],
      [nowMs, at + 1],
    ]),
  );
  for (const tenant of [TENANT, "team-b"]) {
    assert.equal((await during(clock, push(store.server, tenant, nowMs, series))).status, 200);
  }

  const say = async (
    { server }: AppFixture,
    path: string,
    { tenant = TENANT, ...init }: RequestInit & { readonly tenant?: string } = {},
  ): Promise<Said> => {
    const url = `http://127.0.0.1:${portOf(server)}/prometheus/api/v1/${path}`;
    const headers = { ...(init.headers as object), "x-scope-orgid": tenant };
    // The clock stands still: it would outrun the real sockets, end lookups and decay rates by chance.
    const answer = await fetch(url, { ...init, headers });
    const type = answer.headers.get("content-type");
    return { status: answer.status, type, body: await answer.text() };
  };
  const now = nowMs / 1000;
  const range = `start=${now - 600}&end=${now}&step=60`;
  const questions: readonly [status: number, path: string][] = [
    [200, `query?query=up&time=${now}`],
    [200, `query?query=sum by (job) (up) * 2&time=${now}`],
    [200, `query?query=up&time=${now}&limit=2`],
    [200, `query_range?query=up&${range}`],
    [200, `query_range?query=rate(up[5m])&${range}`],
    [200, `query_range?query=absent(nothing)&${range}`],
    [200, `labels?match[]=up`],
    [200, `label/job/values?limit=2`],
    [200, `series?match[]=up{job=~"a|b"}`],
    [200, `cardinality/label_names`],
    [200, `cardinality/label_values?label_names[]=job`],
    [200, `cardinality/active_series?selector=up`],
    [200, `status/tsdb`],
    [200, `user_stats`],
    [200, `format_query?query=up{job="a"}`],
    [200, `parse_query?query=up`],
    [200, `explain?query=up&time=${now}`],
    [200, `query_exemplars?query=up&start=${now - 60}&end=${now}`],
    [200, `status/buildinfo`],
    [200, `../../federate?match[]=up`],
    [200, `metadata`],
    [200, `rules`],
    [400, `query?query=up{&time=${now}`],
    [400, `query_range?query=up&start=${now}&end=${now - 60}&step=60`],
    [400, `query?query=up&time=${now}&timeout=soon`],
    [422, `query?query=up %2B on (x) up&time=${now}`],
    [422, `query_range?query=label_replace(up, "job", "", "job", ".*")&${range}`],
    [400, `series`],
    [404, `nothing`],
  ];
  for (const [status, path] of questions) {
    const [direct, through] = [await say(querier, path), await say(frontend, path)];
    assert.deepEqual(through, direct, path);
    assert.equal(direct.status, status, `${path}: ${direct.body}`);
  }

  const read = snappy.compress(
    encodeReadRequest({ minTimeMs: nowMs - 60_000, maxTimeMs: nowMs, matchers: [UP] }),
  );
  const post = { method: "POST", body: new Uint8Array(read) };
  const chunks = await say(frontend, "read", post);
  assert.deepEqual(chunks, await say(querier, "read", post));
  assert.equal(chunks.status, 200);

  const withStats = `query_range?query=up&${range}&stats=all`;
  const spentOn = ({ body }: Said): unknown => {
    const { samples, storage } = JSON.parse(body).data.stats;
    return { samples, storage };
  };
  const spent = spentOn(await say(querier, withStats));
  assert.deepEqual(spentOn(await say(frontend, withStats, { headers: NO_STORE })), spent);
  assert.notEqual((spent as { samples: { peakSamples: number } }).samples.peakSamples, 0);

  const { registry } = frontend.app;
  const sharded = await registry.getSingleMetricAsString(
    "cortex_frontend_sharded_queries_per_query",
  );
  assert.match(sharded, /_count [1-9]/, "some of these were asked for in shards");

  const federated = `query?query=count by (__tenant_id__) (up)&time=${now}`;
  const both = await say(frontend, federated, { tenant: `team-b|${TENANT}` });
  assert.deepEqual(both, await say(querier, federated, { tenant: `team-b|${TENANT}` }));
  assert.match(both.body, /team-a.*team-b/);
  assert.equal((await say(frontend, federated, { tenant: "" })).status, 401);

  await during(clock, querier.app.stop());
  await until(clock, () => !frontend.app.readiness().isReady);
  const alone = await say(frontend, `query?query=up&time=${now}`);
  assert.match(alone.body, /no querier/);
  assert.equal(alone.status, 503);
});
