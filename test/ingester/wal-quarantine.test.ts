/** Quarantine takes records out of the middle of the WAL, so later records meet a head that their writer never had. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const PODS = 6;
const step = fc.oneof(
  { weight: 3, arbitrary: fc.subarray([...Array(PODS).keys()], { minLength: 1 }) },
  {
    weight: 2,
    arbitrary: fc.constantFrom("flush" as const, "restart" as const, "checkpoint" as const),
  },
);

test("after a quarantine the ingester starts, keeps series apart and has all that it stores later [slow]", async () => {
  await fc.assert(
    fc.property(
      fc.array(step, { minLength: 2, maxLength: 6 }),
      fc.array(step, { minLength: 1, maxLength: 4 }),
      fc.tuple(fc.nat(), fc.nat()),
      fc.constantFrom(100, 2 ** 20),
      async (before, after, [segment, offset], segmentBytes) => {
        const clock = new TestClock();
        const wal = { onCorruption: "quarantine", segmentBytes } as const;
        const options = { clock, wal, ingester: { checkpointBytes: 1 } };
        let fixture = await IngesterFixture.start(options);
        const { files } = fixture;
        let seed = 1;
        const restart = async (whileDown?: () => Promise<void>): Promise<void> => {
          await fixture.during(fixture.ingester.stop());
          await whileDown?.();
          fixture = await IngesterFixture.start({ ...options, files, seed: ++seed });
        };
        const push = async (pods: readonly number[]): Promise<void> => {
          await clock.advance(1000);
          const series = pods.map((pod) => ({
            labels: { __name__: "m", pod: `p${pod}` },
            samples: [[clock.nowMs(), pod] as const],
          }));
          assert.deepEqual((await fixture.push("t", series)).rejected, []);
        };
        for (const one of [[0], ...before, "restart" as const, ...after]) {
          if (one === "restart") await restart();
          else if (one === "checkpoint") await fixture.maintain();
          else await (one === "flush" ? fixture.flush() : push(one));
        }
        await restart(async () => {
          const names = (await files.list("/data/wal")).filter((name) => /^\d+$/.test(name));
          const path = `/data/wal/${names[segment % names.length]}`;
          files.corrupt(path, offset % (await files.stat(path)).sizeBytes, 0xff);
        });
        await push([...Array(PODS).keys()]);
        const newestMs = clock.nowMs();
        const stored = await fixture.read("t");
        assert.equal(fixture.ingester.status.tenants[0]?.seriesCount, PODS);
        assert.equal(Object.keys(stored).length, PODS);
        for (const [labels, samples] of Object.entries(stored)) {
          for (const [, value] of samples) assert.match(labels, new RegExp(`p${value}`));
          assert.equal(samples.at(-1)?.[0], newestMs);
        }
        await restart();
        assert.deepEqual(await fixture.read("t"), stored);
        await fixture.flush();
        assert.deepEqual(await fixture.read("t"), stored);
        await fixture.during(fixture.ingester.stop());
      },
    ),
    {
      numRuns: 50,
      examples: [
        [["restart", "flush", [5]], [[0, 5], [4]], [569_544_589, 0], 2 ** 20],
        [[[4], "restart", "checkpoint"], [[0]], [350_643_631, 0], 100],
      ],
    },
  );
});

test("rows of a reopened tenant do not land in its old series when the reopening is quarantined [slow]", async () => {
  const clock = new TestClock(1_700_000_000_000);
  const options = {
    clock,
    bucket: new MemoryBucket(clock),
    wal: { onCorruption: "quarantine" as const },
    ingester: { retentionPeriodMs: 3_600_000, closeIdleTimeoutMs: 3_600_000 },
  };
  const sample = (name: string, value: number) => [
    { labels: { __name__: name }, samples: [[clock.nowMs(), value] as const] },
  ];
  const first = await IngesterFixture.start(options);
  const { files } = first;
  await first.push("t", sample("old", 1));
  const { sizeBytes } = await files.stat("/data/wal/00000001");
  await first.flush();
  await clock.advance(3 * 3_600_000);
  assert.equal(first.ingester.status.tenants.length, 0);
  await first.push("t", sample("new", 2));
  await first.during(first.ingester.stop());
  const second = await IngesterFixture.start({ ...options, files, seed: 2 });
  await second.push("t", sample("new", 2));
  await second.during(second.ingester.stop());
  files.corrupt("/data/wal/00000001", sizeBytes + 2, 0xff);
  const third = await IngesterFixture.start({ ...options, files, seed: 3 });
  const old = await third.read("t", { name: "__name__", value: "old" });
  assert.deepEqual(Object.values(old), [[[1_700_000_000_000, "1"]]]);
  await third.during(third.ingester.stop());
});

test("a reopened tenant's chunks do not pass for its old ones when the closing is quarantined", async () => {
  const clock = new TestClock(1_700_000_000_000);
  const options = {
    clock,
    bucket: new MemoryBucket(clock),
    wal: { onCorruption: "quarantine" as const },
    ingester: {
      retentionPeriodMs: 3_600_000,
      closeIdleTimeoutMs: 3_600_000,
      checkpointBytes: 2000,
    },
  };
  const series = (name: string) => {
    const samples = Array.from({ length: 600 }, (_, i): [number, number] => [
      clock.nowMs() - 600_000 + i * 1000,
      1,
    ]);
    return [{ labels: { __name__: name }, samples }];
  };
  const first = await IngesterFixture.start(options);
  const { files } = first;
  await first.push("t", series("old"));
  await first.maintain();
  const afterCheckpoint = "/data/wal/00000003";
  const { sizeBytes } = await files.stat(afterCheckpoint);
  await first.flush();
  await clock.advance(3 * 3_600_000);
  assert.equal(first.ingester.status.tenants.length, 0);
  await first.push("t", series("new"));
  await first.during(first.ingester.stop());
  files.corrupt(afterCheckpoint, sizeBytes + 2, 0xff);
  const second = await IngesterFixture.start({ ...options, files, seed: 2 });
  await second.flush();
  assert.equal((await second.read("t"))["__name__=old"]?.length, 120, "the open chunk");
  await second.during(second.ingester.stop());
});
