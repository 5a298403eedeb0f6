/**
 * Damages parts of an index before they get their checksums. Reading it must end in a CorruptionError, or in series that a strict
 * writer accepts.
 */
import assert from "node:assert/strict";
import { memorySource } from "../../src/base/byte-source.ts";
import { CorruptionError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { StructureCheck, verifyOpenBlock } from "../../src/compactor/jobs/verify-block.ts";
import { Block } from "../../src/tsdb/block/block.ts";
import { parseBlockMeta } from "../../src/tsdb/block/block-meta-json.ts";
import { flawedBlocks } from "../testkit/flawed-blocks.ts";
import { foreignFiles } from "../testkit/foreign-block.ts";
import { NO_LIMITS } from "../tsdb/block/fixtures.ts";
import { Chance } from "./chance.ts";
import type { FuzzTarget, FuzzVerdict } from "./target.ts";

const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

export class IndexTarget implements FuzzTarget {
  readonly #seed: number;
  readonly #blocks = Object.values(flawedBlocks(1_700_000_000_000).blocks);

  constructor(seed: number) {
    this.#seed = seed;
  }

  async run(index: number): Promise<FuzzVerdict> {
    const chance = new Chance(new SeededRandom(this.#seed + index), [0, 1, 2, 0x7f, 0x80, 0xff]);
    const files = foreignFiles(chance.pick(this.#blocks), (content) => {
      if (chance.below(10) > 0) return content;
      if (chance.below(2) === 0) return chance.mutate(content);
      return content.with(chance.below(content.length), chance.below(8));
    });
    const source = (path: string) => memorySource(path, files.get(path)!);
    const meta = parseBlockMeta(files.get("meta.json")!, "meta.json");
    const parts = { meta, index: source("index"), segments: [source("chunks/000001")] };
    const open = () => Block.open(parts);
    const matchers = [{ name: "job", type: "=~", value: "[ab]" } as const];
    const verdicts = [
      await verdictOf(async () =>
        (await open()).select({ ...ALL_TIME, matchers, limits: NO_LIMITS }),
      ),
      await verdictOf(async () =>
        (await open()).labelValues("job", { ...ALL_TIME, matcherSets: [matchers], limit: 0 }),
      ),
      await verdictOf(async () => {
        await Array.fromAsync((await Block.open(parts, { repair: { onUnreadable() {} } })).scan());
      }),
      await verdictOf(async () => verifyOpenBlock(await open(), "block")),
    ];
    if (verdicts.at(-1) === "refused") return "refused";
    assert.ok(!verdicts.includes("refused"), "a block that passes verification can be read");
    const structure = new StructureCheck({ ...meta, ...ALL_TIME }, "block");
    for await (const set of (await open()).batches()) structure.add(set);
    return "accepted";
  }
}

async function verdictOf(read: () => Promise<unknown>): Promise<FuzzVerdict> {
  try {
    await read();
    return "accepted";
  } catch (error) {
    if (error instanceof CorruptionError) return "refused";
    throw error;
  }
}
