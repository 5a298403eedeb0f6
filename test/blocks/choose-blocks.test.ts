import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type ChoosableBlock, chooseBlocks } from "../../src/blocks/choose-blocks.ts";

const HOUR_MS = 3_600_000;
const FIVE_MINUTES_MS = 300_000;

interface NamedBlock extends ChoosableBlock {
  readonly name: string;
}

function block(name: string, fromHours: number, toHours: number, resolutionMs = 0): NamedBlock {
  return {
    name,
    minTimeMs: fromHours * HOUR_MS,
    maxTimeMs: toHours * HOUR_MS,
    resolutionMs,
    compactorShardId: "",
    labels: {},
  };
}

/** "name from-to" in hours, the end as the blocks have it. */
function chosenTexts(
  blocks: readonly NamedBlock[],
  toHours: number,
  resolutionMaxMs: number,
): string[] {
  const range = { minTimeMs: 0, maxTimeMs: toHours * HOUR_MS - 1 };
  return chooseBlocks(blocks, range, resolutionMaxMs).map(
    ({ block: { name }, minTimeMs, maxTimeMs, isCut }) =>
      `${name} ${minTimeMs / HOUR_MS}-${(maxTimeMs + 1) / HOUR_MS}${isCut ? " cut" : ""}`,
  );
}

test("a year: the coarsest data, then what is not downsampled yet", () => {
  const blocks = [
    block("raw", 24, 48),
    block("fresh", 48, 50),
    block("5m", 24, 48, FIVE_MINUTES_MS),
    block("1h", 0, 24, HOUR_MS),
  ];
  assert.deepEqual(chosenTexts(blocks, 50, HOUR_MS), ["1h 0-24", "5m 24-48", "fresh 48-50"]);
});

test("raw data has expired: coarser data than allowed, not a hole", () => {
  const blocks = [
    block("raw", 24, 48),
    block("5m", 0, 48, FIVE_MINUTES_MS),
    block("1h", 0, 48, HOUR_MS),
  ];
  assert.deepEqual(chosenTexts(blocks, 48, 0), ["raw 24-48", "5m 0-24 cut"]);
});

test("a shard that is not downsampled yet is read raw, the other one is not", () => {
  const sharded = (name: string, resolutionMs: number, shard: string): NamedBlock => ({
    ...block(name, 0, 24, resolutionMs),
    compactorShardId: shard,
  });
  const blocks = [
    sharded("raw 1", 0, "1_of_2"),
    sharded("raw 2", 0, "2_of_2"),
    sharded("5m 1", FIVE_MINUTES_MS, "1_of_2"),
  ];
  assert.deepEqual(chosenTexts(blocks, 24, FIVE_MINUTES_MS), ["5m 1 0-24", "raw 2 0-24"]);
});

const TIME_MAX = 12;
const anyBlock = fc
  .record({
    minTimeMs: fc.integer({ min: -2, max: TIME_MAX }),
    length: fc.integer({ min: 0, max: 8 }),
    resolutionMs: fc.constantFrom(0, 5, 60),
    compactorShardId: fc.constantFrom("", "1_of_2"),
    labels: fc.constantFrom({}, { a: "1", b: "2" }, { b: "2", a: "1" }),
  })
  .map(({ length, ...others }) => ({ ...others, maxTimeMs: others.minTimeMs + length }));

/** What the head of the file promises, moment by moment. */
function wantedAt(
  timeMs: number,
  blocks: readonly ChoosableBlock[],
  resolutionMaxMs: number,
): ChoosableBlock[] {
  const covering = blocks.filter((one) => one.minTimeMs <= timeMs && timeMs < one.maxTimeMs);
  const group = ({ compactorShardId, labels }: ChoosableBlock): string =>
    `${compactorShardId} ${Object.keys(labels).length}`;
  return covering.filter((one) => {
    const resolutions = covering
      .filter((other) => group(other) === group(one))
      .map(({ resolutionMs }) => resolutionMs);
    const allowed = resolutions.filter((resolutionMs) => resolutionMs <= resolutionMaxMs);
    const wanted = allowed.length > 0 ? Math.max(...allowed) : Math.min(...resolutions);
    return one.resolutionMs === wanted;
  });
}

test("every moment is read at one resolution, from all blocks that have it, and once [slow]", async () => {
  await fc.assert(
    fc.property(
      fc.array(anyBlock, { maxLength: 12 }),
      fc.integer({ min: 0, max: TIME_MAX }),
      fc.integer({ min: 0, max: TIME_MAX }),
      fc.constantFrom(0, 4, 5, 60, 1000),
      (blocks, minTimeMs, lengthMs, resolutionMaxMs) => {
        const range = { minTimeMs, maxTimeMs: minTimeMs + lengthMs };
        const chosen = chooseBlocks(blocks, range, resolutionMaxMs);
        for (let timeMs = -3; timeMs <= 2 * TIME_MAX + 1; timeMs++) {
          const read = chosen
            .filter((part) => part.minTimeMs <= timeMs && timeMs <= part.maxTimeMs)
            .map((part) => part.block);
          const isAsked = timeMs >= range.minTimeMs && timeMs <= range.maxTimeMs;
          const wanted = isAsked ? wantedAt(timeMs, blocks, resolutionMaxMs) : [];
          assert.deepEqual(new Set(read), new Set(wanted));
          assert.equal(read.length, wanted.length);
        }
        for (const { block: one, isCut, ...part } of chosen) {
          const isWhole =
            part.minTimeMs === Math.max(range.minTimeMs, one.minTimeMs) &&
            part.maxTimeMs === Math.min(range.maxTimeMs, one.maxTimeMs - 1);
          assert.equal(isCut, !isWhole);
        }
      },
    ),
    { numRuns: 2000 },
  );
});
