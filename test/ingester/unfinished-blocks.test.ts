/** A block under its temporary name is the only copy of its samples once the head has lost them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import type { BlockInventory } from "../../src/ingester/block-inventory.ts";
import { LocalBlocks } from "../../src/ingester/local-blocks.ts";
import { readTombstones } from "../../src/tsdb/block/local-block.ts";
import { DataRemover } from "../../src/tsdb/data-remover.ts";
import { readTenantFolder } from "../../src/tsdb/own-data.ts";
import { HEADER_BYTES } from "../../src/tsdb/wal/format.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import type { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const NOW_MS = 1_700_000_000_000;
const SEGMENT = "/data/wal/00000001";
const SAMPLES = Array.from({ length: 10 }, (_, i): [number, number] => [NOW_MS - 10 + i, i]);

/** Killed when the block was in the WAL and was about to get its name. */
async function killedBeforePublishing() {
  const fixture = await IngesterFixture.start({ clock: new TestClock(NOW_MS) });
  await fixture.push("t", [{ labels: { __name__: "m" }, samples: SAMPLES }]);
  const wanted = await fixture.read("t");
  const pushedBytes = (await fixture.files.stat(SEGMENT)).sizeBytes;
  let killed: { files: MemoryFileSystem; block: string } | undefined;
  fixture.files.failWrites(({ kind, path }) => {
    if (kind === "rename" && path.endsWith(".tmp-for-creation")) {
      killed ??= { files: fixture.files.copy(), block: path };
    }
    return undefined;
  });
  await fixture.flush();
  await fixture.during(fixture.ingester.stop());
  return { ...must(killed, "a flush publishes a block"), wanted, pushedBytes };
}

function restart(files: MemoryFileSystem, bucket = new MemoryBucket()): Promise<IngesterFixture> {
  const wal = { onCorruption: "quarantine" } as const;
  return IngesterFixture.start({ files, bucket, wal, clock: new TestClock(NOW_MS), seed: 2 });
}

const DAMAGE: Record<string, (files: MemoryFileSystem, pushedBytes: number) => Promise<void>> = {
  "its samples are quarantined": async (files) => files.corrupt(SEGMENT, HEADER_BYTES + 8, 0xff),
  "only its name is quarantined": async (files, at) => files.corrupt(SEGMENT, at + 8, 0xff),
  "the WAL is gone": async (files) => {
    await files.removeDirectory("/data/wal");
    await files.removeDirectory("/data/tsdb/t/chunks_head");
  },
};

for (const [what, damage] of Object.entries(DAMAGE)) {
  test(`a complete block is served and uploaded when ${what}`, async () => {
    const { files, block, wanted, pushedBytes } = await killedBeforePublishing();
    await damage(files, pushedBytes);
    const bucket = new MemoryBucket();
    const again = await restart(files, bucket);
    assert.deepEqual(await again.read("t"), wanted);
    await again.flush();
    assert.deepEqual(await again.read("t"), wanted);
    const ulid = block.slice("/data/tsdb/t/".length).slice(0, 26);
    assert.notEqual(await bucket.attributes(`t/${ulid}/meta.json`), undefined);
    await again.during(again.ingester.stop());
  });
}

test("a corrupt block that the WAL names is set aside, and the start goes on", async () => {
  const { files, block } = await killedBeforePublishing();
  files.corrupt(`${block}/index`, 0, 0xff);
  const again = await restart(files);
  assert.ok((await files.stat(block.replace(".tmp-for-creation", ".damaged"))).isDirectory);
  await again.during(again.ingester.stop());
});

async function withBothNames() {
  const { files, block, wanted } = await killedBeforePublishing();
  const published = block.replace(".tmp-for-creation", "");
  await files.makeDirectory(`${published}/chunks`);
  for (const path of ["chunks/000001", "index", "meta.json"]) {
    await files.writeFileAtomic(`${published}/${path}`, await files.readFile(`${block}/${path}`));
  }
  return { files, block, published, wanted };
}

test("a block that a copied disk has under both names is served, and the start goes on", async () => {
  const { files, block, wanted } = await withBothNames();
  const again = await restart(files);
  assert.deepEqual(await again.read("t"), wanted);
  assert.ok((await files.stat(block)).isDirectory);
  await again.during(again.ingester.stop());
});

/** `open` does what a start does with the blocks. */
async function openingBothNames() {
  const { files, published } = await withBothNames();
  const [directory, ulid] = ["/data/tsdb/t", published.slice(-26)];
  const logger = new MemoryLogger();
  const inventory = {
    mustMatch: async () => {},
    add: async () => {},
    forget: async () => {},
    forgetLost: async () => {},
  } as unknown as BlockInventory;
  const deps = { files, logger, inventory, remover: new DataRemover({ files, logger }) };
  const open = async (logged = [ulid]): Promise<LocalBlocks> => {
    const found = (await readTenantFolder(files, directory)).blocks;
    const blocks = await LocalBlocks.open("t", directory, found, deps);
    await blocks.settle(new Set(logged), true);
    return blocks;
  };
  return { files, published, ulid, open };
}

test("a block under both names does not come back after it has expired", async () => {
  const { ulid, open } = await openingBothNames();
  const first = await open();
  await first.drop(ulid, { reason: "shipped", shippedForMs: 1, maxTimeMs: 0, expiredBeforeMs: 0 });
  assert.deepEqual((await open()).metas, []);
});

test("a block under both names keeps its tombstones when the second copy takes its place", async () => {
  const { files, published, ulid, open } = await openingBothNames();
  const first = await open();
  const matchers = [{ type: "=", name: "__name__", value: "m" }] as const;
  const { memoryBytes } = first;
  await first.addTombstones(ulid, [{ id: "d", matchers, minTimeMs: 0, maxTimeMs: NOW_MS }]);
  assert.equal(first.memoryBytes, memoryBytes + 24);
  await first.close();
  files.corrupt(`${published}/index`, 0, 0xff);
  const again = await open();
  assert.ok(again.has(ulid));
  assert.equal((await readTombstones(files, `${published}/tombstones`))?.size, 1);
  await again.close();
});

for (const lost of ["index", "meta.json"]) {
  test(`the second copy of a block that has lost its ${lost} is kept after a checkpoint too`, async () => {
    const { files, published, ulid, open } = await openingBothNames();
    await files.remove(`${published}/${lost}`);
    const blocks = await open([]);
    // A folder without meta.json may be another program's, so it keeps its name.
    const kept = lost === "index" ? published : blocks.unfinishedDirectory(ulid);
    assert.deepEqual((await files.list(kept)).sort(), ["chunks", "index", "meta.json"]);
    assert.equal(blocks.has(ulid), lost === "index");
    await blocks.close();
  });
}
