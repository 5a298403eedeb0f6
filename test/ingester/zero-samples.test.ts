/** A zero at a start timestamp yields to the real sample of that time, whenever and from wherever that arrives. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { counted, storedIn, T } from "../distributor/start-fixture.ts";
import { type MixedSeries, mixedBatch, pushMixed } from "./histogram-fixture.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const FIRST: MixedSeries = { f: [[T, 1000]], h: [[T, counted(1000)]] };
const SECOND: MixedSeries = { f: [[T + 15, 1015]], h: [[T + 15, counted(1015)]] };
const BOTH = {
  f: [
    [0, 1000],
    [15, 1015],
  ],
  h: [
    [0, "h1000"],
    [15, "h1015"],
  ],
};

/** Its start is the time of FIRST. */
async function pushSecond({ ingester }: IngesterFixture): Promise<void> {
  const batch = { ...mixedBatch(SECOND), startAgesMs: Uint32Array.of(15, 15) };
  assert.deepEqual((await ingester.push("t", batch)).rejected, []);
}

for (const [source, checkpointBytes] of [
  ["rows", 2 ** 30],
  ["a checkpoint", 1],
] as const) {
  test(`after a restart from ${source}, a late sample replaces a zero but no real 0`, async () => {
    const ingester = { checkpointBytes };
    const before = await IngesterFixture.start({ ingester });
    await pushSecond(before);
    await pushMixed(before, {
      real: [
        [T, 0],
        [T + 15, 3],
      ],
    });
    await before.maintain();
    const files = before.files.crash(new SeededRandom(1));
    const after = await IngesterFixture.start({ files, ingester, seed: 2 });
    assert.deepEqual(await pushMixed(after, FIRST), []);
    assert.equal((await pushMixed(after, { real: [[T, 1]] })).length, 1);
    assert.deepEqual(await storedIn([after]), {
      ...BOTH,
      real: [
        [0, 0],
        [15, 3],
      ],
    });
  });
}
