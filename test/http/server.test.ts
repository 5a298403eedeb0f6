import assert from "node:assert/strict";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import { BugError } from "../../src/base/assert.ts";
import { OpError } from "../../src/base/errors.ts";
import type { HttpOptions } from "../../src/http/options.ts";
import { requestParameters } from "../../src/http/parameters.ts";
import { type HttpFixture, newHttpFixture } from "./http-fixture.ts";

function fixtureWithRoutes(options: Partial<HttpOptions> = {}): HttpFixture {
  const fixture = newHttpFixture(options);
  fixture.server.routes((app) => {
    app.get("/hello", () => "hello");
    app.get("/big", () => "x".repeat(100_000));
    app.post(
      "/api/v1/push",
      {
        onRequest: app.requireTenant,
        bodyLimit: 1000,
        config: { access: "write", bodyLimitFlag: "-distributor.max-recv-msg-size" },
      },
      (request) => ({ tenant: request.tenant, size: (request.body as Buffer).length }),
    );
    app.route({
      method: ["GET", "POST"],
      url: "/prometheus/api/v1/query",
      config: { access: "read" },
      onRequest: app.requireTenant,
      handler: (request) => [...requestParameters(request)],
    });
    app.get("/prometheus/api/v1/label/:name/values", () => "[]");
    app.get("/prometheus/api/v1/fails", () => {
      throw new OpError("max-series-per-query", "too many series");
    });
    app.get("/limited", () => {
      throw new OpError("too-many-requests", "slow down", {
        httpStatus: 529,
        retryAfterSeconds: 1.2,
      });
    });
    app.get("/bug", () => {
      throw new BugError("BUG: secret detail");
    });
    app.get("/boom", async () => {
      throw new TypeError("secret detail");
    });
  });
  return fixture;
}

const NO_TENANT =
  "no org id: name the tenant in the header X-Scope-OrgID, or start the server with -auth.multitenancy-enabled=false";
const TENANT = { "x-scope-orgid": "team-a" };

test("a body arrives as bytes whatever its type", async () => {
  const { server } = fixtureWithRoutes();
  for (const type of ["application/x-protobuf", "application/json", "a/b", "text/plain", ""]) {
    const answer = await server.app.inject({
      method: "POST",
      url: "/api/v1/push",
      headers: { ...TENANT, "content-type": type, "content-encoding": "snappy" },
      payload: "0123456789",
    });
    assert.deepEqual(answer.json(), { tenant: "team-a", size: 10 }, type);
  }
});

test("a Content-Type that is none is refused", async () => {
  const { server } = fixtureWithRoutes();
  const answer = await server.app.inject({
    method: "POST",
    url: "/api/v1/push",
    headers: { ...TENANT, "content-type": "nonsense" },
    payload: "x",
  });
  assert.equal(answer.statusCode, 415);
});

test("a request without a tenant is refused", async () => {
  const { server } = fixtureWithRoutes();
  const answer = await server.app.inject({ method: "POST", url: "/api/v1/push", payload: "x" });
  assert.equal(answer.statusCode, 401);
  assert.equal(answer.body, `${NO_TENANT}\n`);
});

test("without multitenancy everybody is the default tenant", async () => {
  const { server } = fixtureWithRoutes({ multitenancyEnabled: false });
  const answer = await server.app.inject({
    method: "POST",
    url: "/api/v1/push",
    headers: { ...TENANT, "content-type": "application/x-protobuf" },
    payload: "x",
  });
  assert.equal(answer.json().tenant, "anonymous");
});

test("the Prometheus API answers errors as JSON, other paths as text", async () => {
  const { server } = fixtureWithRoutes();
  const prometheus = await server.app.inject("/prometheus/api/v1/fails");
  assert.equal(prometheus.statusCode, 422);
  assert.deepEqual(prometheus.json(), {
    status: "error",
    errorType: "execution",
    error: "too many series",
  });
  const noTenant = await server.app.inject("/prometheus/api/v1/query");
  assert.equal(noTenant.statusCode, 401);
  assert.equal(noTenant.json().error, NO_TENANT);
  const text = await server.app.inject("/limited");
  assert.equal(text.statusCode, 529);
  assert.equal(text.headers["retry-after"], "2");
  assert.equal(text.headers["content-type"], "text/plain; charset=utf-8");
  assert.equal(text.body, "slow down\n");
});

test("what is not meant for the client stays in the log, once", async () => {
  const { server, logger } = fixtureWithRoutes();
  for (const url of ["/bug", "/boom"]) {
    const answer = await server.app.inject(url);
    assert.equal(answer.statusCode, 500);
    assert.ok(!answer.body.includes("secret"), answer.body);
    assert.ok(!answer.body.includes("at "), answer.body);
  }
  const errors = logger.lines.filter((line) => line.level === "error");
  assert.deepEqual(
    errors.map((line) => line.fields.path),
    ["/bug", "/boom"],
  );
  assert.match(String((errors[1]?.fields.err as Error | undefined)?.stack), /secret detail/);
});

test("the stack behind an operational error is in the log", async () => {
  const { server, logger } = newHttpFixture();
  server.routes((app) => {
    app.get("/wrapped", () => {
      throw new OpError("push-failed", "not stored", {}, { cause: new TypeError("inner") });
    });
    app.get("/explained", () => {
      const cause = new OpError("wal-blocked", "disk full");
      throw new OpError("push-failed", "not stored", {}, { cause });
    });
  });
  await server.app.inject("/wrapped");
  await server.app.inject("/explained");
  const [wrapped, explained] = logger.lines;
  assert.equal(wrapped?.fields.code, "push-failed");
  assert.ok(wrapped?.fields.err instanceof TypeError);
  assert.equal(explained?.fields.err, undefined);
});

test("the level of the request line follows the outcome", async () => {
  const { server, logger } = fixtureWithRoutes();
  const check = async (url: string, level: string): Promise<void> => {
    logger.lines.length = 0;
    await server.app.inject(url);
    assert.deepEqual(
      logger.lines.map((line) => line.level),
      [level],
      url,
    );
  };
  await check("/hello", "debug");
  await check("/nowhere", "warn");
  await check("/limited", "debug");
  await check("/boom", "error");
});

test("a wrong method and a wrong path say what would be right", async () => {
  const { server } = fixtureWithRoutes();
  const wrongMethod = await server.app.inject("/api/v1/push");
  assert.equal(wrongMethod.statusCode, 405);
  assert.equal(wrongMethod.headers.allow, "POST");
  const ofPattern = await server.app.inject({
    method: "DELETE",
    url: "/prometheus/api/v1/label/job/values?x=1",
  });
  assert.equal(ofPattern.statusCode, 405);
  assert.equal(ofPattern.headers.allow, "GET, HEAD");
  assert.equal(ofPattern.json().status, "error");
  const wrongPath = await server.app.inject({ method: "POST", url: "/api/v1/pusch" });
  assert.equal(wrongPath.statusCode, 404);
  assert.match(wrongPath.body, /did you mean \/api\/v1\/push\?/);
  for (const path of ["/api/v1/query", "/api/v1/label/job/values"]) {
    const { body } = await server.app.inject({ url: path });
    assert.ok(body.includes(`did you mean /prometheus${path}?`), body);
  }
});

test("the URL and the hints of a 404 have the path prefix", async () => {
  const { server } = fixtureWithRoutes({ pathPrefix: "/muninn" });
  const { port } = await server.listen();
  const { url } = server;
  const paths = ["/muninn/api/v1/query", "/api/v1/query", "/prometheus/api/v1/query"];
  const answers = await Promise.all(paths.map((path) => server.app.inject({ url: path })));
  await server.shutdown();
  assert.deepEqual(
    [url, ...answers.map(({ body }) => /did you mean (.*)\?/.exec(body)?.[1])],
    [`http://127.0.0.1:${port}/muninn`, ...paths.map(() => "/muninn/prometheus/api/v1/query")],
  );
});

test("parameters of a form come before those of the URL", async () => {
  const { server } = fixtureWithRoutes();
  const answer = await server.app.inject({
    method: "POST",
    url: "/prometheus/api/v1/query?query=b&time=2",
    headers: { ...TENANT, "content-type": "application/x-www-form-urlencoded; charset=utf-8" },
    payload: "query=a%2Bb",
  });
  assert.deepEqual(answer.json(), [
    ["query", "a+b"],
    ["query", "b"],
    ["time", "2"],
  ]);
});

test("answers of some size are compressed for clients that want it", async () => {
  const { server } = fixtureWithRoutes();
  const compressed = await server.app.inject({
    url: "/big",
    headers: { "accept-encoding": "gzip" },
  });
  assert.equal(compressed.headers["content-encoding"], "gzip");
  assert.equal(gunzipSync(compressed.rawPayload).length, 100_000);
  const small = await server.app.inject({ url: "/hello", headers: { "accept-encoding": "gzip" } });
  assert.equal(small.headers["content-encoding"], undefined);
  const plain = await server.app.inject("/big");
  assert.equal(plain.headers["content-encoding"], undefined);
});

test("a path prefix moves all routes and leaves the route label", async () => {
  const { server, registry } = fixtureWithRoutes({ pathPrefix: "/muninn" });
  assert.equal((await server.app.inject("/muninn/hello")).statusCode, 200);
  assert.equal((await server.app.inject("/hello")).statusCode, 404);
  assert.equal((await server.app.inject("/muninn/prometheus/api/v1/fails")).json().status, "error");
  assert.match(await registry.metrics(), /route="hello",status_code="200"/);
});

test("requests are counted by Mimir's route names", async () => {
  const { server, registry, clock } = fixtureWithRoutes();
  await server.app.inject({
    method: "POST",
    url: "/api/v1/push",
    headers: { ...TENANT, "content-type": "x/y" },
    payload: "0123456789",
  });
  await server.app.inject("/prometheus/api/v1/label/job/values");
  await server.app.inject({
    url: "/prometheus/api/v1/query?query=1",
    headers: TENANT,
  });
  await server.app.inject("/nowhere");
  assert.equal(clock.timersWaiting, 0);
  const text = await registry.metrics();
  for (const line of [
    `cortex_request_duration_seconds_bucket{le="0.005",method="POST",route="api_v1_push",status_code="200",ws="false"} 1`,
    `cortex_request_duration_seconds_count{method="GET",route="prometheus_api_v1_label_name_values",status_code="200",ws="false"} 1`,
    `cortex_request_duration_seconds_count{method="GET",route="prometheus_api_v1_query",status_code="200",ws="false"} 1`,
    `cortex_request_duration_seconds_count{method="GET",route="other",status_code="404",ws="false"} 1`,
    `cortex_request_message_bytes_sum{method="POST",route="api_v1_push"} 10`,
    `cortex_inflight_requests{method="POST",route="api_v1_push"} 0`,
    `cortex_tcp_connections{protocol="http"} 0`,
  ]) {
    assert.ok(text.includes(`${line}\n`), `${line}\n${text}`);
  }
});

test("the request line and headers may take 1 MiB", async (t) => {
  const { server } = fixtureWithRoutes();
  const { port } = await server.listen();
  t.after(() => server.shutdown());
  const statusOf = async (urlBytes: number, headerBytes: number): Promise<number> => {
    const url = `http://127.0.0.1:${port}/hello?${"a".repeat(urlBytes)}`;
    const answer = await fetch(url, { headers: { cookie: "c".repeat(headerBytes) } });
    await answer.text();
    return answer.status;
  };
  assert.equal(await statusOf(2 ** 20, 1), 200);
  assert.equal(await statusOf(1, 2 ** 20), 200);
  assert.equal(await statusOf(2 ** 19, 2 ** 19 + 4096), 431);
});

test("a client of another store is told the right path", async () => {
  const { server } = fixtureWithRoutes({ pathPrefix: "/m" });
  const write = "send remote write to /m/api/v1/push";
  const otlp = "send OTLP to /m/otlp/v1/metrics of a distributor (this process is none)";
  const inHeader = ", and name the tenant in the header X-Scope-OrgID, not in the path";
  for (const [url, advice] of [
    ["/api/v1/push", write],
    ["/m/api/v1/push/", write],
    ["/m/prometheus/api/v1/push", write],
    ["/m/api/prom/api/v1/write", write],
    ["/m/insert/7/prometheus/api/v1/write", write + inHeader],
    ["/m/insert/7:1/prometheus", write + inHeader],
    ["/m/insert/7/opentelemetry/v1/metrics", otlp + inHeader],
    ["/m/v1/metrics", otlp],
    ["/m/otlp", otlp],
    ["/m/api/v1/otlp", otlp],
    ["/m/prometheus/api/v1/otlp/v1/metrics", otlp],
    ["/m/otlp/v1/metrics/v1/metrics", otlp],
    ["/m/opentelemetry/api/v1/push", otlp],
    ["/m/otlp/v1/traces", "only metrics are stored, not traces or logs"],
    [
      "/m/api/v1/push/influx/write",
      `this protocol is not supported: ${write}, or ${otlp.slice(5)}`,
    ],
    [
      "/m/api/v1/import/prometheus",
      `this protocol is not supported: ${write}, or ${otlp.slice(5)}`,
    ],
    ["/m/select/0/prometheus/api/v1/query", "did you mean /m/prometheus/api/v1/query?"],
  ] as const) {
    const answer = await server.app.inject({ method: "POST", url, payload: "x" });
    const text = url.startsWith("/m/prometheus/") ? answer.json().error : answer.body.trimEnd();
    assert.deepEqual([answer.statusCode, text], [404, `no such path: ${url}; ${advice}`]);
  }
});

test("the fields of a multipart form are parameters, and a malformed one is refused", async () => {
  const { server } = fixtureWithRoutes();
  const post = (
    payload: string,
    boundary = "; boundary=Bb",
    url = "/prometheus/api/v1/query?a=1",
  ) => {
    const headers = { ...TENANT, "content-type": `multipart/form-data${boundary}` };
    return server.app.inject({ method: "POST", url, headers, payload });
  };
  const part = (disposition: string, value: string): string =>
    `--Bb\r\nContent-Disposition: form-data; ${disposition}\r\n\r\n${value}\r\n`;
  const fields =
    part('name="match[]"', "a+b €") + part("name=bare", "") + part('name="match[]"', "%20");
  const form = `${fields}${part('name="f"; filename="f.txt"', "file")}--Bb--\r\n`;
  const wanted = [
    ["a", "1"],
    ["match[]", "a+b €"],
    ["bare", ""],
    ["match[]", "%20"],
  ];
  assert.deepEqual((await post(form)).json(), wanted);
  assert.deepEqual((await post(form, '; charset=utf-8; boundary="Bb"')).json(), wanted);
  assert.deepEqual((await post("")).json(), [["a", "1"]]);
  for (const [answer, reason] of [
    [await post(fields), /./],
    [await post(form, ""), /no boundary/],
    [await post(`${part('name="a"', "1").repeat(1001)}--Bb--`), /more than 1000 parts/],
  ] as const) {
    assert.equal(answer.statusCode, 400);
    assert.match(answer.json().error, /^cannot read the multipart\/form-data body: /);
    assert.match(answer.json().error, reason);
  }
});
