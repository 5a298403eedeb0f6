/** What the pages of members with one role say, with the real parts behind them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { adviceFor } from "../../src/ui/tenants/rejection-advice.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { type AppFixture, during, newApp, push, until } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

async function textOf({ server, clock }: AppFixture, url: string): Promise<string> {
  const { body } = await during(clock, server.app.inject({ url }));
  return body.replaceAll(/<[^>]*>/g, " ").replaceAll(/\s+/g, " ");
}

test("two ingesters and a distributor, of a cluster with three replicas [slow]", async () => {
  const shared = { ...newNetwork(), join: ["10.0.0.1"], multitenancy: true };
  const { clock } = shared;
  const ingester = member("10.0.0.1", ["ingester"], shared);
  const distributor = member("10.0.0.3", ["distributor"], shared);
  const all = [ingester, member("10.0.0.2", ["ingester"], shared), distributor];
  await during(clock, Promise.all(all.map(({ app }) => app.start())));
  const active = () =>
    distributor.app.parts.rings?.ingester
      .status()
      .instances.filter(({ state }) => state === "ACTIVE");
  await until(clock, () => active()?.length === 2);
  const pushPair = async (): Promise<void> => {
    const series = namedSeries("up", { cluster: "eu", __replica__: "one" }, [[clock.nowMs(), 1]]);
    assert.equal((await during(clock, push(distributor.server, "a", 0, [series]))).status, 200);
  };
  await pushPair();
  await clock.advance(9_000);
  await pushPair();
  assert.match(await textOf(distributor, "/distributor/ha_tracker"), /at most [01]s ago/);

  const status = await textOf(ingester, "/status");
  assert.match(status, /Samples received since start 2 /);
  assert.match(status, /needs attention .*the ring is degraded .*Compactor ring: No compactor/);
  assert.match(status, /This cluster has no rulers/);
  assert.match(
    await textOf(distributor, "/distributor/all_user_stats"),
    /Replication factor \D+ 3 /,
  );
  const forget = await textOf(distributor, "/ingester/ring?forget=10.0.0.1");
  assert.match(forget, /It is alive\..* POST \/ingester\/shutdown/);
  const only = await textOf(distributor, "/distributor/ring?forget=10.0.0.3");
  assert.match(only, /leaves by itself.* No other distributor is healthy/);
  for (const [node, url, role] of [
    [distributor, "/compactor/tenants", "compactor"],
    [distributor, "/store-gateway/tenant/a/blocks", "store-gateway"],
    [distributor, "/graph?g0.expr=up", "querier"],
    [distributor, "/cardinality", "querier"],
    [distributor, "/ruler/rules", "ruler"],
    [ingester, "/distributor/ha_tracker", "distributor"],
  ] as const) {
    assert.match(await textOf(node, url), new RegExp(`is no ${role}: .*/${role}/ring`));
    assert.match(await textOf(node, `/${role}/ring`), /For JSON/);
  }
  const members = await textOf(distributor, "/memberlist");
  assert.match(members, /Role Ingester Started Round.* 10.0.0.1-.* 10.0.0.2-.* 10.0.0.3-/);
  await during(clock, Promise.all(all.map(({ app }) => app.stop())));
});

test("the status page of an idle process checks the bucket, at most every 10 s [slow]", async () => {
  const bucket = new MemoryBucket();
  const storage = { ...defaultConfig().storage, backend: "s3" } as const;
  const fixture = newApp({ config: { storage }, machine: { openS3: () => bucket } });
  const { app, clock } = fixture;
  await during(clock, app.start());
  await clock.advance(30_000);
  assert.match(await textOf(fixture, "/status"), /Bucket \(s3\) working .*checked just now/);
  bucket.get = () => Promise.reject(new OpError("object-storage-unavailable", "it is down"));
  assert.match(await textOf(fixture, "/status"), /Bucket \(s3\) working/);
  await clock.advance(10_000);
  assert.match(await textOf(fixture, "/status"), /Ingesters keep .*Bucket \(s3\) failing/);
  await during(clock, app.stop());
});

test("a push that is refused with an error has that error's advice", () => {
  assert.match(adviceFor("starting").text ?? "", /retry automatically/);
});
