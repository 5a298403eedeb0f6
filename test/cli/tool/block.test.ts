/** `muninn tool block` on a disk in memory. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CommandError } from "../../../src/cli/command.ts";
import { tool } from "../../../src/cli/tool/tool.ts";
import { ChunkWriter } from "../../../src/tsdb/block/chunk-writer.ts";
import { formatTombstones } from "../../../src/tsdb/block/tombstones.ts";
import { histogram } from "../../testkit/histograms.ts";
import { injectFault } from "../../testkit/inject-fault.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { mixedChunks } from "../../testkit/mixed-series.ts";
import { cutChunks } from "../../testkit/series-set.ts";
import { TestClock } from "../../testkit/test-clock.ts";
import { columnsOf } from "../../testkit/xor.ts";
import { blockOf, ULID } from "../../tsdb/block/fixtures.ts";

async function diskWithBlock(): Promise<MemoryFileSystem> {
  const disk = new MemoryFileSystem();
  const samples = (id: number): [number, number][] => [
    [1000, id],
    [2000, 1e6 * id],
    [3000, Number.NaN],
  ];
  const fixtures = [1, 2, 3].map((id) => ({
    labels: { __name__: "m", id: `${id}`, quoted: 'a "b"\n' },
    chunks: cutChunks(columnsOf(samples(id)), 2),
  }));
  await blockOf(fixtures, { disk });
  return disk;
}

async function run(fileSystem: MemoryFileSystem, ...words: readonly string[]) {
  const out: string[] = [];
  const err: string[] = [];
  const code = await tool(["block", ...words], {
    clock: new TestClock(),
    http: { request: () => Promise.reject(new Error("nobody is asked")) },
    fileSystem,
    env: {},
    out: (line) => out.push(line),
    err: (line) => err.push(line),
  });
  return { code, out: out.join("\n"), err: err.join("\n") };
}

test("dump writes a line for each sample, as promtool does", async () => {
  const disk = await diskWithBlock();
  const { code, out } = await run(disk, "dump", "block/", '--match={id="2"}', "--min-time=1500");
  assert.equal(code, 0);
  assert.equal(
    out,
    [
      String.raw`{__name__="m", id="2", quoted="a \"b\"\n"} 2e+06 2000`,
      String.raw`{__name__="m", id="2", quoted="a \"b\"\n"} NaN 3000`,
    ].join("\n"),
  );
  assert.equal((await run(disk, "dump", "block")).out.split("\n").length, 9);
});

test("the selector of dump sees external labels", async () => {
  const disk = await diskWithBlock();
  const meta = JSON.parse(Buffer.from(await disk.readFile("block/meta.json")).toString());
  const thanos = { ...meta.thanos, labels: { site: "eu" } };
  await disk.writeFileAtomic("block/meta.json", Buffer.from(JSON.stringify({ ...meta, thanos })));
  const dumped = async (match: string) =>
    (await run(disk, "dump", "block", `--match=${match}`)).out;
  assert.equal((await dumped('{site="eu"}')).split("\n").length, 9);
  assert.equal(await dumped('m{site!="eu"}'), "");
});

test("dump prints native histograms among floats", async () => {
  const disk = new MemoryFileSystem();
  const buckets = { positiveBuckets: [1, 0, 2e6], sum: 2.5 };
  const chunks = mixedChunks([
    [
      1,
      histogram({
        ...buckets,
        schema: 1,
        zeroThreshold: 0.1,
        zeroCount: 4,
        negativeBuckets: [5, 6],
      }),
    ],
    [2, 7],
    [3, histogram({ ...buckets, isFloat: true, schema: -53, customValues: [1, 5] })],
  ]);
  await blockOf([{ labels: { a: "b" }, chunks }], { disk });
  assert.deepEqual((await run(disk, "dump", "block")).out.split("\n"), [
    '{a="b"} {count:2000016, sum:2.5, [-1.414213562373095,-1):6, [-1,-0.7071067811865475):5, [-0.1,0.1]:4, (0.7071067811865475,1]:1, (1.414213562373095,2]:2000000} 1',
    '{a="b"} 7 2',
    '{a="b"} {count:2.000001e+06, sum:2.5, [-Inf,1]:1, (5,+Inf]:2e+06} 3',
  ]);
});

test("inspect says what is in a block", async () => {
  const { code, out } = await run(await diskWithBlock(), "inspect", "block", "--top=1");
  assert.equal(code, 0);
  assert.match(out, new RegExp(`^block +${ULID}$`, "m"));
  assert.match(out, /^samples +9$/m);
  assert.match(out, /^index: postings +\d+ +[\d.]+% +[\d.]+$/m);
  assert.match(out, /^id +3$/m);
  assert.match(out, /^__name__="m" +3$/m);
});

test("rewrite makes the same block again, and replaces none", async () => {
  const disk = await diskWithBlock();
  await disk.makeDirectory("new");
  const { code } = await run(disk, "rewrite", "block", "new");
  assert.equal(code, 0);
  for (const file of ["index", "chunks/000001", "meta.json"]) {
    assert.deepEqual(
      await disk.readFile(`new/${ULID}/${file}`),
      await disk.readFile(`block/${file}`),
    );
  }
  await assert.rejects(run(disk, "rewrite", "block", "new"), CommandError);
});

test("a damaged block, no block, wrong words", async () => {
  const disk = await diskWithBlock();
  disk.corrupt("block/chunks/000001", 20, 1);
  const damaged = await run(disk, "dump", "block");
  assert.equal(damaged.code, 1);
  assert.match(damaged.err, /the block is corrupt: block\/chunks\/000001 at byte \d+: /);
  await assert.rejects(
    run(disk, "inspect", "nothing"),
    /nothing does not contain a complete block/,
  );
  await assert.rejects(run(disk, "dump", "block", "--match={"), CommandError);
  await assert.rejects(run(disk, "dump", "block", "--max-time=soon"), /a number is expected/);
  await assert.rejects(run(disk, "look", "block"), /unknown verb "look"/);
  await assert.rejects(run(disk, "inspect"), /name the directory/);
});

test("rewrite removes a copy that does not match its source", async (t) => {
  const disk = await diskWithBlock();
  injectFault(t, ChunkWriter.prototype, "add", (real, set) => real(set).fill(8));
  const { code, err } = await run(disk, "rewrite", "block", "new");
  assert.equal(code, 1);
  assert.match(err, /^block-verification: .* 12 samples .* its source has 3 series and 9 samples/);
  assert.deepEqual(await disk.list("new"), []);
});

for (const encoding of [7, 77]) {
  test(`chunks of encoding ${encoding} are copied intact or named, never skipped silently`, async () => {
    const disk = new MemoryFileSystem();
    const columns = columnsOf([
      [1000, 1],
      [2000, 2],
    ]);
    const block = await blockOf(
      [
        { labels: { __name__: "a" }, chunks: [{ columns, encoding }] },
        { labels: { __name__: "b" }, chunks: [{ columns }] },
      ],
      { disk },
    );
    const named = new RegExp(`series a has .* unsupported encoding ${encoding}`);
    const dumped = await run(disk, "dump", "block");
    assert.deepEqual(
      [dumped.code, dumped.out],
      [1, '{__name__="b"} 1 1000\n{__name__="b"} 2 2000'],
    );
    assert.match(dumped.err, named);
    assert.equal((await run(disk, "dump", "block", "--match=b")).code, 0);

    assert.equal((await run(disk, "rewrite", "block", "copy")).code, 0);
    assert.deepEqual(
      await disk.readFile(`copy/${ULID}/chunks/000001`),
      await disk.readFile("block/chunks/000001"),
    );

    const [ref = 0] = await block.refs([]);
    const tombstones = new Map([[ref, [{ minTimeMs: 0, maxTimeMs: 1000 }]]]);
    await disk.writeFileAtomic("block/tombstones", formatTombstones(tombstones));
    const cut = await run(disk, "rewrite", "block", "cut");
    assert.equal(cut.code, 1);
    assert.match(cut.err, named);
    await assert.rejects(disk.stat(`cut/${ULID}`), { code: "ENOENT" });
  });
}
