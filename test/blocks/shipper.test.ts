import assert from "node:assert/strict";
import { test } from "node:test";
import { ulidTimeMs } from "../../src/base/ulid.ts";
import { buildBucketIndex } from "../../src/blocks/bucket-index-builder.ts";
import { decodeBucketIndex, encodeBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { readTombstones } from "../../src/blocks/bucket-tombstones.ts";
import { changeDeletions, finishDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { createBucketId } from "../../src/blocks/ingested.ts";
import { openRemoteBlock } from "../../src/blocks/remote-block.ts";
import { readShipped } from "../../src/blocks/shipper.ts";
import { uploadEnds } from "../../src/blocks/upload-ends.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { ulid } from "./bucket-fixture.ts";
import { DIRECTORY, Port, SHIPPED } from "./shipper-fixture.ts";

function filesOf(index: number): string[] {
  return ["chunks/000001", "index", "meta.json"].map((path) => `t/${ulid(index)}/${path}`);
}

test("blocks are uploaded once, with what the bucket wants to know of them", async () => {
  const port = new Port();
  await port.write(1, { labels: { own: "1" } });
  const shipper = port.shipper({ labels: { own: "0", replica: "a" } });
  assert.deepEqual(await shipper.ship(), { uploaded: 1 });
  await port.write(2);
  assert.deepEqual(await shipper.ship(), { uploaded: 1 });
  assert.deepEqual(await shipper.ship(), { uploaded: 0 });
  assert.deepEqual(await port.keys(), [...filesOf(1), ...filesOf(2)]);
  assert.deepEqual(await port.shipped(), { version: 1, uploaded: [ulid(1), ulid(2)] });
  assert.deepEqual(await port.shipper().ship(), { uploaded: 0 }, "a new process knows it");

  const bytes = await port.bucket.get(`t/${ulid(1)}/meta.json`, 1 << 20);
  const { thanos } = JSON.parse(new TextDecoder().decode(bytes)) as {
    thanos: { labels: unknown; files: { rel_path: string }[] };
  };
  assert.deepEqual(thanos.labels, { own: "1", replica: "a" });
  assert.deepEqual(
    thanos.files.map(({ rel_path }) => rel_path),
    ["chunks/000001", "index", "meta.json"],
  );
});

test("a failure holds later blocks back, and what had arrived is not sent again", async () => {
  const port = new Port();
  await port.write(1);
  await port.write(2);
  const puts: string[] = [];
  port.bucket.before = ({ operation, key }) => {
    if (operation !== "put") return;
    puts.push(key);
    if (puts.length === 2) throw new Error("no answer");
  };
  const shipper = port.shipper();
  await assert.rejects(shipper.ship(), /no answer/);
  assert.deepEqual(await port.keys(), [`t/${ulid(1)}/chunks/000001`]);
  assert.equal(port.counts.failures, 1);
  await shipper.ship();
  const [chunks, index, meta] = filesOf(1);
  assert.deepEqual(puts, [chunks, index, index, meta, ...filesOf(2)]);
  assert.ok(shipper.isShipped(ulid(2)));
});

test("blocks that are compacted, empty or unfinished stay", async () => {
  const port = new Port();
  await port.write(1, { level: 2 });
  await port.write(2, { samples: 0 });
  await port.write(3);
  await port.files.remove(`${DIRECTORY}/${ulid(3)}/meta.json`);
  const shipper = port.shipper();
  assert.deepEqual(await shipper.ship(), { uploaded: 0 });
  assert.deepEqual(await port.keys(), []);
  assert.deepEqual(
    [1, 2, 3].map((index) => shipper.isShipped(ulid(index))),
    [false, true, false],
  );
});

test("without a readable list of what was uploaded the bucket is asked", async () => {
  const port = new Port();
  await port.write(1);
  await port.shipper().ship();
  for (const text of ["{", '{"version":2,"uploaded":[]}']) {
    await port.files.writeFileAtomic(SHIPPED, new TextEncoder().encode(text));
    port.bucket.before = ({ operation }) => assert.notEqual(operation, "put");
    await port.shipper().ship();
    assert.deepEqual(await port.shipped(), { version: 1, uploaded: [ulid(1)] });
  }
  assert.equal(port.logger.lines.filter(({ level }) => level === "warn").length, 2);
});

test("what somebody takes for given up and deletes during a slow upload is sent again", async () => {
  const port = new Port();
  await port.write(1);
  const [chunks = "", index = ""] = filesOf(1);
  let isDeleted = false;
  port.bucket.before = async ({ operation, key }) => {
    if (isDeleted || operation !== "put" || key !== index) return;
    isDeleted = true;
    await port.bucket.delete(chunks);
  };
  await port.shipper().ship();
  assert.deepEqual(await port.keys(), filesOf(1));
});

test("tombstones go up before meta.json and whenever they change; where they cannot, the log says so", async () => {
  const port = new Port();
  const shipper = port.shipper({ source: "sidecar" });
  const shipWith = async (refs: readonly number[]): Promise<number[]> => {
    const tombstones = new Map(refs.map((ref) => [ref, [{ minTimeMs: 1, maxTimeMs: 1 }]]));
    await port.files.writeFileAtomic(
      `${DIRECTORY}/${ulid(1)}/tombstones`,
      formatTombstones(tombstones),
    );
    await shipper.ship();
    return [...new Map((await readTombstones(port.bucket, "t", ulid(1)))?.tombstones).keys()];
  };
  const written: string[] = [];
  port.bucket.before = ({ operation, key }) => {
    if (operation === "put") written.push(key.slice(key.lastIndexOf("/") + 1));
  };
  await port.write(1);
  assert.deepEqual(await shipWith([1]), [1]);
  assert.deepEqual(written, ["000001", "index", "tombstones", "meta.json"]);
  assert.deepEqual(await shipWith([2, 3]), [1, 2, 3]);
  await port.bucket.delete(`t/${ulid(1)}/meta.json`);
  assert.deepEqual(await shipWith([2, 3, 4]), [1, 2, 3]);
  await shipper.ship();
  assert.equal(JSON.stringify(port.logger.lines).match(/may remain in the bucket/g)?.length, 1);
});

for (const isRecorded of [true, false]) {
  test(`a clone ${isRecorded ? "with" : "without"} the list of uploads deletes nothing from the original's block`, async () => {
    const port = new Port();
    await port.write(1, { labels: { own: "1" } });
    const shipAs = (replica: string) =>
      port.shipper({ source: "sidecar", labels: { replica } }).ship();
    await shipAs("a");
    if (!isRecorded) await port.files.writeFileAtomic(SHIPPED, new Uint8Array());
    const tombstones = new Map([[1, [{ minTimeMs: 1, maxTimeMs: 1 }]]]);
    await port.files.writeFileAtomic(
      `${DIRECTORY}/${ulid(1)}/tombstones`,
      formatTombstones(tombstones),
    );
    await shipAs("b");
    assert.deepEqual(await port.keys(), filesOf(1));
    assert.match(JSON.stringify(port.logger.lines), /other external labels/);
    await shipAs("a");
    assert.deepEqual(
      new Map((await readTombstones(port.bucket, "t", ulid(1)))?.tombstones),
      tombstones,
    );
  });
}

test("tombstones that are truncated to the size of an empty list go up with their block", async () => {
  const empty = formatTombstones(new Map());
  const whole = formatTombstones(new Map([[1, [{ minTimeMs: 1, maxTimeMs: 1 }]]]));
  const port = new Port();
  for (const [index, bytes] of [empty, whole.slice(0, empty.length)].entries()) {
    await port.write(index + 1);
    await port.files.writeFileAtomic(`${DIRECTORY}/${ulid(index + 1)}/tombstones`, bytes);
  }
  await assert.rejects(port.shipper({ source: "sidecar" }).ship(), /tombstones/);
  assert.deepEqual(
    (await port.keys()).filter((key) => key.endsWith("tombstones")),
    [`t/${ulid(2)}/tombstones`],
  );
});

test("a block is skipped only if uploaded parents span it, not for its sources", async () => {
  const parents = (minTimeMs: number) => [{ ulid: ulid(1), minTimeMs, maxTimeMs: 10 }];
  for (const [history, uploaded] of [
    [{ sources: [ulid(1)] }, 1],
    [{ sources: [ulid(1)], parents: parents(0) }, 1],
    [{ sources: [ulid(1)], parents: parents(-1) }, 0],
  ] as const) {
    const port = new Port();
    const shipper = port.shipper({ source: "sidecar", levelMax: Infinity });
    await port.write(1);
    await shipper.ship();
    await port.write(2, { level: 2, history });
    assert.deepEqual(await shipper.ship(), { uploaded });
  }
});

test("a block whose parents were never seen is skipped if shipped blocks add up to it", async () => {
  const parents = [8, 9].map((index) => ({ ulid: ulid(index), minTimeMs: -2, maxTimeMs: 10 }));
  for (const [what, indexes, samples, minTimeMs, uploaded] of [
    ["the same samples", [1, 2, 3], 6, -2, 0],
    ["more samples", [1, 2, 3], 7, -2, 1],
    ["a source that was not shipped", [1, 2, 3, 4], 6, -2, 1],
    ["another range", [1, 2, 3], 6, -3, 1],
  ] as const) {
    const port = new Port();
    const options = { source: "sidecar", levelMax: Infinity };
    for (const index of [1, 2, 3]) await port.write(index);
    await port.shipper(options).ship();
    const restarted = port.shipper(options);
    await restarted.ship();
    for (const index of [1, 2, 3]) await port.files.removeDirectory(`${DIRECTORY}/${ulid(index)}`);
    await restarted.ship();
    const history = { sources: indexes.map((index) => ulid(index)), parents };
    await port.write(10, { level: 3, samples, history, minTimeMs });
    assert.deepEqual(await restarted.ship(), { uploaded }, what);
  }
});

test("a sidecar keeps series that a finished deletion names, and says so", async () => {
  for (const [selector, minTimeMs, isFinished, warns] of [
    ['{site="eu"}', 2, true, true],
    ['m{site="eu"}', 2, true, true],
    ['m{site!="eu"}', 2, true, false],
    ["n", 2, true, false],
    ["m", 10, true, false],
    ["m", 2, false, false],
  ] as const) {
    const port = new Port();
    const deletion = {
      id: ulid(5),
      selectors: [selector],
      minTimeMs,
      maxTimeMs: 20,
      requestedAtMs: 20,
    };
    await changeDeletions(port.bucket, "t", () => [deletion]);
    if (isFinished) await finishDeletions(port.bucket, "t", [deletion], 99);
    await port.bucket.put("t/series-deletions.json", Buffer.from("{"));
    await port.write(1);
    await port.shipper({ source: "sidecar", labels: { site: "eu" } }).ship();
    assert.deepEqual(
      (await port.keys()).filter((key) => key.includes(ulid(1))),
      filesOf(1),
    );
    const hasWarned = port.logger.lines.some(({ message }) =>
      message.includes("may be a backfill"),
    );
    assert.equal(hasWarned, warns, selector);
  }
});

test("a sidecar holds back a backfill until the deletion of its range has ended, but not Prometheus' next block", async () => {
  const port = new Port();
  const shipper = port.shipper({ source: "sidecar" });
  await port.write(1);
  await shipper.ship();
  const deletion = { id: ulid(9), selectors: ["m"], minTimeMs: 0, maxTimeMs: 5, requestedAtMs: -1 };
  await changeDeletions(port.bucket, "t", () => [deletion]);
  await port.write(2);
  await port.write(3, { maxTimeMs: 20 });
  for (const uploaded of [1, 0]) assert.deepEqual(await shipper.ship(), { uploaded });
  assert.deepEqual([shipper.isShipped(ulid(2)), shipper.isShipped(ulid(3))], [false, true]);
  assert.equal(port.logger.lines.filter(({ message }) => message.includes("backfilled")).length, 1);
  await finishDeletions(port.bucket, "t", [deletion], 99);
  assert.deepEqual(await shipper.ship(), { uploaded: 1 });
});

test("an old block waits for a deletion if it was moved in after the request, and not if it was there before", async () => {
  const port = new Port();
  const shipper = port.shipper({ source: "sidecar" });
  await port.write(1);
  await shipper.ship();
  const requestedAtMs = ulidTimeMs(ulid(3)) + 3_600_000;
  const deletion = { id: ulid(9), selectors: ["m"], minTimeMs: 0, maxTimeMs: 5, requestedAtMs };
  await changeDeletions(port.bucket, "t", () => [deletion]);
  for (const index of [2, 3]) await port.write(index);
  const stat = port.files.stat.bind(port.files);
  port.files.stat = async (path) => ({
    ...(await stat(path)),
    changedMs: path.endsWith(ulid(2)) ? requestedAtMs + 1 : requestedAtMs - 600_000,
  });
  await shipper.ship();
  assert.deepEqual([shipper.isShipped(ulid(2)), shipper.isShipped(ulid(3))], [false, true]);
});

for (const [maxTimeMs, waits] of [
  [10, true],
  [20, false],
] as const) {
  test(`a block that Prometheus has merged with ${waits ? "a backfill waits for a deletion, also after a restart" : "newer samples does not wait"}`, async () => {
    const port = new Port();
    const options = { source: "sidecar", levelMax: Infinity };
    await port.write(1);
    await port.shipper(options).ship();
    const deletion = {
      id: ulid(9),
      selectors: ["m"],
      minTimeMs: 0,
      maxTimeMs: 5,
      requestedAtMs: -1,
    };
    await changeDeletions(port.bucket, "t", () => [deletion]);
    await port.files.removeDirectory(`${DIRECTORY}/${ulid(1)}`);
    const parents = [
      { ulid: ulid(1), minTimeMs: 0, maxTimeMs: 10 },
      { ulid: ulid(2), minTimeMs: 0, maxTimeMs },
    ];
    await port.write(3, { level: 2, history: { parents }, minTimeMs: 0, maxTimeMs });
    const ship = async () => (await port.shipper(options).ship()).uploaded;
    assert.deepEqual([await ship(), await ship()], [waits ? 0 : 1, 0]);
    await finishDeletions(port.bucket, "t", [deletion], 99);
    assert.equal(await ship(), waits ? 1 : 0);
  });
}

test("of a block that Prometheus has merged with uploaded ones, only the new time goes up", async () => {
  for (const isDiskFull of [false, true]) {
    const port = new Port();
    const options = { source: "sidecar", levelMax: Infinity, labels: { site: "eu" } };
    await port.write(1, { samples: 4, minTimeMs: 0, maxTimeMs: 5 });
    await port.shipper(options).ship();
    await port.files.removeDirectory(`${DIRECTORY}/${ulid(1)}`);
    const parents = [
      { ulid: ulid(1), minTimeMs: 0, maxTimeMs: 5 },
      { ulid: ulid(2), minTimeMs: 5, maxTimeMs: 10 },
    ];
    const history = { parents, sources: [ulid(1), ulid(2)] };
    await port.write(3, { level: 2, samples: 9, history, minTimeMs: 0, source: "sidecar" });
    port.files.failWrites(({ kind, path }) =>
      isDiskFull && kind === "write" && path.includes("muninn.upload")
        ? { code: "ENOSPC" }
        : undefined,
    );
    for (const uploaded of [1, 0])
      assert.deepEqual(await port.shipper(options).ship(), { uploaded });
    const { index } = await buildBucketIndex(port.bucket, "t", undefined, { nowMs: 1000 });
    const part = index.blocks.find((one) => one.ulid !== ulid(1)) ?? assert.fail();
    const block = await openRemoteBlock(port.bucket, "t", part.ulid);
    const sets = await Array.fromAsync(block.batches(), (set) => readSeriesSet(set));
    const timesMs = sets.flatMap((set) => Object.values(set).flat()).map(([timeMs]) => timeMs);
    assert.deepEqual(timesMs, [...(isDiskFull ? [1, 2, 3, 4] : []), 5, 6, 7, 8, 9]);
    assert.deepEqual([part.labels, part.source], [{ site: "eu" }, "sidecar"]);
    assert.deepEqual(block.meta.compaction.sources, isDiskFull ? history.sources : [part.ulid]);
    assert.deepEqual(await port.files.list(DIRECTORY), [ulid(3), "thanos.shipper.json"]);
  }
});

test("a failed upload does not make a sidecar forget the parents of a later block", async () => {
  const port = new Port();
  const options = { source: "sidecar", levelMax: Infinity };
  await port.write(1);
  await port.shipper(options).ship();
  await port.files.removeDirectory(`${DIRECTORY}/${ulid(1)}`);
  await port.write(2);
  const parents = [{ ulid: ulid(1), minTimeMs: 0, maxTimeMs: 10 }];
  await port.write(3, { level: 2, history: { parents }, minTimeMs: 0 });
  port.bucket.before = () => Promise.reject(new Error("down"));
  await assert.rejects(port.shipper(options).ship(), /down/);
  port.bucket.before = () => undefined;
  assert.deepEqual(await port.shipper(options).ship(), { uploaded: 1 });
});

test("a block that has lost its index is not taken for an empty one", async () => {
  const port = new Port();
  await port.write(1);
  const meta = { version: 1, ulid: ulid(1), minTime: 0, maxTime: 10 };
  await port.files.writeFileAtomic(
    `${DIRECTORY}/${ulid(1)}/meta.json`,
    Buffer.from(JSON.stringify(meta)),
  );
  await port.files.rename(`${DIRECTORY}/${ulid(1)}/index`, `${DIRECTORY}/${ulid(1)}/aside`);
  await assert.rejects(port.shipper().ship(), /index/);
  await port.files.rename(`${DIRECTORY}/${ulid(1)}/aside`, `${DIRECTORY}/${ulid(1)}/index`);
  assert.deepEqual(await port.shipper().ship(), { uploaded: 1 });
});

test("a block without stats is uploaded if it has chunks", async () => {
  const port = new Port();
  for (const [index, samples] of [
    [1, 2],
    [2, 0],
  ] as const) {
    await port.write(index, { samples });
    const file = `${DIRECTORY}/${ulid(index)}/meta.json`;
    const meta = JSON.parse(new TextDecoder().decode(await port.files.readFile(file)));
    await port.files.writeFileAtomic(
      file,
      Buffer.from(JSON.stringify({ ...meta, stats: undefined })),
    );
  }
  await port.shipper().ship();
  assert.deepEqual(await port.keys(), filesOf(1));
});

test("an out-of-order block does not show how far uploads have come", async () => {
  const port = new Port();
  const shipper = port.shipper();
  await port.write(1, { history: { hints: ["from-out-of-order"] } });
  await shipper.ship();
  assert.equal(await shipper.shippedUntilMs(), 0);
  await port.write(2);
  await shipper.ship();
  assert.equal(await shipper.shippedUntilMs(), 10);
});

for (const hint of ["from-stale-series", "from-selected-series", "from-out-of-order"]) {
  for (const how of ["alone", "merged with another", "merged with the ordinary block"]) {
    test(`a deletion does not hold up the ordinary block after one ${hint}, ${how}`, async () => {
      const port = new Port();
      const shipper = port.shipper({ source: "sidecar", levelMax: Infinity });
      const range = { minTimeMs: 0, maxTimeMs: 10 };
      const deletion = { id: ulid(9), selectors: ["m"], ...range, requestedAtMs: -1 };
      await changeDeletions(port.bucket, "t", () => [deletion]);
      await port.write(1, { ...range, history: { hints: [hint] } });
      assert.deepEqual(await shipper.ship(), { uploaded: 1 });
      const { index } = await buildBucketIndex(port.bucket, "t", undefined, { nowMs: 1000 });
      assert.deepEqual(uploadEnds(index), []);
      // Prometheus before 3.14 drops the hint when it merges.
      const parents = [1, 2].map((number) => ({ ulid: ulid(number), ...range }));
      if (how !== "alone") {
        await port.files.removeDirectory(`${DIRECTORY}/${ulid(1)}`);
        await port.write(3, { ...range, level: 2, history: { parents } });
        assert.deepEqual(await shipper.ship(), { uploaded: 1 });
      }
      assert.equal(await shipper.shippedUntilMs(), 0);
      if (how === "merged with the ordinary block") return;
      await port.write(4, range);
      assert.deepEqual(await shipper.ship(), { uploaded: 1 });
      assert.equal(await shipper.shippedUntilMs(), 10);
    });
  }
}

test("only an ingester's uploads are indexed as ingested", async () => {
  for (const [source, isIngested] of [
    ["receive", true],
    ["sidecar", undefined],
  ] as const) {
    const port = new Port();
    await createBucketId(port.bucket, "id");
    await port.write(1, { source: "receive" });
    await port.shipper({ source }).ship();
    const { index } = await buildBucketIndex(port.bucket, "t", undefined, { nowMs: 0 });
    const { blocks } = await decodeBucketIndex(await encodeBucketIndex(index), "index");
    assert.deepEqual(
      blocks.map((block) => block.isIngested),
      [isIngested],
    );
  }
});

test("a forgotten block is uploaded again, once, also after a restart", async () => {
  const port = new Port();
  await port.write(1, { source: "receive" });
  const shipper = port.shipper();
  await shipper.ship();
  await shipper.forget(ulid(1));
  assert.ok(!shipper.isShipped(ulid(1)));
  const bucket = new MemoryBucket();
  assert.deepEqual(await port.shipper({}, { bucket }).ship(), { uploaded: 1 });
  assert.ok(await bucket.attributes(`t/${ulid(1)}/meta.json`));
  assert.deepEqual(await port.shipper({}, { bucket }).ship(), { uploaded: 0 });
});

test("a list of release 0.3.0, which names its bucket, is read", async () => {
  const port = new Port();
  await port.write(1, { source: "receive" });
  const list = { version: 1, uploaded: [ulid(1)], muninn_bucket_id: "0123456789abcdef" };
  await port.files.writeFileAtomic(SHIPPED, Buffer.from(JSON.stringify(list)));
  assert.deepEqual(await readShipped(DIRECTORY, port), new Set([ulid(1)]));
  assert.deepEqual(await port.shipper().ship(), { uploaded: 0 });
});
