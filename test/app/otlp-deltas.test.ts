/** OTLP deltas through a whole process, with its real ingester and queries. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import {
  attributes,
  DELTA,
  decodeOtlpAnswer,
  encodeOtlp,
  nanos,
  resourceMetrics,
} from "../../e2e/harness/otlp.ts";
import { must } from "../../src/base/assert.ts";
import { OpError } from "../../src/base/errors.ts";
import { RemoteRead } from "../../src/cli/tool/import/url/remote-read.ts";
import { SourceClient } from "../../src/cli/tool/import/url/source-client.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { labelValue } from "../../src/model/labels.ts";
import type { Limits } from "../../src/model/limits.ts";
import type { HttpRequest } from "../../src/sys/http-client.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { during, newApp } from "./app-fixture.ts";

const STEP_MS = 10_000;
const SHARED_SERIES = { otelDistinctSeriesEnabled: false };
const NAMED = { "service.instance.id": "i" };

async function setUp(changes: Partial<Limits> = {}) {
  const [clock, disk] = [new TestClock(), new MemoryFileSystem()];
  const defaults = defaultConfig();
  const limits = { ...defaults.limits, ...changes };
  const distributor = {
    ...defaults.distributor,
    haTracker: { ...defaults.distributor.haTracker, enable: limits.acceptHaSamples },
  };
  const start = async () => {
    const fixture = newApp({ disk, machine: { clock }, config: { limits, distributor } });
    await during(clock, fixture.app.start());
    return fixture;
  };
  let running = await start();
  const firstMs = Math.floor(clock.nowMs() / 1000) * 1000 - 100 * STEP_MS;
  const query = async (expression: string): Promise<Record<string, unknown>[]> => {
    const response = running.server.app.inject({
      url: "/prometheus/api/v1/query",
      query: { query: expression },
      headers: { "x-scope-orgid": "t" },
    });
    const answer = await during(clock, response);
    assert.equal(answer.statusCode, 200, answer.body);
    return answer.json<{ data: { result: Record<string, unknown>[] } }>().data.result;
  };
  const post = (metrics: object[], resource = {}) =>
    running.server.app.inject({
      method: "POST",
      url: "/otlp/v1/metrics",
      payload: encodeOtlp({ resourceMetrics: [resourceMetrics(resource, metrics)] }),
      headers: { "x-scope-orgid": "t", "content-type": "application/x-protobuf" },
    });
  /** The interval that ends `step` steps after the first. */
  const at = (step: number): object => ({
    startTimeUnixNano: nanos(firstMs + (step - 1) * STEP_MS),
    timeUnixNano: nanos(firstMs + step * STEP_MS),
  });
  return {
    clock,
    post,
    at,
    query,
    app: () => running.app,
    exemplars: async (selector: string): Promise<string> => {
      const url = `/prometheus/api/v1/query_exemplars?query=${selector}`;
      const headers = { "x-scope-orgid": "t" };
      return (await during(clock, running.server.app.inject({ url, headers }))).body;
    },
    /** The status, and the text of what was rejected. */
    send: async (...metrics: object[]): Promise<string> => {
      const { statusCode, body } = await during(clock, post(metrics));
      return `${statusCode} ${body}`.trim();
    },
    sum: (step: number, asDouble: number, fields: object = {}, name = "c"): object => ({
      name,
      sum: {
        aggregationTemporality: DELTA,
        isMonotonic: name !== "level",
        dataPoints: [{ ...at(step), asDouble, ...fields }],
      },
    }),
    total: async (selector: string): Promise<number> => {
      const [series, ...others] = await query(`sum_over_time(${selector}[1h])`);
      assert.deepEqual(others, []);
      return Number((series?.["value"] as unknown[] | undefined)?.[1]);
    },
    /** As "seconds after the first=value". */
    samples: async (selector: string): Promise<string> => {
      const [series, ...others] = await query(`${selector}[1h]`);
      assert.deepEqual(others, []);
      return ((series?.["values"] ?? []) as [number, string][])
        .map(([time, value]) => `${Math.round(time - firstMs / 1000)}=${value}`)
        .join(" ");
    },
    /** Reads as an import does, and returns each series' hidden label. */
    importedParts: async (): Promise<string[]> => {
      const request = async ({ url, bytes, consume }: HttpRequest) => {
        const sent = {
          method: "POST",
          url,
          payload: Buffer.from(bytes!),
          headers: { "x-scope-orgid": "t" },
        } as const;
        const { statusCode, rawPayload, headers } = await during(
          clock,
          running.server.app.inject(sent),
        );
        await consume!(Readable.from([rawPayload]), String(headers["content-type"]));
        return { status: statusCode, body: "" };
      };
      const source = new RemoteRead(new SourceClient("/prometheus/api/v1/read", "t", { request }));
      const matchers = [{ type: "=", name: "__name__", value: "c" } as const];
      const parts: string[] = [];
      await source.read({ minTimeMs: firstMs, maxTimeMs: clock.nowMs(), matchers }, async (all) => {
        for (const { labels } of all) parts.push(labelValue(labels, "__otlp__"));
        return true;
      });
      return parts;
    },
    flush: async () => {
      const url = "/ingester/flush?wait=true";
      const { statusCode } = await during(
        clock,
        running.server.app.inject({ method: "POST", url }),
      );
      assert.equal(statusCode, 204);
    },
    restart: async () => {
      await during(clock, running.app.stop());
      running = await start();
    },
  };
}

test("an import reads deltas with their hidden label and starts, and not as plain samples [slow]", async () => {
  const { send, sum, importedParts } = await setUp();
  for (const step of [1, 2]) assert.equal(await send(sum(step, 5)), "200");
  assert.deepEqual(await importedParts(), ["delta-starts", "deltas"]);
});

test("each delta is one sample, and a retry counts once: at once, concurrently and after later ones", async () => {
  const { send, sum, samples, post, clock } = await setUp();
  for (const step of [1, 1, 2, 1, 4, 3, 3]) assert.equal(await send(sum(step, step)), "200");
  const same = await during(clock, Promise.all([5, 5, 5].map((step) => post([sum(step, 2)]))));
  assert.deepEqual(
    same.map(({ statusCode, body }) => statusCode + body),
    ["200", "200", "200"],
  );
  assert.equal(await samples("c"), "10=1 20=2 30=3 40=4 50=2");
});

test("a sum that is not monotonic is stored with a message, and no point is rejected [slow]", async () => {
  const { sum, samples, post, clock } = await setUp();
  const { statusCode, rawPayload } = await during(clock, post([sum(1, -7, {}, "level")]));
  assert.equal(statusCode, 200);
  const text = JSON.stringify(decodeOtlpAnswer("Response", rawPayload));
  assert.match(text, /^{"partialSuccess":{"errorMessage":.*level.*cumulative temporality/);
  assert.equal(await samples("level"), "10=-7");
});

test("a stream is its labels, in any order, and senders with the same labels add up [slow]", async () => {
  const { send, sum, total, post, clock } = await setUp(SHARED_SERIES);
  await send(sum(1, 1, { attributes: attributes({ a: "1", b: "2" }) }));
  const reordered = sum(2, 1, { attributes: attributes({ b: "2", empty: "", a: "1" }) });
  for (const host of ["x", "y", "x"]) await during(clock, post([reordered], { host }));
  assert.equal(await total("c"), 3);
});

for (const resource of [{}, NAMED]) {
  const name = JSON.stringify(resource);

  test(`streams of ${name} that relabelling merges add up, in one request or in concurrent ones [slow]`, async () => {
    const { sum, at, total, post, clock } = await setUp({ dropLabels: ["pod"] });
    const of = (pod: string, step: number, value: number): object[] => {
      const fields = { attributes: attributes({ pod }) };
      const counts = { count: value, explicitBounds: [1], bucketCounts: [value, 0] };
      const dataPoints = [{ ...at(step), ...fields, ...counts }];
      const histogram = { aggregationTemporality: DELTA, dataPoints };
      return [sum(step, value, fields), { name: "h", histogram }];
    };
    const first = [...of("a", 1, 5), ...of("b", 1, 5), ...of("c", 2, 1)];
    const later = [of("a", 4, 100), of("b", 3, 10), of("a", 4, 100), of("c", 4, 1000)];
    for (const requests of [[first], [first], later]) {
      const answers = await during(clock, Promise.all(requests.map((one) => post(one, resource))));
      for (const { statusCode, body } of answers) assert.equal(statusCode + body, "200");
    }
    for (const series of ["c", 'h_bucket{le="1"}']) assert.equal(await total(series), 1121);
  });

  test(`equal points in one export of ${name} all count, and its retry does not [slow]`, async () => {
    const { post, clock, sum, samples } = await setUp();
    for (let attempt = 0; attempt < 2; attempt++) {
      const answer = await during(clock, post([sum(1, 1), sum(1, 1), sum(1, 1)], resource));
      assert.equal(answer.statusCode + answer.body, "200");
    }
    assert.equal(await samples("c"), "10=1 10=1 10=1");
  });
}

test("a named process's delta counts once in whatever batch it comes [slow]", async () => {
  const { post, clock, sum, samples } = await setUp();
  for (const steps of [[1, 2], [2, 3], [1]]) {
    const batch = steps.map((step) => sum(step, 1));
    await during(clock, post(batch, NAMED));
  }
  assert.equal(await samples("c"), "10=1 20=1 30=1");
});

test("300 replicas with aligned exports all count once, also in closed chunks, after a restart and in a block [slow]", async () => {
  const { post, sum, total, clock, restart, flush } = await setUp();
  const send = async (from: number, to: number): Promise<void> => {
    for (let first = from; first < to; first += 25) {
      const exports = Array.from({ length: 25 }, (_, at) =>
        post([sum(1, 1), sum(1, 1, { attributes: attributes({ n: `${first + at}` }) }, "own")]),
      );
      for (const { statusCode, body } of await during(clock, Promise.all(exports)))
        assert.equal(statusCode + body, "200");
    }
    assert.equal(await total("c"), to);
  };
  await send(0, 200);
  await restart();
  await send(150, 250);
  await flush();
  await send(200, 300);
});

test("points that find no free timestamp are reported [slow]", async () => {
  const { post, sum, total, clock } = await setUp();
  const points = Array.from({ length: 1100 }, () => sum(1, 1));
  const { statusCode, rawPayload } = await during(clock, post(points));
  assert.equal(statusCode, 200);
  const text = JSON.stringify(decodeOtlpAnswer("Response", rawPayload));
  assert.match(text, new RegExp(`"rejectedDataPoints":"${1100 - (await total("c"))}".*duplicate`));
});

test("the second replica of an HA pair adds only the deltas that the first lacks [slow]", async () => {
  const { send, sum, samples } = await setUp({ acceptHaSamples: true });
  const from = (replica: string, step: number): Promise<string> =>
    send(sum(step, 1, { attributes: attributes({ cluster: "x", __replica__: replica }) }));
  for (const step of [97, 99]) {
    assert.equal(await from("a", step), "200");
    assert.equal(await from("b", step - 0.5), "200");
  }
  assert.equal(await samples("c"), "970=1 990=1");
  assert.equal(await from("b", 100), "200");
  assert.equal(await samples("c"), "970=1 990=1 1000=1");
});

test("a request that failed at any step counts once when it comes again [slow]", async (t) => {
  const { send, sum, samples, app } = await setUp();
  const appender = must(app().parts.appender, "it takes pushes");
  const append = appender.append.bind(appender);
  const { mock } = t.mock.method(appender, "append");
  let step = 0;
  for (const call of [0, 1]) {
    for (const isStored of [false, true]) {
      mock.mockImplementationOnce(async (batch, limits) => {
        if (isStored) await append(batch, limits);
        throw new OpError("ingester-timeout", "late");
      }, mock.callCount() + call);
      assert.match(await send(sum(++step, 1)), /^503/);
      assert.equal(await send(sum(step, 1)), "200");
    }
  }
  assert.equal(await samples("c"), "10=1 20=1 30=1 40=1");
});

test("an invalid histogram among deltas loses only itself [slow]", async () => {
  const { send, sum, at, samples } = await setUp({ nativeHistogramsIngestionEnabled: false });
  const dataPoints = [1, 1].map((step) => ({ ...at(step), count: 1, zeroCount: 1 }));
  const exponentialHistogram = { aggregationTemporality: DELTA, dataPoints };
  assert.match(await send({ name: "e", exponentialHistogram }, sum(1, 1), sum(1, 1)), /^200/);
  assert.equal(await samples("c"), "10=1 10=1");
});

test("an exemplar goes with its delta, and no recorded value ends the series [slow]", async () => {
  const { send, sum, at, samples, query, exemplars } = await setUp();
  const { timeUnixNano } = at(99) as { timeUnixNano: string };
  await send(sum(99, 5, { exemplars: [{ timeUnixNano, asDouble: 2, traceId: "ab".repeat(16) }] }));
  assert.match(await exemplars("c"), /"trace_id":"(ab){16}"/);
  assert.equal(await send(sum(100, 0, { flags: 1 })), "200");
  assert.deepEqual(await query("c"), []);
  assert.equal(await samples("c"), "990=5");
});

test("a delta from the future is rejected as one point, and the stream goes on [slow]", async () => {
  const { send, sum, samples, post, clock } = await setUp();
  assert.match(await send(sum(9000, 1)), /^400 .*create-grace-period/s);
  const { rawPayload } = await during(clock, post([sum(1, 1), sum(2, 1), sum(9000, 1)]));
  const text = JSON.stringify(decodeOtlpAnswer("Response", rawPayload));
  assert.match(text, /"rejectedDataPoints":"1"/);
  assert.doesNotMatch(text, /__otlp__/);
  assert.equal(await samples("c"), "10=1 20=1");
});

test("with conversion off, the rejection names the setting [slow]", async () => {
  const { send, sum } = await setUp({ otelConvertDeltasToCumulative: false });
  assert.match(await send(sum(1, 1)), /^400 .*-distributor\.otel-convert-deltas-to-cumulative/s);
});
