/**
 * Damages the records of a Prometheus WAL behind valid checksums, or its segment. The import's reader names a loss or does not,
 * but it never fails, and its count is that of the samples which it hands on.
 */
import assert from "node:assert/strict";
import snappy from "snappyjs";
import { SeededRandom } from "../../src/base/random.ts";
import { DaySplitter } from "../../src/cli/tool/import/day-splitter.ts";
import { PartBlocks } from "../../src/cli/tool/import/part-block.ts";
import { openSource } from "../../src/cli/tool/import/source.ts";
import { Verdict } from "../../src/cli/tool/import/verdict.ts";
import { WalHead } from "../../src/cli/tool/import/wal-head.ts";
import { NOW_MS } from "../cli/tool/import/fixture.ts";
import {
  at,
  double,
  floats,
  record,
  START_MS,
  segment,
  series,
  tombstone,
} from "../cli/tool/import/wal-files.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { Chance } from "./chance.ts";
import type { FuzzTarget, FuzzVerdict } from "./target.ts";

const SNAPPY = 1 << 3;

/** With a start timestamp, and one span of two buckets. */
function histogram(timeMs: number, schema: number): Uint8Array {
  return record(12, (writer) => {
    for (const number of [2, timeMs, START_MS]) writer.varint(number);
    writer.byte(0);
    writer.varint(schema);
    writer.append(double(0));
    writer.append(Uint8Array.of(0, 5));
    writer.append(double(1.5));
    writer.append(Uint8Array.of(1, 0, 2, 0, 2, 6, 1, 0));
    if (schema === -53) writer.append(Uint8Array.of(1, ...double(0.5)));
  });
}

const RECORDS = [
  record(14, (writer) => writer.uint64(START_MS)),
  series(1, "a"),
  series(2, "h"),
  floats(1, [at(1), at(2), at(1.5), at(3)]),
  histogram(at(1)[0], 3),
  histogram(at(2)[0], 3),
  histogram(at(3)[0], -53),
  tombstone(1, at(2)[0], at(2.5)[0]),
];

export class PrometheusWalTarget implements FuzzTarget {
  readonly #seed: number;
  readonly #files = new MemoryFileSystem();
  #paths = 0;
  readonly #scratch = {
    files: this.#files,
    newPath: () => `work/${this.#paths++}`,
    collectGarbage: () => undefined,
  };
  readonly #blocks = new PartBlocks(this.#scratch);

  constructor(seed: number) {
    this.#seed = seed;
  }

  async run(index: number): Promise<FuzzVerdict> {
    const chance = new Chance(
      new SeededRandom(this.#seed + index),
      [0, 1, 2, 7, 8, 12, 13, 0x80, 0xff],
    );
    const files = this.#files;
    await files.removeDirectory("data").catch(() => undefined);
    for (const path of ["work", "data/wal", chance.pick(["data/wal", "data/chunks_head"])]) {
      await files.makeDirectory(path);
    }
    await files.writeFileAtomic("data/wal/00000000", damaged(chance));
    const source = await openSource(files, "data");
    const ignore = (): void => undefined;
    const verdict = new Verdict({ clock: new TestClock(NOW_MS), out: ignore, err: ignore });
    assert.ok(source.head !== undefined);
    const head = new WalHead(source.head, this.#scratch);
    let written = 0;
    const splitter = new DaySplitter({ nowMs: NOW_MS }, this.#scratch, async (part) => {
      const { meta, duplicates } = await this.#blocks.build(part, new Map());
      written += meta.stats.numSamples + duplicates;
    });
    await head.read(ignore, verdict, NOW_MS);
    const counted = await head.replay(
      ({ labels, samples }): undefined => {
        splitter.addSamples(labels, samples);
      },
      ignore,
      verdict,
    );
    await splitter.finish();
    assert.equal(written + splitter.misdated, counted);
    await head.close();
    await source.close();
    return verdict.hasLosses ? "refused" : "accepted";
  }
}

function damaged(chance: Chance): Uint8Array {
  const which = chance.below(RECORDS.length);
  const bytes = RECORDS[which] as Uint8Array;
  switch (chance.below(5)) {
    case 0:
      return chance.mutate(segment(...RECORDS));
    case 1:
      return segment(...RECORDS.with(which, chance.mutate(bytes)));
    case 2: {
      const last = segment(chance.mutate(snappy.compress(bytes)));
      return Buffer.concat([
        segment(...RECORDS),
        last.map((byte, i) => (i === 0 ? byte | SNAPPY : byte)),
      ]);
    }
    default:
      return segment(
        ...RECORDS.with(which, bytes.with(chance.below(bytes.length), chance.below(256))),
      );
  }
}
