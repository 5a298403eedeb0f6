import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../../src/base/assert.ts";
import { OpError } from "../../../src/base/errors.ts";
import type { IndexedBlock } from "../../../src/blocks/bucket-index.ts";
import { WithSidecars } from "../../../src/querier/sources/sidecars/with-sidecars.ts";
import { NEVER_VALID } from "../../../src/query-frontend/cache/invalidation-state.ts";
import { withSidecarInvalidation } from "../../../src/query-frontend/cache/sidecar-invalidation.ts";
import { sidecarState, sourceOf } from "../../../src/replication/sidecar-state.ts";
import { withState } from "../../../src/replication/state.ts";
import { type KnownSidecar, labelSetId, type SidecarSource } from "../../../src/rpc/sidecar.ts";
import {
  type Queryable,
  type SelectRequest,
  UNKNOWN_STATE,
} from "../../../src/storage/queryable.ts";
import { grow } from "../../ring/fixture.ts";
import { decodeSeries, MemoryQueryable, testSeries } from "../../testkit/memory-queryable.ts";
import { TestClock } from "../../testkit/test-clock.ts";
import { SELECT_ALL } from "../ring-fixture.ts";

const HOUR_MS = 3_600_000;
const INSTANCE = must(grow({ count: 1 })[0], "one was asked for");
const EU = [{ type: "=", name: "cluster", value: "eu" }] as const;

class Fixture {
  readonly clock = new TestClock();
  readonly nowMs = this.clock.nowMs();
  readonly sidecars: KnownSidecar[] = [];
  readonly blocks: IndexedBlock[] = [];
  /** By id, how many hours back it was last asked. */
  readonly asked = new Map<string, number>();
  readonly faults = new Map<string, (signal: AbortSignal | undefined) => Promise<never>>();
  isDeleting = false;
  more = {};
  readonly ring = { of: (tenant: string) => (tenant === "t" ? this.sidecars : []) };
  readonly queryable = new WithSidecars({
    others: new MemoryQueryable({}),
    sidecars: this.ring,
    clientFor: ({ instance }) => this.#client(instance.id),
    indexes: { get: () => this.index(), getSoon: () => this.index().catch(() => undefined) },
    deletedTenants: { isDeleting: async () => this.isDeleting },
    local: undefined,
    clock: this.clock,
  });

  async index() {
    return { blocks: [...this.blocks], deletionMarks: [], updatedAtMs: this.nowMs, ...this.more };
  }

  ago(hours: number): number {
    return this.nowMs - hours * HOUR_MS;
  }

  add(id: string, cluster: string, more: Partial<SidecarSource> & { deadForHours?: number } = {}) {
    const labels = { cluster };
    const { deadForHours, ...changes } = more;
    const source = { tenant: "t", sourceId: id, labelSet: labelSetId(labels), labels };
    this.sidecars.push({
      member: {
        instance: { ...INSTANCE, id, serving: true },
        isAlive: deadForHours === undefined,
      },
      source: { ...source, claimedAtMs: 1, isRefused: false, dataSinceMs: 0, ...changes },
      heardAtMs: this.ago(deadForHours ?? 0),
    });
  }

  addBlock(cluster: string, endsHoursAgo: number, source = "sidecar", more = {}): void {
    const block = { labels: { cluster }, source, maxTimeMs: this.ago(endsHoursAgo), ...more };
    this.blocks.push(block as unknown as IndexedBlock);
  }

  async select(changes: Partial<SelectRequest> = {}, tenant = "t") {
    this.asked.clear();
    const limits = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
    const request = { matchers: [], minTimeMs: this.ago(1), maxTimeMs: this.nowMs, limits };
    const set = await this.queryable.select(tenant, { ...request, ...changes });
    const from = decodeSeries(set).map(({ labels }) => labels.at(-1)?.value);
    return { from, warnings: set.warnings?.join() };
  }

  #client(id: string): Queryable {
    const client = new MemoryQueryable({
      t: [testSeries({ __name__: "up", from: id }, this.nowMs, 1, [1])],
    });
    const select = client.select.bind(client);
    client.select = (tenant, request) => {
      this.asked.set(id, (this.nowMs - request.minTimeMs) / HOUR_MS);
      return this.faults.get(id)?.(request.signal) ?? select(tenant, { ...request, matchers: [] });
    };
    return client;
  }
}

test("all sidecars of the tenant that may match are read, and their series count together", async () => {
  const fixture = new Fixture();
  fixture.add("eu", "eu");
  fixture.add("us", "us");
  assert.deepEqual(await fixture.select(), { from: ["eu", "us"], warnings: undefined });
  assert.deepEqual((await fixture.select({ matchers: EU })).from, ["eu"]);
  assert.deepEqual((await fixture.select({}, "other")).from, []);
  const limits = { seriesMax: 1, chunksMax: 0, chunkBytesMax: 0 };
  await assert.rejects(fixture.select({ limits }), { code: "max-series-per-query" });
});

test("Prometheus is asked for all that follows the blocks that this querier knows, and for four hours at least", async () => {
  const fixture = new Fixture();
  for (const id of ["new", "late", "current"]) fixture.add(id, id);
  fixture.add("relabelled", "relabelled", { dataSinceMs: fixture.ago(6) });
  fixture.addBlock("late", 9);
  fixture.addBlock("late", 11);
  fixture.addBlock("current", 1);
  fixture.addBlock("new", 1, "receive");
  await fixture.select({ minTimeMs: fixture.ago(100) });
  assert.deepEqual(Object.fromEntries(fixture.asked), {
    new: 100,
    late: 9,
    current: 4,
    relabelled: 6,
  });
  await fixture.select({ minTimeMs: fixture.ago(100), maxTimeMs: fixture.ago(7) });
  assert.deepEqual([...fixture.asked.keys()], ["new", "late"]);
});

test("an out-of-order block, also merged, does not hide the head that it overlaps", async () => {
  const fixture = new Fixture();
  fixture.add("alone", "alone");
  fixture.add("merged", "merged", { shippedUntilMs: fixture.ago(11) });
  fixture.add("unindexed", "unindexed", { shippedUntilMs: fixture.ago(5) });
  fixture.addBlock("unindexed", 7, "compactor-uploads");
  fixture.add("both", "both", { shippedUntilMs: fixture.ago(5) });
  fixture.addBlock("both", 7, "compactor-uploads", { shippedUntilMs: fixture.ago(13) });
  fixture.addBlock("alone", 9);
  fixture.addBlock("alone", 7, "sidecar", { isOutOfOrder: true });
  fixture.addBlock("merged", 7, "compactor-uploads");
  await fixture.select({ minTimeMs: fixture.ago(100) });
  assert.deepEqual(Object.fromEntries(fixture.asked), {
    alone: 9,
    merged: 11,
    unindexed: 7,
    both: 13,
  });
});

test("a result is not cached if Prometheus is read beyond its recent hours", async () => {
  for (const [uploadedHoursAgo, expected] of [
    [9, [UNKNOWN_STATE]],
    [3, []],
  ] as const) {
    const fixture = new Fixture();
    fixture.add("eu", "eu");
    fixture.addBlock("eu", uploadedHoursAgo);
    const views: string[] = [];
    await fixture.select({
      minTimeMs: fixture.ago(100),
      reportDigest: (view) => void views.push(view),
    });
    assert.deepEqual(views, expected);
  }
});

test("a block that ends in the future does not hide what Prometheus has yet to upload", async () => {
  const fixture = new Fixture();
  fixture.add("eu", "eu");
  fixture.addBlock("eu", 9);
  fixture.addBlock("eu", -1000);
  await fixture.select({ minTimeMs: fixture.ago(100) });
  assert.equal(fixture.asked.get("eu"), 9);
});

test("Prometheus is not read for the time of blocks that are hidden or deleted", async () => {
  const fixture = new Fixture();
  for (const id of ["hidden", "deleted", "ahead"]) fixture.add(id, id);
  fixture.addBlock("hidden", 6);
  fixture.more = {
    hiddenBlocks: fixture.blocks.splice(0),
    markedUploads: [
      { labels: { cluster: "deleted" }, untilMs: fixture.ago(7) },
      { labels: { cluster: "ahead" }, untilMs: fixture.ago(-9) },
    ],
  };
  for (const id of ["hidden", "deleted", "ahead"]) fixture.addBlock(id, 20);
  await fixture.select({ minTimeMs: fixture.ago(100) });
  assert.deepEqual(Object.fromEntries(fixture.asked), { hidden: 6, deleted: 7, ahead: 20 });
});

test("a query warns if it reads old samples from Prometheus while the end of deleted uploads is unknown", async () => {
  const fixture = new Fixture();
  fixture.add("eu", "eu");
  fixture.addBlock("eu", 20);
  fixture.more = { uploadEndsFault: "it is corrupt" };
  const warningsSince = async (hours: number) =>
    (await fixture.select({ minTimeMs: fixture.ago(hours) })).warnings;
  assert.equal(await warningsSince(5), "deleted series may be included: it is corrupt");
  assert.equal(await warningsSince(3), undefined);
  for (const [cluster, hours, expected] of [
    ["eu", -8, /^$/],
    ["us", 8, /^$/],
    ["eu", 8, /included: sidecar eu .* in the future/],
  ] as const) {
    const endOf = (_: unknown, at: number) => ({
      labels: { cluster },
      untilMs: fixture.ago(hours - 1 - at),
      earlySinceMs: fixture.ago(hours - at),
    });
    fixture.more = { markedUploads: Array.from({ length: 30 }, endOf) };
    assert.match((await warningsSince(5)) ?? "", expected);
  }
  // Its block may have begun long ago.
  fixture.more = { markedUploads: [{ labels: { cluster: "eu" }, untilMs: fixture.ago(-0.5) }] };
  assert.match((await warningsSince(5)) ?? "", /included: sidecar eu .* in the future/);
});

test("a querier whose clock is behind warns that it reads uploaded samples from Prometheus", async () => {
  const fixture = new Fixture();
  fixture.add("eu", "eu");
  const warningsWith = async (aheadHours: number, end: object, request = {}) => {
    const markedUploads = [{ labels: { cluster: "eu" }, ...end }];
    fixture.more = { writtenAtMs: fixture.ago(-aheadHours), markedUploads };
    return (await fixture.select(request)).warnings ?? "";
  };
  const warning = /deleted series may be included: .* sidecar eu .* querier's clock/;
  assert.match(await warningsWith(30, { untilMs: fixture.ago(0.5) }), warning);
  assert.equal(await warningsWith(0.5, { untilMs: fixture.ago(0.5) }), "");
  assert.equal(await warningsWith(30, { untilMs: fixture.ago(2) }), "");
  // The compactor's clock is behind too.
  assert.match(await warningsWith(0, { untilMs: fixture.ago(-24) }), warning);
  assert.equal(await warningsWith(0, { untilMs: fixture.ago(-24), labels: { cluster: "us" } }), "");
  const early = { untilMs: fixture.ago(-24), earlySinceMs: fixture.ago(-22) };
  assert.equal(await warningsWith(0, early), "");
  assert.match(await warningsWith(0, early, { maxTimeMs: fixture.ago(-23) }), warning);
});

test("recent uploads under earlier labels count once, and queries warn until they are indexed", async () => {
  const fixture = new Fixture();
  const earlier = { labelSet: labelSetId({ cluster: "eu" }), untilMs: fixture.ago(2) };
  fixture.add("us", "us", { earlier });
  fixture.addBlock("eu", 4);
  const warningsSince = async (hours: number, matchers: SelectRequest["matchers"] = []) =>
    (await fixture.select({ minTimeMs: fixture.ago(hours), matchers })).warnings;
  for (const matchers of [[], EU])
    assert.match(
      (await warningsSince(3, matchers)) ?? "",
      /missing: the bucket index .* sidecar us/,
    );
  assert.equal(await warningsSince(1), undefined);
  fixture.addBlock("eu", 2);
  for (const hours of [3, 100]) {
    assert.equal(await warningsSince(hours), undefined);
    assert.equal(fixture.asked.get("us"), 2);
  }
  const metadata = withState({}, sidecarState(must(fixture.sidecars[0], "added").source));
  assert.deepEqual(sourceOf({ id: "us", metadata }).earlier, earlier);
});

test("without the bucket index, a query that reads Prometheus in full warns", async (t) => {
  const fixture = new Fixture();
  fixture.add("eu", "eu");
  t.mock.method(fixture, "index", () => Promise.reject(new Error("EIO")));
  const { warnings } = await fixture.select({ minTimeMs: fixture.ago(100) });
  assert.match(warnings ?? "", /^deleted series may be included: .*EIO/);
  assert.equal((await fixture.select()).warnings, undefined);
});

test("a dead sidecar fails, or warns, exactly where its samples would be missing", async () => {
  const fixture = new Fixture();
  fixture.add("eu", "eu");
  fixture.add("us", "us", { deadForHours: 48 });
  fixture.addBlock("us", 50);
  const message = /sidecar us .*\{cluster="us"\}.*UNHEALTHY.*partial_response=true/;
  await assert.rejects(fixture.select(), { code: "sidecar-unavailable", message });
  const range = { minTimeMs: fixture.ago(60), maxTimeMs: fixture.ago(49) };
  await assert.rejects(fixture.select(range), { code: "sidecar-unavailable" });
  assert.equal(
    (await fixture.select({ ...range, maxTimeMs: fixture.ago(51) })).warnings,
    undefined,
  );
  assert.deepEqual(await fixture.select({ matchers: EU }), { from: ["eu"], warnings: undefined });
  const partial = await fixture.select({ partial: "accepted" });
  assert.deepEqual(partial.from, ["eu"]);
  assert.match(partial.warnings ?? "", /may be missing: sidecar us/);
});

test("a Prometheus that is away and a sidecar that hangs are errors or warnings; a limit is always an error", async () => {
  const fixture = new Fixture();
  fixture.add("eu", "eu");
  fixture.add("us", "us");
  fixture.faults.set("us", () => Promise.reject(new OpError("prometheus-unavailable", "refused")));
  await assert.rejects(fixture.select(), { code: "prometheus-unavailable" });
  assert.match((await fixture.select({ partial: "accepted" })).warnings ?? "", /refused/);

  fixture.faults.set("us", () => Promise.reject(new OpError("max-chunks-per-query", "too many")));
  await assert.rejects(fixture.select({ partial: "accepted" }), { code: "max-chunks-per-query" });

  fixture.faults.set(
    "us",
    (signal) =>
      new Promise((_, reject) =>
        signal?.addEventListener("abort", () => reject(signal.reason as OpError)),
      ),
  );
  const answer = fixture.select({ partial: "accepted" });
  await fixture.clock.advance(16_000);
  assert.deepEqual((await answer).from, ["eu"]);
  assert.match((await answer).warnings ?? "", /no response within/);
  assert.equal(fixture.clock.timersWaiting, 0);
});

test("of sidecars with one label set the latest owner is read, and the others are named", async () => {
  const fixture = new Fixture();
  fixture.add("old", "eu", { deadForHours: 2 });
  fixture.add("new", "eu", { claimedAtMs: 2 });
  assert.deepEqual(await fixture.select(), { from: ["new"], warnings: undefined });
  const longer = await fixture.select({ minTimeMs: fixture.ago(3) });
  assert.match(longer.warnings ?? "", /sidecar old .* was replaced/);
  fixture.add("twin", "eu", { isRefused: true, claimedAtMs: 0 });
  const withTwin = await fixture.select();
  assert.deepEqual(withTwin.from, ["new"]);
  assert.match(withTwin.warnings ?? "", /sidecar twin .* is rejected/);
});

test("cached answers are used for old times only, and not after a sidecar has come", async () => {
  const fixture = new Fixture();
  const stored = {
    late: { knownSinceMs: 0, hours: [] },
    blocksMark: () => "3b",
    hasDigests: () => true,
  };
  const histories = withSidecarInvalidation(
    { of: async () => stored },
    fixture.ring,
    fixture.clock,
  );
  const mark = async (endsHoursAgo: number) =>
    (await histories.of("other|t", new AbortController().signal))?.blocksMark({
      minTimeMs: 0,
      maxTimeMs: fixture.ago(endsHoursAgo),
    });
  assert.equal(await mark(1), "3b");
  fixture.add("eu", "eu");
  assert.equal(await mark(1), NEVER_VALID);
  const old = await mark(5);
  assert.equal(await mark(5), old);
  fixture.add("us", "us");
  assert.notEqual(await mark(5), old);
});

test("labels too long for a ring entry are left out of it, and still tell sources apart", () => {
  const labels = { cluster: "eu", note: "é".repeat(2_000) };
  const own = { tenant: "t", sourceId: "s", claimedAtMs: 5, isRefused: false, dataSinceMs: 7 };
  const source = { ...own, labels, labelSet: labelSetId(labels) };
  const read = sourceOf({ id: "x", metadata: withState({}, sidecarState(source)) });
  assert.deepEqual(read, { ...source, labels: { cluster: "eu" } });
  assert.notEqual(read.labelSet, labelSetId(read.labels));
});

test("the sidecars of a tenant under deletion are not read", async () => {
  const fixture = new Fixture();
  fixture.add("a", "eu");
  assert.deepEqual((await fixture.select()).from, ["a"]);
  fixture.isDeleting = true;
  assert.deepEqual((await fixture.select()).from, []);
  const views: string[] = [];
  const reportDigest = (view: string): void => void views.push(view);
  await fixture.queryable.select("t", { ...SELECT_ALL, reportDigest });
  assert.deepEqual(views, [UNKNOWN_STATE], "nor is that cached: the tenant may be restored");
});
