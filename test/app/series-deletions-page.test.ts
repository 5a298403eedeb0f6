import assert from "node:assert/strict";
import { test } from "node:test";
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
