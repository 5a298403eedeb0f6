import assert from "node:assert/strict";
import { request as httpRequest } from "node:http";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { gzipSync, zstdCompressSync } from "node:zlib";
import {
  attributes,
  decodeOtlpAnswer,
  encodeOtlp,
  nanos,
  resourceMetrics,
} from "../../../e2e/harness/otlp.ts";
import { OpError } from "../../../src/base/errors.ts";
import { type DistributorOptions } from "../../../src/distributor/options.ts";
import { newHttpFixture } from "../../http/http-fixture.ts";
import { storedLz4 } from "../../testkit/lz4.ts";
import { newFixture, serveOtlp } from "../fixture.ts";

const NOW = 1_700_000_000_000;

interface Answer {
  readonly status: number;
  readonly retryAfter: unknown;
  readonly code?: number;
  readonly message?: string;
  readonly partialSuccess?: { readonly rejectedDataPoints?: string; readonly errorMessage: string };
}

const point = (labels: Record<string, string> = {}): object => ({
  timeUnixNano: nanos(NOW),
  asDouble: 1,
  attributes: attributes(labels),
});
const gauge = (name: string, ...dataPoints: object[]): object => ({ name, gauge: { dataPoints } });
const request = (...metrics: object[]): object => ({
  resourceMetrics: [resourceMetrics({}, metrics)],
});
const GOOD = gauge("good", point());
const UNTYPED = {
  name: "untyped",
  sum: { dataPoints: [point(), point({ a: "b" })] },
};
const TOO_LONG = gauge("long", point({ ["a".repeat(5000)]: "x" }));

for (const type of ["application/x-protobuf", "application/json"]) {
  const isJson = type === "application/json";
  const encode = (body: object): Buffer =>
    isJson ? Buffer.from(JSON.stringify(body)) : encodeOtlp(body);

  const setUp = (t: TestContext, changes: Partial<DistributorOptions> = {}) => {
    const fixture = newFixture(changes, { ha: true });
    const { server } = newHttpFixture();
    const pauses = { count: 0 };
    const pause = (): Promise<void> => {
      pauses.count++;
      return setImmediate();
    };
    server.routes((app) => serveOtlp(app, fixture, pause, changes));
    t.after(() => server.app.close());
    const post = async (
      body: object,
      headers: Record<string, string> = {},
      url = "/otlp/v1/metrics",
    ): Promise<Answer> => {
      const response = await server.app.inject({
        method: "POST",
        url,
        payload: Buffer.isBuffer(body) ? body : encode(body),
        headers: { "x-scope-orgid": "t", "content-type": type, ...headers },
      });
      const status = response.statusCode;
      const isJsonAnswer = isJson && headers["content-type"] !== "text/plain";
      assert.equal(
        String(response.headers["content-type"]).split(";")[0],
        isJsonAnswer ? type : "application/x-protobuf",
      );
      const content = isJsonAnswer
        ? response.json<object>()
        : decodeOtlpAnswer(status === 200 ? "Response" : "Status", response.rawPayload);
      return { status, retryAfter: response.headers["retry-after"], ...content };
    };
    return { ...fixture, post, pauses, stored: () => Object.keys(fixture.ingester.series("t")) };
  };
  const GZIP = { "content-encoding": "gzip" };
  const OK = { status: 200, retryAfter: undefined };

  test(`${type}: success on both paths, with gzip, empty, and from a replica that is not elected`, async (t) => {
    const { post, stored, metric, distributor, pauses } = setUp(t);
    assert.deepEqual(await post(request(GOOD), { "content-type": `${type}; charset=utf-8` }), OK);
    assert.deepEqual(
      await post(gzipSync(encode(request(gauge("b", point())))), GZIP, "/api/v1/otlp/v1/metrics"),
      OK,
    );
    assert.deepEqual(await post({}), OK);
    for (const replica of ["a", "b"]) {
      assert.deepEqual(
        await post(request(gauge("pair", point({ cluster: "c", __replica__: replica })))),
        OK,
      );
    }
    assert.equal(stored().length, 3);
    assert.equal(await metric("cortex_distributor_otlp_requests_total", { user: "t" }), 5);
    assert.equal(distributor.status().inflightRequests, 0);
    assert.equal(pauses.count, 0);
  });

  test(`${type}: partial success counts and names what was lost`, async (t) => {
    const { post, stored, metric } = setUp(t);
    const { status, partialSuccess } = await post(request(UNTYPED, GOOD, TOO_LONG));
    assert.equal(status, 200);
    assert.equal(partialSuccess?.rejectedDataPoints, "3");
    assert.match(
      partialSuccess.errorMessage,
      /^2 data points rejected, first in metric "untyped": its aggregation temporality.*label-name-too-long/,
    );
    assert.equal(stored().length, 1);
    assert.equal(await metric("cortex_discarded_samples_total", { reason: "otlp_parse_error" }), 2);
  });

  test(`${type}: 400 if nothing is stored`, async (t) => {
    const { post } = setUp(t);
    for (const [bad, text] of [
      [UNTYPED, /temporality is not set/],
      [TOO_LONG, /label-name-too-long/],
    ] as const) {
      const answer = await post(request(bad));
      assert.deepEqual([answer.status, answer.code], [400, 3]);
      assert.match(answer.message ?? "", text);
    }
  });

  test(`${type}: unreadable and oversized bodies name the cause and store nothing [slow]`, async (t) => {
    const { post, stored } = setUp(t, {
      maxOtlpRequestSizeBytes: 20_000,
      maxRecvMsgSizeBytes: 30_000,
    });
    const good = encode(request(GOOD));
    const many = gauge("m", ...Array.from({ length: 40 }, () => point()));
    const multiplied = {
      resourceMetrics: [resourceMetrics({ "service.name": "x".repeat(1000) }, [many])],
    };
    const bomb = Buffer.from(
      `04224d18604082ce0000001f610100${"ff".repeat(200)}000000000000`,
      "hex",
    );
    const cases: readonly (readonly [object, Record<string, string>, number, RegExp])[] = [
      [good.subarray(0, -1), {}, 400, /not an OTLP ExportMetricsServiceRequest.* at byte \d+/],
      [good, GZIP, 400, /not valid gzip/],
      [gzipSync(good).subarray(0, -9), GZIP, 400, /not valid gzip/],
      [
        gzipSync(Buffer.alloc(5_000_000)),
        GZIP,
        413,
        /after decompression.*20000.*max-otlp-request-size/,
      ],
      [
        Buffer.concat([gzipSync(Buffer.alloc(5_000_000)), gzipSync("")]),
        GZIP,
        413,
        /after decompression/,
      ],
      [
        zstdCompressSync(Buffer.alloc(5_000_000)),
        { "content-encoding": "zstd" },
        413,
        /after decompression/,
      ],
      [bomb, { "content-encoding": "lz4" }, 413, /after decompression/],
      [good, { "content-encoding": "constructor" }, 415, /gzip, zstd, lz4 or none/],
      [Buffer.alloc(20_001), {}, 413, /20000 bytes.*max-otlp-request-size/],
      [multiplied, {}, 413, /as Prometheus series.*30000.*max-recv-msg-size/],
      [good, { "content-encoding": "snappy" }, 415, /"snappy" is not supported/],
      [good, { "content-type": "text/plain" }, 415, /"text\/plain" is not supported/],
      [good, { "x-scope-orgid": "" }, 401, /./],
    ];
    for (const [body, headers, status, text] of cases) {
      const answer = await post(body, headers);
      assert.equal(answer.status, status, answer.message);
      assert.match(answer.message ?? "", text);
    }
    assert.deepEqual(stored(), []);
  });

  test(`${type}: zstd and lz4`, async (t) => {
    const { post, stored } = setUp(t);
    for (const [name, compress] of [
      ["lz4", storedLz4],
      ["zstd", zstdCompressSync],
    ] as const) {
      const body = compress(encode(request(gauge(name, point()))));
      assert.equal((await post(body, { "content-encoding": name })).status, 200);
    }
    assert.match(stored().join(), /lz4.*zstd/);
  });

  test(`${type}: passing failures get a status that OTLP clients retry`, async (t) => {
    const { post, ingester, setLimits } = setUp(t);
    const outcome = async (): Promise<unknown[]> => {
      const { status, code, retryAfter } = await post(request(GOOD, UNTYPED));
      return [status, code, retryAfter !== undefined];
    };
    ingester.failure = new OpError("ingester-timeout", "slow");
    assert.deepEqual(await outcome(), [503, 14, true]);
    ingester.failure = undefined;
    setLimits({ requestRate: 0.001, requestBurstSize: 1 });
    await outcome();
    assert.deepEqual(await outcome(), [429, 8, true]);
    setLimits({ serviceOverloadStatusCodeOnRateLimitEnabled: true });
    assert.deepEqual(await outcome(), [503, 14, true]);
  });

  test(`${type}: large requests pause, wait for their turn, and arrive whole [slow]`, async (t) => {
    const { post, stored, pauses } = setUp(t);
    const large = (name: string): object =>
      request(
        gauge(
          name,
          ...Array.from({ length: 1100 }, (_, at) => point({ at: `${at}`.padEnd(2000, "x") })),
        ),
      );
    const answers = await Promise.all(
      ["a", "b", "c", "d", "e", "f"].map((name) => post(gzipSync(encode(large(name))), GZIP)),
    );
    assert.deepEqual(answers, Array(6).fill(OK));
    assert.equal(stored().length, 6600);
    assert.ok(pauses.count >= 18);
  });
}

test("a push whose client hangs up stays in flight until its work ends", async (t) => {
  const [started, stored] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const { distributor, dependencies } = newFixture();
  const push = distributor.push.bind(distributor);
  t.mock.method(distributor, "push", async (tenant: string, body: Uint8Array) => {
    started.resolve();
    await stored.promise;
    return await push(tenant, body, { format: "1.0-uncompressed" });
  });
  const { server } = newHttpFixture();
  server.routes((app) => serveOtlp(app, { distributor, dependencies }, setImmediate));
  const closed = new Promise<void>((resolve) => server.onAnswer(() => resolve()));
  const { port } = await server.listen();
  t.after(() => server.shutdown());
  const client = httpRequest({ port, host: "127.0.0.1", method: "POST", path: "/otlp/v1/metrics" });
  client.setHeader("x-scope-orgid", "t").setHeader("content-type", "application/x-protobuf");
  client.on("error", () => undefined).end(encodeOtlp(request(GOOD)));
  await started.promise;
  client.destroy();
  await closed;
  await setImmediate();
  assert.equal(distributor.status().inflightRequests, 1);
  stored.resolve();
  await setImmediate();
  assert.equal(distributor.status().inflightRequests, 0);
});
