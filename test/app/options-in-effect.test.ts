/**
 * A key that nobody reads is a promise nobody keeps. The program runs on a configuration that notes which of its values
 * are looked at: every option that does not say that it waits for a feature must be.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { placedOptions } from "../../src/config/schema.ts";
import { exemplar, metadata } from "../exemplars-metadata/fixture.ts";
import { putBlock } from "../testkit/bucket-block.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { during, get, newApp, push, until } from "./app-fixture.ts";

/** Read before the program is built, or only in a situation that this test does not make. */
const ELSEWHERE: Readonly<Record<string, string>> = {
  "cluster.secretFile": "member-ports.ts, before the start",
  "log.level": "run.ts, for the logger",
  "log.format": "run.ts, for the logger",
  "runtimeConfig.reloadPeriodMs": "overrides.ts, when there are files",
  "limits.outOfOrderBlocksExternalLabelEnabled": "block-cutter.ts, when late samples make a block",
  "limits.compactorTenantShardSize": "ownership.ts, when there are several compactors",
  "limits.maxQueriersPerTenant": "querier-pool.ts, when a frontend asks the queriers of others",
  "rulerStorage.local.directory": "ruler-modules.ts, with the local backend",
  "limits.metricRelabelingEnabled": "relabelling.ts, when the tenant has rules",
  "limits.compactorBlockUploadEnabled": "block-uploads.ts, when a block is uploaded",
  "limits.compactorBlockUploadMaxBlockSizeBytes": "upload-meta.ts, when a block is uploaded",
  "limits.compactorBlockUploadValidationEnabled": "block-uploads.ts, when a block is uploaded",
  "limits.compactorBlockUploadVerifyChunks": "block-uploads.ts, when a block is uploaded",
};

/** Read by caches.ts when a cache on a server is used: e2e/redis.e2e.ts, e2e/memcached.e2e.ts. */
const OF_CACHE_SERVERS =
  /^(storeGateway\.(index|chunks)|queryFrontend\.results)Cache\.(redis|memcached)\./;

test("every option is read by the program, unless it says that it waits for a feature or has no effect [slow]", async () => {
  const seen = new Set<string>();
  const config = noting(withPort(defaultConfig()), [], seen);
  const { app, server, clock } = newApp({ config });
  await app.start();
  const now = clock.nowMs();
  const pair = ["a", "b"].map((replica) =>
    namedSeries("up", { job: "a", cluster: "c", __replica__: replica }, [[now, 1]]),
  );
  assert.equal((await push(server, "t", now, pair)).status, 200);
  assert.equal((await push(server, "t", now - 1000)).status, 429);
  const exemplarsAndMetadata = {
    exemplars: [exemplar("up", now)],
    metadata: [metadata("up"), metadata("")],
  };
  await app.parts.exemplarMetadataWriter?.store("t", config.limits, exemplarsAndMetadata);
  for (const path of [
    "query?query=up",
    `query_range?query=up[5m:]&start=${now / 1000}&end=${now / 1000}&step=1`,
    `query_range?query=up&start=${now / 1000 - 7200}&end=${now / 1000 - 3600}&step=10`,
    "query_exemplars?query=up",
    "labels",
    "series?match[]=up",
    "cardinality/label_values?label_names[]=job",
    "cardinality/active_series?selector=up",
  ]) {
    await get(server, `/prometheus/api/v1/${path}`);
  }
  await clock.advance(120_000);
  await app.stop();
  await runOtherProtocols(seen);
  await runMember(seen);
  await runWithS3(seen);
  await runWithClouds(seen);
  await runSidecar(seen);
  await runRuler(seen);
  const unread = placedOptions
    .filter(({ option }) => option.waitsFor === undefined && option.noEffect === undefined)
    .filter(({ place }) => !seen.has(place.join(".")))
    .map(({ place }) => place.join("."))
    .filter((name) => !OF_CACHE_SERVERS.test(name));
  assert.deepEqual(unread.sort(), Object.keys(ELSEWHERE).sort());
});

/** What only OTLP and remote write 2.0 read. */
async function runOtherProtocols(seen: Set<string>): Promise<void> {
  const config = withPort(defaultConfig());
  const limits = { ...config.limits, requestRate: 0 };
  const { app, server, clock } = newApp({ config: noting({ ...config, limits }, [], seen) });
  await app.start();
  const [startTimeUnixNano, timeUnixNano] = [1000, 0].map((ago) => `${clock.nowMs() - ago}000000`);
  const dataPoints = [{ startTimeUnixNano, timeUnixNano, count: "1", bucketCounts: ["1"] }];
  const metrics = [1, 2].map((aggregationTemporality) => ({
    name: `h${aggregationTemporality}`,
    histogram: { aggregationTemporality, dataPoints },
  }));
  const resource = {
    attributes: ["service.name", "host"].map((key) => ({ key, value: { stringValue: "a" } })),
  };
  const scopeMetrics = [{ scope: { name: "s" }, metrics }];
  const otlp = JSON.stringify({ resourceMetrics: [{ resource, scopeMetrics }] });
  for (const [url, type, payload] of [
    ["/otlp/v1/metrics", "application/json", otlp],
    ["/api/v1/push", "application/x-protobuf;proto=io.prometheus.write.v2.Request", "\0"],
  ] as const) {
    const headers = { "content-type": type };
    const { statusCode, body } = await server.app.inject({ method: "POST", url, headers, payload });
    assert.ok(statusCode < 300, body);
  }
  await app.stop();
}

/** What only a member of a cluster reads: gossip, calls to others, the rings of components. */
async function runMember(seen: Set<string>): Promise<void> {
  const config = withPort(defaultConfig());
  const { server, memberlist, ring } = config;
  const member: Config = {
    ...config,
    target: ["ingester", "distributor", "querier"],
    server: { ...server, rpcListenAddress: "127.0.0.1", rpcListenPort: 0 },
    // Nobody is there.
    memberlist: { ...memberlist, joinMembers: ["10.0.0.9"] },
    ring: { ...ring, replicationFactor: 1 },
  };
  const { app, server: http, clock } = newApp({ config: noting(member, [], seen) });
  await during(clock, app.start());
  const pushed = await during(clock, push(http, "t", clock.nowMs()));
  assert.equal(pushed.status, 200, pushed.body);
  await during(clock, get(http, "/prometheus/api/v1/query?query=up"));
  await during(clock, app.stop());
}

/** What only a bucket of S3 needs, down to the encryption of a tenant's objects; and what is done with a block. */
async function runWithS3(seen: Set<string>): Promise<void> {
  const config = withPort(defaultConfig());
  const limits = { ...config.limits, s3SseType: "SSE-KMS" as const };
  const { sse, ...s3 } = config.storage.s3;
  const encrypted = { ...s3, sse: { ...sse, type: "SSE-KMS" as const } };
  const storage = { ...config.storage, backend: "s3" as const, s3: encrypted };
  const bucket = new MemoryBucket();
  const block = { tenant: "t", ulid: "01JFWZ00000000000000000000" };
  await putBlock(bucket, block, [{ labels: { __name__: "up" }, chunks: [] }]);
  const { app, clock } = newApp({
    config: noting({ ...config, limits, storage }, [], seen),
    machine: {
      openS3: ({ encryptionOf }) => {
        assert.equal(encryptionOf("tenant/object")?.type, "SSE-KMS");
        return bucket;
      },
    },
  });
  await app.start();
  await clock.advance(120_000);
  await app.stop();
}

/** Blocks in one of Azure and GCS, and rules in the other. */
async function runWithClouds(seen: Set<string>): Promise<void> {
  const config = withPort(defaultConfig());
  const azure = { ...config.storage.azure, containerName: "metrics" };
  const gcs = { ...config.storage.gcs, bucketName: "metrics" };
  for (const [blocks, rules] of [
    ["azure", "gcs"],
    ["gcs", "azure"],
  ] as const) {
    const storage = { ...config.storage, backend: blocks, azure, gcs };
    const rulerStorage = { ...config.rulerStorage, backend: rules, azure, gcs };
    const opened: string[] = [];
    const { app, clock } = newApp({
      config: noting({ ...config, storage, rulerStorage }, [], seen),
      machine: {
        openCloud: ({ section, backend }) => {
          opened.push(`${section} ${backend}`);
          return new MemoryBucket();
        },
      },
    });
    await app.start();
    await during(clock, app.stop());
    assert.deepEqual(opened, [`blocks_storage ${blocks}`, `ruler_storage ${rules}`]);
  }
}

/** What only rules read: their own bucket, their limits, and a firing alert. */
async function runRuler(seen: Set<string>): Promise<void> {
  const config = withPort(defaultConfig());
  const { s3 } = config.rulerStorage;
  const encrypted = { ...s3, bucketName: "rules", sse: { ...s3.sse, type: "SSE-KMS" as const } };
  const rulerStorage = { ...config.rulerStorage, backend: "s3" as const, s3: encrypted };
  const ruler = { ...config.ruler, grafanaUrl: "http://grafana.test" };
  const { app, server, clock } = newApp({
    config: noting({ ...config, ruler, rulerStorage }, [], seen),
  });
  await app.start();
  const payload = "{name: g, interval: 1s, rules: [{record: r, expr: '1'}, {alert: A, expr: '1'}]}";
  const url = "/prometheus/config/v1/rules/ns";
  assert.equal((await server.app.inject({ method: "POST", url, payload })).statusCode, 202);
  await until(clock, () => seen.has("limits.rulerGrafanaDatasourceUid"));
  const backfill = { namespace: "ns", group: "g", start: "1h" };
  await server.app.inject({
    method: "POST",
    url: "/prometheus/config/v1/backfill",
    payload: backfill,
  });
  await during(clock, app.stop());
}

async function runSidecar(seen: Set<string>): Promise<void> {
  const config: Config = { ...withPort(defaultConfig()), target: ["sidecar"] };
  const httpClient = {
    request: async () => ({ status: 200, body: '{"data":{"yaml":""}}' }),
    exchange: () => assert.fail("no remote read"),
  };
  const { app } = newApp({ config: noting(config, [], seen), machine: { httpClient } });
  await app.start();
  await app.stop();
}

function withPort(config: Config): Config {
  const server = { ...config.server, httpListenAddress: "127.0.0.1", httpListenPort: 0 };
  const auth = { ...config.auth, multitenancyEnabled: false };
  const rates = { requestRate: 0.001, requestBurstSize: 1 };
  const limits = { ...config.limits, ...rates, acceptHaSamples: true };
  const distributor = { ...config.distributor, haTracker: { enable: true } };
  const sharding = { parallelizeShardableQueries: true, queryShardingTargetSeriesPerShard: 0 };
  const queryFrontend = { ...config.queryFrontend, ...sharding };
  return { ...config, server, auth, limits, distributor, queryFrontend };
}

/** The same values, and each one that is looked at is noted by its place. */
function noting<Value>(value: Value, place: readonly string[], seen: Set<string>): Value {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  const copy: Record<string, unknown> = {};
  for (const [key, inner] of Object.entries(value)) {
    const innerPlace = [...place, key];
    const noted = noting(inner, innerPlace, seen);
    Object.defineProperty(copy, key, {
      enumerable: true,
      get: () => {
        seen.add(innerPlace.join("."));
        return noted;
      },
    });
  }
  return copy as Value;
}
