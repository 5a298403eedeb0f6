/** Requests close to their size limits, in one process and through every hop of a cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compressSync } from "snappy";
import { Cluster } from "./harness/cluster.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { Api, type VectorResult } from "./harness/query.ts";
import { encodeWriteRequest } from "./harness/remote-write.ts";

const NOW = Date.now();
const PODS = 30_000;
const LONG_SERIES = 200;
const POINTS = 10_000;
const FLAGS = [
  "-distributor.ingestion-burst-size=10000000",
  "-distributor.remote-timeout=20s",
  "-query-frontend.max-query-expression-size-bytes=1048576",
];

const pod = (i: number): string => `checkout-7d9f8b6c5d-${i}`;

/** 100 MiB when decompressed: many wide series, and a few with hours of samples. */
function largeBody(): Uint8Array {
  const padding = { a: "a".repeat(1100), b: "b".repeat(1100) };
  const wide = Array.from({ length: PODS }, (_, i) => ({
    labels: { __name__: "wide", ...padding, pod: pod(i) },
    samples: [{ timestampMs: NOW, value: 1 }],
  }));
  const samples = Array.from({ length: POINTS }, (_, i) => ({
    timestampMs: NOW - (POINTS - i) * 1000,
    value: 1,
  }));
  const template = Buffer.from(
    encodeWriteRequest([{ labels: { __name__: "long", id: "###" }, samples }]),
  );
  const long = Array.from({ length: LONG_SERIES }, (_, i) => {
    const series = Buffer.from(template);
    series.write(String(100 + i), template.indexOf("###"));
    return series;
  });
  const request = Buffer.concat([encodeWriteRequest(wide), ...long]);
  assert.equal(Math.ceil(request.length / 2 ** 20), 100);
  return compressSync(request);
}

const BODY = largeBody();

async function checkQueries(api: Api): Promise<void> {
  const value = async (query: string): Promise<number> =>
    Number(((await api.instant(query, NOW)) as VectorResult).result[0]?.value[1]);
  assert.equal(await value("sum(sum_over_time(long[4h]))"), LONG_SERIES * POINTS);
  assert.equal(await value("count(wide)"), PODS);
  // A URL of 1 MB, as a Grafana variable makes it; 500 of the pods exist.
  const names = Array.from({ length: 36_000 }, (_, i) => pod(PODS - 500 + i));
  const selector = `wide{pod=~"(${names.join("|")})"}`;
  assert.equal(await value(`count(${selector})`), 500);
  assert.deepEqual(await api.get("label/pod/values", { "match[]": selector }), names.slice(0, 500));
}

test("one process stores a body of 100 MiB durably and answers a URL of 1 MB", async () => {
  await using folder = await temporaryFolder("large");
  const options = { dataDirectory: folder.path, flags: FLAGS };
  await using first = await Muninn.start(options);
  const { status, body } = await first.pushBody("t", BODY);
  assert.equal(status, 200, body);
  await first.stop("SIGKILL");
  await using second = await Muninn.start(options);
  await checkQueries(new Api(`${second.url}/prometheus`, "t"));
});

test("so does a cluster, with an RPC limit far below the body", async () => {
  const flags = [
    ...FLAGS,
    "-server.rpc-max-recv-msg-size=4MiB",
    "-ingester.ring.replication-factor=1",
  ];
  await using cluster = await Cluster.start({
    ingesters: 2,
    distributors: 1,
    queriers: 1,
    frontends: 1,
    flags,
  });
  const { status, body } = await cluster.node("distributor-1").muninn.pushBody("t", BODY);
  assert.equal(status, 200, body);
  const [frontend] = cluster.targets("query-frontend");
  assert.ok(frontend);
  await checkQueries(frontend.api("t"));
});
