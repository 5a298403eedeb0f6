/** A disk applies each series deletion once: when it confirms it, or at the start after it has missed it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as z from "zod";
import { OpError } from "../../src/base/errors.ts";
import { ProcessMemory } from "../../src/base/process-memory.ts";
import { readTombstones } from "../../src/blocks/bucket-tombstones.ts";
import {
  changeDeletions,
  finalizeDeletions,
  finishDeletions,
} from "../../src/blocks/deletions/deletions-store.ts";
import { isUlid } from "../../src/blocks/layout.ts";
import { appliedDeletions } from "../../src/ingester/local-deletions.ts";
import { confirmerOf } from "../../src/replication/deletion-confirmations.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { FOREVER, IngesterFixture } from "./ingester-fixture.ts";
import { withRestored } from "./restored.ts";

const HOUR = 3_600_000;
const START = Math.ceil(1_700_000_000_000 / (2 * HOUR)) * 2 * HOUR;
const DELETION = {
  id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
  selectors: ['{__name__=~".+"}'],
  minTimeMs: 0,
  maxTimeMs: START,
  requestedAtMs: START,
};

class World {
  readonly bucket = new MemoryBucket();
  clock = new TestClock(START);
  files = new MemoryFileSystem();
  fixture!: IngesterFixture;
  memory = new ProcessMemory();
  #seed = 0;

  /** On the disk as it is now, as after a kill. */
  async start({ nowMs = START, modifiedMs = START, isWrongBucket = false } = {}): Promise<this> {
    const files = this.files.copy();
    const stat = files.stat.bind(files);
    files.stat = async (path) => ({
      ...(await stat(path)),
      modifiedMs: path.endsWith(".lock") ? nowMs : modifiedMs,
    });
    const [{ bucket }, clock] = [this, new TestClock(nowMs)];
    const trust = {
      mustBeTrusted: () => Promise.reject(new OpError("object-storage-unavailable", "wrong")),
    };
    const deps = { memory: this.memory, ...(isWrongBucket && { trust }) };
    this.fixture = new IngesterFixture({ files, bucket, clock, deps, seed: ++this.#seed });
    Object.assign(this, { files, clock });
    await this.fixture.during(this.fixture.ingester.start());
    return this;
  }

  async push(name: string): Promise<void> {
    const series = [
      { labels: { __name__: name }, samples: [[START - 1000, 1] as [number, number]] },
    ];
    await this.fixture.during(this.fixture.push("a", series).then(() => undefined));
  }

  /** `atMs`: by the compactor's clock. */
  async finishDeletion(atMs: number): Promise<void> {
    await changeDeletions(this.bucket, "a", () => [DELETION]);
    await finishDeletions(this.bucket, "a", [DELETION], atMs);
  }

  async confirm(): Promise<readonly string[]> {
    const ids = confirmerOf(this.fixture.ingester.localData).confirmDeletions(
      "a",
      [DELETION.id],
      new AbortController().signal,
    );
    await this.fixture.during(ids.then(() => undefined));
    return await ids;
  }

  /** As a compactor ends it. */
  async confirmAndFinish(atMs: number): Promise<void> {
    await changeDeletions(this.bucket, "a", () => [{ ...DELETION, isFinal: true }]);
    assert.deepEqual(await this.confirm(), [DELETION.id]);
    await finishDeletions(this.bucket, "a", [DELETION], atMs);
  }

  /** Stops, and leaves these sections in the manifest. */
  async stopAsEarlierRelease(
    sections: (ulids: string[]) => Record<string, unknown>,
  ): Promise<void> {
    await this.fixture.during(this.fixture.ingester.stop());
    const ulids = (await this.files.list("/data/tsdb/a")).filter(isUlid);
    for (const [name, value] of Object.entries(sections(ulids)))
      await this.fixture.manifest.section(name, z.unknown()).set(value);
  }

  setBucketDown(isDown: boolean): void {
    this.bucket.before = () => {
      if (isDown) throw new OpError("object-storage-unavailable", "no connection");
    };
  }

  /** After an upload. */
  async names(): Promise<string[]> {
    await this.fixture.flush();
    return Object.keys(await this.fixture.read("a"))
      .map((key) => key.replace("__name__=", ""))
      .sort();
  }

  get asksToRepeat(): boolean {
    return this.fixture.logger.lines.some(({ message }) =>
      message.includes("repeat the delete_series"),
    );
  }
}

test("a request is confirmed only once it is final, and then no API shows its series", async () => {
  const world = await new World().start();
  await world.push("in_a_block");
  await world.fixture.flush();
  await world.push("in_the_head");
  await changeDeletions(world.bucket, "a", () => [DELETION]);
  assert.deepEqual(await world.confirm(), []);
  assert.equal(Object.keys(await world.fixture.read("a")).length, 2);
  await finalizeDeletions(world.bucket, "a", [DELETION.id]);
  assert.deepEqual(await world.confirm(), [DELETION.id]);
  const { ingester } = world.fixture;
  const all = { ...FOREVER, matcherSets: [], limit: 0 };
  assert.deepEqual(await world.fixture.read("a"), {});
  assert.deepEqual(await ingester.labelNames("a", all), []);
  assert.deepEqual(await ingester.labelValues("a", "__name__", all), []);
  assert.equal((await ingester.allUserStats())[0]?.seriesCount, 0);
  assert.notDeepEqual((await ingester.lateSamples("a")).hours, [], "cached results are outdated");
});

test("a block that is uploaded after the confirmation has its tombstones", async () => {
  const world = await new World().start();
  await world.push("deleted");
  await world.confirmAndFinish(START + HOUR);
  assert.deepEqual(await world.names(), []);
  const [ulid = ""] = (await world.files.list("/data/tsdb/a")).filter(isUlid);
  assert.equal((await readTombstones(world.bucket, "a", ulid))?.tombstones.size, 1);
});

test("a request whose tombstones do not fit is not confirmed, and holds up no start or upload [slow]", async () => {
  const world = new World();
  world.memory = new ProcessMemory(88 * 2 ** 20);
  await world.start();
  for (let i = 0; i < 50; i++) await world.push(`m${i}`);
  // 1,000 separate ranges for each series would take 8 MB to write.
  const all = Array.from({ length: 1000 }, (_, i) => ({
    ...DELETION,
    id: i === 0 ? DELETION.id : ulid(i),
    minTimeMs: START - 1000 - 2 * i,
    maxTimeMs: START - 1000,
    isFinal: true,
  }));
  await changeDeletions(world.bucket, "a", () => all);
  assert.deepEqual(await world.confirm(), []);
  assert.match(JSON.stringify(world.fixture.logger.lines), /more tombstones than fit the memory/);

  world.memory = new ProcessMemory(88 * 2 ** 20);
  await world.start();
  assert.equal((await world.names()).length, 50);
  const [block = ""] = (await world.files.list("/data/tsdb/a")).filter(isUlid);
  assert.ok(await world.bucket.attributes(`a/${block}/meta.json`));
  assert.deepEqual(await world.confirm(), []);

  world.memory = new ProcessMemory(256 * 2 ** 20);
  await world.start();
  assert.deepEqual(await world.confirm(), [DELETION.id]);
  assert.deepEqual(await world.names(), []);
});

test("a repeated call spares what was written after the first", async () => {
  const world = await new World().start();
  await world.push("deleted");
  await changeDeletions(world.bucket, "a", () => [{ ...DELETION, isFinal: true }]);
  await world.confirm();
  await world.push("backfill");
  assert.deepEqual(await world.confirm(), [DELETION.id]);
  assert.deepEqual(await world.names(), ["backfill"]);
});

test("an ingester that cannot read its bucket confirms nothing", async () => {
  const world = await new World().start();
  await world.push("deleted");
  await changeDeletions(world.bucket, "a", () => [{ ...DELETION, isFinal: true }]);
  world.setBucketDown(true);
  await assert.rejects(world.confirm(), { code: "object-storage-unavailable" });
});

test("a start applies a final request, which may finish before the compactor sees this ingester", async () => {
  const world = await new World().start();
  await world.push("deleted");
  await changeDeletions(world.bucket, "a", () => [{ ...DELETION, isFinal: true }]);
  await world.start();
  assert.deepEqual(await world.fixture.read("a"), {});
});

test("downtime is measured by the WAL's segments, not by the lock file beside them", async () => {
  const world = await new World().start();
  await world.push("deleted");
  await world.files.writeFileAtomic("/data/wal/~muninn.lock", new Uint8Array(0));
  await world.finishDeletion(START + 30 * HOUR);
  await world.start({ nowMs: START + 72 * HOUR });
  assert.deepEqual(await world.names(), []);
});

test("a deletion is applied only once its bucket is trusted", async () => {
  const world = await new World().start();
  await world.push("deleted");
  await world.fixture.flush();
  await world.finishDeletion(START + 30 * HOUR);
  await world.start({ nowMs: START + 72 * HOUR, isWrongBucket: true });
  assert.deepEqual(Object.keys(await world.fixture.read("a")), ["__name__=deleted"]);
  await world.start({ nowMs: START + 73 * HOUR });
  assert.deepEqual(await world.names(), []);
});

test("after a start without the bucket, blocks get the deletion before the next upload, and the head is reported", async () => {
  const world = await new World().start();
  await world.push("deleted");
  await world.fixture.flush();
  await world.push("in_doubt");
  await world.finishDeletion(START + 30 * HOUR);
  world.setBucketDown(true);
  await world.start({ nowMs: START + 72 * HOUR });
  world.setBucketDown(false);
  assert.deepEqual(await world.names(), ["in_doubt"]);
  assert.ok(world.asksToRepeat);
});

for (const isUploaded of [false, true]) {
  test(`a running ingester that was forgotten applies a finished request ${isUploaded ? "when it has rejoined" : "before it uploads"}`, async () => {
    const world = await new World().start();
    await world.push("deleted");
    await world.fixture.flush();
    if (!isUploaded) {
      await world.push("cut_in_the_outage");
      world.setBucketDown(true);
      await assert.rejects(world.fixture.flush());
      world.setBucketDown(false);
    }
    await world.finishDeletion(world.clock.nowMs() + 1000);
    await world.clock.advance(2000);
    await world.push("backfill");
    if (isUploaded) {
      world.fixture.ingester.localData.shipping?.deletions.doubt();
      await world.clock.advance(60_000);
      assert.deepEqual(Object.keys(await world.fixture.read("a")), ["__name__=backfill"]);
    }
    assert.deepEqual(await world.names(), ["backfill"]);
    assert.ok(world.asksToRepeat, "the backfill cannot be told from a missed sample");
  });
}

test("a copy with old modification times keeps a backfill", async () => {
  const world = await new World().start();
  await world.confirmAndFinish(START - HOUR);
  await world.push("backfill");
  await world.start({ modifiedMs: 1000 });
  assert.deepEqual(await world.names(), ["backfill"]);
});

test("a compactor's clock that is a year ahead deletes no backfill", async () => {
  const world = await new World().start();
  await world.push("earlier");
  await world.confirmAndFinish(START + 365 * 24 * HOUR);
  await world.push("backfill");
  await world.start({ nowMs: START + 72 * HOUR });
  assert.deepEqual(await world.names(), ["backfill"]);
});

test("nor on a disk that was added after the request had finished", async () => {
  const world = await new World().start();
  await world.finishDeletion(START + 365 * 24 * HOUR);
  await world.push("backfill");
  await world.fixture.flush();
  await world.start({ nowMs: START + 72 * HOUR });
  assert.deepEqual(await world.names(), ["backfill"]);
});

for (const directory of ["/data/tsdb", "/data/wal"])
  test(`a snapshot of ${directory} from before a deletion gets it again`, async () => {
    const world = await new World().start();
    await world.push("deleted");
    if (directory === "/data/tsdb") await world.fixture.flush();
    const snapshot = world.files.copy();
    await world.fixture.flush();
    await world.confirmAndFinish(START + HOUR);
    assert.deepEqual(await world.names(), []);
    world.files = await withRestored(world.files, snapshot, directory);
    await world.start({ nowMs: START + 2 * HOUR });
    assert.deepEqual(await world.names(), []);
  });

test("without the list of seen deletions, samples stay and the operator is told", async () => {
  const world = await new World().start();
  await world.push("in_doubt");
  await world.files.remove("/data/wal/~sequence.tmp");
  await world.finishDeletion(START + 30 * HOUR);
  await world.start({ nowMs: START + 72 * HOUR });
  assert.deepEqual(await world.names(), ["in_doubt"]);
  assert.ok(world.asksToRepeat);
});

for (const hours of [2, 23, 365 * 24]) {
  test(`after ${hours} hours down, a pending deletion can still be abandoned`, async () => {
    const world = await new World().start();
    await world.push("old");
    await changeDeletions(world.bucket, "a", () => [DELETION]);
    await world.start({ nowMs: START + hours * HOUR });
    await changeDeletions(world.bucket, "a", () => []);
    assert.deepEqual(await world.names(), ["old"]);
  });
}

for (const from of ["the manifest", "release 0.3.0"])
  test(`a deletion that ${from} lists as applied spares a backfill`, async () => {
    const world = await new World().start();
    if (from === "the manifest") await world.confirmAndFinish(START + 30 * HOUR);
    await world.push("backfill");
    if (from === "the manifest") {
      await world.fixture.ingester.stop();
    } else {
      await world.fixture.ingester.stop();
      await world.finishDeletion(START + 30 * HOUR);
      const text = `{"version":1,"tenants":[{"tenant":"a","finished":["${DELETION.id}"]}]}`;
      for (const directory of ["wal", "tsdb"])
        await world.files.writeFileAtomic(
          `/data/${directory}/~seen-deletions.json`,
          Buffer.from(text),
        );
    }
    await world.start({ nowMs: START + 72 * HOUR });
    assert.deepEqual(await world.names(), ["backfill"]);
    assert.ok(!world.asksToRepeat);
    assert.deepEqual([...appliedDeletions(world.fixture.manifest)], [DELETION.id]);
  });

test("a deletion that finishes during a short restart is applied before the first query", async () => {
  const world = await new World().start();
  await world.push("deleted");
  await world.fixture.flush();
  await world.finishDeletion(START + 60_000);
  await world.start({ nowMs: START + 120_000 });
  assert.deepEqual(await world.fixture.read("a"), {});
});

test("of release 0.4.0: only the older_blocks of a tenant get a deletion that it has missed", async () => {
  const world = await new World().start();
  for (const name of ["deleted", "in_doubt"]) {
    await world.push(name);
    await world.fixture.flush();
    await world.clock.advance(1000);
  }
  await world.stopAsEarlierRelease(([first]) => ({
    series_deletions: {
      complete: true,
      tenants: [{ tenant: "a", finished: [], older_blocks: [first] }],
    },
  }));
  await world.finishDeletion(START + 30 * HOUR);
  await world.start({ nowMs: START + 72 * HOUR });
  assert.deepEqual(await world.names(), ["in_doubt"]);
  assert.ok(world.asksToRepeat);
});

for (const section of ["unchecked_blocks", "last_write"])
  test(`of release 0.4.0: ${section} dates a block that was cut after the deletion's end`, async () => {
    const world = await new World().start({ nowMs: START + 72 * HOUR });
    await world.push("deleted");
    await world.fixture.flush();
    await world.stopAsEarlierRelease(([ulid = ""]) => ({
      [section]: section === "last_write" ? START : { [ulid]: START },
    }));
    await world.finishDeletion(START + 30 * HOUR);
    await world.start({ nowMs: START + 73 * HOUR, modifiedMs: START + 72 * HOUR });
    assert.deepEqual(await world.names(), []);
    const manifest = Buffer.from(await world.files.readFile("/data/tsdb/~manifest")).toString();
    assert.ok(!manifest.includes(section));
  });

for (const [selector, isUploadedAgain] of [
  ["gone", false],
  ["other", true],
] as const) {
  test(`a block that the bucket lacks is ${isUploadedAgain ? "uploaded again if it has a sample left" : "not uploaded again if all its samples are deleted"}`, async () => {
    const world = await new World().start();
    for (const name of ["gone", selector]) await world.push(name);
    await world.fixture.flush();
    const deletion = { ...DELETION, selectors: ["gone"], isFinal: true };
    await changeDeletions(world.bucket, "a", () => [deletion]);
    assert.deepEqual(await world.confirm(), [DELETION.id]);
    const [ulid] = (await world.files.list("/data/tsdb/a")).filter(isUlid);
    for await (const { key } of world.bucket.list(`a/${ulid}/`)) await world.bucket.delete(key);
    await finishDeletions(world.bucket, "a", [deletion], START + HOUR);
    await world.start({ nowMs: START + 2 * HOUR });
    await world.fixture.flush();
    assert.equal((await world.bucket.attributes(`a/${ulid}/index`)) !== undefined, isUploadedAgain);
  });
}
