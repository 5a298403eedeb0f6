import assert from "node:assert/strict";
import test from "node:test";
import Fastify from "fastify";
import { OpError } from "../../../src/base/errors.ts";
import { SeededRandom } from "../../../src/base/random.ts";
import { DeletedTenants } from "../../../src/blocks/deleted-tenants.ts";
import {
  changeDeletions,
  finishDeletions,
  readDeletions,
} from "../../../src/blocks/deletions/deletions-store.ts";
import {
  KNOWN_DELETIONS_DEFAULTS,
  KnownDeletions,
} from "../../../src/blocks/deletions/known-deletions.ts";
import { registerDeletionRoutes } from "../../../src/blocks/deletions/routes.ts";
import { WithoutDeleted } from "../../../src/blocks/deletions/without-deleted.ts";
import { defaultConfig } from "../../../src/config/defaults.ts";
import { DeletedExemplars } from "../../../src/querier/sources/exemplars-metadata/deleted-exemplars.ts";
import { deletedByMs, deletionState } from "../../../src/replication/deletion-state.ts";
import { withState } from "../../../src/replication/state.ts";
import { mayHoldTenant } from "../../../src/replication/tenant-filter.ts";
import { LABELS_ALL, SELECT_ALL } from "../../querier/ring-fixture.ts";
import { alive, instance, viewOf } from "../../ring/fixture.ts";
import { MemoryLogger } from "../../testkit/loggers.ts";
import { MemoryBucket } from "../../testkit/memory-bucket.ts";
import { MemoryQueryable, testSeries } from "../../testkit/memory-queryable.ts";
import { TestClock } from "../../testkit/test-clock.ts";
import { text, ulid } from "../bucket-fixture.ts";

const FILE = "t/series-deletions.json";
const DELETION = { id: ulid(1), selectors: ["m"], minTimeMs: 0, maxTimeMs: 99, requestedAtMs: 99 };
const STALE_MS = KNOWN_DELETIONS_DEFAULTS.disabledPeriodMs;
const DOWN = (): Promise<void> => Promise.reject(new OpError("object-storage-unavailable", "down"));

const announce = async () => undefined;

function querier(adminApiEnabled: boolean) {
  const clock = new TestClock();
  const bucket = new MemoryBucket(clock);
  const limits = { forTenant: () => ({ ...defaultConfig().limits, adminApiEnabled }) };
  const deps = { bucket, clock, limits, logger: new MemoryLogger() };
  const deletions = new KnownDeletions(KNOWN_DELETIONS_DEFAULTS, deps);
  const source = new MemoryQueryable({ t: [testSeries({ __name__: "m" }, 10, 10, [1])] });
  const queryable = new WithoutDeleted(source, deletions);
  /** The series of a select, and how many of the four reads warned. */
  const read = async (): Promise<[series: number, warnings: number]> => {
    const set = await queryable.select("t", SELECT_ALL);
    const warnings = [...(set.warnings ?? [])];
    const request = { ...LABELS_ALL, warn: (one: string) => void warnings.push(one) };
    await queryable.series("t", { ...request, seriesMax: 0 });
    await queryable.labelNames("t", request);
    await queryable.labelValues("t", "job", request);
    return [set.seriesCount, warnings.length];
  };
  return { ...deps, deps, deletions, source, queryable, read };
}

test("every read warns while the list has never been read, and no longer once it has", async () => {
  for (const isEnabled of [true, false]) {
    for (const fault of ["corrupt", "down"]) {
      const { bucket, clock, deletions, read } = querier(isEnabled);
      if (fault === "corrupt") await bucket.put(FILE, text("{"));
      else bucket.before = DOWN;
      assert.deepEqual(await read(), [1, 4]);
      const warnings: string[] = [];
      const exemplars = new DeletedExemplars({ deletions, bucket, clock });
      await exemplars.of("t", DELETION, (one) => void warnings.push(one));
      assert.match(warnings.join(), /^deleted series may be included/);
      bucket.before = () => undefined;
      await bucket.delete(FILE);
      await changeDeletions(bucket, "t", () => [DELETION]);
      await clock.advance(KNOWN_DELETIONS_DEFAULTS.refreshPeriodMs);
      assert.deepEqual(await read(), [0, 0]);
    }
  }
});

test("a list that has become unreadable still applies, with a warning if it may have grown", async () => {
  for (const [isEnabled, fault, warnings] of [
    [true, "corrupt", 4],
    [false, "corrupt", 4],
    [true, "down", 4],
    [false, "down", 0],
  ] as const) {
    const { bucket, clock, read } = querier(isEnabled);
    await changeDeletions(bucket, "t", () => [DELETION]);
    assert.deepEqual(await read(), [0, 0]);
    if (fault === "corrupt") await bucket.put(FILE, text("{"));
    else bucket.before = DOWN;
    await clock.advance(STALE_MS);
    assert.deepEqual(await read(), [0, warnings]);
  }
});

test("the version changes with a request dated earlier, and when the list is removed", async () => {
  const { bucket, clock, deletions } = querier(true);
  const versions: string[] = [];
  for (const change of [
    () => changeDeletions(bucket, "t", () => [DELETION]),
    () =>
      changeDeletions(bucket, "t", (all) => [
        ...all,
        { ...DELETION, id: ulid(2), requestedAtMs: 1 },
      ]),
    () => bucket.delete(FILE),
  ]) {
    await change();
    await clock.advance(STALE_MS);
    versions.push((await deletions.of("t")).version);
  }
  assert.equal(new Set(versions).size, 3);
});

test("a request that is dated before an earlier one leaves a new version when it ends", async () => {
  const { bucket, clock, deletions } = querier(true);
  const versions: string[] = [];
  for (const request of [DELETION, { ...DELETION, id: ulid(2), requestedAtMs: 1 }]) {
    await changeDeletions(bucket, "t", () => [request]);
    await changeDeletions(bucket, "t", () => []);
    await clock.advance(STALE_MS);
    versions.push((await deletions.of("t")).version);
  }
  assert.equal(new Set(versions).size, 2);
});

test("every read warns of a request that is dated in the future", async () => {
  const { bucket, clock, read } = querier(true);
  const requestedAtMs = clock.nowMs() + 86_400_000;
  await changeDeletions(bucket, "t", () => [{ ...DELETION, requestedAtMs }]);
  assert.deepEqual(await read(), [0, 0], "its end is in the past");
  await changeDeletions(bucket, "t", () => [
    { ...DELETION, requestedAtMs, maxTimeMs: requestedAtMs },
  ]);
  await clock.advance(STALE_MS);
  assert.deepEqual(await read(), [0, 4]);
});

test("so do reads right after the clock that dated it is corrected", async (t) => {
  const { bucket, clock, deletions, read } = querier(true);
  const requestedAtMs = clock.nowMs() + 86_400_000;
  const ahead = t.mock.method(clock, "nowMs", () => requestedAtMs);
  const request = { ...DELETION, requestedAtMs, maxTimeMs: requestedAtMs };
  deletions.learn("t", await changeDeletions(bucket, "t", () => [request]));
  assert.deepEqual(await read(), [0, 0]);
  ahead.mock.restore();
  assert.deepEqual(await read(), [0, 4]);
});

test("delete_series up to now is refused after both clocks have stepped back [slow]", async (t) => {
  const { deps, deletions, bucket, clock } = querier(true);
  const later = t.mock.method(clock, "nowMs", () => 9e12);
  await bucket.put("t/bucket-index.json.gz", text(""));
  later.mock.restore();
  await using app = Fastify();
  app.addHook("onRequest", async (request) => void Object.assign(request, { tenant: "t" }));
  const own = { random: new SeededRandom(1), announce, deletions };
  registerDeletionRoutes(app, { prometheusPrefix: "", onRequest: [] }, { ...deps, ...own });
  const post = (end: string) =>
    app.inject().post(`/api/v1/admin/tsdb/delete_series?match[]=m${end}`);
  for (const end of ["", "&end=8000000000"]) assert.match((await post(end)).body, /stepped back/);
  assert.deepEqual(await readDeletions(bucket, "t"), []);
  assert.equal((await post("&end=1")).statusCode, 204);
});

test("the newest sample is not enough where it may be a deleted one", async () => {
  const { deletions, source, queryable } = querier(true);
  deletions.learn("t", { deletions: [DELETION], lastRequestedAtMs: 99 });
  const hints = { resolutionMaxMs: 0, aggregates: [], newestOnly: true } as const;
  await queryable.select("t", { ...SELECT_ALL, hints });
  await queryable.select("t", { ...SELECT_ALL, minTimeMs: 3_600_000, maxTimeMs: 3_700_000, hints });
  assert.deepEqual(
    source.selects.map((request) => request.hints?.newestOnly),
    [undefined, true],
  );
});

test("delete_series ends at the bucket's time on a process whose clock is wrong [slow]", async () => {
  const YEAR_MS = 365 * 86_400_000;
  for (const [aheadMs, usedMs] of [
    [YEAR_MS, 0],
    [-YEAR_MS, 0],
    [700, 700],
  ] as const) {
    const { deps, deletions, bucket, clock } = querier(true);
    await using app = Fastify();
    app.addHook("onRequest", async (request) => void Object.assign(request, { tenant: "t" }));
    const own = {
      clock: new TestClock(clock.nowMs() + aheadMs),
      random: new SeededRandom(1),
      announce,
    };
    const options = { prometheusPrefix: "", onRequest: [] };
    registerDeletionRoutes(app, options, { ...deps, ...own, deletions });
    const response = await app.inject().post("/api/v1/admin/tsdb/delete_series?match[]=m");
    assert.equal(response.statusCode, 204, response.body);
    const [deletion] = await readDeletions(bucket, "t");
    const nowMs = clock.nowMs() + usedMs;
    assert.deepEqual([deletion?.maxTimeMs, deletion?.requestedAtMs], [nowMs, nowMs]);
  }
});

test("delete_series stores one request when its write landed but is reported as a conflict", async (t) => {
  const { deps, deletions, bucket, clock } = querier(true);
  await using app = Fastify();
  app.addHook("onRequest", async (request) => void Object.assign(request, { tenant: "t" }));
  const own = { clock, random: new SeededRandom(1), announce, deletions };
  registerDeletionRoutes(app, { prometheusPrefix: "", onRequest: [] }, { ...deps, ...own });
  const unconfirmed = (key: string, body: Uint8Array) => bucket.put(key, body).then(() => false);
  t.mock.method(bucket, "putIf", unconfirmed, { times: 1 });
  const response = await app.inject().post("/api/v1/admin/tsdb/delete_series?match[]=m");
  assert.equal(response.statusCode, 204, response.body);
  assert.equal((await readDeletions(bucket, "t")).length, 1);
});

for (const [what, selector] of Object.entries({
  characters: `{a="${"x".repeat(200_000)}"}`,
  matchers: `{${'a="b",'.repeat(5500)}}`,
  instructions: `{a=~"${"[a-z]{1000}".repeat(24)}"}`,
})) {
  test(`the ${what} of a tenant's deletions are limited together [slow]`, async () => {
    const { deps, deletions, bucket, clock } = querier(true);
    await using app = Fastify();
    app.addHook("onRequest", async (request) => void Object.assign(request, { tenant: "t" }));
    const own = { clock, random: new SeededRandom(1), announce, deletions };
    registerDeletionRoutes(app, { prometheusPrefix: "", onRequest: [] }, { ...deps, ...own });
    const post = () =>
      app.inject().post("/api/v1/admin/tsdb/delete_series").query({ "match[]": selector });
    for (let i = 0; i < 5; i++) assert.equal((await post()).statusCode, 204);
    const refusal = (await post()).json();
    assert.equal(refusal.code, "too-many-requests");
    assert.match(refusal.message, /pending deletions would exceed .* finish_deletion/);
    const pending = await readDeletions(bucket, "t");
    assert.equal(pending.length, 5);

    await finishDeletions(bucket, "t", pending, clock.nowMs());
    assert.equal((await post()).statusCode, 204);
    const exemplars = new DeletedExemplars({ deletions, bucket, clock });
    const from = (minTimeMs: number) =>
      exemplars.of("t", { minTimeMs, maxTimeMs: Infinity }, assert.fail);
    await assert.rejects(from(0), { code: "execution", message: /from a later start/ });
    await from(clock.nowMs() + 1);
  });
}

test("only deleted tenants get a warning while an ingester is cut off from the bucket", async () => {
  const { deps, bucket, clock } = querier(true);
  await changeDeletions(bucket, "t", () => [DELETION]);
  await changeDeletions(bucket, "t", () => []);
  const listing = new DeletedTenants(deps);
  await listing.record("deleted", 1);
  await listing.start();
  const deletions = new KnownDeletions(KNOWN_DELETIONS_DEFAULTS, {
    ...deps,
    deletedTenants: listing,
    cutOffIngesters: () => (listing.isCutOff ? ["ingester-1"] : []),
  });
  const warned = async () => {
    const states = await Promise.all(["t", "deleted", "other"].map((one) => deletions.of(one)));
    return states.map(({ warning }) => /may be included: ingester-1 /.test(warning ?? ""));
  };
  bucket.before = ({ key }) => (key.startsWith("__mimir_cluster") ? DOWN() : undefined);
  // The minute counts from the first listing that fails.
  await clock.advance(60_000);
  assert.deepEqual(await warned(), [false, false, false]);
  await clock.advance(5_000);
  assert.deepEqual(await warned(), [false, true, false]);
  bucket.before = () => undefined;
  await clock.advance(5_000);
  assert.deepEqual(await warned(), [false, false, false]);
  listing.stop();
});

for (const hasWarned of [true, false]) {
  test(`the first read after an outage knows a tenant's deletion (it had warned: ${hasWarned})`, async () => {
    const { deps, bucket, clock } = querier(false);
    await new DeletedTenants(deps).record("t", 1);
    const deletedTenants = new DeletedTenants(deps);
    const deletions = new KnownDeletions(KNOWN_DELETIONS_DEFAULTS, { ...deps, deletedTenants });
    bucket.before = DOWN;
    await deletedTenants.refresh();
    if (hasWarned) assert.match((await deletions.of("t")).warning ?? "", /cannot read the series/);
    bucket.before = () => undefined;
    await clock.advance(KNOWN_DELETIONS_DEFAULTS.refreshPeriodMs);
    assert.equal((await deletions.of("t")).warning, undefined);
    assert.equal(deletedTenants.deletedAtMs("t"), 1);
  });
}

test("a querier without the bucket warns of a tenant deletion that only the ring shows", async () => {
  const { deps, bucket, clock } = querier(false);
  const [own, ingester] = [new DeletedTenants(deps), new DeletedTenants(deps)];
  await ingester.record("earlier", 1);
  await own.refresh();
  const deletions = new KnownDeletions(KNOWN_DELETIONS_DEFAULTS, {
    ...deps,
    deletedTenants: own,
    deletedByMs: (tenant) => {
      const metadata = withState({}, deletionState(ingester));
      return deletedByMs(viewOf(alive(instance("i-0"), instance("i-1", { metadata }))), tenant);
    },
  });
  const warned = async () => {
    const states = await Promise.all(["t", "other"].map((one) => deletions.of(one)));
    return states.map(({ warning }) => /may have been deleted/.test(warning ?? ""));
  };
  const cutOff = async () => {
    bucket.before = ({ key }) => (key.startsWith("__mimir_cluster") ? DOWN() : undefined);
    await own.refresh();
    bucket.before = () => undefined;
  };
  await cutOff();
  assert.deepEqual(deletions.tenantWarnings("earlier"), [], "an outage alone");
  await own.refresh();
  await ingester.record("t", 2);
  assert.deepEqual(await warned(), [false, false], "the next listing will show it");
  const answer = Promise.withResolvers<void>();
  bucket.before = ({ key }) => (key.startsWith("__mimir_cluster") ? answer.promise : undefined);
  void own.refresh();
  await clock.advance(60_000);
  assert.deepEqual(await warned(), [true, false], "listings hang");
  answer.resolve();
  await own.refresh();
  assert.deepEqual(await warned(), [false, false]);
  await cutOff();
  await ingester.record("t", 3);
  assert.deepEqual(await warned(), [true, false], "listings fail");
  await own.refresh();
  assert.deepEqual(await warned(), [false, false]);
});

test("the published filter gains a tenant whose deletion is older than the latest", async () => {
  const listing = new DeletedTenants(querier(true).deps);
  const has = (tenant: string) =>
    mayHoldTenant(deletionState(listing).deletedTenants?.tenantFilter, tenant);
  await listing.record("a", 2);
  assert.deepEqual([has("a"), has("b")], [true, false]);
  await listing.record("b", 1);
  assert.deepEqual([has("a"), has("b")], [true, true]);
});

test("a bucket that does not respond delays one query by 5 s, and reads warn until it does", async () => {
  const { bucket, clock, read } = querier(false);
  const response = Promise.withResolvers<void>();
  bucket.before = () => response.promise;
  const first = read();
  await clock.advance(5_000);
  assert.deepEqual(await first, [1, 4]);
  assert.deepEqual(await read(), [1, 4]);
  response.resolve();
  await clock.advance(1);
  assert.deepEqual(await read(), [1, 0]);
});

test("a removed deletion stops hiding samples as soon for a tenant that may not delete", async () => {
  const { bucket, clock, read } = querier(false);
  await changeDeletions(bucket, "t", () => [DELETION]);
  assert.deepEqual(await read(), [0, 0]);
  await bucket.delete(FILE);
  await clock.advance(KNOWN_DELETIONS_DEFAULTS.staleMaxMs);
  assert.deepEqual(await read(), [1, 0]);
});
