/** What the bucket knows of a member outlives all disks and rings. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";

import { ABSENT, type Cluster, LOST, NAMES, newSite } from "./site-fixture.ts";

test("snapshots of all members from before their WALs were replaced are lost disks [slow]", async () => {
  const { start } = newSite();
  const first = await start();
  await first.push(5);
  await first.stop({ flush: true });
  const [snapshot, replaced] = [first.snapshot(), first.snapshot()];
  for (const [at, disk] of replaced.disks.entries())
    await disk.writeFileAtomic("/wal/~wal-id", Buffer.from(`${at}`.padStart(16, "f")));
  const second = await start(replaced);
  await second.push(5);
  await second.stop();
  assert.match((await start(snapshot)).warning(), LOST);
});

for (const [since, happen] of Object.entries({
  "a push and a stop": (cluster: Cluster) => cluster.push(5).then(() => cluster.stop()),
  "five minutes of pushes and a kill": (cluster: Cluster) => cluster.push(305),
})) {
  test(`snapshots of all members from before ${since} are lost disks [slow]`, async () => {
    const { start } = newSite();
    const first = await start();
    await first.push(5);
    const snapshot = first.snapshot();
    await happen(first);
    const restored = await start(snapshot);
    assert.match(restored.warning(), LOST);
    await restored.stop();
    const again = await start(restored.snapshot());
    assert.deepEqual(again.gaps(), restored.gaps(), "the next restart is no new loss");
  });
}

test("a restore is noticed under new names, with a clock that has gone back, and after empty disks [slow]", async () => {
  const { start } = newSite();
  const first = await start();
  await first.stop();
  const snapshot = first.snapshot();
  await start(snapshot, { names: ["x", "y", "z"], pauseMs: -3_600_000 });
  await start();
  assert.match((await start(snapshot)).warning(), LOST);
});

test("after a flush, queries find in the bucket what the snapshots lack", async () => {
  const { start } = newSite();
  const first = await start();
  const snapshot = first.snapshot();
  await first.push(5);
  await first.stop({ flush: true });
  const restored = await start(snapshot);
  const causes = restored.gaps().map(({ cause }) => cause);
  assert.deepEqual([causes, restored.warning()], [["flushed", "flushed", "flushed"], ""]);
});

test("a start that cannot read the bucket does not hide the restore from the next", async () => {
  const { bucket, start } = newSite();
  const first = await start();
  const snapshot = first.snapshot();
  await first.push(5);
  await first.stop();
  bucket.before = () => Promise.reject(new Error("the bucket is down"));
  const blind = await start(snapshot);
  await blind.push(5);
  await blind.stop();
  bucket.before = () => undefined;
  assert.match((await start(blind.snapshot())).warning(), LOST);
});

test("stops, kills and power cuts of all members are no loss, whatever the clock does [slow]", async () => {
  const { start } = newSite();
  const random = new SeededRandom(1);
  let cluster = await start();
  for (let round = 0; round < 6; round++) {
    await cluster.push(round < 3 ? 5 : 60);
    if (round % 3 === 0) await cluster.stop();
    const life = cluster.snapshot(round % 3 === 1 ? (disk) => disk.crash(random) : undefined);
    cluster = await start(life, { pauseMs: round % 2 === 0 ? 3_600_000 : -600_000 });
    assert.deepEqual(cluster.gaps(), [], `round ${round}`);
    assert.equal(cluster.absent(), "", `round ${round}`);
  }
});

for (const [last, isLost] of [
  ["a flush", false],
  ["a stop", true],
  ["a flush, a restart and a kill", true],
  ["a flush and a kill on other disks", true],
] as const) {
  test(`empty disks that meet the old ring after ${last} ${isLost ? "warn" : "do not warn"} [slow]`, async () => {
    const { start } = newSite();
    let old = await start();
    await old.stop({ flush: last !== "a stop" });
    if (last.includes("kill"))
      old = await start(last.includes("restart") ? old.snapshot() : undefined);
    for (let round = 0; round < 2; round++) {
      const empty = await start();
      await empty.meet(old.snapshot());
      assert.match(empty.warning(), isLost ? LOST : /^$/, `round ${round}`);
      assert.equal(empty.gaps().length, 3, "queries read the bucket");
      await empty.stop({ flush: true });
      const again = await start(empty.snapshot());
      assert.match(again.warning(), isLost ? LOST : /^$/, `restart in round ${round}`);
      await again.stop({ flush: true });
      old = again;
    }
  });
}

test("a flush does not cover disks of the same names that its ring never knew", async () => {
  const { start } = newSite();
  const killed = await start();
  await (await start()).stop({ flush: true });
  const empty = await start();
  await empty.meet(killed.snapshot());
  assert.match(empty.warning(), LOST);
});

test("a flush counts if the bucket can be read only after the rings have met", async () => {
  const { bucket, start } = newSite();
  const old = await start();
  await old.stop({ flush: true });
  bucket.before = () => Promise.reject(new Error("the bucket is down"));
  const empty = await start();
  await empty.meet(old.snapshot());
  assert.match(empty.warning(), LOST);
  bucket.before = () => undefined;
  await empty.push(15);
  assert.equal(empty.warning(), "");
});

test("a flush does not hide a loss that the members learned of from the old ring [slow]", async () => {
  const { start } = newSite();
  const old = await start();
  const empty = await start();
  await empty.meet(old.snapshot());
  await empty.stop({ flush: true });
  const next = await start({ ...empty.snapshot(), disks: [] });
  assert.match(next.warning(), LOST);
});

for (const isGone of [false, true]) {
  test(`a ring that lacks later members warns until they ${isGone ? "are given up" : "are known"} [slow]`, async () => {
    const { start } = newSite();
    const first = await start();
    await first.stop();
    const old = first.snapshot();
    const second = await start(old, { names: [...NAMES, "d", "e"] });
    await second.push(5);
    await second.stop();
    const third = await start({ ...second.snapshot(), ring: old.ring });
    await third.push(15);
    assert.match(third.absent(), /a data directory of (d, e|e, d) /);
    if (isGone) await third.forgetAbsent();
    else await third.meet(second.snapshot());
    assert.deepEqual([third.absent(), third.outsideFlushMs() > 0], ["", isGone]);
  });
}

/** Later runs that the ring knows nothing of are absent disks, or flushes of disks outside it. */
function assertLaterRun(cluster: Cluster, isFlushed: boolean): void {
  assert.match(cluster.warning() + cluster.absent(), isFlushed ? /^$/ : ABSENT);
  const readsBucket = cluster.gaps().length === 3 || cluster.outsideFlushMs() > 0;
  assert.ok(!isFlushed || readsBucket, "queries read the bucket");
}

for (const flush of [false, true]) {
  for (const how of ["empty disks", "a start without the bucket", "a forget", "older disks"]) {
    test(`a stale flush ${flush ? "stands for a later one" : "hides no later run"} after ${how} [slow]`, async () => {
      const { start, bucket } = newSite();
      const first = await start();
      await first.stop({ flush: true });
      const stale = first.snapshot();
      const second = await start(how === "older disks" ? { ...stale, disks: [] } : stale);
      await second.push(5);
      await second.stop({ flush });
      let life = how === "older disks" ? stale : { ...stale, disks: [] };
      if (how === "a start without the bucket") {
        bucket.before = () => Promise.reject(new Error("the bucket is down"));
        life = (await start(life)).snapshot();
        bucket.before = () => undefined;
      }
      const names = how === "a forget" ? ["x", "y", "z"] : NAMES;
      if (how === "a forget") life = { ...life, ring: first.forgetAll() };
      for (let round = 0; round < 2; round++) {
        const cluster = await start(life, { names });
        assertLaterRun(cluster, flush);
        life = cluster.snapshot();
      }
    });
  }
}

test("a start on empty disks by mistake costs the real ones nothing", async () => {
  const { start } = newSite();
  const first = await start();
  await first.stop();
  await start();
  assert.deepEqual((await start(first.snapshot())).gaps(), []);
});

for (const hasTokens of [false, true]) {
  test(`a flushed run on empty disks hides no restore ${hasTokens ? "with" : "without"} tokens files`, async () => {
    const { start } = newSite();
    const first = await start();
    await first.stop({ flush: true });
    const stale = first.snapshot();
    await start({ ...stale, disks: [] });
    await (await start()).stop({ flush: true });
    assert.match((await start(hasTokens ? stale : { ...stale, disks: [] })).absent(), ABSENT);
  });
}

test("the later run of a departed name warns, also after a restart [slow]", async () => {
  const { start } = newSite();
  const first = await start();
  await first.stop({ flush: true });
  const stale = { disks: [], ring: first.forgetAll() };
  await start(stale);
  const names = ["x", "y", "z"];
  const restored = await start(stale, { names });
  assert.match(restored.absent(), ABSENT);
  assert.match((await start(restored.snapshot(), { names })).absent(), ABSENT);
});

for (const names of ["bac", "bca", "cab", "xab", "cxb"]) {
  test(`flushed disks that return as ${names} have lost nothing`, async () => {
    const { start } = newSite();
    const first = await start();
    await first.stop({ flush: true });
    const gaps = (await start(first.snapshot(), { names: names.split("") })).gaps();
    assert.deepEqual(
      gaps.filter(({ cause }) => cause === "lost"),
      [],
    );
  });
}

for (const flush of [false, true]) {
  for (const isBlind of [false, true]) {
    test(`a restore under new names finds a later ${flush ? "flush" : "run"} of the old ones${isBlind ? ", after a start without the bucket" : ""} [slow]`, async () => {
      const { start, bucket } = newSite();
      const first = await start();
      await first.stop({ flush: true });
      let life = first.snapshot();
      const second = await start({ ...life, disks: [] });
      await second.push(5);
      await second.stop({ flush });
      if (isBlind) {
        bucket.before = () => Promise.reject(new Error("the bucket is down"));
        life = (await start(life, { names: ["p", "q", "r"] })).snapshot();
        bucket.before = () => undefined;
      }
      const names = ["x", "y", "z"];
      const restored = await start(life, { names });
      assertLaterRun(restored, flush);
      assert.deepEqual((await start(restored.snapshot(), { names })).gaps(), restored.gaps());
    });
  }
}

for (const pauseMs of [3_600_000, -3_600_000]) {
  test(`a stale flush hides no run under new names, ${pauseMs} ms later`, async () => {
    const { start } = newSite();
    const first = await start();
    await first.stop({ flush: true });
    const stale = first.snapshot();
    await start(stale, { names: ["x", "y", "c"], pauseMs });
    assert.match((await start({ ...stale, disks: [] })).absent(), ABSENT);
  });

  test(`renames, restarts and the reuse of old names are no loss, ${pauseMs} ms apart [slow]`, async () => {
    const { start } = newSite();
    let cluster = await start();
    for (const names of ["xyz", "xyz", "pqr", "xyz", "xyzab", "xyzab"]) {
      await cluster.stop({ flush: true });
      cluster = await start(cluster.snapshot(), { names: names.split(""), pauseMs });
      assert.deepEqual(
        cluster.gaps().filter(({ cause }) => cause === "lost"),
        [],
        names,
      );
      assert.equal(cluster.absent(), "", names);
    }
  });
}
