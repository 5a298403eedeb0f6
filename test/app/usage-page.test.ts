import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { UsageDay } from "../../src/metering/report.ts";
import { bearer, credentialsFile } from "../testkit/credentials.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { during, newApp, push, until } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

async function started() {
  const clock = new TestClock(Date.UTC(2026, 2, 2, 12));
  const { app, server } = newApp({ machine: { clock } });
  await during(clock, app.start());
  const ask = (url: string, tenant?: string) =>
    during(clock, server.app.inject({ url, headers: tenant ? { "x-scope-orgid": tenant } : {} }));
  const reject = async (tenant: string): Promise<void> => {
    const series = [namedSeries("up", {}, [[clock.nowMs() + 1e10, 1]])];
    assert.equal((await during(clock, push(server, tenant, 0, series))).status, 400);
  };
  return { ask, reject };
}

test("/usage has queries and rejections, and a team sees only its own [slow]", async () => {
  const { ask, reject } = await started();
  for (const tenant of ["team-a", "team-a", "team-b"]) await reject(tenant);
  assert.equal((await ask("/prometheus/api/v1/query?query=1", "team-b")).statusCode, 200);
  const rows = async (query: string, tenant?: string) =>
    (await ask(`/usage?format=json${query}`, tenant))
      .json<{ days: UsageDay[] }>()
      .days.map((row) => [row.tenant, row.state, row.samples, row.queries, row.rejections]);
  const reason = "too-far-in-future";
  const a = ["team-a", "open", null, 0, [{ reason, pushes: 2, samples: 2 }]];
  const b = ["team-b", "open", null, 1, [{ reason, pushes: 1, samples: 1 }]];
  assert.deepEqual(await rows(""), [a, b]);
  assert.deepEqual(await rows("&tenant=team-b"), [b]);
  assert.deepEqual(await rows("", "team-a"), [a]);
  assert.deepEqual(await rows("", "team-a|team-c"), [a]);
  assert.deepEqual(await rows("&start=2026-02&end=2026-02"), []);
  for (const format of ["html", "json", "csv"]) {
    const own = await ask(`/usage?format=${format}`, "team-a");
    assert.ok(own.body.includes(reason) && !own.body.includes("team-b"), own.body);
    assert.equal((await ask(`/usage?format=${format}&tenant=team-b`, "team-a")).statusCode, 403);
  }
  assert.match((await ask("/usage", "team-a")).body, /<a href="[^"]*usage">Usage<\/a>/);

  for (const [query, message] of [
    ["start=2026-02-30", /start=2026-02-30 is neither a day/],
    ["start=2026-03-03", /is after 2026-03-02/],
    ["end=2025-01", /usage is kept from 2025-02-01/],
    ["format=xls", /not one of html, json, csv/],
  ] as const) {
    const { statusCode, body } = await ask(`/usage?${query}`);
    assert.equal(statusCode, 400);
    assert.match(body, message);
  }
});

test("a push with an expired token is a rejection of its tenant, and of no other", async () => {
  const disk = new MemoryFileSystem();
  const sender = { name: "sender", tenants: ["a"], scopes: ["write"], expires: "2020-01-01" };
  const operator = { name: "operator", tenants: ["*"], scopes: ["admin"] };
  await disk.writeFileAtomic("/credentials.yaml", credentialsFile([sender, operator]));
  const auth = { ...defaultConfig().auth, credentialsFile: "/credentials.yaml" };
  const { app, server, clock } = newApp({ disk, config: { auth } });
  await during(clock, app.start());
  for (const tenant of [undefined, "a", "b"]) {
    const headers = { ...bearer("sender"), ...(tenant && { "x-scope-orgid": tenant }) };
    const sent = server.app.inject({ method: "POST", url: "/api/v1/push", headers });
    assert.equal((await during(clock, sent)).statusCode, 401);
  }
  const usage = server.app.inject({ url: "/usage?format=json", headers: bearer("operator") });
  const { days } = (await during(clock, usage)).json<{ days: UsageDay[] }>();
  assert.deepEqual(
    days.map(({ tenant, rejections }) => [tenant, rejections]),
    [
      ["", [{ reason: "unauthenticated", pushes: 1, samples: 0 }]],
      ["a", [{ reason: "unauthenticated", pushes: 2, samples: 0 }]],
    ],
  );
  await during(clock, app.stop());
});

test("in the CSV, a name that a spreadsheet would convert has an apostrophe", async () => {
  const { ask, reject } = await started();
  const converted = ["'a", "-A1", ".5", "007", "1e5", "Mar-1", "true"];
  const plain = ["marketing", "team-1"];
  for (const tenant of [...converted, ...plain]) await reject(tenant);
  const { body, headers } = await ask("/usage?format=csv&start=2026-03");
  assert.match(String(headers["content-disposition"]), /usage-2026-03-01-2026-03-02\.csv/);
  const [head, ...lines] = body.trimEnd().split("\r\n");
  assert.equal(
    head,
    "day,tenant,state,final_since,samples,series,bucket_bytes,queries,query_cpu_seconds,query_samples,query_bytes,rejected_samples,rejected_pushes",
  );
  assert.deepEqual(
    lines.toSorted(),
    [...converted.map((name) => `'${name}`), ...plain]
      .map((name) => `2026-03-02,"${name}",open,,,,,0,0,0,0,1,"too-far-in-future=1"`)
      .toSorted(),
  );
});

test("a distributor opens no bucket, and an ingester stores its rejections [slow]", async () => {
  const { clock, network } = newNetwork();
  const options = { clock, network, join: ["10.0.0.1", "10.0.0.2"], replicationFactor: 1 };
  const ingester = member("10.0.0.1", ["ingester"], options);
  const distributor = member("10.0.0.2", ["distributor"], options);
  await during(clock, Promise.all([ingester.app.start(), distributor.app.start()]));
  await until(clock, () => distributor.app.readiness().isReady);
  assert.equal(distributor.app.parts.bucket, undefined);
  const series = [namedSeries("up", {}, [[clock.nowMs() + 1e10, 1]])];
  assert.equal((await during(clock, push(distributor.server, "t", 0, series))).status, 400);
  await clock.advance(5000);
  // The clock stands still: it would outrun the real socket.
  await distributor.app.parts.metering?.meter.save();
  const answer = await during(clock, ingester.server.app.inject("/usage?format=json"));
  assert.deepEqual(
    answer.json<{ days: UsageDay[] }>().days.map(({ rejections }) => rejections),
    [[{ reason: "too-far-in-future", pushes: 1, samples: 1 }]],
  );
  await during(clock, Promise.all([ingester.app.stop(), distributor.app.stop()]));
});
