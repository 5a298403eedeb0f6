/** A deleted tenant is hidden but whole until its delay is over, and then gone. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { SILENT } from "../testkit/loggers.ts";
import { writeTenantDeletion } from "../testkit/marks.ts";
import { blocksOf, HOUR_MS, keysOf, MINUTE_MS, type Process, TENANT } from "./bucket-fixture.ts";
import { type Installation, newInstallation, SHAPES } from "./deletion-fixture.ts";

const API = "/prometheus/api/v1";
const WHOLE = { samples: 3, warning: "", exemplars: 3, labels: true, rules: true, running: true };
const NOTHING = { ...WHOLE, samples: 0, exemplars: 0, labels: false, rules: false, running: false };

/** A sample in the bucket, one in a block that is not uploaded, and one in the head. */
async function fill({ first, push, flush, bucket, clock }: Installation): Promise<void> {
  await push("up");
  await flush();
  await push("up");
  bucket.before = ({ key }) => {
    if (/^t\/\w{26}\/chunks/.test(key)) throw new Error("no upload");
  };
  await assert.rejects(flush(), /no upload/);
  bucket.before = () => undefined;
  await push("up");
  assert.equal((await first().putRules()).status, 202);
  await clock.advance(2000);
}

async function found(process: Process) {
  const body = async (path: string) => (await process.call(`${API}/${path}`)).body;
  const { count, warning } = await process.read();
  return {
    samples: count,
    warning,
    exemplars: (await body("query_exemplars?query=up")).split('"timestamp"').length - 1,
    labels: (await body("labels")).includes("__name__"),
    rules: await process.hasRules(),
    running: (await body("rules")).includes("vector(0)"),
  };
}

async function expectEverywhere({ all }: Installation, expected: object): Promise<void> {
  for (const one of all) assert.deepEqual(await found(one), expected);
}

/** What only the ingesters' memory has. */
async function recent({ first }: Installation): Promise<boolean[]> {
  const paths = { metadata: /"up"/, "status/tsdb": /"up"/, user_stats: /"numSeries":[1-9]/ };
  const shown: boolean[] = [];
  for (const [path, text] of Object.entries(paths))
    shown.push(text.test((await first().call(`${API}/${path}`)).body));
  return shown;
}

for (const [shape, ids] of Object.entries(SHAPES)) {
  test(`${shape} hides a deleted tenant, and a restore brings everything back, also after a restart [slow]`, async () => {
    const site = await newInstallation(ids);
    await fill(site);
    await expectEverywhere(site, WHOLE);
    for (const restarts of [false, true]) {
      await site.first().deleteTenant();
      await site.clock.advance(10_000);
      if (restarts) await site.restart();
      await expectEverywhere(site, NOTHING);
      assert.deepEqual(await recent(site), [false, false, false]);
      assert.equal(await site.push("up"), 409);
      assert.doesNotMatch((await site.first().call("/ruler/rule_groups", {}, "")).body, /vector/);
      const { code, text } = await site.restore();
      assert.equal(code, 0, text);
      assert.deepEqual(await site.first().read(), { count: 3, warning: "" });
      await site.clock.advance(10_000);
      await expectEverywhere(site, WHOLE);
      assert.deepEqual(await recent(site), [true, true, true]);
    }
    await site.restart();
    await expectEverywhere(site, WHOLE);
    assert.equal(await site.push("up"), 200);
    await site.stop();
  });

  test(`${shape} keeps a tenant without blocks for the whole delay, and erases it then [slow]`, async () => {
    // Simulating the default cleanup interval takes three members a minute.
    const compactor = {
      ...defaultConfig().compactor,
      deletionDelayMs: MINUTE_MS,
      cleanupIntervalMs: 10_000,
    };
    const isAlone = ids.length === 1;
    const site = await newInstallation(ids, isAlone ? {} : { config: { compactor } });
    const wait = async (hours: number): Promise<void> => {
      await site.restart(isAlone ? hours * HOUR_MS : 0);
      await site.clock.advance(isAlone ? 20 * MINUTE_MS : hours < 12 ? 20_000 : 80_000);
    };
    const isGone = async () =>
      (await site.first().call("/compactor/delete_tenant_status")).body.includes("true");
    for (let sample = 0; sample < 3; sample++) await site.push("up");
    await site.first().putRules();
    await site.first().deleteTenant();
    await wait(11);
    assert.equal(await isGone(), false);
    assert.equal((await site.restore()).code, 0);
    await site.clock.advance(10_000);
    await expectEverywhere(site, WHOLE);

    await site.first().deleteTenant();
    await wait(12);
    assert.equal(await isGone(), true);
    assert.deepEqual(await blocksOf(site.bucket), []);
    assert.deepEqual(await keysOf(site.bucket, "rules/"), []);
    for (const { app, localBlocks } of site.all) {
      assert.deepEqual(await localBlocks(), []);
      assert.equal(app.parts.ingester?.ingester.gauges.tenants, 0);
      assert.deepEqual(app.parts.exemplarMetadataStore?.tenantNames(), []);
    }
    assert.equal((await site.restore()).code, 1);
    await expectEverywhere(site, NOTHING);
    await site.stop();
  });
}

test("a restore of a tenant that members have erased says what is gone [slow]", async () => {
  const site = await newInstallation([undefined]);
  await site.push("up");
  await site.flush();
  await site.push("up");
  const { bucket, clock } = site;
  await writeTenantDeletion(bucket, TENANT, { requestedAtMs: clock.nowMs() });
  await new DeletedTenants({ bucket, clock, logger: SILENT }).record(TENANT, clock.nowMs());
  await site.restart();
  const { code, text } = await site.restore();
  assert.equal(code, 1);
  assert.match(text, /rule groups, exemplars, metadata and the samples .* are gone/);
  assert.deepEqual(await site.first().read(), { count: 1, warning: "" });
  await site.stop();
});
