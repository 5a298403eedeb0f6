/** `muninn tool export` on a directory in memory. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { changeDeletions } from "../../../src/blocks/deletions/deletions-store.ts";
import { openRemoteBlock } from "../../../src/blocks/remote-block.ts";
import { exportTool } from "../../../src/cli/tool/export/export.ts";
import { packTimes } from "../../../src/model/point-times.ts";
import { writeCopyRecord } from "../../../src/replication/copy-record.ts";
import { openLocalBlock } from "../../../src/tsdb/block/local-block.ts";
import { isLossless } from "../../../src/tsdb/block/lossless.ts";
import { formatTombstones } from "../../../src/tsdb/block/tombstones.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "../../compactor/fixture.ts";
import { historySeries, settle, uploadDays } from "../../querier/history-fixture.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { readSeriesSet } from "../../testkit/read-series-set.ts";
import { SEED } from "../../testkit/seed.ts";
import { type Xor2Fixture, xor2Fixtures } from "../../testkit/xor2.ts";

type Samples = Record<string, [number, string][]>;

async function exported(tenant: TestTenant, ...words: string[]) {
  const disk = new MemoryFileSystem();
  for await (const { key } of tenant.bucket.list("")) {
    await disk.makeDirectory(`/bucket/${key.slice(0, key.lastIndexOf("/"))}`);
    await disk.writeFileAtomic(`/bucket/${key}`, (await tenant.bucket.get(key, 2 ** 30))!);
  }
  const lines: string[] = [];
  const print = (line: string) => void lines.push(line);
  const http = { request: () => Promise.reject(new Error("nobody is asked")) };
  const machine = { clock: tenant.clock, http, fileSystem: disk, env: {}, out: print, err: print };
  const argv = [TENANT, "/out", "-blocks-storage.filesystem.dir=/bucket", ...words];
  const code = await exportTool(argv, machine, () => undefined);
  const names = await disk.list("/out");
  assert.equal(await exportTool(argv, machine, () => undefined), code);
  assert.deepEqual(await disk.list("/out"), names, "a second run adds nothing");
  const samples: Samples = {};
  for (const name of names) {
    const local = await openLocalBlock(disk, `/out/${name}`);
    const { minTimeMs, maxTimeMs } = local.block.meta;
    assert.equal(Math.floor(minTimeMs / DAY_MS), Math.floor((maxTimeMs - 1) / DAY_MS));
    for await (const set of local.block.batches()) {
      assert.ok(
        set.chunkEncodings.every((encoding) => encoding <= 3),
        "Prometheus' encodings",
      );
      for (const [labels, own] of Object.entries(readSeriesSet(set))) {
        samples[labels] = [...(samples[labels] ?? []), ...own].sort(([a], [b]) => a - b);
      }
    }
    await local.close();
  }
  return { code, text: lines.join("\n"), samples, blocks: names.length };
}

function where(samples: Samples, isKept: (labels: string, timeMs: number) => boolean): Samples {
  const left = Object.entries(samples).map(
    ([labels, own]) => [labels, own.filter(([timeMs]) => isKept(labels, timeMs))] as const,
  );
  return Object.fromEntries(left.filter(([, own]) => own.length > 0));
}

async function tenantWith(series: ReturnType<typeof historySeries>) {
  const tenant = new TestTenant();
  await uploadDays(tenant, series);
  const stored = Object.entries(await tenant.samples(await tenant.blocks()));
  const all: Samples = Object.fromEntries(
    stored.map(([labels, own]) => [labels, [...own].sort(([a], [b]) => a - b)]),
  );
  await tenant.clock.advance(4 * DAY_MS);
  return { tenant, all };
}

const LINE = {
  labels: { __name__: "m", site: "own" },
  samples: Array.from({ length: 1440 }, (_, i) => [START_MS + 60_000 * i, i] as const),
};

test("lossless copies become day blocks with every sample, without deleted ones [slow]", async () => {
  const { tenant, all } = await tenantWith(historySeries(SEED, 2));
  const limits = { compactorDownsamplingEnabled: true, compactorRetentionRawMs: DAY_MS };
  tenant.limits = { ...tenant.limits, ...limits };
  await settle(tenant);
  assert.ok((await tenant.blocks()).every(isLossless));
  const whole = await exported(tenant);
  assert.deepEqual([whole.code, whole.blocks], [0, 2], whole.text);
  assert.deepEqual(whole.samples, all);

  const span = { minTimeMs: START_MS + 23 * HOUR_MS, maxTimeMs: START_MS + 25 * HOUR_MS };
  const selectors = ['{kind=~"counter|histogram"}'];
  const deletion = { id: "01ARZ3NDEKTSV4RRFFQ69G5FAV", selectors, ...span, requestedAtMs: 1 };
  await changeDeletions(tenant.bucket, TENANT, () => [deletion]);
  const flags = ['--match={target="exact"}', "--start=2026-01-01T12:00:00Z"];
  const part = await exported(tenant, ...flags, `--end=${(START_MS + 30 * HOUR_MS) / 1000}`);
  const isWanted = (labels: string, timeMs: number) =>
    labels.includes("exact") &&
    timeMs >= START_MS + 12 * HOUR_MS &&
    timeMs < START_MS + 30 * HOUR_MS &&
    !(/counter|histogram/.test(labels) && timeMs >= span.minTimeMs && timeMs <= span.maxTimeMs);
  assert.deepEqual(part.samples, where(all, isWanted));
});

test("replicas are merged, tombstones apply, and external labels join the series [slow]", async () => {
  const { tenant, all } = await tenantWith([LINE]);
  await uploadDays(tenant, [LINE]);
  assert.deepEqual((await exported(tenant)).samples, all);

  const labelled = new TestTenant();
  await uploadDays(labelled, [LINE], { site: "eu", replica: "a" });
  const { ulid } = (await labelled.blocks())[0]!;
  const block = await openRemoteBlock(labelled.bucket, TENANT, ulid);
  const deleted = [{ minTimeMs: START_MS + 60_000, maxTimeMs: START_MS + DAY_MS }];
  const tombstones = formatTombstones(new Map([[(await block.refs([]))[0]!, deleted]]));
  await labelled.bucket.put(`${TENANT}/${ulid}/tombstones`, tombstones);
  assert.deepEqual((await exported(labelled, '--match={site="eu"}')).samples, {});
  const { samples } = await exported(labelled, '--match={replica!~"|b",site="own"}');
  assert.match(Object.keys(samples).join(), /^[^;]*replica="?a"?,.*site="?own"?\}?$/);
  assert.deepEqual(Object.values(samples), [[[START_MS, "0"]]]);
});

test("where only hourly data is left, its means are written, with a warning [slow]", async () => {
  const { tenant } = await tenantWith([LINE]);
  tenant.limits = {
    ...tenant.limits,
    compactorDownsamplingEnabled: true,
    compactorRetentionRawMs: DAY_MS,
    compactorRetention5mMs: DAY_MS,
  };
  await settle(tenant);
  const { code, text, samples } = await exported(tenant);
  assert.equal(code, 0);
  assert.match(text, /from 2026-01-01T00:00:00Z to .* only windows of 60 minutes are left/);
  const means = Array.from({ length: 24 }, (_, hour) => String(60 * hour + 29.5));
  assert.deepEqual(
    Object.values(samples)[0]?.map(([, value]) => value),
    means,
  );
});

test("chunks that only the newest Prometheus reads become plain ones", async () => {
  const tenant = new TestTenant();
  const isUsable = ({ columns }: Xor2Fixture) =>
    columns.timestampsMs.length > 1 &&
    columns.timestampsMs[0]! >= 0 &&
    columns.timestampsMs[0]! / 86_400_000n === columns.timestampsMs.at(-1)! / 86_400_000n;
  const chunk = xor2Fixtures().find(isUsable)!;
  const times = Array.from(chunk.columns.timestampsMs, Number);
  const range = { fromMs: times[0]! - START_MS, toMs: times.at(-1)! + 1 - START_MS };
  await tenant.upload([{ labels: { __name__: "m" }, chunks: [chunk] }], range);
  const { code, text, samples } = await exported(tenant);
  assert.equal(code, 0, text);
  const written = times.map((timeMs, i) => [timeMs, String(chunk.columns.values[i])]);
  assert.deepEqual(Object.values(samples), [written]);
});

test("a corrupt block, no match and wrong words are failures that say why", async () => {
  const { tenant } = await tenantWith([LINE]);
  const none = await exported(tenant, "--match=other");
  assert.equal(none.code, 1);
  assert.match(none.text, /no samples of the tenant t that match/);
  await assert.rejects(exported(tenant, "--start=yesterday"), /--start=yesterday: give a time/);
  await assert.rejects(exported(tenant, "--match={"), /--match=\{: /);
  await assert.rejects(exported(tenant, "--start=1d", "--end=2d"), /--end is not after --start/);

  const key = (await tenant.keys()).find((one) => one.endsWith("chunks/000001"))!;
  await tenant.bucket.put(key, (await tenant.bucket.get(key, 2 ** 20))!.with(30, 0xff));
  const { code, text } = await exported(tenant);
  assert.equal(code, 1);
  assert.match(text, new RegExp(`Left out part of block ${key.split("/")[1]}: .*checksum`));
});

test("an export from a restored backup fails over the time that it may lack", async () => {
  const { tenant } = await tenantWith([LINE]);
  const backup = { of: "a", complete_until_ms: START_MS + DAY_MS };
  await writeCopyRecord(tenant.bucket, { version: 1, kind: "copy", source: "a", backup });
  const { code, text } = await exported(tenant);
  assert.equal(code, 1);
  assert.match(text, /may lack samples after 2026-01-02T00:00:00Z.*bucket adopt/);
  assert.equal((await exported(tenant, "--no-flush")).code, 0);
  assert.doesNotMatch((await exported(tenant, "--end=2026-01-02T00:00:00Z")).text, /may lack/);
});

test("an export fails if the Prometheus of a sidecar has more of the range", async () => {
  const { tenant } = await tenantWith([LINE]);
  const claim = {
    host: "p",
    expires_at_ms: tenant.clock.nowMs() + 1,
    uploaded_until_ms: START_MS + DAY_MS,
  };
  await tenant.bucket.put(
    `${TENANT}/sidecar-${"0".repeat(32)}.json`,
    Buffer.from(JSON.stringify(claim)),
  );
  const { code, text } = await exported(tenant);
  assert.equal(code, 1);
  const [cure = ""] = /--end=\S+/.exec(text) ?? [];
  assert.equal((await exported(tenant, cure)).code, 0);
});

test("revisions are applied across blocks, deltas become totals, and no hidden label is left [slow]", async () => {
  const part = (labels: Record<string, string>, ...samples: [number, number][]) => ({
    labels,
    samples: samples.map(([seconds, value]) => [START_MS + 1000 * seconds, value] as const),
  });
  const start = packTimes("delta-starts", 60_000, { startMs: 20_000, endMs: 60_000, tag: 7 });
  const tenant = new TestTenant();
  await uploadDays(tenant, [
    part({ __name__: "r", job: "a" }, [0, 90], [60, 90], [120, 90]),
    part({ __name__: "r", __revision__: "10", job: "a" }, [120, 0]),
    part({ __name__: "d", __otlp__: "deltas" }, [60, 2], [90, Number.NaN], [120, 3], [86_460, 4]),
  ]);
  await uploadDays(tenant, [
    part({ __name__: "r", __revision__: "9", job: "a" }, [60, 180], [120, 180]),
    part({ __name__: "d", __otlp__: "delta-starts" }, [60, start]),
  ]);
  const plain = await tenantWith([
    part({ __name__: "r", job: "a" }, [0, 90], [60, 180], [120, 0]),
    part({ __name__: "d" }, [20, 0], [60, 2], [120, 5], [86_460, 9]),
  ]);
  await tenant.clock.advance(4 * DAY_MS);
  const { code, samples, blocks } = await exported(tenant);
  assert.deepEqual([code, blocks, samples], [0, 2, plain.all]);
  assert.deepEqual((await exported(tenant, '--match={__revision__="9"}')).samples, {});
});

test("processes that shared one OTLP series at the same time are exported apart [slow]", async () => {
  const points = [60_000, 120_000].flatMap((afterMs) =>
    [1, 2, 3, 4].map((writer) => ({ writer, endMs: START_MS + afterMs + 10_000 * writer })),
  );
  const part = (otlp: string, valueOf: (point: (typeof points)[number]) => number) => ({
    labels: { __name__: "g", __otlp__: otlp },
    samples: points.map((point) => [point.endMs, valueOf(point)] as const),
  });
  const { tenant } = await tenantWith([
    part("shared", ({ writer }) => writer),
    part("shared-starts", ({ writer, endMs }) =>
      packTimes("shared-starts", endMs, { startMs: START_MS + writer, endMs, tag: 0 }),
    ),
  ]);
  const { samples } = await exported(tenant);
  assert.ok(Object.keys(samples).every((labels) => /^[^,]*,otel_start_time=[^,]*$/.test(labels)));
  assert.deepEqual(
    Object.values(samples).map((own) => own.map(([, value]) => value).join()),
    ["1,1", "2,2", "3,3", "4,4"],
  );
});

/** Each point has its start, end and value, and is stored `earlyMs` before its end. Times are in seconds. */
function otlpParts(kind: "deltas" | "shared", earlyMs: number, ...points: Timed[]) {
  const part = kind === "deltas" ? "delta-starts" : "shared-starts";
  const stored = points.map(([start, end, value]) => {
    const [startMs, endMs] = [START_MS + 1000 * start, START_MS + 1000 * end];
    const times = { startMs, endMs, tag: 0, isFromZero: kind === "shared" && end - start <= 300 };
    return { timeMs: endMs - earlyMs, value, packed: packTimes(part, endMs - earlyMs, times) };
  });
  return [kind, part].map((otlp) => ({
    labels: { __name__: "m", __otlp__: otlp },
    samples: stored.map((one) => [one.timeMs, otlp === kind ? one.value : one.packed] as const),
  }));
}

type Timed = readonly [start: number, end: number, value: number];

function totals(labels: object, ...samples: [seconds: number, value: number][]) {
  return {
    labels: { __name__: "m", ...labels },
    samples: samples.map(([seconds, value]) => [START_MS + 1000 * seconds, value] as const),
  };
}

/** Returns the export's only series as "seconds=value". */
async function exportedLine(...series: Parameters<typeof tenantWith>[0]): Promise<string> {
  const [line = [], ...others] = Object.values(
    (await exported((await tenantWith(series)).tenant)).samples,
  );
  assert.deepEqual(others, []);
  return line.map(([timeMs, value]) => `${(timeMs - START_MS) / 1000}=${value}`).join(" ");
}

test("totals of deltas are at the points' own times, within their day [slow]", async () => {
  const deltas = otlpParts(
    "deltas",
    700,
    [0, 10, 1],
    [10, 20, 2],
    [20, 86_400, 3],
    [86_400, 86_410, 4],
  );
  assert.equal(await exportedLine(...deltas), "0=0 10=1 20=3 86399.999=6 86410=10");
});

test("deltas continue the totals of release 0.5.0, also across a rollback [slow]", async () => {
  const former = totals({}, [60, 900], [75, 900], [90, 960], [300, 970], [360, 2], [86_460, 3]);
  const deltas = otlpParts("deltas", 0, [20, 80, 5], [60, 120, 7], [360, 420, 10]);
  assert.equal(
    await exportedLine(former, ...deltas),
    "60=900 75=900 80=905 90=965 120=972 300=982 360=2 420=12 86460=13",
  );
});

test("the first export of a process without an identity counts, but not again on the next day or after an upgrade [slow]", async () => {
  const runs: Timed[] = [
    [10, 70, 50],
    [100, 160, 50],
    [86_300, 86_360, 1],
    [86_300, 86_420, 2],
  ];
  assert.equal(
    await exportedLine(...otlpParts("shared", 300, ...runs)),
    "10=0 70=50 100=0 160=50 86300=0 86360=1 86420=2",
  );
  const former = totals({ otel_start_time: String(START_MS + 10_000) }, [10, 0], [70, 50]);
  const upgraded = otlpParts("shared", 300, [10, 130, 60]);
  assert.equal(await exportedLine(former, ...upgraded), "10=0 70=50 130=60");
});
