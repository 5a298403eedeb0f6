import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { STORE_GATEWAY_CALLS } from "../../src/rpc/calls/store-gateway.ts";
import { routesOf } from "../../src/rpc/http/call.ts";
import { RPC_CLIENT_DEFAULTS } from "../../src/rpc/http/options.ts";
import { storeGatewayPool } from "../../src/rpc/http/store-gateway-pool.ts";
import type { StoreGatewayClient } from "../../src/rpc/store-gateway.ts";
import { ulid } from "../blocks/bucket-fixture.ts";
import { RpcFixture } from "../rpc/http/rpc-fixture.ts";
import { putBlock } from "../testkit/bucket-block.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { labelSetsOf } from "../testkit/memory-queryable.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { EVERYTHING, fixtures, newGateway, UP } from "./gateway-fixture.ts";

const LABELS = { matcherSets: [UP], minTimeMs: 0, maxTimeMs: 7_200_000, limit: 0 };

test("over HTTP a store-gateway answers as it does in the process [slow]", async () => {
  const { gateway, bucket } = newGateway();
  await putBlock(bucket, { tenant: "t", ulid: ulid(1) }, fixtures(200));
  await bucket.put(`t/${ulid(2)}/meta.json`, new Uint8Array(3));
  await using member = await RpcFixture.open(new MemoryIngester());
  member.server.register(routesOf(STORE_GATEWAY_CALLS, gateway));
  const options = { ...RPC_CLIENT_DEFAULTS, clusterLabel: "blue" };
  const pool = storeGatewayPool(options, { clock: member.clock, registry: new Registry() });
  const address = `127.0.0.1:${member.port}`;
  const client = pool.clientFor({ instanceId: "gateway-1", address });
  const blocks = [ulid(1), ulid(2), ulid(3)];

  const isSame = async <Answer>(ask: (of: StoreGatewayClient) => Promise<Answer>) => {
    // Once for the caches: what it costs is a part of the answer.
    await ask(gateway);
    assert.deepEqual(await ask(client), await ask(gateway));
  };
  const select = { ...EVERYTHING, matchers: UP, blocks };
  await isSame(async (one) => {
    const { answer, ...read } = await one.select("t", select);
    return { ...read, series: readSeriesSet(answer) };
  });
  const small = { ...select, matchers: [{ type: "=" as const, name: "pod", value: "pod-7" }] };
  const found = await client.select("t", small);
  assert.deepEqual([found.answer.seriesCount, found.failures.length], [1, 1]);
  const labels = { ...LABELS, blocks };
  await isSame((one) => one.labelNames("t", labels));
  await isSame((one) => one.labelValues("t", "pod", labels));
  await isSame(async (one) => {
    const { answer, ...read } = await one.series("t", { ...labels, seriesMax: 0 });
    return { ...read, series: labelSetsOf(answer) };
  });

  // The external label makes the series of the block equal.
  const twins = fixtures(2).map((one, i) => ({
    ...one,
    labels: { __name__: "up", ...(i > 0 && { pod: "p" }) },
  }));
  await putBlock(bucket, { tenant: "t", ulid: ulid(4) }, twins, { externalLabels: { pod: "p" } });
  const { answer: merged } = await client.select("t", { ...select, blocks: [ulid(4)] });
  assert.equal(merged.seriesCount, 1);
  assert.match(merged.warnings?.join() ?? "", /external labels add \(pod\)/);

  await putBlock(bucket, { tenant: "t", ulid: ulid(4) }, twins, { externalLabels: { pod: "q" } });
  const changed = { ...LABELS, blocks: [ulid(4)], versions: { [ulid(4)]: "other.files" } };
  assert.deepEqual((await client.labelValues("t", "pod", changed)).answer, ["p", "q"]);

  const limits = { ...EVERYTHING.limits, seriesMax: 1 };
  await assert.rejects(client.select("t", { ...select, limits }), { code: "max-series-per-query" });
  await pool.close();
});

test("one that is not reached is avoided for a while", async () => {
  const member = await RpcFixture.open(new MemoryIngester());
  const address = `127.0.0.1:${member.port}`;
  await member[Symbol.asyncDispose]();
  const { clock } = member;
  const pool = storeGatewayPool(RPC_CLIENT_DEFAULTS, { clock, registry: new Registry() });
  const client = pool.clientFor({ instanceId: "gateway-1", address });
  const request = { ...EVERYTHING, matchers: UP, blocks: [] };
  assert.equal(pool.clients.get("gateway-1")?.health.isAvoided, false);
  await assert.rejects(client.select("t", request), /store-gateway gateway-1 .* cannot be reached/);
  assert.equal(pool.clients.get("gateway-1")?.health.isAvoided, true);
  await clock.advance(10_000);
  assert.equal(pool.clients.get("gateway-1")?.health.isAvoided, false);
  await pool.close();
});
