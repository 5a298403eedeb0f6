import assert from "node:assert/strict";
import { PassThrough, Readable } from "node:stream";
import { test } from "node:test";
import { Registry } from "prom-client";
import { SeededRandom } from "../../../src/base/random.ts";
import { changeDeletions } from "../../../src/blocks/deletions/deletions-store.ts";
import type { CompactionWorkers } from "../../../src/compactor/jobs/compaction-workers.ts";
import { BlockUploads } from "../../../src/compactor/upload/block-uploads.ts";
import { uploadMetrics } from "../../../src/compactor/upload/metrics.ts";
import { registerUploadRoutes } from "../../../src/compactor/upload/routes.ts";
import { defaultConfig } from "../../../src/config/defaults.ts";
import { HTTP_DEFAULTS } from "../../../src/http/options.ts";
import { HttpServer } from "../../../src/http/server.ts";
import type { Limits } from "../../../src/model/limits.ts";
import { parseBlockMeta } from "../../../src/tsdb/block/block-meta-json.ts";
import { writeBlock } from "../../../src/tsdb/block/block-writer.ts";
import { SILENT } from "../../testkit/loggers.ts";
import { applyAction, writeTenantDeletion } from "../../testkit/marks.ts";
import { MemoryBucket } from "../../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { seriesSource } from "../../testkit/series-source.ts";
import { settle, TestClock } from "../../testkit/test-clock.ts";
import { DAY_MS, START_MS, workersOn } from "../fixture.ts";

const ULID = "01HZZZZZZZZZZZZZZZZZZZZZZ0";
const OTHER = "01HZZZZZZZZZZZZZZZZZZZZZZ1";
const FROM_MS = START_MS - 10 * DAY_MS;
const PATHS = ["index", "chunks/000001"];

async function blockFiles(): Promise<Map<string, Buffer>> {
  const files = new MemoryFileSystem();
  const timestampsMs = BigInt64Array.of(BigInt(FROM_MS), BigInt(FROM_MS + 500));
  const columns = { timestampsMs, values: Float64Array.of(1, 2) };
  const series = Array.from("abcdefgh", (pod) => ({
    labels: { __name__: "m", pod },
    chunks: [{ columns }],
  }));
  const times = { minTimeMs: FROM_MS, maxTimeMs: FROM_MS + 1000 };
  const compaction = { level: 1, sources: [ULID] };
  const thanos = { labels: {}, resolutionMs: 0, source: "" };
  await writeBlock(files, "b", seriesSource(series, 1000), {
    ulid: ULID,
    ...times,
    compaction,
    thanos,
  });
  const contents = PATHS.map(
    async (path) => [path, Buffer.from(await files.readFile(`b/${path}`))] as const,
  );
  return new Map(await Promise.all(contents));
}

const FILES = await blockFiles();
const LISTED = Array.from(FILES, ([path, bytes]) => ({ rel_path: path, size_bytes: bytes.length }));

function metaJson(changes: object = {}, thanos: object = {}): string {
  return JSON.stringify({
    version: 1,
    ulid: OTHER,
    minTime: FROM_MS,
    maxTime: FROM_MS + 1000,
    compaction: { level: 4, sources: [OTHER], hints: [`muninn:copy-of:${OTHER}`] },
    thanos: { files: LISTED, ...thanos },
    ...changes,
  });
}

const random = new SeededRandom(1);

interface Setting {
  readonly limits?: Partial<Limits>;
  readonly compactionWorkers?: Partial<CompactionWorkers>;
  readonly bucket?: MemoryBucket;
  readonly files?: MemoryFileSystem;
  readonly nowMs?: number;
}

function compactor(setting: Setting = {}) {
  const clock = new TestClock(setting.nowMs ?? START_MS);
  const { bucket = new MemoryBucket(clock), files = new MemoryFileSystem() } = setting;
  const registry = new Registry();
  const limits = {
    ...defaultConfig().limits,
    compactorBlockUploadEnabled: true,
    ...setting.limits,
  };
  const uploads = new BlockUploads(
    { directory: "uploads", validationsMax: 1 },
    {
      ...{ bucket, clock, files, random, logger: SILENT, metrics: uploadMetrics(registry) },
      announce: async () => undefined,
      limits: { forTenant: () => limits, version: 1 },
      compactionWorkers: { ...workersOn(files), ...setting.compactionWorkers },
    },
  );
  const server = new HttpServer(HTTP_DEFAULTS, {
    clock,
    registry,
    logger: SILENT,
    fileSystem: files,
  });
  server.routes((app) => registerUploadRoutes(app, uploads));
  /** Status and body. */
  const call = async (path: string, payload: string | Buffer | Readable = "", ulid = ULID) => {
    const { statusCode, body } = await server.app.inject({
      method: path === "check" ? "GET" : "POST",
      url: `/api/v1/upload/block/${ulid}/${path}`,
      headers: {
        "x-scope-orgid": "t",
        ...(payload instanceof Readable && { "transfer-encoding": "chunked" }),
      },
      payload,
    });
    return `${statusCode} ${body}`.trim();
  };
  const send = async (meta = metaJson(), ulid = ULID): Promise<void> => {
    assert.equal(await call("start", meta, ulid), "200");
    for (const [path, bytes] of FILES)
      assert.equal(await call(`files?path=${path}`, bytes, ulid), "200");
  };
  const outcome = async (): Promise<string> => {
    for (;;) {
      const answer = await call("check");
      if (!answer.includes('"validating"')) return answer;
      await settle();
    }
  };
  const stored = async (): Promise<string[]> =>
    (await Array.fromAsync(bucket.list(`t/${ULID}/`))).map(({ key }) => key.slice(29));
  return { uploads, bucket, files, call, send, outcome, stored };
}

const COMPLETE = '200 {"result":"complete"}';

for (const isValidated of [true, false])
  test(`a block that a pending deletion would empty is refused (validated: ${isValidated})`, async () => {
    const limits = { compactorBlockUploadValidationEnabled: isValidated };
    const { call, send, outcome, stored, bucket } = compactor({ limits });
    const pend = (selector: string) =>
      changeDeletions(bucket, "t", () => [
        {
          id: OTHER,
          selectors: [selector],
          minTimeMs: 0,
          maxTimeMs: FROM_MS,
          requestedAtMs: START_MS,
        },
      ]);
    const refusal =
      /series deletion \w+ is still active.* 2026-01-02T00:00:00.000Z at the earliest/;
    await pend('{pod="a"}');
    await send();
    assert.match(`${await call("finish")} ${await outcome()}`, refusal);
    assert.ok(!(await stored()).includes("meta.json"));
    await pend('{pod="z"}');
    await send();
    await call("finish");
    assert.equal(await outcome(), COMPLETE);
    // Clients take "already exists" for success.
    await pend('{pod="a"}');
    assert.match(await call("start", metaJson()), refusal);
  });

test("a block is stored with its own history and the counts that were found", async () => {
  const { call, send, outcome, stored, bucket, files } = compactor();
  assert.match(await call("check"), /^404/);
  assert.match(await call("finish"), /^404 block upload not started/);
  await send(metaJson({}, { labels: { __org_id__: "other" } }));
  assert.equal(await call("check"), '200 {"result":"uploading"}');
  assert.deepEqual(await stored(), ["chunks/000001", "index", "uploading-meta.json"]);
  assert.equal(await call("finish"), "200");
  assert.equal(await outcome(), COMPLETE);
  await settle();
  assert.deepEqual(await stored(), ["chunks/000001", "index", "meta.json"]);
  assert.deepEqual(await files.list("uploads"), []);
  const meta = parseBlockMeta((await bucket.get(`t/${ULID}/meta.json`, 9999)) as Uint8Array, "");
  assert.deepEqual(
    [meta.ulid, meta.stats, meta.compaction, meta.thanos?.labels, meta.thanos?.source],
    [
      ULID,
      { numSamples: 16, numSeries: 8, numChunks: 8 },
      { level: 1, sources: [ULID] },
      {},
      "upload",
    ],
  );
  for (const path of ["start", "files?path=index", "finish"])
    assert.match(await call(path, path === "start" ? metaJson() : ""), /^409/);
});

test("what start refuses leaves nothing in the bucket [slow]", async () => {
  const check = async (meta: string, expected: RegExp, limits: Partial<Limits> = {}) => {
    const { call, stored } = compactor({ limits });
    assert.match(await call("start", meta), expected);
    assert.deepEqual(await stored(), []);
  };
  const withFile = (rel_path: string): string =>
    metaJson({}, { files: [...LISTED, { rel_path, size_bytes: 1 }] });
  await check(metaJson(), /^400 block upload is disabled/, { compactorBlockUploadEnabled: false });
  await check("{", /^400 malformed request body/);
  await check(metaJson({ version: 2 }), /^400 .*version/);
  await check(metaJson({ minTime: -1 }), /^400 invalid minTime/);
  await check(metaJson({ maxTime: START_MS + 1 }), /^400 .*greater than the present/);
  await check(metaJson({ stats: { numTombstones: 1 } }), /^400 .*clean_tombstones/);
  await check(metaJson({}, { downsample: { resolution: 300_000 } }), /^400 .*downsampled/);
  await check(metaJson({}, { labels: { site: "a" } }), /^400 unsupported external label: site/);
  await check(
    metaJson({}, { labels: { __compactor_shard_id__: "3_of_2" } }),
    /^400 invalid __comp/,
  );
  await check(withFile("../../u/x/index"), /^400 file with invalid path/);
  await check(withFile("chunks/000003"), /^400 thanos.files must list/);
  await check(withFile("index"), /^400 thanos.files must list/);
  await check(metaJson(), /^400 .*size limit of 10 /, {
    compactorBlockUploadMaxBlockSizeBytes: 10,
  });
  await check(metaJson(), /^422 .*retention/, { compactorBlocksRetentionPeriodMs: DAY_MS });
  const { call, bucket } = compactor();
  assert.match(await call("start", metaJson(), "..%2Fu"), /^400 invalid block ID/);
  await writeTenantDeletion(bucket, "t", { requestedAtMs: START_MS });
  assert.match(await call("start", metaJson()), /^400 the tenant is being deleted/);
});

// A client takes 409 for success, and may then remove its own copy.
test("a block that is about to be deleted on request does not count as existing", async () => {
  const { call, send, outcome, bucket } = compactor();
  await send();
  await call("finish");
  assert.equal(await outcome(), COMPLETE);
  const mark = { kind: "mark", ulid: ULID, evidence: "" } as const;
  const merged = { reason: "replaced", successors: [OTHER], edits: { deletions: [] } } as const;
  await applyAction(bucket, "t", START_MS, { ...mark, cause: merged });
  assert.match(await call("start", metaJson()), /^409 block already exists/);
  await bucket.put(`t/${OTHER}/meta.json`, Buffer.from("{}"));
  await applyAction(bucket, "t", START_MS, { ...mark, ulid: OTHER, cause: { reason: "request" } });
  assert.match(await call("start", metaJson()), /^400 block \w+, which has replaced it, is marked/);
  await applyAction(bucket, "t", START_MS, { ...mark, cause: { reason: "request" } });
  assert.match(await call("start", metaJson()), /^400 the block is marked for deletion.*restore/);
  await applyAction(bucket, "t", START_MS, { ...mark, kind: "unmark", reason: "request" });
  await writeTenantDeletion(bucket, "t", { requestedAtMs: START_MS });
  assert.match(await call("start", metaJson()), /^400 the tenant is being deleted/);
});

test("a stored block that has expired, or has other files, does not count as existing", async () => {
  const { call, send, outcome, bucket } = compactor();
  await send();
  await call("finish");
  assert.equal(await outcome(), COMPLETE);
  const expiring = compactor({ bucket, limits: { compactorBlocksRetentionPeriodMs: DAY_MS } });
  assert.match(await expiring.call("start", metaJson()), /^422 .*retention/);
  const larger = LISTED.map((file) => ({ ...file, size_bytes: file.size_bytes + 1 }));
  for (const files of [larger, [...LISTED, { rel_path: "chunks/000002", size_bytes: 9 }]]) {
    assert.match(await call("start", metaJson({}, { files })), /^400 another block is stored/);
  }
  assert.match(await call("start", "{"), /^400 malformed request body/);
  // Limits on new uploads say nothing of samples that are kept.
  const strict = compactor({ bucket, limits: { compactorBlockUploadMaxBlockSizeBytes: 10 } });
  assert.match(await strict.call("start", metaJson()), /^409 block already exists/);
});

test("an upload whose folder was marked by hand meanwhile does not complete", async () => {
  const { call, send, outcome, bucket } = compactor();
  await send();
  const mark = { kind: "mark", ulid: ULID, evidence: "", cause: { reason: "request" } } as const;
  await applyAction(bucket, "t", START_MS, mark);
  await call("finish");
  assert.match(await outcome(), /failed.*the block is marked for deletion/);
  await send();
  await call("finish");
  assert.equal(await outcome(), COMPLETE);
});

test("a damaged block does not count as existing", async () => {
  const { call, send, outcome, bucket } = compactor();
  await send();
  await call("finish");
  assert.equal(await outcome(), COMPLETE);
  const markFile = `t/${ULID}/no-compact-mark.json`;
  await bucket.put(markFile, Buffer.from('{"reason":"manual"}'));
  assert.match(await call("start", metaJson()), /^409 block already exists/);
  await bucket.put(markFile, Buffer.from('{"reason":"critical"}'));
  assert.match(await call("start", metaJson()), /^400 the stored block was found corrupt/);
  await bucket.delete(`t/${ULID}/chunks/000001`);
  assert.match(await call("start", metaJson()), /^400 the stored block has lost .* chunks\/000001/);
  await bucket.put(`t/${ULID}/meta.json`, Buffer.from("{"));
  assert.match(await call("start", metaJson()), /^400 the stored block has a corrupt meta.json/);
});

test("a file must be listed, have its size and fit on the disk", async () => {
  let freeBytes = 1e9;
  const { call, stored } = compactor({ compactionWorkers: { freeBytes: async () => freeBytes } });
  const index = FILES.get("index") as Buffer;
  await call("start", metaJson());
  for (const path of ["meta.json", "..%2Fx", "chunks/000002", ""]) {
    assert.match(await call(`files?path=${path}`, index), /^400 unexpected file/);
  }
  for (const body of [
    index.subarray(1),
    Readable.from([index, index]),
    Readable.from([index.subarray(1)]),
  ]) {
    assert.match(await call("files?path=index", body), /^400 file size doesn't match/);
  }
  freeBytes = index.length;
  assert.match(await call("files?path=index", index), /^507 .*-compactor.data-dir/);
  assert.deepEqual(await stored(), ["uploading-meta.json"]);
});

test("a block that is not what it says never appears, and can be sent again", async () => {
  const { call, send, outcome, stored } = compactor();
  const fails = async (expected: RegExp): Promise<void> => {
    await call("finish");
    assert.match(await outcome(), expected);
    assert.ok(!(await stored()).includes("meta.json"));
    assert.match(await call("finish"), /^400 block validation failed/);
  };
  await call("start", metaJson());
  await fails(/"failed".*was not uploaded/);
  await send(metaJson({}, { labels: { __compactor_shard_id__: "1_of_2" } }));
  await fails(/"failed".*does not belong to the shard/);
  for (const [path, bytes] of FILES) {
    await send();
    await call(`files?path=${path}`, Buffer.from(bytes).fill(0x55, 20, 24));
    await fails(new RegExp(`"failed".*${ULID}/${path}`));
  }
  await send(metaJson({ maxTime: FROM_MS + 500 }));
  await call("finish");
  assert.equal(await outcome(), COMPLETE);
  // The range is widened to the chunks, which here are in the future.
  const early = compactor({ nowMs: FROM_MS + 300 });
  await early.send(metaJson({ maxTime: FROM_MS + 200 }));
  await early.call("finish");
  assert.match(await early.outcome(), /"failed".*greater than the present/);
});

test("without validation, finish still needs every file", async () => {
  const { call, send } = compactor({ limits: { compactorBlockUploadValidationEnabled: false } });
  await call("start", metaJson());
  assert.match(await call("finish"), /^400 .* was not uploaded/);
  await send();
  assert.equal(await call("finish"), "200");
  assert.equal(await call("check"), COMPLETE);
});

for (const end of ["stops", "is killed"]) {
  test(`validations are limited, and another compactor resumes when one ${end}`, async () => {
    const run: CompactionWorkers["run"] = (_task, signal) =>
      new Promise((_resolve, reject) =>
        signal.addEventListener("abort", () => reject(new Error("aborted"))),
      );
    const first = compactor({ compactionWorkers: { run } });
    await first.send();
    await first.send(metaJson(), OTHER);
    assert.equal(await first.call("finish"), "200");
    assert.match(await first.call("finish", "", OTHER), /^429 too many block upload validations/);
    assert.match(await first.call("start", metaJson()), /^400 block validation in progress/);
    if (end === "stops") await first.uploads.stop();
    const nowMs = START_MS + (end === "stops" ? 0 : 5 * 60_000);
    assert.equal(await compactor({ bucket: first.bucket, nowMs }).outcome(), COMPLETE);
  });
}

for (const [what, file, content] of [
  ["is truncated", "validation.json", '{"LastUp'],
  ["is truncated", "uploading-meta.json", ""],
  ["is too large", "validation.json", "\0".repeat(9 << 20)],
  ["is too large", "uploading-meta.json", "\0".repeat(9 << 20)],
  ["is another block's", "uploading-meta.json", metaJson()],
] as const) {
  test(`an upload whose ${file} ${what} has failed, and can begin again`, async () => {
    const { call, send, outcome, bucket } = compactor();
    await send();
    await bucket.put(`t/${ULID}/${file}`, Buffer.from(content));
    assert.match(await call("finish"), /^400/);
    assert.match(await call("check"), new RegExp(`^200 {"result":"failed".*${file}`));
    await send();
    assert.equal(await call("finish"), "200");
    assert.equal(await outcome(), COMPLETE);
  });
}

test("a validation resumes if the compactor that was killed had a clock far ahead", async () => {
  const { send, call, bucket } = compactor();
  await send();
  const heartbeat = JSON.stringify({ LastUpdate: START_MS + 365 * DAY_MS, Error: "" });
  await bucket.put(`t/${ULID}/validation.json`, Buffer.from(heartbeat));
  let answer = "";
  for (let poll = 0; poll < 200 && answer !== COMPLETE; poll++) {
    answer = await call("check");
    await settle();
  }
  assert.equal(answer, COMPLETE);
});

for (const [path, bytes] of FILES) {
  test(`a block does not count as existing if its ${path}, or its successor's, is corrupt`, async () => {
    const limits = { compactorBlockUploadValidationEnabled: false };
    const { call, send, bucket, files } = compactor({ limits });
    for (const ulid of [ULID, OTHER]) {
      await send(metaJson(), ulid);
      await call("finish", "", ulid);
    }
    const corrupt = Buffer.from(bytes).fill(0x55, 20, 24);
    await bucket.put(`t/${ULID}/${path}`, corrupt);
    assert.match(await call("start", metaJson()), /^400 the stored block is corrupt/);
    const cause = { reason: "replaced", successors: [OTHER], edits: { deletions: [] } } as const;
    await applyAction(bucket, "t", START_MS, { kind: "mark", ulid: ULID, evidence: "", cause });
    assert.match(await call("start", metaJson()), /^409/);
    await bucket.put(`t/${OTHER}/${path}`, corrupt);
    assert.match(await call("start", metaJson()), /^400 .* has replaced it, is corrupt/);
    for (const file of [...PATHS, "meta.json"]) await bucket.delete(`t/${OTHER}/${file}`);
    assert.match(await call("start", metaJson()), /^400 the stored block is corrupt/);
    assert.deepEqual(await files.list("uploads"), []);
  });
}

test("an upload lists only its own block", async (t) => {
  const { call, send, outcome, bucket } = compactor();
  const list = t.mock.method(bucket, "list");
  await send();
  await call("finish");
  assert.equal(await outcome(), COMPLETE);
  assert.match(await call("start", metaJson()), /^409/);
  for (const {
    arguments: [prefix],
  } of list.mock.calls)
    assert.match(prefix, new RegExp(ULID));
});

const INDEX = FILES.get("index") as Buffer;
/** Of another block under the same ID. */
const LONGER_INDEX = Buffer.alloc(INDEX.length + 1);
const LONGER_META = metaJson(
  {},
  { files: LISTED.with(0, { rel_path: "index", size_bytes: LONGER_INDEX.length }) },
);

test("a file of another block under the same ID is neither stored nor said to exist", async () => {
  const { call, send, outcome } = compactor();
  assert.equal(await call("start", LONGER_META), "200");
  const [early, late] = [new PassThrough(), new PassThrough()];
  const [first, second] = [early, late].map((body) => call("files?path=index", body));
  await settle();
  await send();
  early.end(LONGER_INDEX);
  assert.match((await first) ?? "", /^400 file size doesn't match/);
  assert.equal(await call("finish"), "200");
  assert.equal(await outcome(), COMPLETE);
  late.end(LONGER_INDEX);
  assert.match((await second) ?? "", /^400 another block is stored under this ID/);
  assert.match(await call("files?path=index", LONGER_INDEX), /^400 another block is stored/);
  assert.match(await call("files?path=chunks/000002", INDEX), /^400 another block is stored/);
  assert.match(await call("files?path=index", Readable.from([LONGER_INDEX])), /^400/);
  assert.match(await call("files?path=index", INDEX), /^409/);
  assert.match(await call("files?path=index", Readable.from([INDEX])), /^409/);
});

for (const compactorBlockUploadValidationEnabled of [true, false]) {
  test(`a slow write of an earlier upload does not reach a complete block (validation: ${compactorBlockUploadValidationEnabled})`, async (t) => {
    const { call, send, outcome, stored, bucket } = compactor({
      limits: { compactorBlockUploadValidationEnabled },
    });
    assert.equal(await call("start", LONGER_META), "200");
    const put = bucket.put.bind(bucket);
    const [begun, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    t.mock.method(bucket, "put").mock.mockImplementationOnce(async (...words) => {
      begun.resolve();
      await resumed.promise;
      return await put(...words);
    });
    const slow = call("files?path=index", LONGER_INDEX);
    await begun.promise;
    await send();
    const finished = call("finish");
    for (let i = 0; i < 20; i++) await settle();
    resumed.resolve();
    await slow;
    assert.match(`${await finished} ${await outcome()}`, /index was not uploaded/);
    assert.ok(!(await stored()).includes("meta.json"));
  });
}

test("compactors with one data_dir do not mix the files of their uploads", async () => {
  const files = new MemoryFileSystem();
  const uploads = [INDEX, Buffer.alloc(INDEX.length, 1)].map((bytes) => {
    return { ...compactor({ files }), bytes, body: new PassThrough() };
  });
  const answers: Promise<string>[] = [];
  for (const { call, body, bytes } of uploads) {
    assert.equal(await call("start", metaJson()), "200");
    answers.push(call("files?path=index", body));
    body.write(bytes.subarray(0, -1));
    await settle();
  }
  for (const [i, { bucket, body, bytes }] of uploads.entries()) {
    body.end(bytes.subarray(-1));
    assert.equal(await answers[i], "200");
    assert.deepEqual(Buffer.from((await bucket.get(`t/${ULID}/index`, 9999)) ?? []), bytes);
  }
});
