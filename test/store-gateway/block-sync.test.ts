/** Which index headers a gateway keeps on its disk, while blocks and owners come and go. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { ProcessMemory } from "../../src/base/process-memory.ts";
import { BlockOwners, type OwnersRing } from "../../src/blocks/block-owners.ts";
import { writeBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { Ring } from "../../src/ring/ring.ts";
import { STORE_GATEWAY_DEFAULTS } from "../../src/store-gateway/options.ts";
import { formatTombstones } from "../../src/tsdb/block/tombstones.ts";
import { markDeleted, ulid } from "../blocks/bucket-fixture.ts";
import { grow, NOW_MS } from "../ring/fixture.ts";
import { putBlock } from "../testkit/bucket-block.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import {
  DIRECTORY,
  EVERYTHING,
  fixtures,
  type GatewayFixture,
  newGateway,
  UP,
} from "./gateway-fixture.ts";

const { syncPeriodMs, headerIdleTimeoutMs } = STORE_GATEWAY_DEFAULTS;
const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

function onDisk({ component }: GatewayFixture, tenant = "t"): string[] {
  return component.status.blocks
    .filter((block) => block.isOnDisk && block.tenant === tenant)
    .map((block) => block.ulid)
    .sort();
}

/** Blocks 0 … count - 1 of a tenant. */
async function putBlocks(fixture: GatewayFixture, count: number, tenant = "t"): Promise<string[]> {
  const ulids = Array.from({ length: count }, (_, i) => ulid(i));
  for (const block of ulids)
    await putBlock(fixture.bucket, { tenant, ulid: block }, fixtures(2, 9));
  return ulids;
}

test("headers of old blocks are there before anybody asks, those of young ones are not", async () => {
  const fixture = newGateway();
  const { bucket, clock, component, calls } = fixture;
  const old = await putBlocks(fixture, 3);
  const nowMs = clock.nowMs();
  const young = { minTimeMs: nowMs - 2 * HOUR_MS, maxTimeMs: nowMs };
  await putBlock(bucket, { tenant: "t", ulid: ulid(8) }, fixtures(2, 9, young.minTimeMs), young);
  // From a clock that is wrong by years.
  const future = { minTimeMs: nowMs + 9e11, maxTimeMs: nowMs + 9e11 + HOUR_MS };
  await putBlock(bucket, { tenant: "t", ulid: ulid(9) }, fixtures(2, 9, future.minTimeMs), future);
  await component.start();
  await clock.advance(MINUTE_MS);
  assert.deepEqual(onDisk(fixture), old);
  calls.length = 0;
  const request = { ...EVERYTHING, matchers: UP, blocks: [ulid(0)] };
  assert.deepEqual((await component.gateway.select("t", request)).blocks, [ulid(0)]);
  assert.deepEqual(
    calls.filter(({ operation }) => operation !== "getRange"),
    [],
    "nothing but postings, series and chunks is read",
  );
  await component.stop();
  assert.equal(clock.timersWaiting, 0);
});

test("what was deleted goes, also a tenant; one block that is damaged disturbs no other", async () => {
  const fixture = newGateway();
  const { bucket, clock, component, logger } = fixture;
  const [first = "", second = "", third = ""] = await putBlocks(fixture, 3);
  await putBlocks(fixture, 1, "leaving");
  await bucket.put(`t/${second}/index`, new Uint8Array(500));
  await component.start();
  await clock.advance(MINUTE_MS);
  assert.deepEqual(onDisk(fixture), [first, third]);
  assert.match(JSON.stringify(logger.lines), new RegExp(`${second}.*failed to fetch`));
  assert.deepEqual(onDisk(fixture, "leaving"), [first]);

  await markDeleted(bucket, "t", first, clock.nowMs());
  for await (const { key } of bucket.list("leaving/")) await bucket.delete(key);
  await clock.advance(2 * HOUR_MS);
  assert.deepEqual(onDisk(fixture), [third]);
  assert.deepEqual(onDisk(fixture, "leaving"), []);
  await component.stop();
});

test("a tenant whose blocks cannot be listed keeps no other from being looked after", async () => {
  const fixture = newGateway();
  const blocks = await putBlocks(fixture, 2, "b");
  await putBlocks(fixture, 1, "a");
  fixture.bucket.before = ({ key }) => {
    if (key.startsWith("a/")) throw new OpError("object-storage-refused", "of this tenant only");
  };
  await fixture.component.start();
  await fixture.clock.advance(MINUTE_MS);
  assert.deepEqual(onDisk(fixture, "b"), blocks);
  assert.match(fixture.component.status.failure ?? "", /of this tenant only/);
  fixture.bucket.before = () => undefined;
  await fixture.clock.advance(2 * MINUTE_MS);
  assert.equal(onDisk(fixture, "a").length, 1);
  assert.equal(fixture.component.status.failure, undefined);
});

test("a gateway that is started again finds its headers, and removes halves", async () => {
  const files = new MemoryFileSystem();
  const before = newGateway({ files });
  const { bucket } = before;
  const all = await putBlocks(before, 2);
  await before.component.start();
  await before.clock.advance(MINUTE_MS);
  await before.component.stop();
  await writeBucketIndex(bucket, "t", await before.indexes.get("t"));
  await files.writeFileAtomic(`${DIRECTORY}/t/${ulid(7)}.partial`, new Uint8Array(9));
  const after = newGateway({ files, bucket });
  // Unpacking it takes real time.
  await after.indexes.get("t");
  await after.component.start();
  await after.clock.advance(MINUTE_MS);
  assert.deepEqual(onDisk(after), all);
  assert.deepEqual(await files.list(`${DIRECTORY}/t`), all);
  assert.ok(after.calls.every(({ key }) => !key.endsWith("/index")));
  await after.component.stop();
});

test("a block that is asked for while its header is removed is not forgotten while it is open", async () => {
  const files = new MemoryFileSystem();
  const fixture = newGateway({ files });
  const [block = ""] = await putBlocks(fixture, 1);
  await fixture.component.start();
  await fixture.clock.advance(MINUTE_MS);
  await markDeleted(fixture.bucket, "t", block, 1000);
  const remove = files.remove.bind(files);
  const request = { ...EVERYTHING, matchers: UP, blocks: [block] };
  let answer: ReturnType<typeof fixture.gateway.select> | undefined;
  files.remove = async (path) => {
    if (path.endsWith(block)) {
      answer = fixture.component.gateway.select("t", request);
      await new Promise<void>((resolve) => fixture.clock.after(1000, resolve));
    }
    await remove(path);
  };
  await fixture.clock.advance(2 * syncPeriodMs + MINUTE_MS);
  assert.deepEqual((await answer)?.blocks, [block]);
  assert.deepEqual(await files.list(`${DIRECTORY}/t`), [block]);
  const known = () => fixture.component.status.blocks.map(({ isInMemory }) => isInMemory);
  assert.deepEqual(known(), [true]);
  files.remove = remove;
  await fixture.clock.advance(headerIdleTimeoutMs + 2 * syncPeriodMs);
  assert.deepEqual(known(), []);
});

test("headers that nobody uses leave memory and stay on disk", async () => {
  const fixture = newGateway();
  const { clock, component } = fixture;
  const [block = ""] = await putBlocks(fixture, 1);
  await component.start();
  await component.gateway.select("t", { ...EVERYTHING, matchers: UP, blocks: [block] });
  assert.equal(component.status.blocks[0]?.isInMemory, true);
  await clock.advance(headerIdleTimeoutMs + MINUTE_MS);
  assert.equal(component.status.blocks[0]?.isInMemory, false);
  assert.deepEqual(onDisk(fixture), [block]);
  await component.stop();
});

test("headers are in the account, and beyond their share those unused for longest leave", async () => {
  const memory = new ProcessMemory(16_000);
  memory.hold("heads").set(memory.capacityBytes);
  const fixture = newGateway({ memory });
  const { clock, component } = fixture;
  const blocks = await putBlocks(fixture, 5);
  for (const block of blocks) {
    const request = { ...EVERYTHING, matchers: UP, blocks: [block] };
    assert.equal((await component.gateway.select("t", request)).answer.seriesCount, 1);
    assert.ok(memory.bytesOf("block-indexes") <= 1000);
    await clock.advance(1);
  }
  const loaded = component.status.blocks.filter(({ isInMemory }) => isInMemory);
  assert.deepEqual(
    loaded.map((block) => block.ulid),
    blocks.slice(-2),
  );
  await component.stop();
  assert.equal(memory.bytesOf("block-indexes"), 0);
});

test("tombstones are in the account while their block is open", async () => {
  const memory = new ProcessMemory(2 ** 30);
  const fixture = newGateway({ memory });
  const { bucket, component } = fixture;
  const blocks = await putBlocks(fixture, 1);
  const deleted = Array.from({ length: 1000 }, (_, i) => ({
    minTimeMs: -9 * i,
    maxTimeMs: -9 * i,
  }));
  await bucket.put(`t/${blocks[0]}/tombstones`, formatTombstones([[1, deleted]]));
  await component.gateway.select("t", { ...EVERYTHING, matchers: UP, blocks });
  assert.ok(memory.bytesOf("block-indexes") > 24_000, String(memory.bytesOf("block-indexes")));
  await component.stop();
  assert.equal(memory.bytesOf("block-indexes"), 0);
});

test("when the ring changes, each block has its headers on three gateways again [slow]", async () => {
  const members = grow({ count: 5 });
  const ring = new Ring({
    replicationFactor: 3,
    zoneAware: false,
    heartbeatTimeoutMs: 1,
    shardsMax: 9,
  });
  const listeners = new Set<() => void>();
  const ringOf: OwnersRing = {
    shard: (request) => ring.shard(request),
    get version() {
      return ring.version;
    },
    onChange: (listener) => {
      listeners.add(listener);
      return { cancel: () => void listeners.delete(listener) };
    },
  };
  const change = (count: number): void => {
    ring.update(new Map(members.slice(0, count).map((one) => [one.id, one])), NOW_MS);
    for (const listener of listeners) listener();
  };
  change(5);
  const owners = new BlockOwners(ringOf, {
    forTenant: () => defaultConfig().limits,
    version: 1,
  });
  const { bucket } = newGateway();
  const gateways = members.map(({ id: instanceId }) =>
    newGateway({ bucket, ring: { owners, instanceId } }),
  );
  const all = await putBlocks(gateways[0] as GatewayFixture, 20);
  const copies = (): number[] => {
    const held = gateways.flatMap((gateway) => onDisk(gateway));
    return all.map((block) => held.filter((one) => one === block).length);
  };
  for (const { component } of gateways) await component.start();
  for (const { clock } of gateways) await clock.advance(MINUTE_MS);
  assert.deepEqual(
    copies(),
    all.map(() => 3),
  );
  change(4);
  const gone = gateways.pop();
  await gone?.component.stop();
  // Long before the next look at the bucket would be due.
  for (const { clock } of gateways) await clock.advance(syncPeriodMs / 5);
  assert.deepEqual(
    copies(),
    all.map(() => 3),
  );
  for (const { component } of gateways) await component.stop();
});

test("a query during the background fetch of a header shares that fetch", async (t) => {
  const fixture = newGateway();
  const { clock, component, files, logger } = fixture;
  const blocks = await putBlocks(fixture, 1);
  const rename = files.rename.bind(files);
  const written = Promise.withResolvers<void>();
  const { mock } = t.mock.method(files, "rename", async (from: string, to: string) => {
    await written.promise;
    await rename(from, to);
  });
  await component.start();
  await clock.advance(MINUTE_MS);
  assert.equal(mock.callCount(), 1);
  const answer = component.gateway.select("t", { ...EVERYTHING, matchers: UP, blocks });
  await clock.advance(1000);
  written.resolve();
  assert.deepEqual((await answer).blocks, blocks);
  assert.equal(mock.callCount(), 1);
  assert.doesNotMatch(JSON.stringify(logger.lines), /failed/);
  await component.stop();
});
