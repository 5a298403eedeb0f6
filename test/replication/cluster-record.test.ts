/** The record of a cluster is open while its disks may have samples that the bucket lacks, and warns only outside its ring. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { absentWritersWarning } from "../../src/replication/absent-writers.ts";
import { entryOf } from "../../src/replication/identity.ts";
import { lossesOf } from "../../src/replication/losses.ts";
import { type ReplicaState, stateOf, withState } from "../../src/replication/state.ts";
import { PREFIX } from "../../src/replication/writer-record.ts";
import { WriterRecords } from "../../src/replication/writers.ts";
import { ringOf, tombstone } from "../../src/ring/descriptor.ts";
import { type Instance, isMember } from "../../src/ring/instance.ts";
import { RingView } from "../../src/ring/ring-view.ts";
import { alive, instance } from "../ring/fixture.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";

const WARNING = /another cluster, .* overwrite (\S+) in the bucket with an empty object/;
const OPTIONS = { replicationFactor: 3, zoneAware: false };
const NAMES = ["a", "b", "c"];

function newSite() {
  const clock = new TestClock();
  const bucket = new MemoryBucket(clock);
  const newRing = (entries = new Map<string, Instance>()) => {
    const ring = {
      get view() {
        const members = alive(...entries.values().filter(isMember));
        return new RingView(members, OPTIONS, { losses: lossesOf(entries) });
      },
      descriptor: entries,
      retainedSinceMs: 0,
      onChange: () => ({ cancel: () => {} }),
    };
    const start = async (id: string, isSingleProcess = false) => {
      await clock.advance(1);
      const nowMs = clock.nowMs();
      const known = entries.get(id) ?? { registeredAtMs: nowMs, firstDataAtMs: nowMs };
      // One that was removed with a flush has no loss when it returns.
      const earlier = { ...known, state: "ACTIVE", hasData: true, lostDataAtMs: 0 } as const;
      entries.set(id, instance(id, { ...earlier, serving: true }));
      const set = (state: ReplicaState, changes: Partial<Instance> = {}): void => {
        const own = entries.get(id)!;
        const metadata = withState(own.metadata, state);
        entries.set(id, { ...own, metadata, heartbeatMs: clock.nowMs(), ...changes });
      };
      set({ flushedGoneBeforeMs: undefined, progressMs: nowMs }, { tokens: Uint32Array.of(1) });
      let isFlushed = true;
      const records = new WriterRecords({
        isSingleProcess,
        sharesBucket: true,
        bucket,
        member: {
          get instance() {
            return entries.get(id);
          },
          walId: id,
          publishState: async (changes) => set(changes),
        },
        ring,
        isFlushed: () => isFlushed,
        clock,
        logger: new MemoryLogger(),
      });
      await records.start();
      await records.refresh();
      return {
        markUnverified: () => set({ unverifiedMs: nowMs }),
        rejectPush: () => records.notePush(),
        push: () => {
          const recorded = records.notePush();
          isFlushed = false;
          return recorded;
        },
        flush: () => {
          isFlushed = true;
          return records.refresh();
        },
        stop: (how: "flushed" | "unflushed" | "removed" | "evicted") => {
          isFlushed ||= how === "flushed" || how === "removed";
          set({ flushedGoneBeforeMs: isFlushed ? 0 : undefined }, { serving: false });
          if (how === "removed" || how === "evicted") set({}, tombstone(entries.get(id)!, nowMs));
          return records.stop();
        },
      };
    };
    const startAll = async (ids = NAMES) => {
      const members = [];
      for (const id of ids) members.push(await start(id));
      return members;
    };
    const warning = (minTimeMs = 0) => absentWritersWarning(ring.view.members, minTimeMs) ?? "";
    return { ring, entries, start, startAll, warning };
  };
  const outsideWarning = async (minTimeMs = 0): Promise<string> => {
    const ring = newRing();
    const single = await ring.start("single", true);
    const warning = ring.warning(minTimeMs);
    await single.stop("flushed");
    return warning;
  };
  return { clock, bucket, newRing, outsideWarning };
}

test("a new ring warns of an earlier one until the record is emptied", async () => {
  const { clock, bucket, newRing } = newSite();
  const first = newRing();
  for (const member of await first.startAll()) {
    await member.push();
    await member.stop("unflushed");
  }
  const second = newRing();
  for (const member of await second.startAll()) await member.push();
  const key = WARNING.exec(second.warning())?.[1] ?? "";
  assert.equal(key, "__mimir_cluster/muninn-writers/cluster-1700000000001.json");
  const golden = readFileSync(new URL("testdata/writer-record-generation", import.meta.url));
  assert.equal(Buffer.from((await bucket.get(key, 4096)) ?? []).toString(), golden.toString());
  for (const name of ["writer-record-newest", "writer-record-cluster"]) {
    await bucket.put(key, readFileSync(new URL(`testdata/${name}`, import.meta.url)));
    await clock.advance(10_000);
    assert.match(second.warning(), /one was a/);
  }
  assert.equal(second.warning(clock.nowMs() + 26 * 60_000), "");
  await bucket.put(key, new Uint8Array());
  await clock.advance(10_000);
  assert.equal(second.warning(), "");
});

for (const [stops, isOpen] of [
  [["flushed", "flushed", "flushed"], false],
  [["removed", "removed", "removed"], false],
  [["unflushed", "flushed", "flushed"], false],
  [["evicted", "flushed", "removed"], false],
  [["flushed", "flushed"], true],
  [["unflushed", "unflushed", "flushed"], true],
  [["evicted", "unflushed", "flushed"], true],
  [["evicted", "evicted", "flushed"], true],
] as const) {
  test(`the record ${isOpen ? "stays" : "ends"} after these stops: ${stops.join()}`, async () => {
    const { newRing, outsideWarning } = newSite();
    const members = await newRing().startAll();
    for (const member of members) await member.push();
    for (const [at, how] of stops.entries()) await members[at]?.stop(how);
    assert.match(await outsideWarning(), isOpen ? WARNING : /^$/);
  });
}

for (const how of ["flushed", "unflushed"] as const) {
  test(`a member that stopped ${how} and returns alone does not trust earlier flushes`, async () => {
    const { newRing, outsideWarning } = newSite();
    const ring = newRing();
    const members = await ring.startAll();
    for (const member of members) await member.push();
    for (const member of members.slice(1)) await member.stop("flushed");
    await members[0]?.stop(how);
    const outdated = newRing(new Map(ring.entries));
    for (const member of await ring.startAll(["b", "c"])) {
      await member.push();
      await member.stop("unflushed");
    }
    const alone = await outdated.start("a");
    alone.markUnverified();
    if (how === "unflushed") await alone.push();
    await alone.stop("flushed");
    assert.match(await outsideWarning(), WARNING);
  });
}

for (const [name, ids, returning, isEarly, isExpired] of [
  ["alone", NAMES, ["a"], false, false],
  ["alone, before the others", NAMES, ["a"], true, false],
  ["alone, after the tombstones have expired", NAMES, ["a"], false, true],
  ["with one that knows no more", [...NAMES, "d"], ["a", "d"], false, false],
] as const) {
  test(`an unregistered member does not end the record if it returns ${name}`, async () => {
    const { clock, newRing, outsideWarning } = newSite();
    const ring = newRing();
    const members = await ring.startAll([...ids]);
    for (const member of members) await member.push();
    for (const member of members) await member.stop("removed");
    await clock.advance(1000);
    const outdated = newRing(new Map([...ring.entries].filter(([id]) => !isExpired || id === "a")));
    const early = isEarly ? await outdated.startAll([...returning]) : undefined;
    const peers = await ring.startAll(["b", "c"]);
    for (const peer of peers) await peer.push();
    for (const peer of peers) await peer.stop("unflushed");
    for (const one of early ?? (await outdated.startAll([...returning]))) await one.stop("removed");
    assert.match(await outsideWarning(), WARNING);
  });
}

for (const aheadMs of [0, 3_600_000]) {
  test(`a group does not end the record of another that it cannot reach, ${aheadMs} ms ahead`, async () => {
    const { clock, newRing, outsideWarning } = newSite();
    const ring = newRing();
    const members = await ring.startAll([...NAMES, "d"]);
    for (const member of members) await member.push();
    for (const member of members) await member.stop("removed");
    await clock.advance(1000);
    const ahead = [...ring.entries.values()].map((one) => ({
      ...one,
      lostDataAtMs: one.lostDataAtMs + aheadMs,
    }));
    const early = await newRing(new Map(ringOf(ahead))).startAll(aheadMs ? ["a"] : ["a", "d"]);
    const peers = await ring.startAll(["b", "c"]);
    for (const peer of peers) await peer.push();
    for (const peer of peers) await peer.stop("unflushed");
    for (const one of early) await one.push();
    for (const one of early) await one.stop("removed");
    assert.match(await outsideWarning(), WARNING);
  });
}

test("a member that has restarted alone ends the record if the others have not run since", async () => {
  const { newRing, outsideWarning } = newSite();
  const ring = newRing();
  const members = await ring.startAll();
  for (const member of members) await member.push();
  for (const member of members.slice(1)) await member.stop("flushed");
  const alone = await ring.start("a");
  alone.markUnverified();
  await alone.stop("flushed");
  assert.equal(await outsideWarning(), "");
});

test("unregistered members that return as a smaller cluster end the record", async () => {
  const { clock, newRing, outsideWarning } = newSite();
  const ring = newRing();
  for (const ids of [[...NAMES, "d", "e"], NAMES]) {
    const members = await ring.startAll(ids);
    for (const member of members) await member.push();
    for (const member of members) await member.stop("removed");
    assert.equal(await outsideWarning(), "");
    await clock.advance(1000);
  }
});

test("unverified members that flush together end the record", async () => {
  const { newRing, outsideWarning } = newSite();
  const members = await newRing().startAll();
  for (const member of members) {
    member.markUnverified();
    await member.push();
  }
  for (const member of members) await member.stop("flushed");
  assert.equal(await outsideWarning(), "");
});

test("the last flush ends the record, and the next push opens it", async () => {
  const { newRing, outsideWarning } = newSite();
  const ring = newRing();
  const members = await ring.startAll();
  for (let round = 0; round < 2; round++) {
    assert.equal(await outsideWarning(), "");
    for (const member of members) await member.push();
    for (const member of members) {
      assert.match(await outsideWarning(), WARNING);
      await member.flush();
      assert.equal(ring.warning(), "");
    }
  }
});

test("a cluster keeps one record current, and each member reads it at most once [slow]", async () => {
  const { clock, bucket, newRing, outsideWarning } = newSite();
  const members = await newRing().startAll(Array.from({ length: 5 }, (_, at) => `i-${at}`));
  const counts: Record<string, number> = {};
  bucket.before = ({ operation }) => void (counts[operation] = (counts[operation] ?? 0) + 1);
  for (const member of members) await member.rejectPush();
  assert.deepEqual({ ...counts }, {});
  for (const member of members) await member.push();
  await clock.advance(25 * 60_000);
  assert.deepEqual(counts, { list: 5 * (1 + 25 * 6), put: 3, get: 4 });
  assert.match(await outsideWarning(clock.nowMs() + 15 * 60_000), WARNING);
});

test("a ring knows its record after earlier releases have dropped its keys", async () => {
  const { newRing } = newSite();
  const first = newRing();
  for (const member of await first.startAll()) {
    await member.push();
    await member.stop("unflushed");
  }
  const second = newRing(
    new Map(ringOf(first.entries.values().map((one) => ({ ...one, metadata: {} })))),
  );
  await second.startAll();
  assert.equal(second.warning(), "");
});

test("rings that merge keep one record", async () => {
  const { clock, bucket, newRing, outsideWarning } = newSite();
  const [left, right] = [newRing(), newRing()];
  const members = [...(await left.startAll()), ...(await right.startAll(["d", "e"]))];
  for (const member of members) await member.push();
  for (const [id, one] of right.entries) left.entries.set(id, one);
  for (const [id, one] of left.entries) right.entries.set(id, one);
  await clock.advance(10_000);
  const sizes = await Array.fromAsync(
    bucket.list(`${PREFIX}cluster-`),
    (one) => one.attributes?.sizeBytes,
  );
  assert.deepEqual(
    sizes.map((size = 0) => size > 2),
    [true, false],
  );
  assert.deepEqual([left.warning(), right.warning()], ["", ""]);
  assert.equal(stateOf(right.entries.get("d")!).clusterEpochMs, 1_700_000_000_001);
  assert.match(await outsideWarning(), WARNING);
});

test("a member on an empty disk takes the ring's record, and a single process does not", () => {
  const metadata = withState({}, { clusterEpochMs: 7 });
  const ring = ringOf([tombstone(instance("old", { metadata }), 50)]);
  const epochOf = (seeds?: string[]) => {
    const arrival = { address: "a:1", quorum: { copies: 2, zones: 1 }, seeds };
    return stateOf(entryOf(ring, instance("new"), 50, arrival).instance).clusterEpochMs;
  };
  assert.deepEqual([epochOf(["old"]), epochOf()], [7, undefined]);
});

for (const hasPush of [false, true]) {
  test(`a ring does not claim the record of earlier disks that it hears of late${hasPush ? ", after a push" : ""}`, async () => {
    const { clock, newRing } = newSite();
    const killed = newRing();
    for (const member of await killed.startAll()) await member.push();
    const later = newRing();
    const members = await later.startAll();
    if (hasPush) for (const member of members) await member.push();
    // Its entries excuse the disks that it has replaced itself, and the merge makes that cover the killed ones too.
    for (const [id, one] of later.entries) {
      const { firstDataAtMs } = killed.entries.get(id)!;
      const metadata = withState(one.metadata, { goneBeforeMs: 0 });
      later.entries.set(id, { ...one, firstDataAtMs, metadata });
    }
    for (const member of members) await member.push();
    await clock.advance(20_000);
    assert.match(later.warning(), WARNING);
  });
}

test("the record follows the newest ingester, also one without pushes, until it leaves [slow]", async () => {
  const { clock, newRing, outsideWarning } = newSite();
  const first = newRing();
  const members = await first.startAll();
  for (const member of members) await member.push();
  const withoutD = () => newRing(new Map(first.entries.entries().filter(([id]) => id !== "d")));
  const e = await first.start("e");
  await clock.advance(10_000);
  await e.stop("removed");
  await clock.advance(10_000);
  first.entries.delete("e");
  const expired = withoutD();
  const reader = await expired.start("b");
  assert.equal(expired.warning(), "");
  await reader.stop("unflushed");

  members.push(await first.start("d"));
  await clock.advance(10_000);
  for (const member of members) await member.stop("unflushed");
  const outdated = withoutD();
  await (await outdated.start("a")).push();
  await clock.advance(3_600_000);
  assert.match(outdated.warning(), /lacks the disk of d,/);
  assert.equal(outdated.warning(clock.nowMs()), "");
  assert.match(await outsideWarning(clock.nowMs()), WARNING);
});

test("the newest ingester's present disk is known under any name", async () => {
  const { clock, newRing } = newSite();
  const ring = newRing();
  const members = await ring.startAll();
  for (const member of members) await member.push();
  const replaced = { ...ring.entries.get("c")!, registeredAtMs: clock.nowMs() + 5 };
  ring.entries.set("c", replaced);
  await clock.advance(10_000);
  for (const member of members) await member.stop("unflushed");
  ring.entries.delete("c");
  ring.entries.set("r", { ...replaced, id: "r", firstDataAtMs: replaced.registeredAtMs });
  await ring.startAll(["a", "b", "r"]);
  assert.equal(ring.warning(), "");
});

test("the warning of an old generation ends with the look-back", async () => {
  const { clock, newRing } = newSite();
  const first = newRing();
  const founders = await first.startAll();
  for (const member of founders) await member.push();
  await clock.advance(10_000);
  for (const member of founders) await member.stop("flushed");
  const restored = newRing(new Map(first.entries));
  const members = await first.startAll();
  for (const member of members) await member.push();
  for (const member of members) await member.stop("unflushed");
  await clock.advance(86_400_000);
  await restored.startAll();
  // One member that is rolled back does not end it.
  const last = restored.entries.get("c")!;
  restored.entries.set("c", {
    ...last,
    metadata: withState(last.metadata, { generation: undefined }),
  });
  for (const [offsetMs, expected] of [
    [-3_600_000, /as after a restore/],
    [0, /^$/],
  ] as const) {
    restored.ring.retainedSinceMs = clock.nowMs() + offsetMs;
    await clock.advance(10_000);
    assert.match(restored.warning(), expected);
  }
});

test("a member that is cut off does not end the record of names that it does not know", async () => {
  const { clock, newRing, outsideWarning } = newSite();
  const first = newRing();
  const [a, b, c] = await first.startAll();
  for (const member of [a!, b!, c!]) await member.push();
  await clock.advance(10_000);
  for (const member of [a!, b!]) await member.stop("flushed");
  const others = await newRing(new Map(first.entries)).startAll(["x", "y"]);
  for (const member of others) await member.push();
  for (const member of others) await member.stop("unflushed");
  await c!.stop("flushed");
  assert.match(await outsideWarning(), WARNING);
});
