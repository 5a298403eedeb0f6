/** Time that may never have passed shortens no delay, whichever compactor meets it. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import test from "node:test";
import { readDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { afterGaps, ClockGaps, readGaps } from "../../src/compactor/deletion/clock-gaps.ts";
import { readTenantDeletion } from "../../src/compactor/deletion/tenant-mark.ts";
import { registerCompactorRoutes } from "../../src/compactor/routes.ts";
import { text } from "../blocks/bucket-fixture.ts";
import { newHttpFixture } from "../http/http-fixture.ts";
import { SILENT } from "../testkit/loggers.ts";
import { applyAction, writeTenantDeletion } from "../testkit/marks.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { DAY_MS, HOUR_MS, TENANT, TestTenant } from "./fixture.ts";
import { deleteSeries } from "./observed-round.ts";
import { uploadHours } from "./small-day.ts";

const KEY = "__mimir_cluster/muninn-clock-gaps.json";
const YEAR_MS = 365 * DAY_MS;
const { signal } = new AbortController();

/** Each returns its hours, and a check whether it is still pending. */
const DELAYS = {
  "a block's mark": async (tenant: TestTenant, ulid: string) => {
    const mark = { kind: "mark", ulid, cause: { reason: "request" }, evidence: "" } as const;
    await applyAction(tenant.bucket, TENANT, tenant.wallClock.nowMs(), mark);
    return [12, async () => (await tenant.blocks({ withMarked: true })).length > 0] as const;
  },
  "a tenant's mark": async (tenant: TestTenant) => {
    await writeTenantDeletion(tenant.bucket, TENANT, { requestedAtMs: tenant.wallClock.nowMs() });
    return [12, async () => (await tenant.blocks({ withMarked: true })).length > 0] as const;
  },
  "a series deletion": async (tenant: TestTenant) => {
    await deleteSeries(tenant, "up", 2.5 * HOUR_MS, 3 * HOUR_MS);
    return [24, async () => (await readDeletions(tenant.bucket, TENANT)).length > 0] as const;
  },
};

const JUMPS = {
  "while it runs": { sharesBucketClock: false, isSeen: true, restarts: false },
  "before a restart": { sharesBucketClock: false, isSeen: true, restarts: true },
  "during a restart on a directory": { sharesBucketClock: true, isSeen: false, restarts: true },
};

for (const [what, begin] of Object.entries(DELAYS)) {
  for (const [when, { sharesBucketClock, isSeen, restarts }] of Object.entries(JUMPS)) {
    test(`${what} keeps its delay if both clocks jump ${when}`, async () => {
      const tenant = new TestTenant();
      tenant.bucket = new MemoryBucket(tenant.wallClock);
      tenant.options = { ...tenant.options, sharesBucketClock };
      const ulid = await uploadHours(tenant);
      await tenant.clock.advance(3 * HOUR_MS);
      let compactor = tenant.compactor();
      const [hours, isPending] = await begin(tenant, ulid);
      await compactor.clean();
      await tenant.clock.advance(2 * HOUR_MS);
      await compactor.clean();
      tenant.skewMs = YEAR_MS;
      if (isSeen) await compactor.clean();
      if (restarts) compactor = tenant.compactor();
      let hour = 2;
      for (; hour < 48; hour++) {
        await compactor.clean();
        if (!(await isPending())) break;
        await tenant.clock.advance(HOUR_MS);
      }
      assert.equal(hour, hours);
    });
  }
}

for (const what of ["a block's mark", "a tenant's mark"] as const) {
  for (const [how, [markedMs, ...later]] of Object.entries({
    "was behind only while it was written": [-YEAR_MS, 0],
    "took many small steps": Array.from({ length: 80 }, (_, step) => step * 600_000),
  })) {
    test(`${what} keeps its delay on the next compactor if the clock ${how}`, async () => {
      const tenant = new TestTenant();
      tenant.bucket = new MemoryBucket(tenant.wallClock);
      tenant.skewMs = -2 * YEAR_MS;
      const ulid = await uploadHours(tenant);
      tenant.skewMs = 0;
      const first = tenant.compactor();
      await first.clean();
      tenant.skewMs = markedMs ?? 0;
      const [, isPending] = await DELAYS[what](tenant, ulid);
      for (const skewMs of later) {
        tenant.skewMs = skewMs;
        await tenant.clock.advance(60_000);
        await first.clean();
      }
      const pending = [];
      for (const hours of [0, 10, 2]) {
        await tenant.clock.advance(hours * HOUR_MS);
        await tenant.compactor().clean();
        pending.push(await isPending());
      }
      assert.deepEqual(pending, [true, true, false]);
    });
  }
}

test("a tenant is not deleted by a clock that has stepped back", async () => {
  const tenant = new TestTenant();
  tenant.bucket = new MemoryBucket(tenant.wallClock);
  await uploadHours(tenant);
  await tenant.compactor().clean();
  const { server } = newHttpFixture();
  const deps = { bucket: tenant.bucket, clock: tenant.wallClock, logger: SILENT };
  server.routes((app) => registerCompactorRoutes(app, deps));
  await using app = server.app;
  const found = [];
  for (const skewMs of [-DAY_MS, 0]) {
    tenant.skewMs = skewMs;
    const headers = { "x-scope-orgid": TENANT };
    const { statusCode } = await app.inject({
      method: "POST",
      url: "/compactor/delete_tenant",
      headers,
    });
    found.push([statusCode, (await readTenantDeletion(tenant.bucket, TENANT)) !== undefined]);
  }
  assert.deepEqual(found, [
    [503, false],
    [200, true],
  ]);
});

test("steps too small for a gap do not keep a mark for ever", async () => {
  const tenant = new TestTenant();
  tenant.bucket = new MemoryBucket(tenant.wallClock);
  const compactor = tenant.compactor();
  const [, isPending] = await DELAYS["a block's mark"](tenant, await uploadHours(tenant));
  for (let hour = 0; hour <= 12; hour++) {
    await compactor.clean();
    tenant.skewMs += 100_000;
    await tenant.clock.advance(HOUR_MS);
  }
  assert.equal(await isPending(), false);
});

for (const method of ["put", "putIf"] as const) {
  test(`a restore is not undone by the ${method} that writes a backdated mark again`, async (t) => {
    const tenant = new TestTenant();
    const bucket = (tenant.bucket = new MemoryBucket(tenant.wallClock));
    const ulid = await uploadHours(tenant);
    const compactor = tenant.compactor();
    await compactor.clean();
    tenant.skewMs = -DAY_MS;
    await DELAYS["a block's mark"](tenant, ulid);
    tenant.skewMs = 0;
    const beside = `${TENANT}/${ulid}/deletion-mark.json`;
    if (method === "put") await bucket.delete(beside);
    const write = bucket[method].bind(bucket) as (...all: unknown[]) => Promise<unknown>;
    let restores = 0;
    t.mock.method(bucket, method, async (key: string, ...rest: unknown[]) => {
      const unmark = { kind: "unmark", ulid, reason: "request", evidence: "" } as const;
      if (key === beside && restores++ === 0) await applyAction(bucket, TENANT, 0, unmark);
      return await write(key, ...rest);
    });
    for (let day = 0; day < 3; day++) {
      await compactor.clean();
      await tenant.clock.advance(DAY_MS);
    }
    assert.deepEqual([restores, (await tenant.blocks()).length], [1, 1]);
  });
}

test("a machine that runs five hours a day still deletes", async () => {
  const tenant = new TestTenant();
  tenant.options = { ...tenant.options, sharesBucketClock: true };
  const [, isPending] = await DELAYS["a block's mark"](tenant, await uploadHours(tenant));
  const pending = [];
  for (let day = 0; day < 3; day++) {
    const compactor = tenant.compactor();
    await compactor.clean();
    await tenant.clock.advance(5 * HOUR_MS);
    await compactor.clean();
    pending.push(await isPending());
    await tenant.clock.advance(19 * HOUR_MS);
  }
  assert.deepEqual(pending, [true, true, false]);
});

test("a gap ends where the clock steps back to, and their number is limited [slow]", async () => {
  const gaps = new ClockGaps(false, { bucket: new MemoryBucket(), logger: SILENT });
  await gaps.note(0, 0, signal);
  assert.deepEqual(await gaps.note(YEAR_MS, 1000, signal), [[1000, YEAR_MS]]);
  let found = await gaps.note(4000, 4000, signal);
  assert.deepEqual(found, [[1000, 4000]]);
  for (let day = 1; day <= 300; day++) found = await gaps.note(day * DAY_MS, day * HOUR_MS, signal);
  assert.equal(found.length, 200);
  assert.equal(afterGaps(299 * DAY_MS, found), 300 * DAY_MS - HOUR_MS);
  assert.ok(afterGaps(0, found) >= 300 * (DAY_MS - HOUR_MS));
});

test("version 1 is read, and a corrupt or missing object restarts all delays", async () => {
  const bucket = new MemoryBucket();
  const nowMs = 1_700_090_000_000;
  const read = () => new ClockGaps(true, { bucket, logger: SILENT }).note(nowMs, 0, signal);
  await bucket.put(KEY, await readFile(new URL("testdata/clock-gaps-v1.json", import.meta.url)));
  assert.deepEqual(await read(), [[1_700_000_000_000, 1_700_086_400_000]]);
  for (const corrupt of ["", "{", '{"version":2}', " ".repeat(100_000)]) {
    await bucket.put(KEY, text(corrupt));
    for (let start = 0; start < 2; start++) assert.deepEqual(await read(), [[0, nowMs]]);
  }
  await bucket.delete(KEY);
  assert.deepEqual(await readGaps(bucket, true, nowMs), [[0, nowMs]]);
  assert.deepEqual(await readGaps(bucket, false, nowMs), []);
  assert.deepEqual(await read(), [[0, nowMs]]);
});

test("a failed write stops nothing and is repeated", async (t) => {
  const bucket = new MemoryBucket();
  const gaps = new ClockGaps(false, { bucket, logger: SILENT });
  await gaps.note(0, 0, signal);
  const put = t.mock.method(bucket, "put", () => Promise.reject(new Error("ENOSPC")));
  assert.deepEqual(await gaps.note(DAY_MS, 0, signal), [[0, DAY_MS]]);
  put.mock.restore();
  await gaps.note(DAY_MS, 0, signal);
  const next = new ClockGaps(false, { bucket, logger: SILENT });
  assert.deepEqual(await next.note(DAY_MS, 0, signal), [[0, DAY_MS]]);
});
