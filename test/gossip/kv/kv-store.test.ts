import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Registry } from "prom-client";
import { KvStore } from "../../../src/gossip/kv/kv-store.ts";
import { newKvMetrics } from "../../../src/gossip/kv/metrics.ts";
import { KV_DEFAULTS, type KvOptions } from "../../../src/gossip/kv/options.ts";
import { encodePairs } from "../../../src/gossip/kv/pairs.ts";
import { TestClock } from "../../testkit/test-clock.ts";
import { SimCluster } from "../cluster.ts";
import { LAST_WRITE_MAP, type LastWriteMap, type Written } from "./last-write-map.ts";

const clock = new TestClock();

function newStore(
  options: Partial<KvOptions> = {},
  own = clock,
): { kv: KvStore; registry: Registry } {
  const registry = new Registry();
  const kv: KvStore = new KvStore(
    { ...KV_DEFAULTS, ...options },
    {
      clock: own,
      metrics: newKvMetrics(registry, () => kv.metricsState),
      types: [LAST_WRITE_MAP],
    },
  );
  return { kv, registry };
}

function put(
  kv: KvStore,
  key: string,
  name: string,
  text: string | undefined,
  atMs: number,
): boolean {
  return kv.update(key, LAST_WRITE_MAP, () => new Map([[name, { atMs, text }]]));
}

function textAt(kv: KvStore, key: string, name: string): string | undefined {
  return kv.get(key, LAST_WRITE_MAP).get(name)?.text;
}

function exchange(from: KvStore, to: KvStore): void {
  to.mergeRemoteState(from.localState());
}

test("a change goes out as just the part that is new", () => {
  const { kv } = newStore();
  const { kv: other } = newStore();
  put(kv, "ring", "a", "1", 1);
  exchange(kv, other);
  kv.broadcasts(0, 10_000, 100);
  put(kv, "ring", "b", "2", 2);
  const { history } = kv;
  assert.deepEqual(history.at(-1)?.news, ["b"]);
  assert.deepEqual(
    [...LAST_WRITE_MAP.decode(history.at(-1)?.value ?? new Uint8Array()).keys()],
    ["b"],
  );
  for (const message of kv.broadcasts(0, 10_000, 100)) other.receive(message);
  assert.equal(textAt(other, "ring", "b"), "2");
  assert.deepEqual(
    kv.keyStatuses.map(({ digest }) => digest),
    other.keyStatuses.map(({ digest }) => digest),
  );
});

test("changes are listened to once somebody has told everything, if so wanted", () => {
  const { kv } = newStore();
  const { kv: late } = newStore({ wholeFirst: true });
  put(kv, "ring", "a", "1", 1);
  kv.broadcasts(0, 10_000, 100);
  put(kv, "ring", "b", "2", 2);
  const changes = kv.broadcasts(0, 10_000, 100);
  for (const message of changes) late.receive(message);
  assert.deepEqual(late.keys(), []);
  exchange(kv, late);
  assert.deepEqual([textAt(late, "ring", "a"), textAt(late, "ring", "b")], ["1", "2"]);
  put(kv, "ring", "b", "3", 3);
  for (const message of kv.broadcasts(0, 10_000, 100)) late.receive(message);
  assert.equal(textAt(late, "ring", "b"), "3");
});

test("who learns something passes it on, who knows it does not", () => {
  const [{ kv: a }, { kv: b }, { kv: c }] = [newStore(), newStore(), newStore()];
  put(a, "ring", "x", "1", 1);
  for (const message of a.broadcasts(0, 10_000, 10)) b.receive(message);
  const passedOn = b.broadcasts(0, 10_000, 10);
  assert.equal(passedOn.length, 1);
  for (const message of passedOn) c.receive(message);
  for (const message of passedOn) b.receive(message);
  assert.equal(textAt(c, "ring", "x"), "1");
  assert.equal(b.keyStatuses[0]?.version, 1);
});

test("a newer change of the same part replaces the older in the queue, of another part it does not", () => {
  const { kv } = newStore();
  put(kv, "ring", "a", "1", 1);
  put(kv, "ring", "a", "2", 2);
  assert.equal(kv.metricsState.queue.length, 1);
  put(kv, "ring", "b", "1", 3);
  put(kv, "other", "a", "1", 3);
  assert.equal(kv.metricsState.queue.length, 3);
});

test("each change goes out as often as the size of the cluster asks, and then own changes count as sent", async () => {
  const { kv } = newStore();
  put(kv, "ring", "a", "1", 1);
  let sent = false;
  const waiting = kv.waitUntilSent(60_000).then(() => {
    sent = true;
  });
  let count = 0;
  while (kv.broadcasts(2, 1000, 50).length > 0) count++;
  assert.equal(count, 4 * 2);
  await waiting;
  assert.ok(sent);
});

test("what is too large for a packet goes in bundles", () => {
  const { kv } = newStore();
  const { kv: other } = newStore();
  for (const name of ["a", "b", "c"]) put(kv, "ring", name, "x".repeat(3000), 1);
  put(kv, "ring", "small", "y", 1);
  assert.equal(kv.broadcasts(0, 1300, 10).length, 1);
  const bundle = kv.largeBroadcast(1300, 10);
  assert.ok(bundle !== undefined);
  other.receive(bundle);
  assert.deepEqual([...other.get("ring", LAST_WRITE_MAP).keys()].toSorted(), ["a", "b", "c"]);
});

test("tombstones keep the removed away until they are old; then they go, and do not come back from others", async () => {
  const own = new TestClock(1_000_000);
  const { kv, registry } = newStore({ tombstoneAgeMs: 1000 }, own);
  const late = newStore({ tombstoneAgeMs: 1_000_000 }, own).kv;
  put(kv, "ring", "a", "1", own.nowMs());
  put(kv, "ring", "a", undefined, own.nowMs() + 1);
  exchange(kv, late);
  put(kv, "ring", "a", "1", own.nowMs());
  assert.equal(textAt(kv, "ring", "a"), undefined);
  assert.equal(kv.keyStatuses[0]?.tombstones, 1);
  await own.advance(5000);
  kv.localState();
  assert.deepEqual(kv.keys(), []);
  exchange(late, kv);
  assert.deepEqual(kv.keys(), []);
  assert.match(await registry.metrics(), /tombstones_removed_total\{key="ring"\} 1/);
});

test("watchers hear of each change, also of those that a watcher makes", () => {
  const { kv } = newStore();
  const heard: string[] = [];
  kv.watchKey("ring", LAST_WRITE_MAP, (value) => {
    heard.push(`ring ${value.size}`);
    if (value.size < 3) put(kv, "ring", `name ${value.size}`, "1", 1);
  });
  const watch = kv.watchPrefix("ha/", LAST_WRITE_MAP, (key) => heard.push(key));
  put(kv, "ring", "a", "1", 1);
  put(kv, "ha/team/one", "a", "1", 1);
  put(kv, "ha/team/one", "a", "1", 1);
  watch.cancel();
  put(kv, "ha/team/two", "a", "1", 1);
  assert.deepEqual(heard, ["ring 1", "ring 2", "ring 3", "ha/team/one"]);
  assert.deepEqual(kv.keys("ha/"), ["ha/team/one", "ha/team/two"]);
});

test("an update that gives nothing or nothing new changes nothing; one that throws is counted", async () => {
  const { kv, registry } = newStore();
  assert.equal(
    kv.update("ring", LAST_WRITE_MAP, () => undefined),
    false,
  );
  assert.ok(put(kv, "ring", "a", "1", 1));
  assert.equal(put(kv, "ring", "a", "1", 1), false);
  assert.throws(() =>
    kv.update("ring", LAST_WRITE_MAP, () => {
      throw new Error("no");
    }),
  );
  const text = await registry.metrics();
  assert.match(text, /cas_attempt_total 4/);
  assert.match(text, /cas_success_total 1/);
  assert.match(text, /cas_failure_total 1/);
});

test("limits: keys from others, history, unknown types", async () => {
  const { kv, registry } = newStore({ keysMax: 2, historyBytesMax: 1000 });
  const value = LAST_WRITE_MAP.encode(new Map([["a", { atMs: 1, text: "1" }]]));
  const pairs = ["1", "2", "3"].map((key) => ({ key, type: LAST_WRITE_MAP.id, value }));
  kv.receive(encodePairs([...pairs, { key: "1", type: "unheard-of", value }]));
  assert.deepEqual(kv.keys(), ["1", "2"]);
  for (let atMs = 2; atMs < 100; atMs++) put(kv, "1", "a", String(atMs), atMs);
  assert.ok(kv.history.length > 0 && kv.history.length < 10);
  assert.match(await registry.metrics(), /invalid_total 2/);
  kv.clearHistory();
  assert.deepEqual(kv.history, []);
});

test("garbage, whole or in part, never throws and never makes keys that no pair has", async () => {
  const { kv } = newStore();
  const good = encodePairs([
    { key: "ring", type: LAST_WRITE_MAP.id, value: LAST_WRITE_MAP.encode(new Map()) },
  ]);
  await fc.assert(
    fc.property(
      fc.uint8Array({ maxLength: 100 }),
      fc.nat(good.length - 1),
      fc.nat(255),
      (garbage, at, byte) => {
        kv.receive(garbage);
        kv.mergeRemoteState(good.map((value, index) => (index === at ? byte : value)));
        kv.receive(good.subarray(0, at));
      },
    ),
  );
  assert.deepEqual(kv.keys(), []);
});

const written: fc.Arbitrary<Written> = fc.record({
  atMs: fc.nat(5),
  text: fc.option(fc.constantFrom("x", "y", "z"), { nil: undefined }),
});
const writes = fc.array(
  fc.tuple(fc.nat(2), fc.constantFrom("k", "l"), fc.constantFrom("a", "b", "c"), written),
);

test("stores that exchange what they have agree, whatever was written where and in what order it was told", async () => {
  await fc.assert(
    fc.property(writes, fc.array(fc.tuple(fc.nat(2), fc.nat(2))), (all, exchanges) => {
      const stores = [newStore().kv, newStore().kv, newStore().kv];
      const at = (index: number): KvStore => stores[index] as KvStore;
      for (const [index, key, name, value] of all) {
        at(index).update(key, LAST_WRITE_MAP, (): LastWriteMap => new Map([[name, value]]));
      }
      for (const [from, to] of exchanges) exchange(at(from), at(to));
      for (const [from, to] of [
        [0, 1],
        [1, 2],
        [2, 1],
        [1, 0],
      ] as const)
        exchange(at(from), at(to));
      const digests = stores.map((kv) => kv.keyStatuses.map(({ key, digest }) => [key, digest]));
      assert.deepEqual(digests[1], digests[0]);
      assert.deepEqual(digests[2], digests[0]);
    }),
  );
});

test("on a bad network, gossip tells thirty stores nearly all within seconds, and push/pull the rest [slow]", async () => {
  const stores: KvStore[] = [];
  const cluster = new SimCluster({
    seed: 21,
    network: { lossRate: 0.1, duplicateRate: 0.05, delayMsMin: 0.5, delayMsMax: 40 },
    userOf: (index, { clock: own }) => (stores[index] = newStore({}, own).kv),
  });
  await cluster.grow(30);
  for (const [index, kv] of stores.entries()) {
    // One that needs TCP is among them.
    const text = "x".repeat(index === 7 ? 5000 : 50);
    put(kv, "ring", `node-${index}`, text, cluster.clock.nowMs());
  }
  const known = (): number =>
    stores.reduce((sum, kv) => sum + kv.get("ring", LAST_WRITE_MAP).size, 0);
  // A message reaches a given node about 8 times, each with 9 in 10: one in a thousand is missed.
  assert.ok((await cluster.until(() => known() >= 0.99 * 900, 5000)) !== undefined);
  const agree = (): boolean =>
    known() === 900 && new Set(stores.map((kv) => kv.keyStatuses[0]?.digest)).size === 1;
  assert.ok((await cluster.until(agree, 120_000)) !== undefined);
  await cluster.stopAll();
});
