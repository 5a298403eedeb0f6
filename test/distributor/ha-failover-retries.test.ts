import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { NOW_MS } from "../ring/fixture.ts";
import type { SentSeries } from "../testkit/remote-write-v2.ts";
import { counted, StartCluster, storedIn, T } from "./start-fixture.ts";

/** Seconds from now. */
type Sample = readonly [atS: number, value: number];

const down = (): Promise<never> => Promise.reject(new OpError("unavailable", "down"));
const OLD: Sample[] = [
  [-10, 10],
  [-5, 15],
  [0, 20],
];

/** A row for each sample, of a float and of a histogram. */
function from(replica: string, samples: readonly Sample[]): SentSeries[] {
  return samples.flatMap(([atS, value]) =>
    ["f", "h"].map((__name__): SentSeries => {
      const sample = [NOW_MS + 1000 * atS, __name__ === "h" ? counted(value) : value] as const;
      return { labels: { __name__, cluster: "c", __replica__: replica }, samples: [sample] };
    }),
  );
}

function rising(count: number, stepS: number): Sample[] {
  return Array.from({ length: count }, (_, at) => [stepS * (at + 1), 21 + at]);
}

async function assertHolds(cluster: StartCluster, id: string, samples: Sample[]): Promise<void> {
  const f = samples.map(([atS, value]) => [NOW_MS - T + 1000 * atS, value]);
  const h = f.map(([atMs, value]) => [atMs, `h${value}`]);
  assert.deepEqual(await storedIn([cluster.ingester(id)]), { f, h });
}

/**
 * i-002 is down until the retry. During the first attempt i-001 fails after `frames` frames. `staysDown` misses the retry,
 * which must succeed.
 */
async function failAndRetry(
  t: TestContext,
  cluster: StartCluster,
  push: readonly SentSeries[],
  { frames, staysDown }: { frames: number; staysDown: string },
): Promise<void> {
  const stop = (id: string): void => {
    t.mock.method(cluster.ingester(id).ingester, "pushFrame", down);
    t.mock.method(cluster.ingester(id).ingester, "lastSamples", down);
  };
  stop("i-002");
  assert.equal(await cluster.send(...from("a", OLD)), 200);
  await cluster.clock.advance(31_000);
  const { ingester } = cluster.ingester("i-001");
  const pushFrame = ingester.pushFrame.bind(ingester);
  t.mock.method(ingester, "pushFrame", (tenant: string, frame: Uint8Array) =>
    frames-- > 0 ? pushFrame(tenant, frame) : down(),
  );
  assert.equal(await cluster.send(...push), 503);
  await cluster.clock.advance(100);
  t.mock.reset();
  stop(staysDown);
  assert.equal(await cluster.send(...push), 200);
}

// Rows up to 41 s are flagged, and go in a push of their own.
for (const [parts, samples, options] of [
  ["flagged and other rows", rising(6, 15), {}],
  ["pieces", rising(7, 5), { frameBytesMax: 900 }],
] as const) {
  for (const [id, staysDown, old] of [
    ["i-001", "i-002", OLD],
    ["i-002", "i-001", OLD.slice(-1)],
  ] as const) {
    test(`after a failover, a retry that is split into ${parts} reaches ${id} whole`, async (t) => {
      await using cluster = await StartCluster.of(3, { outOfOrderTimeWindowMs: 0 }, options);
      const push = from("b", [[0.125, 19], ...samples]);
      await failAndRetry(t, cluster, push, { frames: 1, staysDown });
      await assertHolds(cluster, id, [...old, ...samples]);
    });
  }
}

test("after a failover, a retry of more than 50,000 samples is on a quorum [slow]", async (t) => {
  await using cluster = await StartCluster.of(
    3,
    { outOfOrderTimeWindowMs: 0 },
    { frameBytesMax: 2 ** 17 },
  );
  const labels = { cluster: "c", __replica__: "b" };
  const times = Array.from({ length: 25_001 }, (_, at) => NOW_MS + 11_000 + at);
  const push = ["f", "g"].map(
    (__name__): SentSeries => ({
      labels: { __name__, ...labels },
      samples: times.map((timeMs, at) => [timeMs, 21 + at] as const),
    }),
  );
  await failAndRetry(t, cluster, push, { frames: 1, staysDown: "i-002" });
  const stored = await storedIn([cluster.ingester("i-001")]);
  assert.deepEqual([stored["f"]?.length, stored["g"]?.length], [OLD.length + 25_001, 25_001]);
});

test("after a failover, a retry keeps the samples before two values at one time", async (t) => {
  await using cluster = await StartCluster.of(3);
  const push = from("b", [...rising(2, 5), [10, 99]]);
  await failAndRetry(t, cluster, push, { frames: 0, staysDown: "i-002" });
  await assertHolds(cluster, "i-001", [...OLD, ...rising(2, 5)]);
});

test("a sample that the first attempt has left on one ingester is no overlap on another [slow]", async (t) => {
  await using cluster = await StartCluster.of(3);
  const old = Array.from({ length: 9 }, (_, at): Sample => [60 * (at - 8), 50]);
  const stop = (id: string) => t.mock.method(cluster.ingester(id).ingester, "pushFrame", down);
  await cluster.send(...from("a", old));
  await cluster.clock.advance(31_000);
  const missing = stop("i-001");
  assert.equal(await cluster.send(...from("b", [[15, 60]])), 200);
  stop("i-002");
  assert.equal(await cluster.send(...from("b", [[20, 55]])), 503);
  await cluster.clock.advance(100);
  missing.mock.restore();
  t.mock.method(cluster.ingester("i-002").ingester, "lastSamples", down);
  assert.equal(await cluster.send(...from("b", [[20, 55]])), 200);
  await assertHolds(cluster, "i-001", [...old, [15, 60], [20, 55]]);
});
