import assert from "node:assert/strict";
import { test } from "node:test";
import { Prometheus } from "../../src/sidecar/prometheus.ts";
import type { HttpRequest } from "../../src/sys/http-client.ts";

/** Path and selectors of the last request to a Prometheus with these label names; undefined: it was asked only for those. */
async function sent(present: readonly string[], name: string, type: "=" | "!=") {
  let last: string | undefined;
  const request = async ({ url }: HttpRequest) => {
    const { pathname, searchParams } = new URL(url);
    if (pathname.endsWith("/values")) last = `${pathname} ${searchParams.getAll("match[]").join()}`;
    return { status: 200, body: JSON.stringify({ data: present }) };
  };
  const client = { request, exchange: () => assert.fail("no remote read") };
  const prometheus = new Prometheus({ url: "http://prometheus", timeoutMs: 1 }, client);
  const matcherSets = [[{ type, name: "service.name", value: "x" }]];
  await prometheus.labelValues(name, { matcherSets, minTimeMs: 0, maxTimeMs: 1, limit: 0 });
  return last;
}

test("names beyond the classic ones are quoted or escaped for a Prometheus that has them", async () => {
  assert.equal(
    await sent(["k8s.io/a_b", "service.name"], "k8s.io/a_b", "="),
    '/api/v1/label/U__k_38_s_2e_io_2f_a__b/values {"service.name"="x"}',
  );
  assert.equal(
    await sent(["service.name"], "job", "!="),
    '/api/v1/label/job/values {"service.name"!="x",__name__=~".+"}',
  );
});

test("a Prometheus that lacks them, as version 2 does, never sees them", async () => {
  assert.equal(await sent(["job"], "job", "="), undefined);
  assert.equal(await sent(["job"], "service.name", "!="), undefined);
  assert.equal(await sent(["job"], "job", "!="), '/api/v1/label/job/values {__name__=~".+"}');
});
