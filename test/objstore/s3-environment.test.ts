/** Checksums, regions and proxies, against a server and a proxy on loopback that record what they get. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, connect } from "node:net";
import { type TestContext, test } from "node:test";
import type { Environment } from "../../src/objstore/http-options.ts";
import { proxyEnvironment } from "../../src/objstore/proxy.ts";
import { connect as openS3 } from "../../src/objstore/s3/connection.ts";
import { checksumOf, inRegion, regionOf, type S3Options } from "../../src/objstore/s3/options.ts";
import { pemFile } from "../testkit/client-tls.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { S3_DEFAULTS, s3Client } from "./s3-client.ts";

const BODY = Uint8Array.of(1);
/** Two parts. */
const LARGE = new Uint8Array(6 << 20);

async function listen(context: TestContext, server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Takes any write that is signed for its region, and refuses others as MinIO does. */
async function startS3(context: TestContext, { region = "us-east-1", isTls = false } = {}) {
  const requests: IncomingMessage[] = [];
  const answer = (request: IncomingMessage, response: ServerResponse): void => {
    requests.push(request);
    request.resume().on("end", () => {
      if (request.headers.authorization?.includes(`/${region}/s3/`)) {
        const xml = request.method === "POST" ? "<Result><UploadId>1</UploadId></Result>" : "";
        response.setHeader("etag", '"1"').end(xml);
      } else if (request.method === "HEAD") {
        response.writeHead(400, { "x-amz-bucket-region": region }).end();
      } else {
        const code = "<Code>AuthorizationHeaderMalformed</Code><Message>wrong</Message>";
        response.writeHead(400).end(`<Error>${code}<Region>${region}</Region></Error>`);
      }
    });
  };
  const [cert, key] = ["server", "server.key"].map((name) => readFileSync(pemFile(name)));
  const server = isTls ? createTlsServer({ cert, key }, answer) : createServer(answer);
  const endpoint = await listen(context, server);
  const tls = { ...S3_DEFAULTS.http.tls, caPath: pemFile("ca"), serverName: "ingester.test" };
  const client = (env: Environment, options: Partial<S3Options> = {}) => {
    const keys = { accessKeyId: "key", secretAccessKey: "secret" };
    const place = { endpoint, insecure: !isTls, http: { ...S3_DEFAULTS.http, tls } };
    const retries = { attemptsMax: 1, delayMinMs: 1, delayMaxMs: 1 };
    const bucket = s3Client({ ...keys, ...place, ...options }, { env, retries });
    context.after(() => bucket.close());
    return bucket;
  };
  return { requests, client, endpoint };
}

test("CRC32 goes to Amazon, MD5 to others, unless the environment says otherwise [slow]", async (context) => {
  const { requests, client } = await startS3(context);
  const sent = async (wish: string | undefined): Promise<string[]> => {
    const bucket = client({ AWS_REQUEST_CHECKSUM_CALCULATION: wish });
    await bucket.put("small", BODY);
    await bucket.put("large", LARGE);
    const names = new Set(requests.splice(0).flatMap(({ headers }) => Object.keys(headers)));
    return [...names].filter((name) => /checksum|md5|trailer/.test(name)).sort();
  };
  assert.deepEqual(await sent(undefined), ["content-md5"]);
  assert.deepEqual(await sent("when_required"), []);
  assert.match(
    (await sent("WHEN_SUPPORTED")).join(),
    /^x-amz-checksum-algorithm,x-amz-checksum-crc32/,
  );
  assert.equal(checksumOf({ ...S3_DEFAULTS, endpoint: "s3.eu-west-1.amazonaws.com" }), "crc32");
});

test("the region comes from AWS_REGION or the server, unless it is configured [slow]", async (context) => {
  const { requests, client } = await startS3(context, { region: "garage" });
  await client({ AWS_REGION: "garage" }).put("a", BODY);
  assert.equal(requests.splice(0).length, 1);
  const bucket = client({ AWS_REGION: "eu-west-1" });
  await Promise.all([bucket.put("a", BODY), bucket.put("b", BODY)]);
  await bucket.put("c", BODY);
  assert.equal(requests.length, 5);
  assert.equal((await client({}).attributes("a"))?.etag, '"1"');
  await assert.rejects(client({}, { region: "eu-west-1" }).put("a", BODY), /s3\.region/);
});

test("Amazon's endpoint follows the bucket's region", () => {
  for (const [endpoint, moved] of [
    ["s3.amazonaws.com", "s3.eu-north-1.amazonaws.com"],
    ["https://s3-us-west-2.amazonaws.com", "https://s3.eu-north-1.amazonaws.com"],
    ["s3.dualstack.us-east-1.amazonaws.com", "s3.dualstack.eu-north-1.amazonaws.com"],
    ["minio:9000", "minio:9000"],
  ] as const) {
    assert.equal(inRegion({ ...S3_DEFAULTS, endpoint }, "eu-north-1").endpoint, moved);
  }
  const named = { ...S3_DEFAULTS, endpoint: "s3.eu-west-1.amazonaws.com" };
  assert.equal(regionOf(named, { AWS_REGION: "us-east-2" }), "eu-west-1");
});

test("the client is given the regional host for Amazon's global one", async () => {
  const regional = "s3.eu-south-1.amazonaws.com";
  for (const [changes, env, host] of [
    [{ endpoint: "s3.amazonaws.com", region: "eu-south-1" }, {}, regional],
    [{ endpoint: "https://s3.amazonaws.com:443/", region: "eu-south-1" }, {}, regional],
    [{ endpoint: "s3.amazonaws.com" }, { AWS_REGION: "eu-south-1" }, regional],
    [{}, { AWS_DEFAULT_REGION: "eu-south-1" }, regional],
    [{ region: "cn-north-1" }, {}, "s3.cn-north-1.amazonaws.com.cn"],
    [{ endpoint: "s3.amazonaws.com.test", region: "eu-south-1" }, {}, "s3.amazonaws.com.test"],
  ] as const) {
    const options = { ...S3_DEFAULTS, accessKeyId: "key", secretAccessKey: "secret", ...changes };
    // Sends nothing.
    const { client } = await openS3(options, {
      files: new MemoryFileSystem(),
      logger: SILENT,
      env,
    });
    assert.equal((await client.config.endpoint?.())?.hostname, host);
    client.destroy();
  }
});

test("small and large bodies go through HTTPS_PROXY, with our certificates [slow]", async (context) => {
  const { client, endpoint, requests } = await startS3(context, { isTls: true });
  const tunnels = new Set<number | undefined>();
  const proxy = createServer().on("connect", (request: IncomingMessage, socket) => {
    assert.equal(request.url, endpoint);
    assert.equal(request.headers["proxy-authorization"], `Basic ${btoa("user:word")}`);
    const upstream = connect(Number(endpoint.split(":")[1]), "127.0.0.1", () => {
      tunnels.add(upstream.localPort);
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      socket.pipe(upstream).pipe(socket);
    });
    for (const end of [socket, upstream]) end.on("error", () => undefined);
  });
  const HTTPS_PROXY = `user:word@${await listen(context, proxy)}`;
  const proxied = async (env: Environment): Promise<boolean[]> => {
    const bucket = client(env);
    await bucket.put("small", BODY);
    await bucket.put("large", LARGE);
    return [...new Set(requests.splice(0).map(({ socket }) => tunnels.has(socket.remotePort)))];
  };
  assert.deepEqual(await proxied({ HTTPS_PROXY }), [true]);
  tunnels.clear();
  assert.deepEqual(await proxied({ HTTPS_PROXY, no_proxy: "a.test, 127.0.0.0/8" }), [false]);
  await assert.rejects(
    proxied({ HTTPS_PROXY: "socks5://127.0.0.1:1" }),
    /HTTPS_PROXY.*not an http/,
  );
});

test("a plain endpoint goes through HTTP_PROXY", async (context) => {
  // The mock stands in for the proxy, and nothing listens at the endpoint.
  const { client, endpoint, requests } = await startS3(context);
  await client({ http_proxy: `http://${endpoint}` }, { endpoint: "127.0.0.1:1" }).put("a", BODY);
  assert.match(requests[0]?.url ?? "", /^http:\/\/127\.0\.0\.1:1\/metrics\/a/);
});

test("NO_PROXY names domains, ports and ranges; a remote proxy is not asked for loopback", () => {
  const isDirect = (host: string, NO_PROXY: string): boolean => {
    const url = new URL(`https://${host}`);
    const { NO_PROXY: made } = proxyEnvironment({ HTTPS_PROXY: "proxy.test:3128", NO_PROXY }, url);
    return made?.endsWith(`,.${url.hostname}`) === true;
  };
  for (const entry of ["*", "corp.test", ".corp.test", "*.CORP.test", "s3.corp.test:443"]) {
    assert.ok(isDirect("s3.corp.test", entry), entry);
  }
  for (const entry of ["", "orp.test", "s3.corp.test:9000", "10.0.0.0/8", "x/y"]) {
    assert.ok(!isDirect("s3.corp.test", entry), entry);
  }
  assert.ok(isDirect("10.1.2.3:9000", "10.0.0.0/8") && !isDirect("11.1.2.3", "10.0.0.0/8"));
  assert.ok(isDirect("localhost:9000", ""));
});
