/**
 * The way of samples from head to bucket is interrupted at each of its steps, that is before each change of the disk and each call of
 * the bucket: nothing acknowledged may be lost, nothing may be there twice.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { valueText } from "../testkit/read-series-set.ts";
import type { BatchSeries } from "../testkit/series-batch.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const HOUR = 3600_000;
const RANGE = 2 * HOUR;
const START = Math.ceil(1_700_000_000_000 / RANGE) * RANGE;
const STEP = 5 * 60_000;

type Samples = Record<string, [number, string][]>;

/** What was acknowledged so far. */
class Pushes {
  readonly #fixture: IngesterFixture;
  readonly #acknowledged = new Map<string, Map<number, string>>();

  constructor(fixture: IngesterFixture) {
    this.#fixture = fixture;
  }

  async push(fromMs: number, toMs: number): Promise<void> {
    const count = Math.round((toMs - fromMs) / STEP);
    const series = ["b", "a"].map(
      (name): BatchSeries => ({
        labels: { __name__: name },
        samples: Array.from({ length: count }, (_, i) => [fromMs + i * STEP, i]),
      }),
    );
    const { rejected } = await this.#fixture.push("t", series);
    assert.deepEqual(rejected, []);
    for (const { labels, samples } of series) {
      const key = `__name__=${labels["__name__"]}`;
      const known = this.#acknowledged.get(key) ?? new Map<number, string>();
      for (const [timeMs, value] of samples) known.set(timeMs, valueText(value));
      this.#acknowledged.set(key, known);
    }
  }

  get samples(): Samples {
    return Object.fromEntries(
      [...this.#acknowledged].map(([key, samples]) => [
        key,
        [...samples].sort(([left], [right]) => left - right),
      ]),
    );
  }
}

/** Two cuts with late samples between them, pushes while each is under way, and the uploads. */
async function life(fixture: IngesterFixture, pushes: Pushes): Promise<void> {
  await fixture.maintain();
  await pushes.push(START + 1.5 * HOUR + 1000, START + 1.6 * HOUR + 1000);
  const flush = fixture.ingester.flush();
  flush.catch(() => undefined);
  await fixture.clock.advance(0);
  await pushes.push(START + 5 * HOUR, START + 5.5 * HOUR);
  await fixture.during(flush);
}

async function newLife(options: { readonly bucket: MemoryBucket }) {
  const limits = { outOfOrderTimeWindowMs: 10 * HOUR };
  const fixture = await IngesterFixture.start({
    ...options,
    limits,
    clock: new TestClock(START),
    ingester: { shipIntervalMs: 0 },
  });
  const pushes = new Pushes(fixture);
  await pushes.push(START, START + 5 * HOUR);
  return { fixture, pushes };
}

/** Samples by what the blocks in the bucket say of themselves; those that are there twice count twice. */
async function samplesIn(bucket: MemoryBucket): Promise<number> {
  let count = 0;
  for await (const { key } of bucket.list("t/")) {
    if (!key.endsWith("/meta.json")) continue;
    const bytes = await bucket.get(key, 1 << 20);
    const meta = JSON.parse(new TextDecoder().decode(bytes)) as { stats: { numSamples: number } };
    count += meta.stats.numSamples;
  }
  return count;
}

/** Everything that was acknowledged is there, and after a flush once in the bucket. */
async function assertWhole(
  fixture: IngesterFixture,
  bucket: MemoryBucket,
  acknowledged: Samples,
  where: string,
): Promise<void> {
  const read = await fixture.read("t");
  for (const [series, samples] of Object.entries(acknowledged)) {
    const times = new Map(read[series]);
    const lost = samples.filter(([timeMs, value]) => times.get(timeMs) !== value);
    assert.deepEqual(lost, [], `${where}: lost of ${series}`);
  }
  await fixture.flush();
  assert.deepEqual(await fixture.read("t"), read, `${where}: read after a flush`);
  const count = Object.values(read).reduce((sum, samples) => sum + samples.length, 0);
  assert.equal(await samplesIn(bucket), count, `${where}: samples in the bucket`);
  assert.equal(fixture.ingester.status.tenants[0]?.seriesCount, 0, `${where}: series in the head`);
}

/** All blocks are written alike, and a file in many pieces: one of them stands for the others. */
function firstOfItsKind(): (what: string) => boolean {
  const seen = new Set<string>();
  let last = "";
  return (what) => {
    const kind = what.replace(/[0-9A-Z]{26}/, "ULID");
    const isFirst = what !== last && !seen.has(kind);
    last = what;
    if (kind.includes("ULID.tmp-for-creation/")) seen.add(kind);
    return isFirst;
  };
}

interface Moment {
  readonly where: string;
  readonly files: MemoryFileSystem;
  readonly bucket: MemoryBucket;
  readonly acknowledged: Samples;
}

for (const kind of ["power cut", "kill"] as const) {
  test(`a ${kind} at any moment [slow]`, async () => {
    const bucket = new MemoryBucket();
    const { fixture, pushes } = await newLife({ bucket });
    const random = new SeededRandom(11);
    const moments: Moment[] = [];
    const isFirst = firstOfItsKind();
    const take = (what: string): void => {
      if (!isFirst(what)) return;
      moments.push({
        where: `before ${what}`,
        files: kind === "kill" ? fixture.files.copy() : fixture.files.crash(random),
        bucket: bucket.copy(),
        acknowledged: pushes.samples,
      });
    };
    fixture.files.failWrites(({ kind: change, path }) => {
      take(`${change} ${path}`);
      return undefined;
    });
    bucket.before = ({ operation, key }) => take(`${operation} ${key}`);
    await life(fixture, pushes);
    assert.ok(moments.length > 60, `${moments.length} moments`);
    for (const { where, files, bucket: left, acknowledged } of moments) {
      const clock = new TestClock(START + 1);
      const reborn = await IngesterFixture.start({ files, bucket: left, clock, seed: 2 });
      await assertWhole(reborn, left, acknowledged, where);
      await reborn.ingester.stop();
    }
  });
}

test("a failure of any change of the disk or call of the bucket [slow]", async () => {
  for (let failing = 0, isThrough = false; !isThrough; failing++) {
    const bucket = new MemoryBucket();
    const { fixture, pushes } = await newLife({ bucket });
    let changes = 0;
    let where = "";
    const isFirst = firstOfItsKind();
    const fails = (what: string): boolean => {
      if (!isFirst(what) || changes++ !== failing) return false;
      where = `failure ${failing}: ${what}`;
      return true;
    };
    const heal = fixture.files.failWrites(({ kind, path }) =>
      fails(`${kind} ${path}`) ? { code: "EIO" } : undefined,
    );
    bucket.before = ({ operation, key }) => {
      if (fails(`${operation} ${key}`)) throw new Error("injected");
    };
    await life(fixture, pushes).catch(() => undefined);
    isThrough = changes <= failing;
    heal();
    bucket.before = () => undefined;
    // The log waits a little before it tries a disk again that has refused.
    await fixture.clock.advance(60_000);
    await assertWhole(fixture, bucket, pushes.samples, where);
    await fixture.ingester.stop();
  }
});
