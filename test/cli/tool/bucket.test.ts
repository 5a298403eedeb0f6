/** `muninn tool bucket` on a directory in memory. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../../src/base/random.ts";
import { lifecycleFindings, withWantedRule } from "../../../src/cli/tool/bucket/lifecycle-rules.ts";
import { tool } from "../../../src/cli/tool/tool.ts";
import { FileBucket } from "../../../src/objstore/file-bucket.ts";
import { putBlock } from "../../testkit/bucket-block.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { cutChunks } from "../../testkit/series-set.ts";
import { TestClock } from "../../testkit/test-clock.ts";
import { columnsOf } from "../../testkit/xor.ts";

const [FIRST, SECOND] = ["01JAZZ0000000000000000000A", "01JAZZ0000000000000000000B"] as const;
const NONE = "01JAZZ0000000000000000000C";

async function fixture() {
  const disk = new MemoryFileSystem();
  const clock = new TestClock();
  const bucket = new FileBucket("/bucket", {
    files: disk,
    clock,
    random: new SeededRandom(1),
    lockDirectory: () => Promise.reject(new Error("nobody writes on a condition")),
  });
  const series = ["a", "b"].map((id) => ({
    labels: { __name__: "m", id },
    chunks: cutChunks(columnsOf(Array.from({ length: 300 }, (_, i) => [i * 1000, i]))),
  }));
  await putBlock(bucket, { tenant: "team", ulid: FIRST }, series);
  await putBlock(bucket, { tenant: "team", ulid: SECOND }, series, { isPlain: true });
  await putBlock(bucket, { tenant: "other", ulid: FIRST }, series);
  const run = async (...words: readonly string[]) => {
    const [out, err]: [string[], string[]] = [[], []];
    const flags = ["-blocks-storage.filesystem.dir=/bucket"];
    const code = await tool(["bucket", ...words, ...flags], {
      clock,
      http: { request: () => Promise.reject(new Error("nobody is asked")) },
      fileSystem: disk,
      env: {},
      out: (line) => out.push(line),
      err: (line) => err.push(line),
    });
    return { code, out: out.join("\n"), err: err.join("\n") };
  };
  return { bucket, run };
}

test("ls shows tenants, and the blocks of one with their marks", async () => {
  const { run } = await fixture();
  const tenants = JSON.parse((await run("ls", "--json")).out);
  const facts = tenants.map(({ tenant, blocks }: Record<string, unknown>) => [tenant, blocks]);
  assert.deepEqual(facts, [
    ["other", 1],
    ["team", 2],
  ]);
  await run("mark", "team", FIRST, "--as=deletion", "--details=a test");
  await run("mark", "team", SECOND, "--as=no-compact");
  const { out } = await run("ls", "team");
  assert.match(
    out,
    new RegExp(`^${FIRST} .*1970-01-01 00:00 +1970-01-01 02:00 +raw .*deletion`, "m"),
  );
  assert.match(out, new RegExp(`^${SECOND} .* no-compact$`, "m"));
});

test("mark refuses blocks that are not there, and takes marks away", async () => {
  const { bucket, run } = await fixture();
  const { code, err } = await run("mark", "team", NONE, FIRST, "--as=deletion");
  assert.equal(code, 1);
  assert.match(err, new RegExp(`^${NONE}: team has no such block`));
  const marks = async () => {
    const keys = await Array.fromAsync(bucket.list("team/"), ({ key }) => key);
    return keys.filter((key) => key.includes("mark"));
  };
  assert.equal((await marks()).length, 2);
  await run("mark", "team", FIRST, "--as=deletion", "--remove");
  assert.deepEqual(await marks(), []);
});

test("inspect reads a block in place", async () => {
  const { run } = await fixture();
  const { code, out } = await run("inspect", "team", FIRST, "--top=1");
  assert.equal(code, 0);
  assert.match(out, /^samples +600$/m);
  await assert.rejects(run("inspect", "team", NONE), /no complete block/);
});

test("verify finds what is missing or damaged, and names it", async () => {
  const { bucket, run } = await fixture();
  assert.equal((await run("verify", "--deep")).code, 0);

  const chunks = `team/${FIRST}/chunks/000001`;
  const bytes = Uint8Array.from((await bucket.get(chunks, 1 << 20)) ?? []);
  bytes[200] = (bytes[200] as number) ^ 1;
  await bucket.put(chunks, bytes);
  assert.equal((await run("verify")).code, 0, "its size is right");
  const deep = await run("verify", "team", "--deep");
  assert.equal(deep.code, 1);
  assert.match(deep.out, new RegExp(`^problem \\(damaged\\): team/${FIRST}: .*000001`, "m"));

  await bucket.put(chunks, bytes.subarray(1));
  assert.match(
    (await run("verify")).out,
    /problem \(missing-file\): .*chunks\/000001 has \d+ bytes/,
  );
  await bucket.delete(`team/${SECOND}/index`);
  await bucket.delete(`other/${FIRST}/meta.json`);
  const { out } = await run("verify");
  assert.match(out, new RegExp(`problem \\(missing-file\\): team/${SECOND}: index is missing`));
  assert.match(out, new RegExp(`note \\(incomplete\\): other/${FIRST} has no meta.json`));
  assert.match((await run("verify", "team", NONE)).out, /problem \(missing\)/);
});

test("inspect says how much of a block is corrections or start times", async () => {
  const { bucket, run } = await fixture();
  const key = `team/${FIRST}/meta.json`;
  const meta = JSON.parse(new TextDecoder().decode(await bucket.get(key, 9999)));
  const stats = { ...meta.stats, numUncountedSeries: 1, numUncountedSamples: 300 };
  await bucket.put(key, Buffer.from(JSON.stringify({ ...meta, stats })));
  assert.match((await run("inspect", "team", FIRST)).out, /^of these +1 series and 300 samples/m);
});

test("verify fails over what makes a server warn or pause, and ls over a block that it cannot show", async () => {
  const unfinished = {
    version: 1,
    kind: "backup",
    source: "a",
    backup: { of: "a", complete_until_ms: 0 },
  };
  for (const [key, content] of [
    ["team/series-deletions.json", "{"],
    ["team/markers/tenant-deletion-mark.json", "{"],
    [`team/markers/${FIRST}-deletion-mark.json`, "{"],
    ["__mimir_cluster/muninn-copy.json", JSON.stringify(unfinished)],
  ] as const) {
    const { bucket, run } = await fixture();
    await bucket.put(key, Buffer.from(content));
    assert.equal((await run("verify")).code, 1, key);
  }
  const { bucket, run } = await fixture();
  await bucket.delete(`other/${FIRST}/meta.json`);
  assert.equal((await run("verify", "other", FIRST)).code, 1);
  await bucket.put(`team/${FIRST}/meta.json`, Buffer.from("{"));
  const { code, err } = await run("ls", "team");
  assert.deepEqual([code, err.includes(`Left out ${FIRST}`)], [1, true]);
});

test("lifecycle rules of another folder are neither replaced nor taken for ours", () => {
  const both = withWantedRule(withWantedRule([], "a/"), "b/");
  assert.deepEqual([lifecycleFindings(both, "a/"), lifecycleFindings(both, "b/")], [[], []]);
  assert.deepEqual(withWantedRule(both, "b/"), both);
  assert.equal(lifecycleFindings(both, "").length, 3);
});

test("verify accepts a block whose chunks are outside its declared time range", async () => {
  const { bucket, run } = await fixture();
  const key = `team/${FIRST}/meta.json`;
  const meta = JSON.parse(new TextDecoder().decode(await bucket.get(key, 9999)));
  await bucket.put(key, Buffer.from(JSON.stringify({ ...meta, minTime: 5000, maxTime: 6000 })));
  assert.match((await run("verify", "team", "--deep")).out, /^ok: 2 blocks of 1 tenant$/m);
});

test("words that make no sense are refused", async () => {
  const { run } = await fixture();
  await assert.rejects(run("show"), /unknown verb "show"/);
  await assert.rejects(run("ls", "a/b"), /not a valid tenant ID/);
  await assert.rejects(run("mark", "team", "x", "--as=deletion"), /is not a block ID \(a ULID\)/);
  await assert.rejects(run("mark", "team", FIRST), /--as=deletion or --as=no-compact/);
  await assert.rejects(run("ls", "-blocks-storage.bucket=x"), /blocks-storage.bucket/);
  await assert.rejects(run("lifecycle"), /only S3 has lifecycle rules/);
});

test("lifecycle rules that archive or delete by age are told, and ours is enough", () => {
  assert.deepEqual(lifecycleFindings(withWantedRule([], ""), ""), []);
  const kinds = (...rules: Parameters<typeof lifecycleFindings>[0][number][]) =>
    lifecycleFindings(withWantedRule(rules, "metrics/"), "metrics/").map(({ kind }) => kind);
  const archive = { Transitions: [{ Days: 30, StorageClass: "DEEP_ARCHIVE" as const }] };
  const deletion = { Expiration: { Days: 365 } };
  assert.deepEqual(kinds({ Status: "Enabled", ...archive }), ["breaks"]);
  assert.deepEqual(kinds({ Status: "Enabled", Filter: { Prefix: "met" }, ...deletion }), [
    "breaks",
  ]);
  assert.deepEqual(kinds({ Status: "Enabled", Filter: { Prefix: "logs/" }, ...deletion }), []);
  assert.deepEqual(kinds({ Status: "Disabled", ...deletion }), []);
  assert.equal(lifecycleFindings([], "").length, 3);
});

test("every verb finds a block in downsampled/, and verify checks tombstones", async () => {
  const { bucket, run } = await fixture();
  const series = [{ labels: { __name__: "m" }, chunks: cutChunks(columnsOf([[1, 1]])) }];
  await putBlock(bucket, { tenant: "team/downsampled", ulid: NONE }, series);
  assert.equal((await run("mark", "team", NONE, "--as=no-downsample")).code, 0);
  assert.match((await run("ls", "team")).out, new RegExp(`^${NONE} .* no-downsample$`, "m"));
  assert.match((await run("inspect", "team", NONE)).out, /^samples +1$/m);
  assert.match((await run("verify", "team", "--deep")).out, /^ok: 3 blocks/m);
  await bucket.put(`team/downsampled/${NONE}/tombstones`, new Uint8Array(20));
  assert.match((await run("verify", "team")).out, /^problem \(damaged\).*tombstones/m);
});
