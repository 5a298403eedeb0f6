/** The status and tenants pages of a whole process whose pushes are rejected. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { limitsTree } from "../../src/config/print.ts";
import { placedOptions } from "../../src/config/schema.ts";
import { REJECT_CODES } from "../../src/kernel/host/intake-layout.ts";
import { REJECTIONS_MAX, RejectionLog } from "../../src/status/rejection-log.ts";
import { adviceFor } from "../../src/ui/tenants/rejection-advice.ts";
import { type AppFixture, during, get, newApp, push } from "../app/app-fixture.ts";
import { member, newNetwork } from "../app/member-fixture.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { toBytes } from "../tsdb/disk-fixtures.ts";

const GIBIBYTE = 2 ** 30;

async function started(
  limits: Partial<Config["limits"]>,
  options: Parameters<typeof newApp>[0] = {},
): Promise<AppFixture> {
  const config = { limits: { ...defaultConfig().limits, ...limits }, ...options.config };
  const fixture = newApp({ ...options, config });
  await fixture.app.start();
  return fixture;
}

async function json({ server }: AppFixture, path: string) {
  return JSON.parse((await get(server, path)).body);
}

/** The text of a page, without its tags. */
async function text({ server, clock }: AppFixture, url: string): Promise<string> {
  const { body } = await during(clock, server.app.inject({ url }));
  return body.replace(/<[^>]*>/g, " ").replace(/\s+/g, " ");
}

function up(job: string, timeMs: number) {
  return namedSeries("up", { job }, [[timeMs, 1]]);
}

test("a tenant at its limit turns the status yellow, and it is green again five minutes later [slow]", async () => {
  const fixture = await started({ maxGlobalSeriesPerUser: 1 });
  const { server, clock } = fixture;
  const pushFor = async (job: string, minutes: number): Promise<string> => {
    for (let step = 0; step < minutes * 4; step++) {
      await push(server, "a", 0, [up(job, clock.nowMs())]);
      await clock.advance(15_000);
    }
    return (await json(fixture, "/status")).health;
  };
  assert.equal(await pushFor("first", 1), "good");
  assert.equal(await pushFor("second", 2), "warn");
  const page = await text(fixture, "/status");
  assert.match(page, /Metrics store, needs attention Node muninn-1 , up for 3m\./);
  assert.match(page, /8 of 12 pushes were rejected.* Rejected for max-series-per-user \(a\)/);
  assert.equal((await get(server, "/ready")).status, 200, "a tenant's limit takes no node away");
  assert.equal(await pushFor("first", 2), "warn");
  assert.equal(await pushFor("first", 4), "good");
  assert.match(
    await text(fixture, "/status"),
    /0% rejected 0.066\d pushes and 0.066\d valid samples/,
  );
  await fixture.app.stop();
});

test("pushes that never reach the distributor count too; losing a part is a warning", async () => {
  const fixture = await started({});
  const { server, clock } = fixture;
  await push(server, "a", 0, [up("ok", clock.nowMs()), up("x".repeat(70_000), clock.nowMs())]);
  assert.equal((await json(fixture, "/status")).health, "warn");
  assert.equal((await push(server, "", clock.nowMs())).status, 401);
  const { health, problems } = await json(fixture, "/status");
  assert.equal(health, "warn");
  assert.match(problems[0], /^2 of 2 pushes were rejected/);
  const [{ tenant, reason }] = (await json(fixture, "/ingester/tenants")).rejections;
  assert.deepEqual([tenant, reason], ["", "no-org-id"]);
  await fixture.app.stop();
});

test("pushes that fail with 5xx turn the status red [slow]", async () => {
  const fixture = await started({}, { config: { target: ["distributor"] } });
  const { server, clock } = fixture;
  assert.ok((await during(clock, push(server, "a", clock.nowMs()))).status >= 500);
  const [{ title, health }] = (await json(fixture, "/status")).checks;
  assert.deepEqual([title, health], ["Pushes", "bad"]);
  await fixture.app.stop();
});

test("a process is not failing for empty rings that it does not need", async () => {
  const sidecar = await started({}, { config: { target: ["sidecar"] } });
  assert.deepEqual((await json(sidecar, "/status")).problems, []);
  await sidecar.app.stop();
});

test("a disk that fills and a bucket that fails are named [slow]", async () => {
  let freeBytes = 50 * GIBIBYTE;
  const bucket = new MemoryBucket();
  const fixture = await started(
    {},
    {
      config: { storage: { ...defaultConfig().storage, backend: "s3" } },
      machine: {
        diskSpace: async () => ({ device: 1, freeBytes, totalBytes: 100 * GIBIBYTE }),
        openS3: () => bucket,
      },
    },
  );
  await push(fixture.server, "a", fixture.clock.nowMs());
  assert.deepEqual((await json(fixture, "/status")).problems, []);
  assert.match(await text(fixture, "/status"), /Write-ahead log [1-9]\d* B .* Disk 50.0 GiB free/);
  freeBytes = GIBIBYTE / 2;
  bucket.before = () => {
    throw new OpError("object-storage-unavailable", "no answer");
  };
  await fixture.clock.advance(61_000);
  const { health, problems } = await json(fixture, "/status");
  assert.equal(health, "bad");
  assert.deepEqual(problems, ["Only 512 MiB is free at ./data", "The bucket cannot be used"]);
  await fixture.app.stop();
});

test("each reason of a push has its own example and setting, and usage stands against limits [slow]", async () => {
  const limits = { maxGlobalSeriesPerUser: 2, maxGlobalSeriesPerMetric: 4, ingestionBurstSize: 5 };
  const fixture = await started({ ...limits, maxLabelValueLength: 10, outOfOrderTimeWindowMs: 0 });
  const { server, clock } = fixture;
  const now = clock.nowMs();
  await push(server, "a", 0, [up("one", now), up("two", now)]);
  await push(server, "a", 0, [up("one", now - 1), up("three", now), up("<img src=x>long", now)]);
  const many = Array.from({ length: 6 }, (_, index) => up(`job-${index}`, now));
  assert.equal((await push(server, "b", 0, many)).status, 400);

  const { node, rejections } = await json(fixture, "/ingester/tenants");
  assert.equal(node, "muninn-1");
  const found = rejections.map(
    (one: Record<string, string>) =>
      `${one["tenant"]} ${one["reason"]} ${one["samples"]} ${one["series"]} ${one["settings"]}`,
  );
  assert.deepEqual(found.sort(), [
    'a label-value-too-long 1 up{job="<img src=x>long"} max_label_value_length',
    'a max-series-per-user 1 up{job="three"} max_global_series_per_user',
    'a sample-out-of-order 1 up{job="one"} out_of_order_time_window',
    'b tenant-max-ingestion-rate 6 up{job="job-0"} ingestion_rate,ingestion_burst_size',
  ]);
  const all = await text(fixture, "/ingester/tenants");
  assert.match(all, /&lt;img src=x&gt;long.* max_label_value_length now 10 /);
  assert.match(all, / a 2 of 2 \(100%\) .* b 0 of 2 \(0%\)/);
  assert.match(
    await text(fixture, "/ingester/tenants?tenant=b"),
    /ingestion_burst_size .*retry_on_http_429: true/,
  );
  const one = await text(fixture, "/ingester/tenants?tenant=a");
  assert.match(one, /largest metric, up 2 of 4 \(50.0%\) max_global_series_per_metric/);
  assert.doesNotMatch(one, /tenant-max-ingestion-rate/);
  await fixture.app.stop();
});

test("in a cluster usage is that of all ingesters, and every member lists the rejections [slow]", async () => {
  const shared = { ...newNetwork(), replicationFactor: 1, multitenancy: true };
  const { clock } = shared;
  const ingester = member("10.0.0.1", ["ingester"], shared);
  const distributor = member("10.0.0.2", ["distributor"], { ...shared, join: ["10.0.0.1"] });
  await during(clock, ingester.app.start());
  await during(clock, distributor.app.start());
  const now = clock.nowMs();
  await during(clock, push(distributor.server, "a", now));
  assert.equal(
    (await during(clock, push(distributor.server, "a", now - 15 * 86_400_000))).status,
    400,
  );

  const ofDistributor = await text(distributor, "/ingester/tenants");
  assert.match(ofDistributor, /sample-timestamp-too-old.* a 1 \(no limit\)/);
  await clock.advance(2000);
  const { rejections, warnings } = await json(ingester, "/ingester/tenants");
  assert.deepEqual(warnings, []);
  const [{ reason, pushes, nodes }] = rejections;
  assert.deepEqual([reason, pushes, nodes], ["sample-timestamp-too-old", 1, ["10.0.0.2"]]);
  assert.match(ofDistributor, /1 sample in 1 push just now, by 10.0.0.2 /);
  assert.match(await text(ingester, "/status"), /1 of 2 samples were rejected by this ingester/);
  await during(clock, distributor.app.stop());
  await during(clock, ingester.app.stop());
});

test("the log of rejections is bounded in entries, text, age and work", async () => {
  const clock = new TestClock();
  const log = new RejectionLog(clock);
  let examples = 0;
  const refusal = { id: "r", samples: 2, text: "x".repeat(1e5), example: () => `s${++examples}` };
  for (let count = 0; count < 100; count++) log.add("a", [refusal, refusal]);
  const [{ pushes, samples, message, series } = assert.fail()] = log.recent();
  assert.deepEqual([pushes, samples, message.length, series, examples], [100, 400, 1000, "s1", 1]);
  for (let count = 0; count < 2 * REJECTIONS_MAX; count++) log.add(`t${count}`, [refusal]);
  assert.equal(log.recent().length, REJECTIONS_MAX);
  await clock.advance(3_600_000);
  assert.deepEqual(log.recent(), []);
});

test("the status warns while the runtime file on disk is not in force", async () => {
  const disk = new MemoryFileSystem();
  const write = (key: string): Promise<void> =>
    disk.writeFileAtomic("/runtime.yaml", toBytes(`overrides: {a: {${key}: 5}}\n`));
  await write("ingestion_rate");
  const runtimeConfig = { files: ["/runtime.yaml"], reloadPeriodMs: 10_000 };
  const fixture = await started({}, { disk, config: { runtimeConfig } });
  await write("ingestoin_rate");
  await fixture.clock.advance(10_000);
  const { health, problems } = await json(fixture, "/status");
  assert.equal(health, "warn");
  assert.match(problems.join(), /runtime\.yaml.*ingestoin_rate/);
  await write("ingestion_rate");
  await fixture.clock.advance(10_000);
  assert.equal((await json(fixture, "/status")).health, "good");
  await fixture.app.stop();
});

test("every reason has advice, and every setting that it names exists", () => {
  const limits = limitsTree(defaultConfig().limits);
  const flags = placedOptions.map(({ option }) => option.flag);
  for (const reason of [
    ...Object.keys(REJECT_CODES),
    "max-series-per-metric",
    "sample-timestamp-too-old",
    "tenant-max-request-rate",
    "tenant-too-many-ha-clusters",
    "ingester-max-series",
    "ingester-max-tenants",
    "distributor-max-inflight-push-requests-bytes",
    "distributor-max-write-message-size",
    "unauthenticated",
  ]) {
    const advice = adviceFor(reason);
    assert.notDeepEqual(advice, {}, reason);
    for (const key of advice.limits ?? []) assert.ok(key in limits, key);
    assert.ok(advice.flag === undefined || flags.includes(advice.flag), advice.flag);
  }
});
