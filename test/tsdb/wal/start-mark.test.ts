import assert from "node:assert/strict";
import { test } from "node:test";
import {
  fromBytes,
  START_MARK,
  segmentPath,
  toBytes,
  WAL_DIRECTORY,
  WalMachine,
} from "../disk-fixtures.ts";

const MARK = `${WAL_DIRECTORY}/${START_MARK}`;

/** Segments 1 to 4 with a record each. */
async function written(deleteBefore = 0): Promise<WalMachine> {
  const machine = new WalMachine();
  const { wal } = await machine.start();
  for (const segment of [1, 2, 3, 4]) {
    if (segment > 1) await wal.cutSegment();
    await wal.append("t", 1, toBytes(`in ${segment}`));
  }
  await wal.deleteSegmentsBefore(deleteBefore);
  await wal.close();
  return machine;
}

async function lossesAtStart(machine: WalMachine): Promise<number> {
  const wal = await machine.open({ onCorruption: "quarantine" });
  let losses = 0;
  await wal.replay(() => {}, {
    beforeLoss: async () => {
      losses++;
    },
  });
  return losses;
}

for (const first of [1, 3]) {
  test(`a log without its first segment, ${first}, is corrupt, and with quarantine a loss`, async () => {
    const machine = await written(first);
    await machine.files.remove(segmentPath(first));
    await assert.rejects(machine.start(), new RegExp(`0000000${first} .*the segment is missing`));
    assert.equal(await lossesAtStart(machine), 1);
    assert.equal(await lossesAtStart(machine), 0);
    assert.equal((await machine.start()).records.length, 4 - first);
  });
}

test("a segment that is put back before the first is refused and kept, even with quarantine", async () => {
  const machine = await written(3);
  await machine.files.writeFileAtomic(
    segmentPath(1),
    await (await written()).files.readFile(segmentPath(1)),
  );
  await assert.rejects(lossesAtStart(machine), /00000001 .*move all before 00000003 out/);
  await machine.files.remove(segmentPath(1));
  assert.equal(await lossesAtStart(machine), 0);
});

test("golden bytes of the start mark", async () => {
  const machine = await written(3);
  assert.equal(fromBytes(await machine.files.readFile(MARK)), "00000003 264e2c2f\n");
});

for (const mark of [undefined, "00000001 00000000\n"]) {
  test(`a log is taken as found if its start mark is ${mark ? "corrupt" : "missing, as after an earlier release"}`, async () => {
    const machine = await written(3);
    if (mark === undefined) await machine.files.remove(MARK);
    else await machine.files.writeFileAtomic(MARK, toBytes(mark));
    assert.equal((await machine.start()).records.length, 2);
    await machine.files.remove(segmentPath(3));
    await assert.rejects(machine.start(), /00000003 .*the segment is missing/);
  });
}

test("the mark of a log that was removed does not apply to the next", async () => {
  const machine = await written(3);
  for (const segment of [3, 4]) await machine.files.remove(segmentPath(segment));
  const { wal } = await machine.start();
  await wal.append("t", 1, toBytes("new"));
  await wal.cutSegment();
  await wal.close();
  await machine.files.remove(segmentPath(1));
  await assert.rejects(machine.start(), /00000001 .*the segment is missing/);
});
