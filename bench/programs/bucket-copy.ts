/** `muninn tool bucket copy` between two directories, beside `cp` with `sync`, which verifies nothing. */
import { execFile } from "node:child_process";
import { link, mkdir, readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { LAUNCHER } from "../../e2e/harness/launcher.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { blockSource } from "../loadgen/block-source.ts";
import { folderBytes } from "../process-usage.ts";
import { MUNINN } from "../servers/kinds.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const RANGE_MS = 7_200_000;
const USAGE = new URL("./usage-at-exit.ts", import.meta.url).href;
/** The third has four times the history of the first. */
const CASES = [
  { id: "100k", series: 100_000, blocks: 8 },
  { id: "1m", series: 1_000_000, blocks: 4 },
  { id: "100k-long", series: 100_000, blocks: 32 },
];

const ulidOf = (block: number): string => `01HZZZZZZZ${String(block).padStart(16, "0")}`;

export const bucketCopy: BenchProgram = {
  name: "bucket-copy",
  what: "speed and memory of muninn tool bucket copy",
  async run({ table, scale }: BenchContext) {
    for (const { id, series, blocks } of CASES) {
      await using folder = await temporaryFolder("bench-bucket-copy");
      const [from, to] = [join(folder.path, "bucket"), join(folder.path, "backup")];
      await writeBlocks(join(from, "bench"), scaled(series, scale, 1000), blocks);
      const megabytes = folderBytes(from) / 1e6;
      const words = ["tool", "bucket", "copy", "--backup", `--from=${from}`, `--to=${to}`];
      const copy = () => timed(process.execPath, `--import=${USAGE}`, LAUNCHER, ...words);
      const [first, second] = [await copy(), await copy()];
      const [, count, cpu, peak] =
        /^ok: (\d+) blocks.*^usage (\S+) (\S+)$/ms.exec(first.stdout) ?? [];
      if (Number(count) !== blocks) throw new Error(`the copy failed:\n${first.stdout}`);
      const plain = await timed("sh", "-c", 'cp -r "$0" "$1" && sync -f "$1"', from, `${to}-cp`);
      const of = `${blocks} blocks of ${series.toLocaleString("en-US")} series`;
      const speed = { id: `copy-speed-${id}`, what: `Copying ${of}`, unit: "MB/s" };
      const memory = { id: `copy-memory-${id}`, what: "Its peak memory", unit: "MiB", budget: 500 };
      const cpuRow = {
        id: `copy-cpu-${id}`,
        what: `CPU for ${of}, ${megabytes.toFixed(0)} MB`,
        unit: "s",
      };
      const again = { id: `copy-again-${id}`, what: "A second run", unit: "s" };
      table.add(MUNINN.name, speed, megabytes / first.seconds);
      table.add("cp", speed, megabytes / plain.seconds);
      table.add(MUNINN.name, cpuRow, Number(cpu));
      table.add(MUNINN.name, memory, Number(peak) / 2 ** 20);
      table.add(MUNINN.name, again, second.seconds);
    }
  },
};

async function timed(
  command: string,
  ...words: string[]
): Promise<{ stdout: string; seconds: number }> {
  const beganMs = performance.now();
  const { stdout } = await promisify(execFile)(command, words);
  return { stdout, seconds: (performance.now() - beganMs) / 1000 };
}

/** The copy does not look into the files, so the blocks share them. */
async function writeBlocks(tenant: string, series: number, blocks: number): Promise<void> {
  const ulid = ulidOf(0);
  const first = join(tenant, ulid);
  const source = blockSource({ profile: `mixed:${series}`, rounds: 120, startMs: 0 });
  await writeBlock(new NodeFileSystem(), first, source, {
    ulid,
    minTimeMs: 0,
    maxTimeMs: RANGE_MS,
    compaction: { level: 1, sources: [ulid] },
    thanos: { labels: {}, resolutionMs: 0, source: "bench" },
  });
  const meta = await readFile(join(first, "meta.json"), "utf8");
  const chunks = (await readdir(join(first, "chunks"))).map((name) => join("chunks", name));
  for (let block = 1; block < blocks; block++) {
    const other = join(tenant, ulidOf(block));
    await mkdir(join(other, "chunks"), { recursive: true });
    for (const path of ["index", ...chunks]) await link(join(first, path), join(other, path));
    await writeFile(join(other, "meta.json"), meta.replaceAll(ulid, ulidOf(block)));
  }
}
