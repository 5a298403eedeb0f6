import assert from "node:assert/strict";
import { test } from "node:test";
import { openLocalBlock } from "../../../../src/tsdb/block/local-block.ts";
import { formatTombstones } from "../../../../src/tsdb/block/tombstones.ts";
import { histogram } from "../../../testkit/histograms.ts";
import { readSeriesSet } from "../../../testkit/read-series-set.ts";
import { asText, DAY_MS, HOUR_MS, NOW_MS, Rig } from "./fixture.ts";

const UP = { __name__: "up" };

/** Hourly, from noon so many days ago. */
function hourly(daysAgo: number, count: number): [number, number][] {
  return Array.from({ length: count }, (_, i) => [NOW_MS - daysAgo * DAY_MS + i * HOUR_MS, i]);
}

async function rigWithBlocks(...limits: ConstructorParameters<typeof Rig>): Promise<Rig> {
  const rig = new Rig(...limits);
  for (const day of [1, 2, 3]) await rig.block(day, [[UP, hourly(10 * day, 3)]]);
  return rig;
}

const uploadsOf = (rig: Rig): string[] => rig.events.filter((line) => line.includes("/files?"));

test("a long block becomes blocks of one day and a bounded size, without its deleted samples [slow]", async () => {
  const rig = new Rig();
  rig.partBytesMax = 200;
  const samples = hourly(5, 48);
  const histograms = samples.map(([timeMs, sum]) => [timeMs, histogram({ sum })] as const);
  const directory = await rig.block(1, [
    ...["a", "b", "c"].map((id) => [{ ...UP, id }, samples] as const),
    [{ ...UP, id: "h" }, histograms],
  ]);
  const [a = 0, b = 0] = await (await openLocalBlock(rig.disk, directory)).block.refs([]);
  const timeOf = (i: number): number => samples[i]?.[0] ?? 0;
  const tombstones = new Map([
    [a, [{ minTimeMs: 0, maxTimeMs: NOW_MS }]],
    [b, [{ minTimeMs: timeOf(5), maxTimeMs: timeOf(20) }]],
  ]);
  await rig.write(`${directory}/tombstones`, formatTombstones(tombstones));

  const { code, text } = await rig.run("data/");
  assert.equal(code, 0, text);
  assert.match(text, /Server: 9 series, 128 samples.\nQueries return .*\nThe counts match\.$/);
  const { metas, series } = await rig.stored();
  assert.deepEqual(series, {
    "__name__=up,id=b": asText(samples.toSpliced(5, 16)),
    "__name__=up,id=c": asText(samples),
    "__name__=up,id=h": asText(samples),
  });
  assert.ok(metas.length > 3);
  for (const { minTimeMs, maxTimeMs } of metas) {
    assert.equal(Math.floor(minTimeMs / DAY_MS), Math.floor((maxTimeMs - 1) / DAY_MS));
  }
  assert.deepEqual(await rig.disk.list("work"), []);
});

test("a block reads the same without its symbol table in memory", async () => {
  const rig = new Rig();
  const directory = await rig.block(1, [
    [{ ...UP, id: "é" }, hourly(1, 2)],
    [{ ...UP, job: "up" }, hourly(1, 3)],
  ]);
  const { block } = await openLocalBlock(rig.disk, directory);
  const read = (symbols: "shared" | "per-batch") =>
    Array.fromAsync(block.scan(symbols), ({ set }) => readSeriesSet(set));
  assert.deepEqual(await read("per-batch"), await read("shared"));
});

test("external labels are added as remote write adds them", async () => {
  const rig = new Rig({ acceptHaSamples: true });
  const [first, second] = [hourly(1, 2), hourly(1, 3).slice(1)];
  await rig.block(1, [
    [UP, first],
    [{ ...UP, cluster: "1.10" }, second],
    [{ ...UP, cluster: "0" }, first],
  ]);
  await rig.write(
    "etc/prometheus.yml",
    `global:
  external_labels: {cluster: 1.10, A: "\${HOST}-$$", __replica__: r, empty: ~, zone: $UNSET}
remote_write: [{url: x, write_relabel_configs: [{action: drop}]}]`,
  );
  rig.env = { HOST: "h" };
  const words = ["data", "--prometheus-config=etc/prometheus.yml"];
  assert.match((await rig.run(...words)).text, /variable UNSET, .*--external-label=zone=VALUE/);

  const { code, text } = await rig.run(...words, "--external-label=zone=");
  assert.equal(code, 0, text);
  assert.match(text, /write_relabel_configs .* are not applied/);
  assert.match(text, /Merged 1 samples/);
  assert.deepEqual((await rig.stored()).series, {
    "A=h-$,__name__=up,cluster=0": asText(first),
    "A=h-$,__name__=up,cluster=1.10": asText(hourly(1, 3)),
  });
});

test("an import of a tenant's folder fails if it leaves out downsampled/", async () => {
  const rig = await rigWithBlocks();
  await rig.write("data/downsampled/01HZZZZZZZZZZZZZZZZZZZZZZ9/meta.json", "{}");
  const { code, text } = await rig.run("data");
  assert.deepEqual([code, /data\/downsampled is left out.*export/.test(text)], [1, true]);
});

test("a repeat sends no file, and an interrupted import resumes after its last block [slow]", async () => {
  const rig = await rigWithBlocks();
  let starts = 0;
  rig.proxy = (request, pass) => {
    if (request.url.endsWith("/start")) starts++;
    const isDown = starts > 1 && request.url.endsWith("/finish");
    return isDown ? Promise.reject(new Error("connect ECONNREFUSED")) : pass();
  };
  const stopped = await rig.run("data");
  assert.equal(stopped.code, 2);
  assert.match(stopped.text, /the same command resumes it.*ECONNREFUSED/s);

  // Another server, or one that was set up anew, has none of it.
  const other = new Rig();
  Object.assign(other, { disk: rig.disk.copy() });
  assert.match((await other.run("data")).text, /Uploaded 3 blocks/);

  rig.proxy = (_request, pass) => pass();
  const resumed = await rig.run("data");
  assert.equal(resumed.code, 0, resumed.text);
  assert.match(resumed.text, /Resuming: 1 of 3 .*Uploaded 2 blocks.*Server: 3 series, 9 samples/s);
  assert.deepEqual(await rig.disk.list("work"), []);

  const repeated = await rig.run("data");
  assert.match(repeated.text, /Uploaded 0 blocks; the server had 3 more.*The counts match/s);
  assert.deepEqual(uploadsOf(rig), []);
});

test("lost responses, a busy server and a lagging clock are waited out, with progress [slow]", async () => {
  const rig = await rigWithBlocks();
  const answered = new Set<string>();
  const troubles = [
    { status: 429, body: "busy" },
    { status: 400, body: "block time(s) greater than the present" },
  ];
  rig.proxy = async ({ method, url }, pass) => {
    const trouble = method === "POST" && url.includes("/upload/") && troubles.pop();
    if (trouble) return trouble;
    const answer = await pass();
    if (method === "GET" || answered.has(url)) return answer;
    answered.add(url);
    return { status: 502, body: "<html><title>502 Bad Gateway</title></html>" };
  };
  const { code, text } = await rig.run("data");
  assert.equal(code, 0, text);
  assert.match(text, /Uploading: \d+%, about \d+s left/);
  assert.equal((await rig.stored()).series["__name__=up"]?.length, 9);
});

test("blocks that Prometheus deletes meanwhile are still read, and replaced ones are not [slow]", async () => {
  const rig = await rigWithBlocks();
  const parent = { ulid: "01HZZZZZZZZZZZZZZZZZZZZZZ1", minTimeMs: 0, maxTimeMs: 1 };
  await rig.block(4, [[UP, hourly(10, 1)]], { parents: [parent] });
  rig.proxy = async (_request, pass) => {
    await rig.disk.removeDirectory("data");
    return await pass();
  };
  assert.match((await rig.run("data")).text, /Server: 3 series, 7 samples/);
});

test("a corrupt block stops the import before any upload", async () => {
  const rig = await rigWithBlocks();
  rig.disk.corrupt("data/01HZZZZZZZZZZZZZZZZZZZZZZ3/chunks/000001", 14, 1);
  await rig.disk.remove("data/01HZZZZZZZZZZZZZZZZZZZZZZ2/index");
  const refused = await rig.run("data");
  assert.equal(refused.code, 1);
  assert.match(refused.text, /ZZ2: .*index.*ZZ3 \(2024-09-04T12:00:00Z to .*--skip-corrupt/s);
  assert.deepEqual(uploadsOf(rig), []);

  const { code, text } = await rig.run("data", "--skip-corrupt");
  assert.equal(code, 1);
  assert.match(text, /Server: 1 series, 3 samples.*Left out the corrupt block/s);
  assert.doesNotMatch(text, /The counts match/);
});

test("what retention would delete is named before the first upload [slow]", async () => {
  const rig = await rigWithBlocks({ compactorBlocksRetentionPeriodMs: 15 * DAY_MS });
  await rig.block(4, [[{ __name__: "long" }, [...hourly(16, 1), ...hourly(14, 1)]]]);
  const warning = /retention deletes the samples from 2024-09-04T12:00:00Z to 2024-09-19T12:00:00Z/;
  const dry = await rig.run("data", "--dry-run");
  assert.match(dry.text, warning);
  assert.ok(rig.events.every((line) => !/^POST .*upload/.test(line)));

  const { code, text } = await rig.run("data");
  assert.equal(code, 0, text);
  const firstPost = rig.events.findIndex((line) => /^POST .*upload/.test(line));
  assert.match(rig.events.slice(0, firstPost).join("\n"), warning);
  assert.match(text, /Left out 7 samples that are older.*Server: 2 series, 4 samples/s);
  assert.match(text, /\nThe counts match, except for 7 samples older than the retention\.$/);

  const expired = await rig.run("data/01HZZZZZZZZZZZZZZZZZZZZZZ3");
  assert.equal(expired.code, 1);
  assert.match(expired.text, /Nothing was imported/);
});

test("samples in the future are left out, and said to be", async () => {
  const rig = new Rig();
  await rig.block(1, [[UP, hourly(0, 3)]]);
  await rig.clock.advance(1);
  const { code, text } = await rig.run("data");
  assert.equal(code, 1);
  assert.match(text, /Server: 1 series, 1 samples.*Left out 2 samples .* after 2024-10-04T12/s);
  assert.doesNotMatch(text, /The counts match/);
});

test("counts that differ from the server's fail the import", async () => {
  const rig = await rigWithBlocks();
  rig.proxy = async (_request, pass) => {
    const { status, body } = await pass();
    return { status, body: body.replace('"numSamples":3', '"numSamples":2') };
  };
  const { code, text } = await rig.run("data");
  assert.equal(code, 1);
  assert.match(text, /9 samples.\nServer: 3 series, 6 samples.\nThe counts differ/);
});

test("a server's default refusal prints its cure, also in a dry run", async () => {
  const rig = await rigWithBlocks({ compactorBlockUploadEnabled: false });
  for (const words of [[], ["--dry-run"]]) {
    const { code, text } = await rig.run("data", ...words);
    assert.equal(code, 1);
    assert.match(text, /-compactor.block-upload-enabled=true.*"t":\n +compactor_block_upload/s);
  }
});

test("plausible arguments work or name their cause [slow]", async () => {
  const rig = await rigWithBlocks();
  await rig.write("data/wal/00000000", "");
  await rig.write("muninn/wal/~wal-id", "");
  await rig.disk.makeDirectory("lib/prometheus");
  await rig.disk.rename("data", "lib/prometheus/data");
  const data = "lib/prometheus/data";
  const cases: [readonly string[], number, RegExp][] = [
    [[`${data}/01HZZZZZZZZZZZZZZZZZZZZZZ1/`], 0, /Would import 3 samples/],
    [[data, "--url=localhost:8080/"], 0, /Would import 9 samples/],
    [[data, "--url=http://localhost:8080/prometheus"], 0, /Would import/],
    [[data, "--url=http://localhost:8080/api/v1/push"], 0, /Would import/],
    [
      [data, "--url=http://localhost:8080/other"],
      2,
      /404.*must be a Muninn that runs a compactor/s,
    ],
    [[data, "--url=s3://bucket"], 2, /--url=s3:/],
    [[data, "--url=http://a:b@localhost:8080"], 2, /--user and --token-file/],
    [[data, "--tenant="], 2, /not a tenant ID/],
    [[data, "--tenant=a|b"], 1, /status 40/],
    [[data, "--external-label=zone"], 2, /NAME=VALUE/],
    [[data, "--prometheus-config=none.yml"], 2, /--prometheus-config: .*none.yml/],
    [[data, `--work-dir=${data}/wal`], 2, /inside the source/],
    [[data, "--work-dir=none"], 2, /--work-dir: .*none/],
    [["lib/promethues"], 2, /lib\/promethues does not exist/],
    [["muninn"], 2, /no Prometheus blocks and no samples/],
    [["lib"], 2, /did you mean lib\/prometheus\/data\?/],
    [[`${data}/wal`], 2, /did you mean lib\/prometheus\/data\?/],
  ];
  for (const [words, expected, pattern] of cases) {
    const { code, text } = await rig.run(...words, "--dry-run");
    assert.match(text, pattern);
    assert.equal(code, expected, text);
  }
});

test("what would double the samples or series of an HA pair is named before the first upload [slow]", async () => {
  const rig = await rigWithBlocks({ acceptHaSamples: true });
  const pair = ["--external-label=cluster=c", "--external-label=__replica__=a", "--dry-run"];
  assert.match((await rig.run("data", ...pair)).text, /Import only one replica of the pair/);

  await rig.write("data/wal/00000000", "");
  assert.doesNotMatch((await rig.run("data", "--dry-run")).text, /same external labels/);
  await rig.write("other/wal/00000000", "");
  const both = await rig.run("data", "other", "--dry-run");
  assert.match(both.text, /warning: data, other .* same external labels/);

  rig.proxy = async ({ url }, pass) =>
    url.endsWith("/user_limits") ? { status: 403, body: "no scope read" } : await pass();
  const blind = await rig.run("data", ...pair);
  assert.match(blind.text, /warning: .*__replica__ is kept.*--external-label=__replica__=/);
});

test("a long wait for a validation is explained, once [slow]", async () => {
  const rig = await rigWithBlocks();
  let polls = 0;
  rig.proxy = async (_request, pass) => {
    const answer = await pass();
    const isStuck = answer.body.includes('"complete"') && ++polls < 300;
    return isStuck ? { status: 200, body: '{"result":"validating"}' } : answer;
  };
  const { code, text } = await rig.run("data");
  assert.equal(code, 0, text);
  assert.equal(text.match(/Waiting for the server to validate .*within 5m/g)?.length, 1);
});

test("without the HA tracker the replica label stays, as it does in pushes", async () => {
  const rig = await rigWithBlocks({ acceptHaSamples: true });
  rig.lacksHaTracker = true;
  await rig.run("data", "--external-label=cluster=c", "--external-label=__replica__=a");
  const names = Object.keys((await rig.stored()).series);
  assert.deepEqual(new Set(names.map((name) => name.includes("__replica__=a"))), new Set([true]));
});

test("an import whose counts were not compared is still read back", async () => {
  const rig = await rigWithBlocks({ compactorBlockUploadValidationEnabled: false });
  const { text } = await rig.run("data");
  assert.match(text, /Queries return the 9 samples.*counts were not compared/s);
  assert.doesNotMatch(text, /The counts match/);
});

test("a series that is damaged on its way stops the import, and the next one completes it", async () => {
  const rig = new Rig();
  await rig.block(
    1,
    ["a", "b"].map((id) => [{ ...UP, id }, hourly(2, 3)]),
  );
  rig.proxy = ({ url, bytes }, pass) => {
    if (url.includes("path=chunks") && bytes) bytes[bytes.length - 1]! ^= 1;
    return pass();
  };
  const { code, text } = await rig.run("data");
  assert.equal(code, 1, text);
  assert.match(text, /1 series cannot be read.* Left out: up\{id="b"\}/);
  assert.deepEqual(Object.keys((await rig.stored()).series), ["__name__=up,id=a"]);
  rig.proxy = (_, pass) => pass();
  assert.equal((await rig.run("data")).code, 0);
  assert.equal(Object.keys((await rig.stored()).series).length, 2);
});
