import assert from "node:assert/strict";
import { test } from "node:test";
import { SIDECAR_CALLS, sidecarRoutes } from "../../src/rpc/calls/sidecar.ts";
import { RPC_CLIENT_DEFAULTS } from "../../src/rpc/http/options.ts";
import { poolOf } from "../../src/rpc/http/rpc-pool.ts";
import { RpcFixture } from "../rpc/http/rpc-fixture.ts";
import { MemoryIngester } from "../testkit/memory-ingester.ts";
import { encodeSeries, MemoryQueryable, testSeries } from "../testkit/memory-queryable.ts";

test("the warnings of a sidecar's select reach the querier", async () => {
  const sidecar = new MemoryQueryable({});
  const set = encodeSeries([testSeries({ job: "a" }, 0, 1, [1])]);
  sidecar.select = async () => ({ ...set, warnings: ["merged"] });
  await using member = await RpcFixture.open(new MemoryIngester());
  member.server.register(sidecarRoutes(() => sidecar));
  const options = { ...RPC_CLIENT_DEFAULTS, clusterLabel: "blue" };
  const pool = poolOf(SIDECAR_CALLS, "sidecar", () => options, member);
  const client = pool.clientFor({ instanceId: "s", address: `127.0.0.1:${member.port}` });
  const limits = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
  const found = await client.select("t", { matchers: [], minTimeMs: 0, maxTimeMs: 1, limits });
  await pool.close();
  assert.deepEqual([found.seriesCount, found.warnings], [1, ["merged"]]);
});
