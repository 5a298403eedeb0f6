import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { WalPairing } from "../../src/ingester/wal-pairing.ts";
import { DEFAULT_WAL_OPTIONS } from "../../src/tsdb/wal/options.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

test("a start without the WAL of the head chunks is refused, and loses nothing", async () => {
  const [files, clock] = [new MemoryFileSystem(), new TestClock(1_700_000_000_000)];
  const first = await IngesterFixture.start({ files, clock, ingester: { checkpointBytes: 1 } });
  const samples = Array.from({ length: 600 }, (_, i): [number, number] => [
    clock.nowMs() - 600_000 + i * 1000,
    i,
  ]);
  await first.push("t", [{ labels: { __name__: "m" }, samples }]);
  await first.maintain();
  const before = await first.read("t");
  await first.during(first.ingester.stop());
  for (const onCorruption of ["fail", "quarantine"] as const) {
    await assert.rejects(
      IngesterFixture.start({ files, clock, wal: { directory: "/data/other", onCorruption } }),
      /\/data\/other has no write-ahead log.*-ingester\.wal\.dir/,
    );
  }
  const again = await IngesterFixture.start({ files, clock, seed: 2 });
  assert.deepEqual(await again.read("t"), before);
});

async function pushMinutes(fixture: IngesterFixture, name: string, endMs: number): Promise<void> {
  const samples = Array.from({ length: 600 }, (_, i): [number, number] => [
    endMs - 600_000 + i * 1000,
    i,
  ]);
  await fixture.push("t", [{ labels: { __name__: name }, samples }]);
  await fixture.maintain();
}

async function copyWal(from: MemoryFileSystem, to: MemoryFileSystem): Promise<void> {
  await to.makeDirectory("/data/other");
  for (const name of await from.list("/data/wal")) {
    await to.writeFileAtomic(`/data/other/${name}`, await from.readFile(`/data/wal/${name}`));
  }
}

for (const [kind, message] of [
  ["another ingester's", /\/data\/other is not the write-ahead log of these head chunks/],
  ["an outdated", /\/data\/other is an outdated copy/],
] as const) {
  test(`a start with ${kind} WAL is refused, and loses nothing`, async () => {
    const [files, clock] = [new MemoryFileSystem(), new TestClock(1_700_000_000_000)];
    const ingester = { checkpointBytes: 1 };
    const otherFiles = kind === "an outdated" ? files : new MemoryFileSystem();
    const other = await IngesterFixture.start({ files: otherFiles, clock, ingester, seed: 3 });
    await pushMinutes(other, "other", clock.nowMs());
    await other.during(other.ingester.stop());
    await copyWal(otherFiles, files);
    const first = await IngesterFixture.start({ files, clock, ingester });
    await pushMinutes(first, "m", clock.nowMs());
    const before = await first.read("t");
    await first.during(first.ingester.stop());
    await assert.rejects(
      IngesterFixture.start({ files, clock, wal: { directory: "/data/other" } }),
      message,
    );
    const again = await IngesterFixture.start({ files, clock, seed: 2 });
    assert.deepEqual(await again.read("t"), before);
  });
}

test("a WAL can be moved, and replaced once the head chunks are gone", async () => {
  const [files, clock] = [new MemoryFileSystem(), new TestClock(1_700_000_000_000)];
  const ingester = { checkpointBytes: 1 };
  const first = await IngesterFixture.start({ files, clock, ingester });
  await pushMinutes(first, "m", clock.nowMs());
  const before = await first.read("t");
  await first.during(first.ingester.stop());
  await copyWal(files, files);
  const moved = await IngesterFixture.start({ files, clock, wal: { directory: "/data/other" } });
  assert.deepEqual(await moved.read("t"), before);
  await moved.during(moved.ingester.stop());
  const chunks = "/data/tsdb/t/chunks_head";
  for (const name of await files.list(chunks)) await files.remove(`${chunks}/${name}`);
  const anew = { files, clock, ingester, wal: { directory: "/data/new" }, seed: 2 };
  const second = await IngesterFixture.start(anew);
  await pushMinutes(second, "n", clock.nowMs());
  const after = await second.read("t");
  await second.during(second.ingester.stop());
  assert.deepEqual(await (await IngesterFixture.start(anew)).read("t"), after);
});

test("golden bytes of the WAL ID", async () => {
  const files = new MemoryFileSystem();
  const golden = {
    "/wal/~wal-id": "5f0c2a9e41d7b863\n",
    "/tsdb/~wal-id": "5f0c2a9e41d7b863 42 7\n",
  };
  const stored = async (): Promise<Record<string, string>> => {
    const texts: Record<string, string> = {};
    for (const path of Object.keys(golden)) {
      texts[path] = new TextDecoder().decode(await files.readFile(`/data${path}`));
    }
    return texts;
  };
  const clock = new TestClock(1_700_000_000_000);
  const first = await IngesterFixture.start({ files, clock, ingester: { checkpointBytes: 1 } });
  assert.match(Object.values(await stored()).join(""), /^([0-9a-f]{16})\n\1 0\n$/);
  await pushMinutes(first, "m", clock.nowMs());
  await first.during(first.ingester.stop());
  for (const [path, text] of Object.entries(golden)) {
    await files.writeFileAtomic(`/data${path}`, new TextEncoder().encode(text));
  }
  await assert.rejects(IngesterFixture.start({ files, clock }), /outdated copy.*segment 42:/);

  await files.remove("/data/tsdb/~wal-id");
  const options = {
    tsdbDirectory: "/data/tsdb",
    wal: { ...DEFAULT_WAL_OPTIONS, directory: "/data/wal" },
  };
  const pairing = new WalPairing(options, { files, random: new SeededRandom(1), logger: SILENT });
  // They name the ID that the example has replaced.
  for (const name of await files.list("/data/wal"))
    if (/^\d+$/.test(name)) await files.remove(`/data/wal/${name}`);
  await pairing.check([]);
  await pairing.recordCheckpoint(42, 7);
  assert.deepEqual(await stored(), golden);
});

test("a removed WAL is a loss unless the last stop flushed it", async () => {
  for (const flush of [false, true]) {
    let losses = 0;
    const files = new MemoryFileSystem();
    const wal = { endMark: { file: "/data/tsdb/~wal-end", bootId: "1" } };
    const options = {
      files,
      wal,
      deps: {
        onDataLoss: async () => {
          losses++;
        },
      },
    };
    const first = await IngesterFixture.start(options);
    await first.push("t", [{ labels: { __name__: "m" }, samples: [[first.clock.nowMs(), 1]] }]);
    await first.during(first.ingester.stop({ flush }));
    for (const folder of ["/data/wal", "/data/tsdb/t/chunks_head"]) {
      for (const name of await files.list(folder)) await files.remove(`${folder}/${name}`);
    }
    const again = await IngesterFixture.start({ ...options, seed: 2 });
    assert.deepEqual([Object.keys(await again.read("t")).length, losses], flush ? [1, 0] : [0, 1]);
  }
});
