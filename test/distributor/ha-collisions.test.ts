/** Pairs that share a value of the cluster label, before real ingesters. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { alive, grow, viewOf } from "../ring/fixture.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { RealReplicas } from "./real-replicas.ts";

const SCRAPES = 24;

async function started(count: number): Promise<RealReplicas> {
  const cluster = new RealReplicas();
  await cluster.setRing(viewOf(alive(...grow({ count, tokenCount: 8 }))));
  return cluster;
}

/** Of all ingesters together, as a query would merge them. */
async function stored(cluster: RealReplicas, name: string): Promise<[number, number][]> {
  const merged = new Map<number, number>();
  for (const ingester of cluster.ingesters.values()) {
    const read = await ingester.read("t", { name: "__name__", value: name });
    for (const [timeMs, value] of Object.values(read).flat()) merged.set(timeMs, Number(value));
  }
  return [...merged].sort(([left], [right]) => left - right);
}

for (let seed = 1; seed <= 8; seed++) {
  test(`random pairs, collisions and outages store every series once, seed ${seed} [slow]`, async () => {
    const random = new SeededRandom(seed);
    const below = (end: number): number => Math.floor(random.float() * end);
    await using cluster = await started(3 + below(2));
    const intervalMs = [15_000, 30_000, 60_000][below(3)] ?? 0;
    const names = ["p0", "p1", "p2"];
    const replicas = names.flatMap((name) => {
      const labels = { cluster: `c${below(4) === 0 ? 1 : 0}` };
      const prefix = below(2) === 0 ? "" : name;
      // One replica of each pair is away for a while. If it is only cut off, it delivers a backlog afterwards.
      const [away, from] = [below(2), below(12)];
      const outage = { from, to: from + 2 + below(20), isCutOff: below(2) === 0 };
      return [0, 1].map((index) => ({
        name,
        labels: { ...labels, __replica__: `${prefix}${index}` },
        offsetMs: 1 + below(intervalMs - 100),
        outage: index === away ? outage : undefined,
        // A target that the other replica cannot reach.
        series: index === away ? [name] : [name, `${name}_only`],
        unsent: [] as number[],
        sent: [] as number[],
      }));
    });
    replicas.sort((left, right) => left.offsetMs - right.offsetMs);
    const startMs = cluster.clock.nowMs();
    for (let scrape = 0; scrape < SCRAPES; scrape++) {
      for (const { labels, offsetMs, outage, series, unsent, sent } of replicas) {
        const timeMs = startMs + scrape * intervalMs + offsetMs;
        await cluster.clock.advance(Math.max(0, timeMs - cluster.clock.nowMs()));
        const isAway = outage !== undefined && scrape >= outage.from && scrape < outage.to;
        if (!isAway || outage.isCutOff) unsent.push(timeMs);
        if (isAway) continue;
        const rows = unsent.flatMap((ms) =>
          series.map((name) => namedSeries(name, labels, [[ms, ms]])),
        );
        const { status, message } = await cluster.push(rows);
        assert.ok([200, 202, 503].includes(status), message);
        if (status !== 503) sent.push(...unsent.splice(0));
      }
    }
    for (const name of names) {
      const only = replicas.find(({ series }) => series.includes(`${name}_only`));
      const timesOf = async (series: string) => (await stored(cluster, series)).map(([ms]) => ms);
      assert.deepEqual(await timesOf(`${name}_only`), only?.sent, `${name}_only`);
      const timesMs = await timesOf(name);
      const edgesMs = [startMs, ...timesMs, startMs + SCRAPES * intervalMs];
      const spacingsMs = edgesMs.slice(1).map((ms, at) => ms - (edgesMs[at] ?? 0));
      const text = `${name} every ${intervalMs} ms has spacings of ${spacingsMs.join(" ")}`;
      // A series with fewer than three samples has no known interval, so it may pause for longer.
      const silentMs = (at: number) => (at < 3 ? 90_000 : Math.max(30_000, 1.5 * intervalMs));
      assert.ok(
        spacingsMs.every((ms, at) => ms <= silentMs(at) + intervalMs),
        text,
      );
      // Only a change of replicas leaves a short spacing: at the start, and when one leaves and returns.
      assert.ok(spacingsMs.slice(1, -1).filter((ms) => ms < intervalMs).length <= 3, text);
      assert.ok(timesMs.length <= SCRAPES + 2, text);
    }
  });
}

function sent(cluster: RealReplicas, replica: string, name: string) {
  const labels = { cluster: "main", __replica__: replica };
  return cluster.push([namedSeries(name, labels, [[cluster.clock.nowMs(), 1]])]);
}

test("a standby loses no sample when the ingesters forget who wrote its series [slow]", async () => {
  await using cluster = await started(3);
  for (let scrape = 0; scrape < 6; scrape++) {
    if (scrape === 1 || scrape === 4) {
      for (const [id, one] of cluster.ingesters) {
        await one.during(one.ingester.stop({ flush: false }));
        cluster.ingesters.set(
          id,
          await IngesterFixture.start({ files: one.files, clock: one.clock }),
        );
      }
      cluster.restartDistributor();
    }
    assert.equal((await sent(cluster, "eu-0", "eu")).status, 200);
    assert.equal((await sent(cluster, "us-0", "us")).status, 200);
    await cluster.clock.advance(5000);
    assert.equal((await sent(cluster, "us-1", "us")).status, 202);
    await cluster.clock.advance(10_000);
  }
  assert.equal((await stored(cluster, "us")).length, 6);
});

test("backlogs that both replicas deliver in the same moment do not interleave", async (t) => {
  await using cluster = await started(3);
  await sent(cluster, "a", "elect");
  const backlog = (replica: string, agoMs: number) =>
    Array.from({ length: 6 }, (_, at) =>
      namedSeries("m", { cluster: "main", __replica__: replica }, [
        [cluster.clock.nowMs() - agoMs + 15_000 * at, 1],
      ]),
    );
  // The elected replica has had its lookup, and the standby's push overtakes it.
  const gate = Promise.withResolvers<void>();
  const mocks = Array.from(cluster.ingesters.values(), ({ ingester }) => {
    const pushFrame = ingester.pushFrame.bind(ingester);
    return t.mock.method(ingester, "pushFrame", (tenant: string, frame: Uint8Array) =>
      gate.promise.then(() => pushFrame(tenant, frame)),
    );
  });
  const elected = cluster.distributor.push("t", writeBody(...backlog("a", 90_000)));
  await cluster.clock.advance(20);
  for (const { mock } of mocks) mock.restore();
  assert.equal((await cluster.push(backlog("b", 85_000))).status, 200);
  gate.resolve();
  await cluster.clock.advance(20);
  assert.equal((await elected).status, 200);
  assert.equal((await stored(cluster, "m")).length, 6);
});
