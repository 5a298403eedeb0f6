import assert from "node:assert/strict";
import { after, test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { changeDeletions, readDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import {
  KNOWN_DELETIONS_DEFAULTS,
  KnownDeletions,
} from "../../src/blocks/deletions/known-deletions.ts";
import { registerDeletionRoutes } from "../../src/blocks/deletions/routes.ts";
import { WithoutDeleted } from "../../src/blocks/deletions/without-deleted.ts";
import { tenantDeletionMark } from "../../src/blocks/layout.ts";
import {
  encodeTenantDeletion,
  readTenantDeletion,
} from "../../src/compactor/deletion/tenant-mark.ts";
import { registerCompactorRoutes } from "../../src/compactor/routes.ts";
import { newHttpFixture } from "../http/http-fixture.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";
import { addHourCopies } from "./lossy-copies.ts";

const tenant = new TestTenant();
tenant.limits = { ...tenant.limits, adminApiEnabled: true };
const limits = { forTenant: () => tenant.limits };
const deps = { bucket: tenant.bucket, clock: tenant.clock, logger: SILENT, limits };
const deletions = new KnownDeletions(KNOWN_DELETIONS_DEFAULTS, deps);
const { server } = newHttpFixture();
server.routes((app) => {
  const options = { prometheusPrefix: "/prometheus", onRequest: [app.requireTenant] };
  const own = { deletions, random: new SeededRandom(5), announce: async () => undefined };
  registerDeletionRoutes(app, options, { ...deps, ...own });
  registerCompactorRoutes(app, deps);
});
after(() => server.app.close());

async function ask(method: "GET" | "POST" | "PUT", url: string, form = "") {
  const response = await server.app.inject({
    method,
    url,
    payload: form,
    headers: { "x-scope-orgid": TENANT, "content-type": "application/x-www-form-urlencoded" },
  });
  return { status: response.statusCode, body: response.body };
}

const DELETE = "/prometheus/api/v1/admin/tsdb/delete_series";

test("a request that makes no sense is refused in Prometheus' words", async () => {
  const cases: readonly [form: string, text: RegExp][] = [
    ["", /no match\[\] parameter provided/],
    ["match[]=up{", /invalid parameter \\"match\[\]\\"/],
    ["match[]={a=~'.*'}", /at least one non-empty matcher/],
    ["match[]=up&start=x", /cannot parse \\"x\\" to a valid timestamp/],
    ["match[]=up&start=5&end=4", /end timestamp must not be before start time/],
  ];
  for (const [form, text] of cases) {
    const { status, body } = await ask("POST", DELETE, form);
    assert.equal(status, 400, form);
    assert.match(body, text);
  }
  tenant.limits = { ...tenant.limits, adminApiEnabled: false };
  const { status, body } = await ask("POST", DELETE, "match[]=up");
  assert.deepEqual(
    [status, JSON.parse(body).error],
    [
      503,
      `admin APIs disabled for the tenant ${TENANT}: set its limit admin_api_enabled, or -admin-api.enabled=true for all tenants`,
    ],
  );
  tenant.limits = { ...tenant.limits, adminApiEnabled: true };
  assert.deepEqual(await readDeletions(tenant.bucket, TENANT), []);
});

test("deleted series are hidden at once, leave the blocks, and the wish is forgotten", async () => {
  const jobs = ["a", "b"];
  const chunks = cutChunks(columnsOf([0, 1, 2, 3].map((i) => [START_MS + i * 60_000, i])));
  const series = jobs.map((job) => ({ labels: { __name__: "up", job }, chunks }));
  await tenant.upload(series, { fromMs: 0, toMs: 2 * HOUR_MS });
  await tenant.clock.advance(DAY_MS);
  const compactor = tenant.compactor();
  const seconds = START_MS / 1000;
  const wish = `match[]={job="a"}&match[]=down&start=${seconds + 60}&end=${seconds + 120}`;
  assert.deepEqual(await ask("PUT", DELETE, wish), { status: 204, body: "" });

  const source = new MemoryQueryable({
    [TENANT]: jobs.map((job) =>
      testSeries({ __name__: "up", job }, START_MS, 60_000, [0, 1, 2, 3]),
    ),
  });
  const none = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
  const request = { matchers: [], minTimeMs: START_MS, maxTimeMs: START_MS + DAY_MS, limits: none };
  const found = readSeriesSet(await new WithoutDeleted(source, deletions).select(TENANT, request));
  const at = (i: number): [number, string] => [START_MS + i * 60_000, String(i)];
  const expected = {
    "__name__=up,job=a": [at(0), at(3)],
    "__name__=up,job=b": [at(0), at(1), at(2), at(3)],
  };
  assert.deepEqual(found, expected);

  await compactor.compact();
  await compactor.clean();
  const stored = await tenant.samples(await tenant.blocks());
  assert.deepEqual(
    stored,
    Object.fromEntries(Object.entries(expected).map(([key, samples]) => [key, new Map(samples)])),
  );
  // A block of before the wish may still come: it is written again too.
  assert.equal((await readDeletions(tenant.bucket, TENANT)).length, 1);
  await tenant.upload(series, { fromMs: 0, toMs: 2 * HOUR_MS });
  await tenant.clock.advance(DAY_MS);
  await compactor.compact();
  for (let day = 0; day < 2; day++) {
    await compactor.clean();
    await tenant.clock.advance(DAY_MS);
  }
  await compactor.clean();
  assert.deepEqual(await tenant.samples(await tenant.blocks({ withMarked: true })), stored);
  assert.deepEqual(await readDeletions(tenant.bucket, TENANT), []);
});

test("downsampled blocks are made again of the samples that are left [slow]", async () => {
  const other = new TestTenant();
  other.limits = { ...other.limits, compactorDownsamplingEnabled: true };
  const minutes = [0, 1, 2, 3].map((i): [number, number] => [START_MS + i * 60_000, i]);
  const series = ["a", "b"].map((job) => ({
    labels: { __name__: "up", job },
    chunks: cutChunks(columnsOf(minutes)),
  }));
  await other.upload(series, { fromMs: 0, toMs: 2 * HOUR_MS });
  await other.clock.advance(2 * DAY_MS);
  const compactor = other.compactor();
  await compactor.compact();
  await addHourCopies(other);
  const whole = (await other.blocks()).map(({ stats }) => stats.numSeries);
  assert.deepEqual(whole, [2, 2, 2]);
  const wished = {
    id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
    selectors: ['{job="a"}'],
    minTimeMs: 0,
    maxTimeMs: START_MS + DAY_MS,
    requestedAtMs: other.clock.nowMs(),
  };
  await changeDeletions(other.bucket, TENANT, () => [wished]);
  for (let day = 0; day < 3; day++) {
    await compactor.compact();
    await compactor.clean();
    await other.clock.advance(DAY_MS);
  }
  await compactor.clean();
  const left = await other.blocks({ withMarked: true });
  assert.deepEqual(
    left.map(({ stats }) => stats.numSeries),
    [1, 1, 1],
  );
  assert.deepEqual(await readDeletions(other.bucket, TENANT), []);
});

test("a tenant deletion is dated by the bucket's clock", async () => {
  const { bucket } = new TestTenant();
  const clock = new TestClock(START_MS + 365 * DAY_MS);
  const deletedTenants = new DeletedTenants({ bucket, clock, logger: SILENT });
  const { server: ahead } = newHttpFixture();
  ahead.routes((app) =>
    registerCompactorRoutes(app, { bucket, clock, logger: SILENT, deletedTenants }),
  );
  const headers = { "x-scope-orgid": TENANT };
  await ahead.app.inject({ method: "POST", url: "/compactor/delete_tenant", headers });
  await ahead.app.close();
  assert.equal(deletedTenants.markedAtMs(TENANT), START_MS);
});

test("a deleted tenant leaves nothing behind", async () => {
  const status = async () => JSON.parse((await ask("GET", "/compactor/delete_tenant_status")).body);
  assert.deepEqual(await status(), { tenant_id: TENANT, blocks_deleted: false });
  assert.equal((await ask("POST", "/compactor/delete_tenant")).status, 200);
  const compactor = tenant.compactor();
  await compactor.clean();
  assert.deepEqual(await status(), { tenant_id: TENANT, blocks_deleted: false });
  await tenant.clock.advance(12 * HOUR_MS);
  await compactor.clean();
  assert.deepEqual(await status(), { tenant_id: TENANT, blocks_deleted: true });
  await tenant.clock.advance(DAY_MS);
  await compactor.clean();
  assert.deepEqual(await tenant.keys(), []);
});

test("the finished mark of an earlier deletion gives a reused tenant's blocks the whole delay", async () => {
  const reused = new TestTenant();
  const key = tenantDeletionMark(TENANT);
  const second = START_MS / 1000;
  const mark = JSON.stringify({ deletion_time: second - 86_400, finished_time: second });
  await reused.bucket.put(key, new TextEncoder().encode(mark));
  // Its files are as old as the mark, like those that are copied with their times.
  const block = await reused.upload([], { fromMs: 0, toMs: 2 * HOUR_MS });
  await reused.clock.advance(30 * DAY_MS);
  const compactor = reused.compactor();
  const isKeptAfter = async (hours: number) => {
    await reused.clock.advance(hours * HOUR_MS);
    await compactor.clean();
    return (await reused.keys()).some((one) => one.includes(block));
  };
  assert.deepEqual([await isKeptAfter(1), await isKeptAfter(11)], [true, true]);
  assert.equal(await isKeptAfter(1), false);
});

test("a purge that was interrupted goes on at once, and never looks as if it had not begun", async () => {
  const half = new TestTenant();
  const mark = async () => {
    const stored = await readTenantDeletion(half.bucket, TENANT);
    assert.ok(typeof stored === "object");
    return [stored.finishedAtMs !== undefined, stored.isPurging === true];
  };
  const block = await half.upload([], { fromMs: 0, toMs: 2 * HOUR_MS });
  await half.bucket.put(
    tenantDeletionMark(TENANT),
    encodeTenantDeletion({ requestedAtMs: START_MS }),
  );
  const compactor = half.compactor();
  await half.clock.advance(13 * HOUR_MS);
  const remove = half.bucket.delete.bind(half.bucket);
  half.bucket.delete = (key) =>
    key.includes(block) ? Promise.reject(new Error("EIO")) : remove(key);
  await compactor.clean();
  await half.clock.advance(HOUR_MS);
  await half.upload([], { fromMs: 0, toMs: 2 * HOUR_MS });
  await compactor.clean();
  assert.deepEqual(await mark(), [true, true]);
  half.bucket.delete = remove;
  await compactor.clean();
  assert.deepEqual(await mark(), [true, false]);
  assert.deepEqual(
    (await half.keys()).filter((key) => key.endsWith("meta.json")),
    [],
  );
});
