import assert from "node:assert/strict";
import { test } from "node:test";
import { Prometheus } from "../../src/sidecar/prometheus.ts";
import type { HttpRequest } from "../../src/sys/http-client.ts";

test("long selectors go to Prometheus in a form; where it takes none, too long is not retryable", async () => {
  const forms: (string | null)[] = [];
  const request = async ({ url, encodedForm }: HttpRequest) => {
    if (url.length > 2 ** 20) return { status: 431, body: "" };
    forms.push(new URLSearchParams(encodedForm).get("match[]"));
    return { status: 200, body: '{"data":[]}' };
  };
  const client = { request, exchange: () => assert.fail("no remote read") };
  const prometheus = new Prometheus({ url: "http://prometheus", timeoutMs: 1 }, client);
  const value = "pod?|".repeat(120_000);
  const matcherSets = [[{ type: "=~", name: "pod", value } as const]];
  const asked = { matcherSets, minTimeMs: 0, maxTimeMs: 1, limit: 0, seriesMax: 0 };
  await prometheus.labelNames(asked);
  await prometheus.series(asked);
  assert.deepEqual(forms, [`{pod=~"${value}"}`, `{pod=~"${value}"}`]);
  await assert.rejects(prometheus.labelValues("pod", asked), { code: "bad-request" });
});
