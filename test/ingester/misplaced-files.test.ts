/** Intact files in the wrong place, and a WAL without its beginning. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeOwner } from "../../src/tsdb/head-chunks/owner.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const NOW_MS = 1_700_000_000_000;
const chunksOf = (tenant: string): string => `/data/tsdb/${tenant}/chunks_head/000001`;

/** The tenants `a` and `b` have files of the same layout, which a checkpoint refers to. */
async function stopped(seed: number) {
  const [files, clock] = [new MemoryFileSystem(), new TestClock(NOW_MS)];
  const ingester = { checkpointBytes: 1 };
  const fixture = await IngesterFixture.start({ files, clock, seed, ingester });
  for (const [at, tenant] of ["a", "b"].entries()) {
    const samples = Array.from({ length: 600 }, (_, i): [number, number] => [
      NOW_MS - 600_000 + i * 1000,
      10 * seed + at,
    ]);
    await fixture.push(tenant, [{ labels: { __name__: "m" }, samples }]);
  }
  await fixture.maintain();
  const before = await fixture.read("a");
  await fixture.during(fixture.ingester.stop());
  return { files, before, start: () => IngesterFixture.start({ files, clock, seed: 9 }) };
}

for (const [whose, message] of [
  ["tenant", /a\/chunks_head\/000001 .*file 1 of the tenant "b" of this ingester: move it back/],
  ["ingester", /a\/chunks_head\/000001 .*file 1 of the tenant "a" of the WAL [0-9a-f]{16}, not/],
] as const) {
  test(`a start with another ${whose}'s head chunk file is refused, and loses nothing`, async () => {
    const { files, before, start } = await stopped(1);
    const own = await files.readFile(chunksOf("a"));
    const other =
      whose === "tenant"
        ? await files.readFile(chunksOf("b"))
        : await (await stopped(2)).files.readFile(chunksOf("a"));
    assert.equal(other.length, own.length);
    await files.writeFileAtomic(chunksOf("a"), other);
    await assert.rejects(start(), message);
    await files.writeFileAtomic(chunksOf("a"), own);
    assert.deepEqual(await (await start()).read("a"), before);
  });
}

test("a start with another ingester's WAL segment is refused, and loses nothing", async () => {
  const [{ files, before, start }, other] = [await stopped(1), await stopped(2)];
  const path = "/data/wal/00000002";
  const own = await files.readFile(path);
  assert.match(Buffer.from(own.subarray(40, 68)).toString("latin1"), /^.{4}~wal-id [0-9a-f]{16}$/);
  await files.writeFileAtomic(path, await other.files.readFile(path));
  await assert.rejects(start(), /00000002 .*a segment of the WAL [0-9a-f]{16}, not/);
  await files.writeFileAtomic(path, own);
  assert.deepEqual(await (await start()).read("a"), before);
});

test("a folder that is named like a head chunk file does not stop the start", async () => {
  const { files, before, start } = await stopped(1);
  await files.makeDirectory(chunksOf("a").replace("000001", "000099"));
  assert.deepEqual(await (await start()).read("a"), before);
});

test("a corrupt owner frame costs nothing [slow]", async () => {
  const { files, before, start } = await stopped(1);
  files.corrupt(chunksOf("a"), 16 + 24 + 3, 1);
  assert.deepEqual(await (await start()).read("a"), before);
});

test("a WAL without its ID takes that of its files", async () => {
  const { files, before, start } = await stopped(1);
  const id = await files.readFile("/data/wal/~wal-id");
  for (const folder of ["wal", "tsdb"]) await files.remove(`/data/${folder}/~wal-id`);
  assert.deepEqual(await (await start()).read("a"), before);
  assert.deepEqual(await files.readFile("/data/wal/~wal-id"), id);
});

test("golden bytes of the owner frame", () => {
  const frame = encodeOwner({
    walId: "5f0c2a9e41d7b863",
    tenant: "t",
    file: 7,
    run: "0b1d44e7a2c9f037",
  });
  assert.equal(
    Buffer.from(frame).toString("hex"),
    "070000000000000000000000000000000000000000002300356630633261396534316437623836332074203062316434346537613263396630333715073685",
  );
});

/** Segment 1 ends in a corrupt record, and segment 2 has more samples of its series. */
async function withCorruptTail() {
  const [files, clock] = [new MemoryFileSystem(), new TestClock(NOW_MS)];
  const seen = { losses: 0 };
  let timeMs = NOW_MS;
  const run = async (onCorruption: "fail" | "quarantine" = "fail") => {
    const deps = {
      onDataLoss: async () => {
        seen.losses++;
      },
    };
    const fixture = await IngesterFixture.start({ files, clock, deps, wal: { onCorruption } });
    for (const value of [1, 2])
      await fixture.push("t", [{ labels: { __name__: "m" }, samples: [[++timeMs, value]] }]);
    await fixture.during(fixture.ingester.stop());
  };
  await run();
  await run();
  files.corrupt("/data/wal/00000001", (await files.stat("/data/wal/00000001")).sizeBytes - 1, 1);
  return { files, run, seen };
}

test("a quarantine is one loss, and excuses no segment that goes missing later", async () => {
  const { files, run, seen } = await withCorruptTail();
  await run("quarantine");
  await run();
  assert.equal(seen.losses, 1);
  const names = (await files.list("/data/wal")).sort();
  assert.equal(names[0], "00000001.corrupt.1");
  for (const name of [names[1], "~first-segment.tmp"]) await files.remove(`/data/wal/${name}`);
  await assert.rejects(run(), /oldest segments .* are missing/);
});

test("a quarantine that no checkpoint has followed, as by an earlier release, is one loss too", async () => {
  const { files, run, seen } = await withCorruptTail();
  await files.rename("/data/wal/00000001", "/data/wal/00000001.corrupt");
  await run();
  await run();
  assert.equal(seen.losses, 1);
});

for (const isLaterCorrupt of [false, true])
  test(`a segment that is put back gives no later series its labels, with ${isLaterCorrupt ? "more" : "no"} corruption since`, async () => {
    const [files, clock] = [new MemoryFileSystem(), new TestClock(NOW_MS)];
    const wal = { onCorruption: "quarantine" } as const;
    const run = async (name: string, at: number) => {
      const fixture = await IngesterFixture.start({ files, clock, wal });
      await fixture.push("t", [{ labels: { __name__: name }, samples: [[NOW_MS + at, at]] }]);
      const read = await fixture.read("t");
      await fixture.during(fixture.ingester.stop());
      return read;
    };
    for (const at of [1, 2]) await run("m", at);
    const segment = await files.readFile("/data/wal/00000001");
    await files.remove("/data/wal/00000001");
    await run("other", 3);
    if (isLaterCorrupt) {
      await run("third", 3);
      const last = (await files.list("/data/wal"))
        .filter((name) => /^\d+$/.test(name))
        .sort()
        .at(-1);
      files.corrupt(`/data/wal/${last}`, 30, 1);
    }
    await files.writeFileAtomic("/data/wal/00000001", segment);
    await assert.rejects(run("other", 4), /00000001 .*does not lead up to it/);
    // As a rollback does.
    await files.remove("/data/wal/~first-segment.tmp");
    assert.deepEqual(await run("other", 4), {
      "__name__=other": [3, 4].map((at) => [NOW_MS + at, `${at}`]),
    });
  });

test("a lost blocks directory is a loss while a checkpoint's older segments remain", async () => {
  const [files, clock] = [new MemoryFileSystem(), new TestClock(NOW_MS)];
  const fixture = await IngesterFixture.start({ files, clock, ingester: { checkpointBytes: 1 } });
  await fixture.push("t", [{ labels: { __name__: "m" }, samples: [[NOW_MS, 1]] }]);
  await fixture.during(fixture.ingester.flush());
  const kept = new MemoryFileSystem();
  await kept.makeDirectory("/data/wal");
  const keep = async () => {
    for (const name of await files.list("/data/wal"))
      await kept.writeFileAtomic(`/data/wal/${name}`, await files.readFile(`/data/wal/${name}`));
  };
  await keep();
  await fixture.maintain();
  await fixture.during(fixture.ingester.stop());
  await keep();
  assert.ok(!(await files.list("/data/wal")).includes("00000001"));
  assert.ok((await kept.list("/data/wal")).includes("00000001"));
  let losses = 0;
  const deps = {
    onDataLoss: async () => {
      losses++;
    },
  };
  await IngesterFixture.start({ files: kept, clock, deps });
  assert.equal(losses, 1);
});

test("a WAL without its oldest segment and its start mark is corrupt, and with quarantine one loss", async () => {
  const [files, clock] = [new MemoryFileSystem(), new TestClock(NOW_MS)];
  let losses = 0;
  const run = async (tenant: string, onCorruption: "fail" | "quarantine" = "fail") => {
    const deps = {
      onDataLoss: async () => {
        losses++;
      },
    };
    const fixture = await IngesterFixture.start({ files, clock, deps, wal: { onCorruption } });
    await fixture.push(tenant, [{ labels: { __name__: "m" }, samples: [[NOW_MS, 1]] }]);
    await fixture.during(fixture.ingester.stop());
  };
  for (const tenant of ["a", "b"]) await run(tenant);
  await files.remove("/data/wal/~first-segment.tmp");
  await run("c");
  assert.equal(losses, 0);
  for (const name of ["00000001", "~first-segment.tmp"]) await files.remove(`/data/wal/${name}`);
  await assert.rejects(run("d"), /oldest segments .* are missing; restore them/);
  assert.ok((await files.list("/data/wal")).includes("00000002"));
  assert.ok(!(await files.list("/data/wal")).includes("~first-segment.tmp"));
  await run("d", "quarantine");
  await run("e");
  assert.equal(losses, 1);
});
