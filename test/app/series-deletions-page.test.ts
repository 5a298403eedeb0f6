import assert from "node:assert/strict";
import { test } from "node:test";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { seriesDeletionsSource } from "../../src/status/series-deletions.ts";
import { seriesDeletionsJson } from "../../src/ui/tenants/series-deletions.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { during } from "./app-fixture.ts";
import { TENANT } from "./bucket-fixture.ts";
import { newInstallation } from "./deletion-fixture.ts";

const ADMIN = "/prometheus/api/v1/admin/tsdb";
const PAGES = [`/ingester/tenants?tenant=${TENANT}`, `/compactor/tenant/${TENANT}/planned_jobs`];

test("a series deletion is on the tenant's pages at once, with a command that undoes it [slow]", async () => {
  const site = await newInstallation([undefined], { limits: { adminApiEnabled: true } });
  const { app } = site.first().app.parts.http ?? assert.fail();
  const get = (url: string, headers = {}) => during(site.clock, app.inject({ url, headers }));
  const post = (url: string) =>
    during(site.clock, app.inject({ method: "POST", url, headers: { "x-scope-orgid": TENANT } }));
  const remove = async (): Promise<string> =>
    String(
      (await post(`${ADMIN}/delete_series?match[]=up{a="<b>"}`)).headers["x-muninn-deletion-id"],
    );
  const expectOnPages = async (pattern: RegExp, isThere = true): Promise<void> => {
    for (const url of PAGES) assert.equal(pattern.test((await get(url)).body), isThere, url);
  };
  await site.push("up", { a: "<b>" });
  await expectOnPages(/Series deletions/, false);

  const id = await remove();
  await expectOnPages(new RegExp(`${id}.*up{a=&quot;&lt;b&gt;.*The first sample to.*Pending`, "s"));
  const { body } = await get("/ingester/tenants", { "x-scope-orgid": TENANT });
  const [, word = ""] =
    new RegExp(`>muninn tool bucket restore ${TENANT} ([^<]+)<`).exec(body) ?? [];
  assert.match((await during(site.clock, site.restore(word))).text, /is abandoned/);
  await expectOnPages(/Series deletions/, false);

  const final = await remove();
  await post(`${ADMIN}/finish_deletion?id=${final}`);
  await expectOnPages(/Final\..*every ingester.*No longer possible/s);
  for (const url of PAGES) {
    const { series_deletions: all } = (await get(url, { accept: "application/json" })).json();
    assert.partialDeepStrictEqual(all, [{ id: final, stage: "final", undo: null }]);
  }
  await site.stop();
});

test("a final deletion names the ingester that is down, and the command quotes a tenant for the shell", async () => {
  const bucket = new MemoryBucket();
  const request = { selectors: ["up"], minTimeMs: 0, maxTimeMs: 1, requestedAtMs: 1 };
  await changeDeletions(bucket, "it's*", () => [
    { ...request, id: "01ARZ3NDEKTSV4RRFFQ69G5FAV" },
    { ...request, id: "01ARZ3NDEKTSV4RRFFQ69G5FAW", isFinal: true },
  ]);
  const instances = [
    { id: "up-1", isAlive: true },
    { id: "down-1", isAlive: false },
  ];
  const source = seriesDeletionsSource(
    { config: defaultConfig(), machine: { clock: new TestClock() } } as never,
    {
      bucket: { bucketFor: () => bucket },
      rings: { ingester: { status: () => ({ instances }) } },
    } as never,
  );
  assert.partialDeepStrictEqual(seriesDeletionsJson("it's*", await source("it's*")), {
    series_deletions: [
      {
        undo: String.raw`muninn tool bucket restore 'it'\''s*' --series-deletion=01ARZ3NDEKTSV4RRFFQ69G5FAV`,
      },
      { obstacles: ["It waits for down-1, which is down"] },
    ],
  });
});
