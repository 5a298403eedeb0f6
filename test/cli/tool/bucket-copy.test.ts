import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "../../../e2e/harness/folder.ts";
import { encodeDeletionMark } from "../../../src/blocks/deletion-mark.ts";
import { changeDeletions } from "../../../src/blocks/deletions/deletions-store.ts";
import { ID_KEY, readBucketId } from "../../../src/blocks/ingested.ts";
import { addBlocks } from "../../../src/cli/tool/bucket/copy/add-blocks.ts";
import { Copier } from "../../../src/cli/tool/bucket/copy/copier.ts";
import { copyBucket } from "../../../src/cli/tool/bucket/copy/copy-bucket.ts";
import { SET_ASIDE } from "../../../src/cli/tool/bucket/copy/prune.ts";
import { tool } from "../../../src/cli/tool/tool.ts";
import type { Bucket } from "../../../src/objstore/bucket.ts";
import { prefixed } from "../../../src/objstore/prefixed.ts";
import { adopt } from "../../../src/replication/adoption.ts";
import { COPY_RECORD, readRestoreGap } from "../../../src/replication/copy-record.ts";
import { keyOf } from "../../../src/replication/disk-record.ts";
import { NodeFileSystem } from "../../../src/sys/node-file-system.ts";
import { SystemClock } from "../../../src/sys/system-clock.ts";
import { metaJson, text } from "../../blocks/bucket-fixture.ts";
import { MemoryBucket } from "../../testkit/memory-bucket.ts";

const HOUR_MS = 3_600_000;
const [A, B, C] = ["A", "B", "C"].map((last) => `01JAZZ0000000000000000000${last}`) as [
  string,
  string,
  string,
];
const DISK = keyOf("d00000000000000aa");
const RULE = "rules/t/bnM=/Zw==";
const TENANT_MARK = "t/markers/tenant-deletion-mark.json";
const markOf = (ulid: string): string => `t/markers/${ulid}-deletion-mark.json`;
const diskRecord = (sequence: number) => text(JSON.stringify({ id: "a", until_ms: 1, sequence }));

async function putBlock(
  bucket: MemoryBucket,
  ulid: string,
  ancestors: string[] = [],
  folder = "t",
  { cuts = [], ...more }: { cuts?: string[]; [key: string]: unknown } = {},
) {
  const muninn = {
    version: 1,
    block: ulid,
    inputs: ancestors,
    ancestors,
    replaces: ancestors,
    edits: { deletions: [] },
    cuts,
  };
  const meta = {
    ...JSON.parse(Buffer.from(metaJson(ulid)).toString()),
    muninn,
    thanos: undefined,
    ...more,
  };
  await bucket.put(`${folder}/${ulid}/chunks/000001`, text(`chunks of ${ulid}`));
  await bucket.put(`${folder}/${ulid}/index`, text(`index of ${ulid}`));
  await bucket.put(`${folder}/${ulid}/meta.json`, text(JSON.stringify(meta)));
}

async function removeBlock(bucket: MemoryBucket, ulid: string) {
  for (const path of ["meta.json", "index", "chunks/000001"])
    await bucket.delete(`t/${ulid}/${path}`);
  await bucket.delete(markOf(ulid));
}

async function contents(bucket: Bucket, prefix = ""): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for await (const { key } of bucket.list(prefix))
    found[key] = Buffer.from((await bucket.get(key, 1e6)) ?? []).toString();
  return found;
}

async function blocksIn(bucket: MemoryBucket): Promise<string[]> {
  return Object.keys(await contents(bucket)).flatMap(
    (key) => /(\w+)\/meta.json/.exec(key)?.[1] ?? [],
  );
}

async function source(): Promise<MemoryBucket> {
  const bucket = new MemoryBucket();
  await putBlock(bucket, A);
  await putBlock(bucket, B);
  await bucket.put(RULE, text("group"));
  await bucket.put(ID_KEY, text("id"));
  await bucket.put(DISK, diskRecord(1));
  return bucket;
}

async function copy(from: MemoryBucket, to: MemoryBucket, options: object = {}) {
  const copier = new Copier({ from, to }, () => undefined);
  const defaults = { isBackup: false, deletesAll: false, nowMs: 10 * HOUR_MS };
  const result = await copyBucket({ from, to }, copier, { ...defaults, ...options });
  return { ...result, ...copier.counts, problems: copier.problems };
}

async function added(
  from: MemoryBucket,
  to: MemoryBucket,
  ...tenants: string[]
): Promise<string[]> {
  const copier = new Copier({ from, to }, () => undefined);
  await addBlocks({ from, to }, copier, tenants);
  return copier.problems;
}

test("a move and a backup take what they need, and a second run writes nothing", async () => {
  const from = await source();
  await from.put(markOf(A), text("mark"));
  await from.put(`t/${B}/tombstones`, text("deleted"));
  const forBackup = await contents(from);
  for (const key of ["muninn-ruler/alerts/a", "muninn-usage/members.json"])
    await from.put(`__mimir_cluster/${key}`, text("state"));
  const forMove = await contents(from);
  for (const key of [ID_KEY, DISK]) delete forBackup[key];
  for (const key of ["t/bucket-index.json.gz", "__mimir_cluster/muninn-clock", `t/${C}/index`])
    await from.put(key, text("left out"));
  await adopt(from, {});
  for (const [isBackup, expected] of [
    [true, forBackup],
    [false, forMove],
  ] as const) {
    const to = new MemoryBucket();
    assert.equal((await copy(from, to, { isBackup })).unfinished, 1);
    const { [COPY_RECORD]: _, ...found } = await contents(to);
    assert.deepEqual(found, expected);
    from.before = ({ operation, key }) =>
      assert.doesNotMatch(`${operation} ${key}`, /^get.*(index|000001)$/);
    const { objects, unchanged } = await copy(from, to, { isBackup });
    assert.deepEqual({ objects, unchanged }, { objects: 0, unchanged: 2 });
    from.before = () => undefined;
  }
});

test("a backup has a tenant whose first block comes from its own flush", async () => {
  const [from, to] = [await source(), new MemoryBucket(new SystemClock())];
  const flush = async (): Promise<undefined> => {
    await putBlock(from, C, [], "new");
  };
  const buckets = { from, to };
  const options = { isBackup: true, deletesAll: false, nowMs: 5 * HOUR_MS, flush };
  await copyBucket(buckets, new Copier(buckets, () => undefined), options);
  assert.deepEqual(await contents(to, "new/"), await contents(from, "new/"));
});

test("a compaction before any request loses nothing, and no mark comes without its replacement [slow]", async () => {
  for (const deletes of [false, true]) {
    for (let step = 0, isReached = true; isReached; step++) {
      const [from, to] = [await source(), new MemoryBucket()];
      let calls = 0;
      from.before = async () => {
        if (calls++ !== step) return;
        await putBlock(from, C, [A, B]);
        for (const ulid of [A, B])
          await (deletes ? removeBlock(from, ulid) : from.put(markOf(ulid), text("mark")));
        await from.put(DISK, diskRecord(2));
      };
      assert.deepEqual((await copy(from, to)).problems, []);
      isReached = calls > step;
      const found = await contents(to);
      const isWhole = (ulid: string): boolean =>
        ["meta.json", "index", "chunks/000001"].every((path) => `t/${ulid}/${path}` in found);
      const isBefore = [A, B].every((ulid) => isWhole(ulid) && !(markOf(ulid) in found));
      assert.ok(isWhole(C) || (isBefore && found[DISK]?.includes('"sequence":1')), `step ${step}`);
      assert.ok((await blocksIn(to)).every(isWhole));
    }
  }
});

test("a copy that fails at any request has only whole blocks, and resumes [slow]", async () => {
  const from = await source();
  for (let step = 0; ; step++) {
    const to = new MemoryBucket();
    let calls = 0;
    to.before = () => assert.ok(calls++ < step, "outage");
    if (await copy(from, to).catch(() => undefined)) break;
    to.before = () => undefined;
    const found = await contents(to);
    for (const ulid of await blocksIn(to))
      assert.deepEqual(await contents(to, `t/${ulid}`), await contents(from, `t/${ulid}`));
    if (ID_KEY in found || DISK in found) assert.deepEqual(await blocksIn(to), [A, B]);
    await copy(from, to);
    const { [COPY_RECORD]: _, ...resumed } = await contents(to);
    assert.deepEqual(resumed, await contents(from));
  }
});

test("bytes that the destination changes are noticed, also after an interruption", async () => {
  const [from, to] = [await source(), new MemoryBucket()];
  const key = `t/${A}/index`;
  const wrong = text(`INDEX of ${A}`);
  to.before = async (call) => {
    if (call.operation === "getRange" && call.key === key) await to.put(key, wrong);
  };
  await assert.rejects(copy(from, to), /did not store t\/\w+\/index as it was sent/);
  to.before = () => undefined;
  assert.ok(!(await blocksIn(to)).includes(A));
  await to.put(key, wrong);
  await copy(from, to);
  assert.deepEqual(await contents(to, "t/"), await contents(from, "t/"));
});

test("a restore gives the last update, and the backup keeps the rest until --delete", async () => {
  const [from, to] = [await source(), new MemoryBucket()];
  const [OTHER_RULE, DELETIONS] = ["rules/u/bnM=/Zw==", "u/series-deletions.json"];
  await putBlock(from, A, [], "u");
  for (const key of [TENANT_MARK, markOf(B), OTHER_RULE, DELETIONS]) await from.put(key, text("a"));
  await copy(from, to, { isBackup: true });
  const before = await contents(from);
  // A is compacted, B and a group are deleted, the deletion of t is undone, and u is erased.
  await putBlock(from, C, [A]);
  await putBlock(from, "01JAZZ0000000000000000000D", [B], "t/downsampled");
  for (const ulid of [A, B]) await removeBlock(from, ulid);
  for (const key of [RULE, TENANT_MARK, OTHER_RULE, ...Object.keys(await contents(from, "u/"))])
    await from.delete(key);
  const { removed, setAside } = await copy(from, to, { isBackup: true });
  assert.deepEqual({ removed, setAside }, { removed: 1, setAside: 5 });

  const restored = new MemoryBucket();
  await copy(to, restored);
  const { [ID_KEY]: _id, [DISK]: _disk, ...expected } = await contents(from);
  const { [COPY_RECORD]: _record, ...found } = await contents(restored);
  assert.deepEqual(found, expected);
  for (const key of [RULE, DELETIONS, `t/${B}/index`, `u/${A}/meta.json`])
    assert.equal((await contents(to))[`${SET_ASIDE}/${key}`], before[key]);

  assert.deepEqual(await added(to, restored), []);
  assert.deepEqual(
    await contents(restored, `t/${B}/`),
    await contents(prefixed(to, SET_ASIDE), `t/${B}/`),
  );
  assert.deepEqual(await contents(restored, "u/"), {});
  assert.deepEqual(await added(to, restored, "u"), []);
  assert.equal((await contents(restored))[`u/${A}/index`], before[`u/${A}/index`]);

  await copy(from, to, { isBackup: true, deletesAll: true });
  const { [COPY_RECORD]: _, ...left } = await contents(to);
  assert.deepEqual(left, expected);
});

test("an update that fails at any request loses no block that it sets aside [slow]", async () => {
  for (let step = 0, isDone = false; !isDone; step++) {
    const [from, to, restored] = [await source(), new MemoryBucket(), new MemoryBucket()];
    await copy(from, to, { isBackup: true });
    const whole = await contents(from, "t/");
    await removeBlock(from, A);
    let calls = 0;
    to.before = () => assert.ok(calls++ < step, "outage");
    isDone = (await copy(from, to, { isBackup: true }).catch(() => undefined)) !== undefined;
    to.before = () => undefined;
    await copy(from, to, { isBackup: true });
    assert.deepEqual(await contents(to, "t/"), await contents(from, "t/"));
    await added(to, restored);
    assert.deepEqual(await contents(restored), whole);
  }
});

test("a block that has lost its meta.json is damage, and no deletion", async () => {
  const [from, to] = [await source(), new MemoryBucket()];
  await copy(from, to, { isBackup: true });
  await from.delete(`t/${A}/meta.json`);
  assert.match((await copy(from, to, { isBackup: true })).problems.join(), /meta.json is missing/);
  assert.deepEqual(await blocksIn(to), [A, B]);
});

test("adding blocks fails if the destination is going to delete them", async () => {
  const [from, to] = [await source(), await source()];
  const cause = { reason: "request" } as const;
  await to.put(markOf(A), encodeDeletionMark(A, { timeMs: 1000, details: "", cause }));
  const deletion = { id: C, selectors: ["m"], minTimeMs: 0, maxTimeMs: 1, requestedAtMs: 1 };
  await changeDeletions(to, "t", () => [deletion]);
  assert.match((await added(from, to)).join(), /--series-deletion=.* is marked for deletion/);
  await to.put(TENANT_MARK, text("mark"));
  await assert.rejects(added(from, to), /t is being deleted/);
});

test("an update keeps a block unless its successors have all of its samples", async () => {
  const D = "01JAZZ0000000000000000000D";
  const shard = (id: string) => ({ thanos: { labels: { __compactor_shard_id__: id } } });
  const copyAt = (resolution: number, ...hints: string[]) => ({
    thanos: { labels: {}, downsample: { resolution } },
    compaction: { level: 1, sources: [A], hints },
  });
  const lossless = copyAt(300_000, "muninn:lossless");
  const cases = [
    ["hourly data", false, lossless, [copyAt(HOUR_MS)]],
    ["a lossless copy", true, lossless, [lossless]],
    ["a part of its time", false, {}, [{ maxTime: HOUR_MS }]],
    ["one shard", false, {}, [shard("1_of_2")]],
    ["both shards", true, {}, [shard("1_of_2"), shard("2_of_2")]],
    ["both halves of a shard", true, shard("1_of_2"), [shard("1_of_4"), shard("3_of_4")]],
    ["series retention", false, {}, [{ cuts: [`expired-0123456789abcdef ${A}`] }]],
    ["a series deletion", true, {}, [{ cuts: [`${B} ${A}`] }]],
  ] as [string, boolean, object, object[]][];
  for (const [name, isRemoved, own, successors] of cases) {
    const [from, to] = [await source(), new MemoryBucket()];
    await putBlock(from, A, [], "t", { ...own });
    await copy(from, to, { isBackup: true });
    await removeBlock(from, A);
    for (const [i, one] of successors.entries())
      await putBlock(from, i === 0 ? C : D, [A], "t", { ...one });
    assert.deepEqual((await copy(from, to, { isBackup: true })).problems, [], name);
    assert.equal(`${SET_ASIDE}/t/${A}/meta.json` in (await contents(to)), !isRemoved, name);
  }
});

test("an update leaves alone a copy that was put inside it", async () => {
  const [from, to] = [await source(), new MemoryBucket()];
  await copy(from, to, { isBackup: true });
  for (const key of [COPY_RECORD, RULE]) await to.put(`ruler/${key}`, text("inner"));
  const before = await contents(to);
  await copy(from, to, { isBackup: true, deletesAll: true });
  assert.deepEqual(await contents(to), before);
});

test("damage in the source does not reach a good copy", async () => {
  const [from, to] = [await source(), new MemoryBucket()];
  await copy(from, to);
  const good = await contents(to, "t/");
  await from.put(`t/${A}/index`, text("cut"));
  await from.put(`t/${B}/meta.json`, text("{"));
  assert.equal((await copy(from, to, { deletesAll: true })).problems.length, 2);
  assert.deepEqual(await contents(to, "t/"), good);
});

test("only an empty destination, or an unused copy of the source, is written", async () => {
  const cases: [RegExp, (from: MemoryBucket, to: MemoryBucket) => Promise<unknown>, object?][] = [
    [/is not empty/, (_, to) => to.delete(COPY_RECORD)],
    [/copy of another bucket/, (from) => from.put(ID_KEY, text("new"))],
    [/a server has used/, (_, to) => to.put("t/bucket-index.json.gz", text(""))],
    [/a server has used/, (_, to) => to.put(DISK, diskRecord(2))],
    [/a server has used/, (_, to) => to.put(ID_KEY, text("new"))],
    [/a server has used/, (_, to) => to.put("t/sidecar-a.json", text('{"expires_at_ms":1}'))],
    [/add --backup/, async () => undefined, { isBackup: true }],
  ];
  for (const [expected, change, options] of cases) {
    const [from, to] = [await source(), new MemoryBucket()];
    await copy(from, to, options);
    await change(from, to);
    to.before = ({ operation }) => assert.doesNotMatch(operation, /put|delete/);
    await assert.rejects(copy(from, to, { deletesAll: true }), expected);
  }
});

test("adding blocks overwrites nothing and brings no marks", async () => {
  const [from, to] = [await source(), new MemoryBucket()];
  await from.put(markOf(B), text("mark"));
  await putBlock(to, A);
  await to.put(`t/${A}/index`, text("other"));
  await to.delete(`t/${A}/chunks/000001`);
  const copier = new Copier({ from, to }, () => undefined);
  await copier.blocks("t/", true);
  const { [markOf(B)]: _, ...blocks } = await contents(from, "t/");
  assert.deepEqual(await contents(to), { ...blocks, [`t/${A}/index`]: "other" });
});

test("a restored backup has a gap for new disks, until an adoption", async () => {
  const [from, backup, second] = [await source(), new MemoryBucket(), new MemoryBucket()];
  const restored = new MemoryBucket({ nowMs: () => 30 * HOUR_MS });
  await copy(from, backup, { isBackup: true });
  await copy(backup, second, { isBackup: true, nowMs: 20 * HOUR_MS });
  await copy(second, restored, { nowMs: 29 * HOUR_MS });
  await restored.put(ID_KEY, text("new"));
  const gap = { fromMs: 6 * HOUR_MS, untilMs: 30 * HOUR_MS };
  assert.deepEqual(await readRestoreGap(restored, () => []), gap);
  const original = (await readBucketId(from, undefined)) ?? "";
  assert.equal(await readRestoreGap(restored, () => [original]), undefined);

  const page = readFileSync(
    join(import.meta.dirname, "../../../docs/internals/formats/bucket-layout.md"),
    "utf8",
  );
  await restored.put(COPY_RECORD, text(/^\{"version":1,"kind".*/m.exec(page)?.[0] ?? ""));
  assert.equal((await readRestoreGap(restored, () => []))?.fromMs, 1_700_000_000_000);
  await adopt(restored, {});
  assert.equal(await readRestoreGap(restored, () => []), undefined);
});

test("the command copies between directories and configuration files, and names wrong places [slow]", async () => {
  await using folder = await temporaryFolder("copy");
  const at = (path: string): string => join(folder.path, path);
  const large = randomBytes((17 << 20) + 5);
  const chunks = `t/${A}/chunks/000001`;
  for (const [key, content] of Object.entries({
    ...(await contents(await source())),
    [chunks]: large,
  })) {
    await mkdir(dirname(at(`from/${key}`)), { recursive: true });
    await writeFile(at(`from/${key}`), content);
  }
  await writeFile(
    at("to.yaml"),
    `blocks_storage:\n  storage_prefix: p\n  filesystem:\n    dir: ${at("to")}\n`,
  );
  const run = async (...words: string[]): Promise<string> => {
    const lines: string[] = [];
    const print = (line: string): void => void lines.push(line);
    const code = await tool(
      ["bucket", "copy", `-blocks-storage.filesystem.dir=${at("from")}`, ...words],
      {
        clock: new SystemClock(),
        http: { request: () => assert.fail() },
        fileSystem: new NodeFileSystem(),
        env: {},
        out: print,
        err: print,
      },
    );
    return `${code} ${lines.at(-1)}`;
  };
  assert.match(await run(`--to=${at("to.yaml")}`), /^0 ok: 2 blocks, of which 2 were copied/);
  assert.ok(large.equals(await readFile(at(`to/p/${chunks}`))));
  assert.equal(await readFile(at(`to/p/${RULE}`), "utf8"), "group");
  const update = `--to=${at("to.yaml")}`;
  assert.match(await run(update, "--add-blocks"), /^0 ok/);
  assert.match(await run(update), /^0 ok/);
  const backUp = ["--backup", "--no-flush", `--to=${at("backup")}`];
  const rules = `-ruler-storage.filesystem.dir=${at("rules")}`;
  for (const [words, expected] of [
    [[...backUp, rules], /^1 2 blocks/],
    [[...backUp, rules, "--no-ruler-storage"], /^0 ok/],
    [[...backUp, "--no-ruler-storage"], /^2 .*--no-ruler-storage has an effect only/],
    [[update, `--to=${at("second")}`], /^2 --to is given twice/],
    [[update, "--delete"], /^1 .*what --add-blocks has added/],
    [[update, `--from=${at("from")}`], /^2 .*filesystem.dir has no effect/],
    [[], /^2 .*needs --to or --from/],
    [["--to=s3://metrics"], /^2 .*configuration file/],
    [[`--to=${at("typo.yaml")}`], /^2 .*typo.yaml/],
    [[`--to=${at("unmounted/backup")}`], /^2 .*unmounted does not exist/],
    [[`--to=${at("from/backup")}`], /^2 .*inside the other/],
    [[`--from=${at("typo")}`], /^2 .*does not exist/],
    [[`--to=${at("to")}`], /^1 .*is not empty/],
    [[`--to=${at("to")}`, "--add-blocks", "u"], /^1 .*has no tenant u/],
  ] as const) {
    assert.match(await run(...words).catch((error) => `2 ${error.message}`), expected);
  }
});
