import assert from "node:assert/strict";
import { test } from "node:test";
import { encodePushFrame } from "../../src/wire/push-frame.ts";
import { seriesBatch } from "../testkit/series-batch.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const UP = [
  { labels: { __name__: "up" }, samples: [[1_700_000_000_000, 1]] as [number, number][] },
];
const NO_CAPACITY = { code: "ingester-max-tenants", message: /address space.*add ingesters/ };

for (const maxTenants of [0, 1_000_000]) {
  test(`max_tenants ${maxTenants}: tenants are refused before Wasm instances run out`, async () => {
    const instanceLimits = () => ({ maxTenants });
    const fixture = await IngesterFixture.start({ instanceLimits, deps: { wasmInstancesMax: 48 } });
    const names = ["a", "b", "c", "d", "e", "f"];
    const pushes = await Promise.allSettled(names.map((name) => fixture.push(name, UP)));
    assert.equal(pushes.filter(({ status }) => status === "fulfilled").length, 4);
    await assert.rejects(fixture.push("g", UP), NO_CAPACITY);
    const before = await fixture.read("d");
    await fixture.flush();
    await fixture.ingester.stop();

    const smaller = await IngesterFixture.start({
      files: fixture.files,
      deps: { wasmInstancesMax: 44 },
    });
    assert.equal(smaller.ingester.gauges.tenants, 4);
    assert.deepEqual(await smaller.read("d"), before);
    await smaller.ingester.stop();
  });
}

test("a head that cannot be allocated is refused clearly, and not tried for every push", async (t) => {
  const fixture = await IngesterFixture.start();
  await fixture.push("a", UP);
  function failingInstance(): never {
    throw new RangeError("Out of memory: Cannot allocate Wasm memory for new instance");
  }
  const { mock } = t.mock.method(WebAssembly, "Instance", failingInstance as never);
  await Promise.all(["b", "c"].map((name) => assert.rejects(fixture.push(name, UP), NO_CAPACITY)));
  await assert.rejects(fixture.push("d", UP), NO_CAPACITY);
  assert.equal(mock.callCount(), 1);
  assert.deepEqual(await fixture.files.list("/data/tsdb"), ["a", "~manifest", "~wal-id"]);
  mock.restore();
  await fixture.clock.advance(10 * 60_000);
  assert.deepEqual((await fixture.push("b", UP)).rejected, []);
  await fixture.ingester.stop();
});

test("reads, and pushes that store nothing, take no tenant slot", async () => {
  const fixture = await IngesterFixture.start({ instanceLimits: () => ({ maxTenants: 1 }) });
  await fixture.read("reader");
  await fixture.push("empty", []);
  const damaged = encodePushFrame(seriesBatch(UP, true)).fill(0, -4);
  await assert.rejects(fixture.ingester.pushFrame("bad", damaged), {
    code: "push-frame-malformed",
  });
  assert.deepEqual((await fixture.push("a", UP)).rejected, []);
  assert.deepEqual(await fixture.files.list("/data/tsdb"), ["a", "~manifest", "~wal-id"]);
  await fixture.ingester.stop();
});

test("empty folders that failed pushes left behind take no head at the next start", async (t) => {
  const fixture = await IngesterFixture.start();
  await fixture.push("a", UP);
  const before = await fixture.read("a");
  await fixture.ingester.stop();
  const { files } = fixture;
  for (let i = 0; i < 20; i++) await files.makeDirectory(`/data/tsdb/failed${i}/chunks_head`);
  const { mock } = t.mock.method(WebAssembly, "Instance");
  const again = await IngesterFixture.start({ files, deps: { wasmInstancesMax: 48 } });
  assert.equal(mock.callCount(), 1);
  assert.deepEqual(await again.read("a"), before);
  assert.deepEqual(await files.list("/data/tsdb"), ["a", "~manifest", "~wal-id"]);
  await again.ingester.stop();
});
