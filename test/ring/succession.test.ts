/** A disk that comes back under another name, and a copy of one. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { readTokenFile, writeTokenFile } from "../../src/replication/token-file.ts";
import type { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { ids } from "./fixture.ts";
import { exchange, RingNode, TOKENS_FILE } from "./member-fixture.ts";

interface Scene {
  readonly witness: RingNode;
  readonly original: RingNode;
  /** Starts a process on the disk, and says how long it took to enter the ring. */
  readonly start: (
    id: string,
    disk: MemoryFileSystem,
    address: string,
  ) => Promise<[RingNode, number]>;
}

async function scene(): Promise<Scene> {
  const clock = new TestClock();
  const [witness, original] = [new RingNode("w", { clock }), new RingNode("a", { clock })];
  const nodes = [witness, original];
  exchange(clock, nodes);
  await witness.join("10.0.0.9:9095");
  await original.join("10.0.0.1:9095");
  await clock.advance(1_000);
  const start: Scene["start"] = async (id, disk, address) => {
    const node = new RingNode(id, { clock, disk: disk.copy() });
    node.store.mergeRemoteState(witness.store.localState());
    nodes.push(node);
    const beganMs = clock.nowMs();
    const entered = node.member.enter(address).then(() => clock.nowMs() - beganMs);
    const ready = entered.then(() => node.member.ready());
    await clock.advance(25_000);
    await ready;
    return [node, await entered];
  };
  return { witness, original, start };
}

for (const [how, address, waitMs] of [
  ["stopped", "10.0.0.2:9095", 0],
  ["killed", "10.0.0.1:9095", 0],
  ["killed", "10.0.0.2:9095", 15_000],
  ["forgotten", "10.0.0.2:9095", 0],
] as const) {
  test(`a disk of release 06bb0de, ${how} and back at ${address}, replaces its old name`, async () => {
    const { witness, original, start } = await scene();
    if (how === "stopped") await original.member.leave({ unregister: false });
    await original.clock.advance(400);
    original.isCut = true;
    if (how === "forgotten") witness.watch.forget("a");
    const { tokens, registeredAtMs } = original.self;
    await writeTokenFile(original.disk, TOKENS_FILE, { tokens, registeredAtMs });
    const [renamed, tookMs] = await start("b", original.disk, address);
    assert.equal(tookMs, waitMs);
    assert.deepEqual(ids(witness.watch.view.members), ["b", "w"]);
    // After a silence the disk may be a copy that lacks the last samples: queries wait for all, without a warning.
    assert.deepEqual(
      witness.watch.view.losses.map(({ id, goneBeforeMs }) => [id, goneBeforeMs]),
      waitMs > 0 ? [["b", 0]] : [],
    );
    assert.deepEqual(renamed.self.tokens, tokens);
    assert.notEqual(renamed.self.registeredAtMs, registeredAtMs, "calls for the old name fail");
  });
}

test("a disk that is behind its silent entry joins as a copy, and the entry stays", async () => {
  const { witness, original, start } = await scene();
  original.member.setState({ progressMs: 1 });
  await original.clock.advance(400);
  original.isCut = true;
  const [copy] = await start("b", original.disk, "10.0.0.2:9095");
  assert.deepEqual(ids(witness.watch.view.members), ["a", "b", "w"]);
  assert.notDeepEqual(copy.self.tokens, original.self.tokens);
});

test("a disk can get its first name back, and nothing counts as gone", async () => {
  const { witness, original, start } = await scene();
  original.isCut = true;
  const [second] = await start("b", original.disk, "10.0.0.1:9095");
  second.isCut = true;
  await start("a", second.disk, "10.0.0.1:9095");
  assert.deepEqual(ids(witness.watch.view.members), ["a", "w"]);
  assert.ok(witness.watch.view.losses.every(({ goneBeforeMs }) => goneBeforeMs === 0));
});

test("a killed ingester's last heartbeat, delayed, does not make its disk a copy", async () => {
  const { witness, original, start } = await scene();
  original.isCut = true;
  await original.clock.advance(5_000);
  const last = original.store.localState();
  original.clock.after(7_000, () => witness.store.mergeRemoteState(last));
  await start("b", original.disk, "10.0.0.2:9095");
  assert.deepEqual(ids(witness.watch.view.members), ["b", "w"]);
});

test("a copy of a running ingester's disk joins as a new one, and takes nothing from it", async () => {
  const { witness, original, start } = await scene();
  const before = original.self;
  const [copy] = await start("0-copy", original.disk, "10.0.0.2:9095");
  assert.deepEqual(ids(witness.watch.view.members), ["0-copy", "a", "w"]);
  assert.deepEqual(original.self.tokens, before.tokens);
  assert.ok(!original.said.includes("LEFT"));
  const kept = await readTokenFile(copy.disk, TOKENS_FILE);
  assert.ok(kept?.tokens.every((token) => !before.tokens.includes(token)));
});
