/** What is gone from queries is gone from every API and page. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  finalizeDeletions,
  finishDeletions,
  readDeletions,
} from "../../src/blocks/deletions/deletions-store.ts";
import { during } from "./app-fixture.ts";
import { HOUR_MS, type Process, TENANT } from "./bucket-fixture.ts";
import { type Installation, newInstallation, SHAPES } from "./deletion-fixture.ts";

const API = "/prometheus/api/v1";
const ANY = encodeURIComponent('{__name__=~".+"}');
const PRIVATE = /email|ann@|signups/;

function listPaths(nowMs: number): string[] {
  const since = `start=${nowMs / 1000 - 3600}`;
  return [
    ...["labels", "label/email/values", "label/__name__/values"].flatMap((path) =>
      ["", since, `match[]=${ANY}`, `match[]=${ANY}&${since}&limit=3`].map(
        (query) => `${API}/${path}?${query}`,
      ),
    ),
    `${API}/series?match[]=${ANY}`,
    `${API}/series?match[]=${ANY}&${since}`,
    `${API}/query?query=${ANY}[1h]`,
  ];
}

const RECENT_PATHS = [
  `${API}/metadata`,
  `${API}/query_exemplars?query=${ANY}`,
  `${API}/cardinality/active_series?selector=${ANY}`,
  `/prometheus/federate?match[]=${ANY}`,
];

const HEAD_PATHS = [
  `${API}/status/tsdb`,
  `${API}/cardinality/label_names`,
  `${API}/cardinality/label_names?count_method=active`,
  `${API}/cardinality/label_values?label_names[]=__name__`,
  `${API}/cardinality/growth`,
  `${API}/cardinality/usage`,
  `/cardinality?tenant=${TENANT}`,
];

/** The paths whose response has the text. */
async function showing(
  process: Process,
  paths: readonly string[],
  text: RegExp,
): Promise<string[]> {
  const found: string[] = [];
  for (const path of paths) {
    const { status, body } = await process.call(path);
    assert.equal(status, 200, `${path}: ${body}`);
    if (text.test(body)) found.push(path);
  }
  return found;
}

async function deleteSeries({ first, clock }: Installation, selector: string): Promise<void> {
  const path = `${API}/admin/tsdb/delete_series?match[]=${encodeURIComponent(selector)}`;
  assert.equal((await first().call(path, { method: "POST" })).status, 204);
  await clock.advance(16_000);
}

for (const [shape, ids] of Object.entries(SHAPES)) {
  for (const place of ["heads", "blocks"]) {
    test(`${shape} shows no label of deleted series in its ${place}, until they are written or restored [slow]`, async () => {
      const limits = { adminApiEnabled: true, resultsCacheTtlForCardinalityQueryMs: HOUR_MS };
      const site = await newInstallation(ids, { limits });
      await site.push("up", { job: "a" });
      await site.push("signups_count", { job: "a", email: "ann@example.com" });
      if (place === "blocks") await site.flush();
      const paths = [
        ...listPaths(site.clock.nowMs()),
        ...RECENT_PATHS,
        ...(place === "heads" ? HEAD_PATHS : []),
      ];
      const last = site.all.at(-1) ?? assert.fail();
      assert.deepEqual(await showing(last, paths, PRIVATE), paths);
      const withOthers = await showing(last, paths, /\bup\b|\bjob\b/);

      await deleteSeries(site, '{email!=""}');
      assert.deepEqual(await showing(last, paths, PRIVATE), []);
      assert.deepEqual(await showing(last, withOthers, /\bup\b|\bjob\b/), withOthers);

      const [{ id } = assert.fail()] = await readDeletions(site.bucket, TENANT);
      assert.match((await site.restore(`--series-deletion=${id}`)).text, /abandoned/);
      await site.clock.advance(16_000);
      assert.deepEqual(await showing(last, paths, PRIVATE), paths);

      await deleteSeries(site, '{email!=""}');
      await site.push("signups_count", { job: "a", email: "ann@example.com" });
      assert.deepEqual(await showing(last, paths, PRIVATE), paths);
      await site.stop();
    });
  }

  test(`${shape} lists no series of a rule whose input was deleted [slow]`, async () => {
    const site = await newInstallation(ids, { limits: { adminApiEnabled: true } });
    await site.push("signups_count", { email: "ann@example.com" });
    const body = "name: g\ninterval: 30s\nrules: [{record: copy, expr: signups_count}]";
    const stored = await site
      .first()
      .call("/prometheus/config/v1/rules/ns", { method: "POST", body });
    assert.equal(stored.status, 202);
    const copies = [`${API}/series?match[]=copy`];
    while ((await showing(site.first(), copies, PRIVATE)).length === 0) {
      assert.ok(site.clock.monotonicMs() < 300_000, "the rule has not recorded");
      await site.clock.advance(5000);
    }
    await deleteSeries(site, '{email!=""}');
    await site.clock.advance(60_000);
    assert.deepEqual(await showing(site.first(), listPaths(site.clock.nowMs()), PRIVATE), []);
    await site.stop();
  });

  test(`${shape} does not keep an alert firing whose series was deleted [slow]`, async () => {
    const site = await newInstallation(ids, { limits: { adminApiEnabled: true } });
    await site.push("signups_count", { email: "ann@example.com" });
    await site.push("signups_count", { job: "other" });
    const body =
      "name: g\ninterval: 30s\nrules: [{alert: A, expr: signups_count, keep_firing_for: 1h}]";
    await site.first().call("/prometheus/config/v1/rules/ns", { method: "POST", body });
    const paths = [`${API}/alerts`, `${API}/rules`, `${API}/series?match[]=ALERTS`];
    while ((await showing(site.first(), paths, /ann@/)).length < paths.length) {
      assert.ok(site.clock.monotonicMs() < 300_000, "the alert has not fired");
      await site.clock.advance(5000);
    }
    await deleteSeries(site, '{email!=""}');
    await deleteSeries(site, "signups_count");
    await site.clock.advance(30_000);
    assert.deepEqual(await showing(site.first(), paths, /ann@/), []);
    assert.deepEqual(await showing(site.first(), paths, /other/), paths);
    await site.stop();
  });

  test(`${shape} shows no label from a local block that outlasts the deletion [slow]`, async () => {
    const site = await newInstallation(ids, { limits: { adminApiEnabled: true } });
    const { bucket, clock } = site;
    await site.push("up", { job: "a" });
    await site.push("signups_count", { job: "a", email: "ann@example.com" });
    bucket.before = ({ key }) => {
      if (/^t\/\w{26}\/chunks/.test(key)) throw new Error("no upload");
    };
    await assert.rejects(site.flush(), /no upload/);
    await deleteSeries(site, '{email!=""}');
    await site.restart();
    // As a compactor ends it.
    const pending = await readDeletions(bucket, TENANT);
    const all = pending.map(({ id }) => id);
    await finalizeDeletions(bucket, TENANT, all);
    for (const { app } of site.all) {
      const { shipping } = app.parts.ingester!.ingester.localData;
      await during(clock, shipping!.confirmDeletions(TENANT, all, new AbortController().signal));
    }
    await finishDeletions(bucket, TENANT, pending, clock.nowMs());
    await clock.advance(16_000);
    const paths = listPaths(clock.nowMs());
    assert.deepEqual(await showing(site.first(), paths, PRIVATE), []);
    bucket.before = () => undefined;
    await site.flush();
    await site.restart();
    assert.deepEqual(await showing(site.first(), paths, PRIVATE), []);
    assert.equal((await site.first().read()).count, 1);
    await site.stop();
  });
}
