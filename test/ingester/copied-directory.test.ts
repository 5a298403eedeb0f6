/** Files of a copy of the same data directory, which has since taken other samples. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeChunkFiles } from "../../src/ingester/chunk-files-record.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { type FixtureOptions, IngesterFixture } from "./ingester-fixture.ts";
import { withRestored } from "./restored.ts";

const NOW_MS = 1_700_000_000_000;
const CHUNKS = "/data/tsdb/t/chunks_head/000001";
const endMark = { file: "/data/tsdb/~wal-end", bootId: "1" };

let seed = 0;

class Directory {
  readonly files: MemoryFileSystem;
  losses = 0;

  constructor(files = new MemoryFileSystem()) {
    this.files = files;
  }

  /** One run, which pushes 600 samples of `value` if that is given. Returns what it has then. */
  async run(name?: string, value = 0, options: FixtureOptions = {}) {
    const fixture = await IngesterFixture.start({
      ...options,
      files: this.files,
      clock: new TestClock(NOW_MS),
      seed: ++seed,
      wal: { endMark, ...options.wal },
      deps: {
        onDataLoss: async () => {
          this.losses++;
        },
      },
    });
    const samples = Array.from({ length: 600 }, (_, i): [number, number] => [
      NOW_MS - 600_000 + i * 1000,
      value,
    ]);
    if (name !== undefined) await fixture.push("t", [{ labels: { __name__: name }, samples }]);
    await fixture.maintain();
    const read = await fixture.read("t");
    await fixture.during(fixture.ingester.stop());
    return read;
  }

  /** Returns what puts the original back. */
  async take(path: string, other: Directory): Promise<() => Promise<void>> {
    const [own, others] = [await this.files.readFile(path), await other.files.readFile(path)];
    assert.equal(others.length, own.length);
    await this.files.writeFileAtomic(path, others);
    return () => this.files.writeFileAtomic(path, own);
  }
}

async function copies(name?: string): Promise<[Directory, Directory]> {
  const original = new Directory();
  await original.run(name);
  return [original, new Directory(original.files.copy())];
}

test("a copy's head chunk file is refused, and with quarantine a loss", async () => {
  const [own, copy] = await copies();
  const options = { ingester: { checkpointBytes: 1 } };
  const before = await own.run("m", 2, options);
  await copy.run("m", 3, options);
  // The file is then that of an earlier run for the checkpoint.
  await own.run(undefined, 0, options);
  const putBack = await own.take(CHUNKS, copy);
  await assert.rejects(own.run(), /chunks are missing, as \S+\/000001 is from a copy/);
  await putBack();
  assert.deepEqual([await own.run(), own.losses], [before, 0]);

  await own.take(CHUNKS, copy);
  const left = await own.run(undefined, 0, { wal: { onCorruption: "quarantine" } });
  assert.deepEqual(new Set(left["__name__=m"]?.map(([, value]) => value)), new Set(["2"]));
  assert.deepEqual([await own.run(), own.losses], [left, 1]);
});

test("a copy's segment before one's own is refused, even with quarantine", async () => {
  const [own, copy] = await copies("m");
  await own.run("a", 2);
  await copy.run("b", 3);
  const before = await own.run("c", 4);
  const putBack = await own.take("/data/wal/00000002", copy);
  await assert.rejects(
    own.run(undefined, 0, { wal: { onCorruption: "quarantine" } }),
    /00000003 .*does not continue 00000002/,
  );
  await putBack();
  assert.deepEqual([await own.run(), own.losses], [before, 0]);
});

for (const startsBetween of [0, 2])
  test(`a copy's last segment is one loss, after ${startsBetween} starts without a push`, async () => {
    const [own, copy] = await copies("m");
    await own.run("a", 2);
    await copy.run("b", 3);
    for (let start = 0; start < startsBetween; start++) await own.run();
    await own.take("/data/wal/00000002", copy);
    await own.run();
    await own.run();
    assert.equal(own.losses, 1);
  });

test("segments from before a loss do not stand in for a corrupt checkpoint", async () => {
  const own = new Directory();
  const quarantine = { wal: { onCorruption: "quarantine" } } as const;
  await own.run("m", 1);
  await own.run("n", 1);
  const old = own.files.copy();
  own.files.corrupt("/data/wal/00000002", 130, 1);
  // Its series gets the id that "n" had, and the next run's rows refer to that.
  await own.run("other", 2, quarantine);
  const fixture = await IngesterFixture.start({ files: own.files, clock: new TestClock(NOW_MS) });
  await fixture.push("t", [{ labels: { __name__: "other" }, samples: [[NOW_MS, 3]] }]);
  await fixture.during(fixture.ingester.stop());
  for (const path of ["/data/wal/00000001", "/data/wal/00000002"])
    await own.files.writeFileAtomic(path, await old.readFile(path));
  for (const path of ["/data/wal/00000003", "/data/wal/00000004"]) own.files.corrupt(path, 130, 1);
  assert.deepEqual(await own.run(undefined, 0, quarantine), {});
});

test("golden bytes of the record of head chunk files", () => {
  const files = [7, 9].map((file) => ({ file, run: `0b1d44e7a2c9f03${file}` }));
  assert.equal(
    new TextDecoder().decode(encodeChunkFiles("t", files)),
    "t 7:0b1d44e7a2c9f037 9:0b1d44e7a2c9f039",
  );
});

async function restore(files: MemoryFileSystem, from: MemoryFileSystem, path: string) {
  return new Directory(await withRestored(files, from, path));
}

/** The first start reports it, and the second does not. */
async function assertOneLoss(directory: Directory, options: FixtureOptions = {}): Promise<void> {
  await directory.run(undefined, 0, options);
  assert.ok(directory.losses > 0);
  directory.losses = 0;
  await directory.run();
  assert.equal(directory.losses, 0);
}

test("a copy's WAL that has come further is one loss", async () => {
  const [own, copy] = await copies("m");
  await own.run("a", 2);
  await copy.run();
  await copy.run("b", 3);
  await copy.run("c", 3, { ingester: { checkpointBytes: 1 } });
  await assertOneLoss(await restore(own.files, copy.files, "/data/wal"), {
    wal: { onCorruption: "quarantine" },
  });
});

for (const when of ["stopped", "flushed", "empty", "running"] as const)
  for (const checkpointBytes of [1, 1 << 30])
    test(`a snapshot of the blocks directory alone, taken ${when}, is one loss ${checkpointBytes === 1 ? "after" : "without"} a checkpoint`, async () => {
      const [files, clock] = [new MemoryFileSystem(), new TestClock(NOW_MS)];
      const options = { files, clock, wal: { endMark }, ingester: { checkpointBytes } };
      let fixture = await IngesterFixture.start({ ...options, seed: ++seed });
      const push = (at: number) =>
        fixture.push("t", [{ labels: { __name__: "m" }, samples: [[NOW_MS + at, 1]] }]);
      const isStopped = when === "stopped" || when === "flushed";
      if (when !== "empty") await push(1);
      if (isStopped) await fixture.during(fixture.ingester.stop({ flush: when === "flushed" }));
      const snapshot = files.copy();
      if (isStopped) fixture = await IngesterFixture.start({ ...options, seed: ++seed });
      await push(2);
      await fixture.during(fixture.ingester.flush());
      await fixture.maintain();
      const killed = new Directory(files.copy());
      await killed.run();
      assert.equal(killed.losses, 0);
      const mixed = await restore(files, snapshot, "/data/tsdb");
      await assertOneLoss(mixed);
    });

for (const before of ["the upgrade", "the WAL was removed"])
  test(`a snapshot of the blocks directory alone, from before ${before}, is one loss [slow]`, async () => {
    const [files, clock] = [new MemoryFileSystem(), new TestClock(NOW_MS)];
    let timeMs = NOW_MS;
    const run = async (checkpointBytes: number) => {
      const options = {
        files,
        clock,
        seed: ++seed,
        wal: { endMark },
        ingester: { checkpointBytes },
      };
      const fixture = await IngesterFixture.start(options);
      await fixture.push("t", [{ labels: { __name__: "m" }, samples: [[++timeMs, 1]] }]);
      await fixture.during(fixture.ingester.flush());
      await fixture.maintain();
      await fixture.during(fixture.ingester.stop({ flush: true }));
    };
    for (let count = 0; count < 5; count++) await run(1 << 30);
    await files.removeDirectory("/data/tsdb/t/chunks_head");
    const snapshot = files.copy();
    if (before === "the upgrade") {
      for (const name of await snapshot.list("/data/tsdb"))
        if (name.startsWith("~")) await snapshot.remove(`/data/tsdb/${name}`);
    } else {
      for (const name of await files.list("/data/wal"))
        if (/^\d+$/.test(name)) await files.remove(`/data/wal/${name}`);
    }
    await run(1);
    const mixed = await restore(files, snapshot, "/data/tsdb");
    await assertOneLoss(mixed);
  });

test("a snapshot of the blocks directory from before an earlier release's last block is one loss", async () => {
  const own = new Directory();
  await own.run("m", 1);
  const snapshot = own.files.copy();
  const fixture = await IngesterFixture.start({ files: own.files, clock: new TestClock(NOW_MS) });
  await fixture.during(fixture.ingester.flush());
  await fixture.during(fixture.ingester.stop());
  await own.files.remove("/data/wal/~sequence.tmp");
  await own.files.writeFileAtomic(
    "/data/tsdb/~manifest",
    await snapshot.readFile("/data/tsdb/~manifest"),
  );
  await snapshot.remove("/data/tsdb/~wal-end");
  await own.run();
  assert.equal(own.losses, 0);
  await assertOneLoss(await restore(own.files, snapshot, "/data/tsdb"));
});
