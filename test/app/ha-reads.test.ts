/** Pairs whose replicas are both stored count once on every read route, with default settings. */
import assert from "node:assert/strict";
import { test } from "node:test";
import snappy from "snappyjs";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { SampleCodec } from "../../src/tsdb/block/sample-codec.ts";
import { decodeReadFrame, encodeReadRequest, RESPONSE_TYPES } from "../../src/wire/remote-read.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import type { TimeSeries } from "../testkit/write-request.ts";
import { during, portOf, push } from "./app-fixture.ts";
import { newSite, type ProcessOptions, TENANT } from "./bucket-fixture.ts";

const SCRAPE_MS = 15_000;

async function started(options?: ProcessOptions) {
  const { clock, newBucket, start } = newSite();
  const process = await start(newBucket(), options);
  const http = must(process.app.parts.http, "it has HTTP");
  const nowMs = clock.nowMs();
  /** Eight scrapes up to now, of which `count` are sent. */
  const scraped = (
    name: string,
    labels: Record<string, string>,
    { value = 1, lateMs = 0, count = 8 } = {},
  ) =>
    namedSeries(
      name,
      labels,
      Array.from({ length: count }, (_, at): [number, number] => [
        nowMs - (8 - at) * SCRAPE_MS + lateMs,
        value,
      ]),
    );
  const send = async (series: readonly TimeSeries[]) =>
    assert.equal((await during(clock, push(http, TENANT, 0, series))).status, 200);
  const query = async (text: string, more = ""): Promise<string[]> => {
    const { body } = await process.call(
      `/prometheus/api/v1/query?query=${encodeURIComponent(text)}${more}`,
    );
    const result: { metric: object; value: [number, string] }[] = JSON.parse(body).data.result;
    return result
      .map(({ metric, value }) => `${Object.values(metric).join(" ")} ${value[1]}`.trim())
      .sort();
  };
  const federate = async (name: string, more = ""): Promise<string[]> =>
    (await process.call(`/federate?match[]=${name}${more}`)).body
      .split("\n")
      .filter((line) => line.startsWith(name));
  /** The seconds before now of each series' samples. */
  const remoteRead = async (name: string, more = ""): Promise<number[][]> => {
    const question = {
      matchers: [{ type: "=", name: "__name__", value: name } as const],
      minTimeMs: 0,
      maxTimeMs: nowMs,
    };
    const read = fetch(`http://127.0.0.1:${portOf(http)}/prometheus/api/v1/read${more}`, {
      method: "POST",
      headers: { "x-scope-orgid": TENANT },
      body: snappy.compress(
        encodeReadRequest(
          [{ ...question, minTimeMs: nowMs - 600_000 }],
          [RESPONSE_TYPES.streamedXorChunks],
        ),
      ),
    });
    const bytes = await during(
      clock,
      read.then((response) => response.bytes()),
    );
    const all: number[][] = [];
    for (let frame = decodeReadFrame(bytes, 0); frame; frame = decodeReadFrame(bytes, frame.end)) {
      for (const { chunks } of frame.series) {
        const { times } = new SampleCodec().decode(
          chunks.map((chunk) => ({ ...chunk, offset: 0, length: chunk.data.length })),
        );
        all.push(Array.from(times, (timeMs) => (nowMs - timeMs) / 1000));
      }
    }
    return all;
  };
  return { nowMs, scraped, send, query, federate, remoteRead, stop: process.stop };
}

function ofPod(pod: string): Record<string, string> {
  return { prometheus: "ns/k8s", prometheus_replica: pod };
}

test("the Operator's replicas and those without a cluster count once, and its shards and node agents stay [slow]", async () => {
  // Every query that can be sharded is.
  const { queryFrontend } = defaultConfig();
  const { scraped, send, query, federate, stop } = await started({
    config: { queryFrontend: { ...queryFrontend, queryShardingTargetSeriesPerShard: 0 } },
  });
  const pods = ["k8s-0", "k8s-1", "k8s-shard-1-0", "k8s-shard-1-1"].map(
    (pod) => `prometheus-${pod}`,
  );
  await send([
    ...pods.map((pod, at) =>
      scraped("rule", ofPod(pod), { value: at < 2 ? 30 : 12, lateMs: 1000 * at }),
    ),
    ...["a-0", "a-1", "a-shard-2-0"].map((pod) => scraped("agent", ofPod(`prom-agent-${pod}`))),
    ...["a-x7k2p", "a-24567"].map((pod) => scraped("daemon", ofPod(`prom-agent-${pod}`))),
    ...["a", "b"].map((replica, at) =>
      scraped("bare", { __replica__: replica }, { lateMs: 7000 * at }),
    ),
    scraped("bare", { __replica__: "b", job: "own" }),
  ]);
  assert.deepEqual(await query("sum(rule)"), ["42"]);
  assert.deepEqual(await query("rule"), [
    "rule ns/k8s 30",
    "rule ns/k8s prometheus-k8s-shard-1-0 12",
  ]);
  assert.deepEqual(await query("sum(rule)", "&dedup=false"), ["84"]);
  assert.deepEqual(await query("sum(agent)"), ["2"]);
  assert.deepEqual(await query("sum(daemon)"), ["2"]);
  assert.deepEqual(await query("sum(count_over_time(bare[1h]))"), ["16"]);
  const values = (await federate("rule")).map((line) => line.split(" ")[1] ?? "");
  assert.deepEqual(values.sort(), ["12", "30"]);
  await stop();
});

test("federation and remote read take one replica, and the other where that has stopped [slow]", async () => {
  const { nowMs, scraped, send, federate, remoteRead, stop } = await started();
  await send([
    scraped("both", ofPod("prometheus-k8s-0")),
    scraped("both", ofPod("prometheus-k8s-1"), { value: 2, lateMs: 4000 }),
    scraped("died", ofPod("prometheus-k8s-0"), { count: 4 }),
    scraped("died", ofPod("prometheus-k8s-1"), { value: 2, lateMs: 4000 }),
  ]);
  assert.deepEqual(await federate("both"), [
    `both{prometheus="ns/k8s",instance=""} 1 ${nowMs - 15_000}`,
  ]);
  assert.deepEqual(await federate("died"), [
    `died{prometheus="ns/k8s",instance=""} 2 ${nowMs - 11_000}`,
  ]);
  assert.equal((await federate("both", "&dedup=false")).length, 2);
  assert.deepEqual(await remoteRead("both"), [[120, 105, 90, 75, 60, 45, 30, 15]]);
  assert.deepEqual(await remoteRead("died"), [[120, 105, 90, 75, 56, 41, 26, 11]]);
  assert.equal((await remoteRead("both", "?dedup=false")).length, 2);
  await stop();
});
