import assert from "node:assert/strict";
import { test } from "node:test";
import { generationAtStart } from "../../src/replication/generation.ts";
import { stateOf, withState } from "../../src/replication/state.ts";
import { instance } from "../ring/fixture.ts";
import { newSite, OUTDATED } from "./site-fixture.ts";

/** Each name has flushed last, so only the cluster's record can tell of the run under new ones. */
async function outdated(site = newSite()) {
  const first = await site.start();
  await first.stop({ flush: true });
  const stale = first.snapshot();
  const later = await site.start(stale, { names: ["x", "y", "c"] });
  await later.push(15);
  await later.stop({ flush: true });
  return { ...site, stale: { ...stale, disks: [] }, later: later.snapshot() };
}

for (const end of ["meets the later ring", "is given up"]) {
  test(`an outdated ring warns across restarts, until it ${end} [slow]`, async () => {
    const { start, stale, later, bucket } = await outdated();
    const restored = await start(stale);
    await restored.push(15);
    assert.match(restored.absent(), /the ring is outdated, as after a restore/);
    const again = await start(restored.snapshot());
    assert.match(again.absent(), OUTDATED);
    if (end === "is given up")
      await bucket.put(/overwrite (\S+)/.exec(again.absent())![1]!, new Uint8Array());
    else await again.meet(later);
    await again.push(15);
    assert.deepEqual([again.absent(), again.writerFlushedMs() > 0], ["", end === "is given up"]);
    assert.equal((await start(again.snapshot())).absent(), "");
  });
}

test("empty disks that start first do not make an outdated ring current [slow]", async () => {
  const { start, stale } = await outdated();
  const empty = await start();
  await empty.push(15);
  await empty.meet({ ...stale, ring: (await start(stale, { names: ["c"] })).snapshot().ring });
  await empty.push(30);
  assert.match(empty.absent(), OUTDATED);
});

test("the start of one member that is then lost does not outdate the others", async () => {
  const { start } = newSite();
  const first = await start();
  await first.push(15);
  await first.stop();
  const life = first.snapshot();
  await (await start(life, { names: ["a"] })).push(15);
  assert.equal((await start(life)).absent(), "");
});

test("tokens files keep a ring current that a crash has taken back", async () => {
  const { start } = newSite();
  const first = await start();
  const second = await start(first.snapshot());
  await second.push(15);
  assert.equal((await start({ ...second.snapshot(), ring: first.snapshot().ring })).absent(), "");
});

test("another cluster's open record does not stop the generation [slow]", async () => {
  const site = newSite();
  await site.start();
  const { start, stale } = await outdated(site);
  assert.match((await start(stale)).absent(), OUTDATED);
});

test("all members adopt the generation of the last start, so that it outlasts that member [slow]", async () => {
  const { start } = newSite();
  const again = await start((await start()).snapshot(), { names: ["a", "b", "c", "d", "e"] });
  await again.push(30);
  const generations = [...again.ring().values()].map((one) => stateOf(one).generation);
  assert.deepEqual([generations.length, new Set(generations).size], [5, 1]);
  assert.ok(generations[0]! > 1);
});

test("a member that starts alone does not raise the generation", async () => {
  const { start } = newSite();
  const first = await start();
  await first.push(15);
  await first.stop({ flush: true });
  const alone = await start(first.snapshot(), { names: ["a"] });
  await alone.push(15);
  assert.equal(
    stateOf(alone.ring().get("a")!).generation,
    stateOf(first.ring().get("a")!).generation,
  );
});

test("a generation is not taken along to another cluster's record", () => {
  const earlier = instance("a", { metadata: withState({}, { generation: 7, clusterEpochMs: 2 }) });
  assert.deepEqual(
    [1, 2].map((epochMs) => generationAtStart(earlier, undefined, epochMs)),
    [1, 7],
  );
});

for (const how of ["is down", "has the record ended"]) {
  test(`a member that was cut off keeps no warning if it catches up while the bucket ${how} [slow]`, async () => {
    const { start, bucket } = newSite();
    const first = await start();
    await first.stop();
    const later = await start(first.snapshot());
    await later.push(30);
    const alone = await start(first.snapshot(), { names: ["a"] });
    const key = /overwrite (\S+)/.exec(alone.absent())![1]!;
    if (how === "is down") bucket.before = () => Promise.reject(new Error("the bucket is down"));
    else await bucket.put(key, new Uint8Array());
    await alone.push(15);
    await alone.meet(later.snapshot());
    await alone.push(15);
    assert.deepEqual([alone.absent(), alone.writerFlushedMs()], ["", -Infinity]);
  });
}
