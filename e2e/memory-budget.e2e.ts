/** Far more large queries at once than a small memory budget takes, in one process and in a cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { request } from "undici";
import { Cluster } from "./harness/cluster.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { delay, pollUntil } from "./harness/poll.ts";

/** A multiple of the split interval, so that queries are split alike in every run. */
const NOW_S = Math.floor(Date.now() / 600_000) * 600;
const FLAGS = [
  "-server.request-memory-budget-bytes=64MiB",
  "-distributor.ingestion-burst-size=10000000",
  "-distributor.remote-timeout=20s",
  "-query-frontend.split-queries-by-interval=10m",
];
const COPIES = 4;

function path(route: string, parameters: Record<string, string | number>): string {
  const pairs = Object.entries(parameters).map(([name, value]): [string, string] => [
    name,
    String(value),
  ]);
  return `/prometheus/api/v1/${route}?${new URLSearchParams(pairs).toString()}`;
}

const instant = (query: string): string => path("query", { query, time: NOW_S });
const range = (query: string, seconds: number, step: number): string =>
  path("query_range", { query, start: NOW_S - seconds, end: NOW_S, step });

/** Each fits alone. */
const LARGE = {
  "a large result": range('few{i=~".|1."}', 60, 0.01),
  "a split query": range('few{i=~".|1."}', 3000, 0.5),
  "a subquery": instant('sum_over_time(few{i="1"}[50m:10ms])'),
  "many series": instant("wide"),
  "many label sets": path("series", { "match[]": "wide" }),
};
const TOO_LARGE = range("few", 3000, 0.3);

async function fill(writer: Muninn): Promise<void> {
  const at = (minutesAgo: number) => ({ timestampMs: 1000 * (NOW_S - 60 * minutesAgo), value: 1 });
  const hour = Array.from({ length: 56 }, (_, i) => at(55 - i));
  const named = (name: string, count: number, samples: typeof hour) =>
    Array.from({ length: count }, (_, i) => ({ labels: { __name__: name, i: `${i}` }, samples }));
  for (const [tenant, series] of [
    ["big", named("few", 400, hour)],
    ["big", named("wide", 10_000, [at(0)])],
    ["small", named("up", 1, [at(0)])],
  ] as const) {
    const { status, body } = await writer.push(tenant, series);
    assert.equal(status, 200, body);
  }
}

/** On a connection of its own. */
async function get(reader: Muninn, url: string): Promise<{ status: number; body: string }> {
  const headers = { "x-scope-orgid": "big" };
  const { statusCode, body } = await request(reader.url + url, { headers, reset: true });
  return { status: statusCode, body: await body.text() };
}

async function check(writer: Muninn, reader: Muninn, all: readonly Muninn[]): Promise<void> {
  await fill(writer);
  const tooLarge = await get(reader, TOO_LARGE);
  assert.equal(tooLarge.status, 422, tooLarge.body.slice(0, 200));
  assert.match(tooLarge.body, /-server\.request-memory-budget-bytes/);

  const kinds = Object.entries(LARGE);
  const flood = Promise.all(
    kinds.map(([, url]) => Promise.all(Array.from({ length: COPIES }, () => get(reader, url)))),
  );
  const state = { isOver: false };
  const over = flood.finally(() => (state.isOver = true));
  let waitingMax = 0;
  for (let round = 1; !state.isOver; round++) {
    const samples = [{ timestampMs: 1000 * NOW_S + round, value: round }];
    for (const tenant of ["small", "big"]) {
      const pushed = await writer.push(tenant, [{ labels: { __name__: "pushed" }, samples }]);
      assert.equal(pushed.status, 200, pushed.body);
    }
    assert.match((await reader.request(instant("up"), { tenant: "small" })).body, /"1"\]/);
    for (const one of all)
      waitingMax = Math.max(waitingMax, await one.metric("muninn_request_memory_waiting_requests"));
    await delay(20);
  }
  assert.ok(waitingMax > 0, "queries have waited for memory");

  const responses = await over;
  for (const [at, [name, url]] of kinds.entries()) {
    const alone = await get(reader, url);
    assert.equal(alone.status, 200, `${name}: ${alone.body.slice(0, 200)}`);
    for (const { status, body } of responses[at] ?? []) {
      if (status === 429) assert.match(body, /-server\.request-memory-budget-bytes/);
      else assert.ok(body === alone.body, `${name}: ${status} ${body.slice(0, 200)}`);
    }
  }
  assert.ok(responses.flat().some(({ status }) => status === 200));
  for (const one of all) {
    await pollUntil("the memory to be returned", 10_000, async () =>
      (await one.metric("muninn_request_memory_bytes")) === 0 ? true : undefined,
    );
  }
}

test("one process queues or refuses them, and serves pushes and another tenant", async () => {
  await using folder = await temporaryFolder("memory");
  await using muninn = await Muninn.start({ dataDirectory: folder.path, flags: FLAGS });
  await check(muninn, muninn, [muninn]);
});

test("so does a cluster", async () => {
  await using cluster = await Cluster.start({
    ...{ ingesters: 2, distributors: 1, queriers: 1, frontends: 1 },
    flags: [...FLAGS, "-ingester.ring.replication-factor=1"],
  });
  const all = cluster.nodes.map(({ muninn }) => muninn);
  await check(cluster.node("distributor-1").muninn, cluster.node("query-frontend-1").muninn, all);
});
