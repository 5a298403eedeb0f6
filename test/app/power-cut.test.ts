/** With default settings, a power cut takes nothing that was acknowledged. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeOtlp, nanos, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { must } from "../../src/base/assert.ts";
import type { Random } from "../../src/base/random.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { type AppFixture, during, get, newApp, until } from "./app-fixture.ts";
import { addressOf, COMPLETE, newSite, type Site } from "./bucket-fixture.ts";

const API = "/prometheus/api/v1";
const RULES = "/prometheus/config/v1/rules/ns";
const PROTOBUF = { "content-type": "application/x-protobuf" };

/** The disk keeps nothing that was not synced. */
const UNLUCKY: Random = { float: () => 0, uint32: () => 0 };

function varint(value: number): number[] {
  return value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))];
}

async function started(disk: MemoryFileSystem, nowMs?: number, config: Partial<Config> = {}) {
  const clock = new TestClock(nowMs);
  // A deletion checks the clock against the bucket's file times.
  const stat = disk.stat.bind(disk);
  disk.stat = async (path) => ({ ...(await stat(path)), modifiedMs: clock.nowMs() });
  const fixture = newApp({ disk, config, machine: { clock } });
  await during(clock, fixture.app.start());
  const call = async (
    url: string,
    payload?: string | Uint8Array,
    headers = {},
  ): Promise<string> => {
    const { statusCode, body } = await during(
      clock,
      fixture.server.app.inject({
        url,
        headers: { "x-scope-orgid": "t", ...headers },
        ...(payload !== undefined && { method: "POST", payload: Buffer.from(payload) }),
      }),
    );
    assert.ok(statusCode < 300, `${url}: ${body}`);
    return body;
  };
  /** Another process, on what a power cut at this moment leaves. */
  const afterPowerCut = async () => {
    const left = disk.crash(UNLUCKY);
    await during(clock, fixture.app.stop());
    return await started(left, clock.nowMs() + 1000, config);
  };
  const write = (timeMs: number): Promise<string> => {
    // An exemplar with only a timestamp, which is field 3.
    const exemplars = [Uint8Array.of(0x18, ...varint(timeMs))];
    const body = writeBody({ ...namedSeries("up", {}, [[timeMs, 1]]), exemplars });
    return call("/api/v1/push", body, { ...PROTOBUF, "content-encoding": "snappy" });
  };
  return { ...fixture, call, write, afterPowerCut };
}

async function syncsOf({ app }: Pick<AppFixture, "app">): Promise<number> {
  const { body } = await get(must(app.parts.http, "it has HTTP"), "/metrics");
  return Number(/^cortex_ingester_tsdb_wal_fsync_duration_seconds_count (\d+)/m.exec(body)?.[1]);
}

test("a single process keeps samples and exemplars [slow]", async () => {
  const before = await started(new MemoryFileSystem());
  const timeMs = before.clock.nowMs();
  for (let ago = 3; ago > 0; ago--) await before.write(timeMs - ago);
  const { call } = await before.afterPowerCut();
  const samples = await call(`${API}/query?query=count_over_time(up[1h])`);
  assert.match(samples, /,"3"\]/);
  assert.doesNotMatch(samples, /warnings/);
  assert.equal((await call(`${API}/query_exemplars?query=up`)).match(/"timestamp"/g)?.length, 3);
});

test("it keeps OTLP points [slow]", async () => {
  const before = await started(new MemoryFileSystem());
  const dataPoints = [{ timeUnixNano: nanos(before.clock.nowMs()), asDouble: 7 }];
  const metrics = resourceMetrics({}, [{ name: "level", gauge: { dataPoints } }]);
  await before.call("/otlp/v1/metrics", encodeOtlp({ resourceMetrics: [metrics] }), PROTOBUF);
  const { call } = await before.afterPowerCut();
  assert.match(await call(`${API}/query?query=level`), /,"7"\]/);
});

test("it keeps a rule group, its results and a deletion request [slow]", async () => {
  const limits = { ...defaultConfig().limits, adminApiEnabled: true };
  const first = await started(new MemoryFileSystem(), undefined, { limits });
  await first.call(RULES, "name: g\ninterval: 1s\nrules:\n- record: r\n  expr: vector(1)\n");
  const second = await first.afterPowerCut();
  assert.match(await second.call(`${RULES}/g`), /record: r/);

  const { ingester } = must(second.app.parts.ingester, "it ingests");
  await until(second.clock, () =>
    ingester.status.tenants.some(({ seriesCount }) => seriesCount > 0),
  );
  const results = `${API}/query?query=r[1h]&time=${second.clock.nowMs() / 1000}`;
  const recorded = await second.call(results);
  const [sample = ""] = /\[[\d.]+,"1"\]/.exec(recorded) ?? assert.fail(recorded);
  const third = await second.afterPowerCut();
  assert.ok((await third.call(results)).includes(sample));

  await third.write(third.clock.nowMs() - 1);
  assert.match(await third.call(`${API}/query?query=up`), /"up"/);
  await third.call(`${API}/admin/tsdb/delete_series?match[]=up`, "");
  const fourth = await third.afterPowerCut();
  assert.match(await fourth.call(`${API}/query?query=up[1h]`), /"result":\[\]/);
});

test("an explicit ingester.wal.sync wins [slow]", async () => {
  const { ingester } = defaultConfig();
  const wal = { ...ingester.wal, sync: "interval", syncIntervalMs: 60_000 } as const;
  const process = await started(new MemoryFileSystem(), undefined, {
    ingester: { ...ingester, wal },
  });
  const before = await syncsOf(process);
  await process.write(process.clock.nowMs());
  assert.equal(await syncsOf(process), before);
});

test("a power cut of all three members loses nothing, and queries do not warn [slow]", async () => {
  const [before, join] = [newSite(), [addressOf("a")]];
  const bucket = before.newBucket();
  const boot = async ({ clock, launch }: Site, disks: readonly MemoryFileSystem[]) => {
    const members = ["a", "b", "c"].map((id, at) =>
      launch(bucket, { member: { id, join }, disk: must(disks[at], "each has a disk") }),
    );
    await during(clock, Promise.all(members.map(({ app }) => app.start())));
    return members;
  };
  const first = await boot(
    before,
    [1, 2, 3].map(() => new MemoryFileSystem()),
  );
  await before.clock.advance(5000);
  for (let count = 0; count < 20; count++) await first[count % 3]?.push();
  const disks = first.map(({ disk }) => disk.crash(UNLUCKY));
  // The first site's clock stands still from here on, so its members do nothing more.
  const after = newSite();
  await after.clock.advance(before.clock.nowMs() - after.clock.nowMs() + 60_000);
  const second = await boot(after, disks);
  await after.clock.advance(5000);
  for (const member of second) assert.deepEqual(await member.read("1h"), COMPLETE(20));
  await Promise.all([...first, ...second].map((one) => one.stop()));
});
