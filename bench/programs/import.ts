/** `muninn tool import` of one large block into a server on this machine. */
import { join } from "node:path";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { Muninn } from "../../e2e/harness/muninn.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { blockSource } from "../loadgen/block-source.ts";
import { cpuSeconds, folderBytes } from "../process-usage.ts";
import { MUNINN } from "../servers/kinds.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { timedTool } from "./timed-tool.ts";

const ULID = "01HZZZZZZZ0000000000000000";
const RANGE_MS = 7_200_000;
const ROUNDS = 120;

const TIME = {
  id: "import-time",
  what: "Time to import a block of a million series × 120 samples, adding two external labels",
  unit: "s",
};
const SPEED = { id: "import-speed", what: "Source data imported", unit: "MB/s" };
const CPU = { id: "import-cpu", what: "CPU of the tool", unit: "s" };
const SERVER_CPU = { id: "import-server-cpu", what: "CPU of the server", unit: "s" };
const MEMORY = { id: "import-memory", what: "Peak memory of the tool", unit: "MiB", budget: 500 };

export const importBlock: BenchProgram = {
  name: "import",
  what: "speed and memory of muninn tool import",
  async run({ table, scale }: BenchContext) {
    await using folder = await temporaryFolder("bench-import");
    const source = join(folder.path, "prometheus");
    const startMs = (Math.floor(Date.now() / RANGE_MS) - 2) * RANGE_MS;
    const profile = `mixed:${scaled(1_000_000, scale, 1000)}`;
    await writeBlock(
      new NodeFileSystem(),
      join(source, ULID),
      blockSource({ profile, rounds: ROUNDS, startMs }),
      {
        ulid: ULID,
        minTimeMs: startMs,
        maxTimeMs: startMs + RANGE_MS,
        compaction: { level: 1, sources: [ULID] },
        thanos: { labels: {}, resolutionMs: 0, source: "bench" },
      },
    );
    await using muninn = await Muninn.start({
      dataDirectory: join(folder.path, "data"),
      flags: ["-compactor.block-upload-enabled=true"],
    });
    const serverSeconds = cpuSeconds(muninn.program.pid);
    const words = [
      ...["import", source, "--tenant=bench", `--url=${muninn.url}`],
      ...["--external-label=city=oslo", "--external-label=monitor=a", `--work-dir=${folder.path}`],
    ];
    const { seconds, cpuSeconds: cpu, peakMiB } = await timedTool(words, "The counts match");
    table.add(MUNINN.name, TIME, seconds);
    table.add(MUNINN.name, SPEED, folderBytes(source) / 1e6 / seconds);
    table.add(MUNINN.name, CPU, cpu);
    table.add(MUNINN.name, SERVER_CPU, cpuSeconds(muninn.program.pid) - serverSeconds);
    table.add(MUNINN.name, MEMORY, peakMiB);
  },
};
