import assert from "node:assert/strict";
import { test } from "node:test";
import { exploreBundle } from "../../../src/ui/explore/bundle.ts";
import { registerExplore } from "../../../src/ui/explore/explore-routes.ts";
import { type HttpFixture, newHttpFixture } from "../../http/http-fixture.ts";

function explore({
  pathPrefix = "",
  multitenancyEnabled = true,
  isBuilt = true,
} = {}): HttpFixture {
  const fixture = newHttpFixture({ pathPrefix });
  const frame = { pathPrefix, version: "1.2.3" };
  const data = {
    pathPrefix,
    prometheusPrefix: "/prometheus",
    multitenancyEnabled,
    takesPushes: true,
    hasQueries: true,
    tenantPaths: ["/ingester/tenants"],
  };
  fixture.server.routes((app) =>
    registerExplore(app, frame, data, isBuilt ? exploreBundle() : undefined),
  );
  return fixture;
}

test("script and style are kept by browsers for ever, under a name of their content", async () => {
  const { app } = explore({ pathPrefix: "/muninn" }).server;
  const page = await app.inject("/muninn/");
  assert.match(String(page.headers["content-security-policy"]), /default-src 'none'/);
  const links = [
    ...page.body.matchAll(/(?:href|src)="([^"]+explore-[0-9a-f]{12}\.(?:css|js)[^"]*)"/g),
  ];
  assert.equal(links.length, 2);
  for (const [, link = ""] of links) {
    const file = await app.inject({
      url: new URL(link, "http://host/muninn/").pathname,
      headers: { "accept-encoding": "gzip" },
    });
    assert.equal(file.statusCode, 200, link);
    assert.match(String(file.headers["cache-control"]), /immutable/);
    assert.equal(file.headers["content-encoding"], "gzip");
  }
  assert.match(page.body, /data-root="\.\/" data-api="\/prometheus"/);
  assert.match(page.body, /data-tenants="\/ingester\/tenants"/);
});

test("without multitenancy there is no field for a tenant", async () => {
  const hidden = /<label hidden>Tenant/;
  const single = await explore({ multitenancyEnabled: false }).server.app.inject("/");
  assert.match(single.body, hidden);
  assert.doesNotMatch(single.body, /X-Scope-OrgID|data-first-tenant/);
  assert.doesNotMatch((await explore().server.app.inject("/")).body, hidden);
});

test("a program that was not built says how to build it", async () => {
  const { statusCode, body } = await explore({ isBuilt: false }).server.app.inject("/");
  assert.equal(statusCode, 503);
  assert.match(body, /npm run build/);
});
