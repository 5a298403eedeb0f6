/** A deleted tenant's ID is used again. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { DAY_MS, dayOf } from "../../src/metering/calendar.ts";
import type { UsageDay } from "../../src/metering/report.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { during, push, until } from "./app-fixture.ts";
import { MINUTE_MS, TENANT } from "./bucket-fixture.ts";
import { newInstallation } from "./deletion-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

const API = "/prometheus/api/v1";
const tooNew = (name: string, nowMs: number) => [namedSeries(name, {}, [[nowMs + 1e10, 1]])];

test("the new owner sees nothing of the old one, and the operator sees its usage [slow]", async () => {
  const delays = {
    deletionDelayMs: MINUTE_MS,
    tenantCleanupDelayMs: MINUTE_MS,
    cleanupIntervalMs: 10_000,
  };
  const compactor = { ...defaultConfig().compactor, ...delays };
  const site = await newInstallation([undefined], { config: { compactor } });
  const { clock } = site;
  const body = async (path: string, tenant = TENANT) =>
    (await site.first().call(path, {}, tenant)).body;
  const use = async (name: string): Promise<void> => {
    assert.equal(await site.push(name), 200);
    const http = must(site.first().app.parts.http, "it has HTTP");
    const rejected = push(http, TENANT, 0, tooNew(name, clock.nowMs()));
    assert.equal((await during(clock, rejected)).status, 400);
    await body(`${API}/query?query=${name}`);
  };
  const pagesWith = async (name: string): Promise<string[]> => {
    const pages = [
      "/queries/statistics",
      "/ingester/tenants",
      `${API}/label/__name__/values`,
      `${API}/metadata`,
      `${API}/status/tsdb`,
      `${API}/cardinality/label_values?label_names[]=__name__`,
    ];
    const found = [];
    for (const page of pages) if ((await body(page)).includes(name)) found.push(page);
    return found;
  };
  const usage = async (tenant: string): Promise<{ days: UsageDay[]; warnings?: string[] }> =>
    JSON.parse(await body(`/usage?format=json&tenant=${TENANT}`, tenant));
  const rejectedOn = async (tenant: string): Promise<string[]> =>
    (await usage(tenant)).days.filter((one) => one.rejected_samples > 0).map(({ day }) => day);

  const firstDay = dayOf(clock.nowMs());
  await use("secret");
  await body(`${API}/query?query=secret`, `${TENANT}|other`);
  await body(`${API}/query?query=bystander`, "other");
  assert.equal((await pagesWith("secret")).length, 6);
  await site.flush();
  await site.first().deleteTenant();
  await clock.advance(10_000);
  assert.deepEqual(await rejectedOn(TENANT), [firstDay], "a suspended tenant has its usage");
  const deleted = must(site.first().app.parts.deletedTenants, "it has a bucket");
  while (deleted.deletedAtMs(TENANT) === undefined) await clock.advance(10_000);
  // A dashboard is still open.
  await body(`${API}/query?query=secret`);
  await clock.advance(5 * MINUTE_MS);

  await use("fresh");
  assert.deepEqual(await pagesWith("secret"), []);
  assert.equal((await pagesWith("fresh")).length, 6);
  const both = await body("/queries/statistics", `${TENANT}|other`);
  assert.deepEqual([both.includes("secret"), both.includes("bystander")], [false, true]);
  const { days, warnings } = await usage(TENANT);
  assert.deepEqual(days, []);
  assert.match(String(warnings), /shown only to operators/);
  for (const format of ["html", "csv"])
    assert.doesNotMatch(await body(`/usage?format=${format}`), /too-far-in-future/);

  await site.restart(DAY_MS);
  await use("fresh");
  assert.deepEqual(await rejectedOn(TENANT), [dayOf(clock.nowMs())]);
  assert.deepEqual(await rejectedOn(""), [firstDay, dayOf(clock.nowMs())]);
  await site.stop();
});

test("a distributor without a bucket forgets a deleted tenant's rejections [slow]", async () => {
  const { clock, network } = newNetwork();
  const options = {
    clock,
    network,
    join: ["10.0.0.1", "10.0.0.2"],
    replicationFactor: 1,
    multitenancy: true,
  };
  const ingester = member("10.0.0.1", ["ingester"], options);
  const { app, server } = member("10.0.0.2", ["distributor"], options);
  await during(clock, Promise.all([ingester.app.start(), app.start()]));
  await until(clock, () => app.readiness().isReady);
  for (const tenant of ["gone", "kept"])
    assert.equal(
      (await during(clock, push(server, tenant, 0, tooNew("up", clock.nowMs())))).status,
      400,
    );
  await during(
    clock,
    must(ingester.app.parts.deletedTenants, "it has a bucket").record("gone", clock.nowMs()),
  );
  await clock.advance(20_000);
  const page = await during(
    clock,
    server.app.inject({ url: "/ingester/tenants", headers: { accept: "application/json" } }),
  );
  const { rejections } = page.json<{ rejections: { tenant: string }[] }>();
  assert.deepEqual(
    rejections.map(({ tenant }) => tenant),
    ["kept"],
  );
  await during(clock, Promise.all([ingester.app.stop(), app.stop()]));
});
