import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Read } from "../../src/usage/reads.ts";
import { readsOfRule } from "../../src/usage/rule-reads.ts";
import { newHttpFixture } from "../http/http-fixture.ts";
import { queryFixture, serveQueryApi } from "../querier/query-fixture.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";

test("a selector with __ignore_usage__ is no use, on any route, except in a rule [slow]", async () => {
  await using api = queryFixture([new MemoryQueryable({ t: [] })]);
  const reads: Read[] = [];
  const recorder = {
    record: (_tenant: string, some: readonly Read[]) => void reads.push(...some),
    known: () => Promise.reject(new Error("not asked")),
  };
  const http = newHttpFixture();
  const limits = { forTenant: () => defaultConfig().limits, version: 1 };
  const { querier, reader } = api.component;
  serveQueryApi(http, { querier, reader, limits, recorder });
  const ignored = 'a{__ignore_usage__=""}';
  for (const path of [
    `api/v1/query?query=sum(rate(${ignored}[5m])) / sum(b)`,
    `api/v1/query_range?query=${ignored} or b&start=0&end=60&step=60`,
    `api/v1/query_exemplars?query=${ignored} or b`,
    ...["api/v1/series", "api/v1/labels", "api/v1/label/job/values", "federate"].map(
      (route) => `${route}?match[]=${ignored}&match[]=b`,
    ),
  ]) {
    const request = { url: `/prometheus/${path}`, headers: { "x-scope-orgid": "t" } };
    assert.equal((await http.server.app.inject(request)).statusCode, 200, path);
    assert.deepEqual(reads.splice(0), ["b"], path);
  }
  assert.deepEqual(readsOfRule(ignored, undefined), ["a"]);
});
