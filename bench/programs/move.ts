/** `muninn tool import` from Prometheus' and VictoriaMetrics' URLs, and `muninn tool export`, all on this machine. */
import { join } from "node:path";
import { Readable } from "node:stream";
import { request } from "undici";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { Muninn } from "../../e2e/harness/muninn.ts";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { Prometheus } from "../../e2e/harness/prometheus.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import {
  type BlockLoad,
  blockSource,
  loadSeries,
  sampleTimeMs,
  sampleValue,
} from "../loadgen/block-source.ts";
import { cpuSeconds } from "../process-usage.ts";
import { MUNINN, PROMETHEUS, VICTORIA_METRICS } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { timedTool } from "./timed-tool.ts";

const DAY_MS = 86_400_000;
const ROUNDS = 120;
const MEMORY_MIB_MAX = 500;

interface Size {
  readonly name: string;
  readonly series: number;
  /** Each has 120 samples of every series. With several, memory is also measured for one. */
  readonly days: number;
}

export const move: BenchProgram = programOf({ name: "move", series: 100_000, days: 4 });
export const moveMillion: BenchProgram = programOf({ name: "move-million", series: 1e6, days: 1 });

function programOf(size: Size): BenchProgram {
  return {
    name: size.name,
    what: `speed and memory of an import from a URL and an export, at ${size.series.toLocaleString("en-US")} series`,
    run: (context) => run(size, context),
  };
}

async function run({ name, series, days }: Size, { table, scale }: BenchContext): Promise<void> {
  await using folder = await temporaryFolder("bench-move");
  const profile = `mixed:${scaled(series, scale, 1000)}`;
  const newestMs = (Math.floor(Date.now() / DAY_MS) - 1) * DAY_MS;
  const loads = Array.from({ length: days }, (_, day) => ({
    profile,
    rounds: ROUNDS,
    startMs: newestMs - day * DAY_MS,
  }));
  // Made once and early: VictoriaMetrics closes a connection that waits seconds for its request.
  const all = loadSeries({ profile, rounds: 0, startMs: 0 });
  const samples = days * ROUNDS * all.length;
  const measure = async (id: string, what: string, words: string[], expected: string) => {
    const add = (figure: string, text: string, unit: string, value: number): void => {
      const budget = unit === "MiB" ? { budget: MEMORY_MIB_MAX } : {};
      const row = { id: `${name}-${id}-${figure}`, what: `${what}: ${text}`, unit, ...budget };
      table.add(MUNINN.name, row, value);
    };
    const { seconds, cpuSeconds: cpu, peakMiB } = await timedTool(words, expected);
    add("speed", "samples", "million/s", samples / 1e6 / seconds);
    add("cpu", "CPU of the tool", "s", cpu);
    add("memory", "peak memory", "MiB", peakMiB);
    if (days === 1) return;
    // A tenant of its own, so that the import does the same work.
    const other = words.map((word) => word.replace(/^--tenant=/, "$&day-"));
    const day = await timedTool([...other, `--start=${newestMs / 1000}`], "");
    add("day-memory", `peak memory for one of the ${days} days`, "MiB", day.peakMiB);
  };
  const data = join(folder.path, "data");
  await using muninn = await Muninn.start({
    dataDirectory: data,
    flags: ["-compactor.block-upload-enabled=true", "-compactor.compaction-interval=1h"],
  });
  const importOf = (url: string, tenant: string): string[] => [
    "import",
    url,
    `--tenant=${tenant}`,
    `--url=${muninn.url}`,
    `--work-dir=${folder.path}`,
  ];
  const imported = `), ${samples} samples.`;
  {
    await using prometheus = await prometheusWith(loads, folder.path);
    await measure(
      "read",
      `Import from ${PROMETHEUS.name}`,
      importOf(prometheus.url, "a"),
      imported,
    );
  }
  const exported = ["export", "a", join(folder.path, "export"), `-data-dir=${data}`];
  await measure("export", "Export", exported, `: ${samples} samples`);
  if (!Server.isInstalled(VICTORIA_METRICS)) return;
  await using victoria = await Server.start(VICTORIA_METRICS);
  await fill(victoria.url, loads, all);
  const words = importOf(`${victoria.url}/api/v1/export`, "b");
  await measure("json", `Import from ${VICTORIA_METRICS.name}`, words, imported);
  // As on a day on which senders wrote to both, the tool looks up the exact values.
  const serverSeconds = cpuSeconds(muninn.program.pid);
  const again = await timedTool([...words, `--start=${newestMs / 1000}`], "The counts match");
  const rowOf = (id: string, what: string, unit: string) => ({
    id: `${name}-overlap-${id}`,
    what: `A day of ${VICTORIA_METRICS.name} that the tenant has too: ${what}`,
    unit,
  });
  table.add(MUNINN.name, rowOf("cpu", "CPU of the tool", "s"), again.cpuSeconds);
  const used = cpuSeconds(muninn.program.pid) - serverSeconds;
  table.add(MUNINN.name, rowOf("server-cpu", "CPU of the server", "s"), used);
  const memory = { ...rowOf("memory", "peak memory", "MiB"), budget: MEMORY_MIB_MAX };
  table.add(MUNINN.name, memory, again.peakMiB);
}

async function prometheusWith(loads: readonly BlockLoad[], folder: string): Promise<Prometheus> {
  for (const [day, load] of loads.entries()) {
    const ulid = `01HZZZZZZZ000000000000000${day}`;
    const directory = join(folder, "prometheus-data", ulid);
    await writeBlock(new NodeFileSystem(), directory, blockSource(load), {
      ulid,
      minTimeMs: load.startMs,
      maxTimeMs: load.startMs + 7_200_000,
      compaction: { level: 1, sources: [ulid] },
      thanos: { labels: {}, resolutionMs: 0, source: "bench" },
    });
  }
  return await Prometheus.start({
    folder,
    scrapeIntervalMs: 60_000,
    targets: {},
    configuration: { scrape_configs: [] },
    // Otherwise it would merge the blocks during the measurement.
    flags: ["--storage.tsdb.max-block-duration=2h"],
  });
}

async function fill(
  url: string,
  loads: readonly BlockLoad[],
  all: ReturnType<typeof loadSeries>,
): Promise<void> {
  const samples = loads.length * ROUNDS * all.length;
  const rounds = Array.from({ length: ROUNDS }, (_, round) => round);
  function* lines(): Generator<string> {
    for (const load of loads) {
      for (const series of all) {
        const metric = Object.fromEntries(series.labels);
        // JSON has no NaN.
        const values = rounds.map((round) => sampleValue(series, round) || 0);
        const timestamps = rounds.map((round) => sampleTimeMs(series, round, load));
        yield `${JSON.stringify({ metric, values, timestamps })}\n`;
      }
    }
  }
  const sent = { method: "POST", body: Readable.from(lines()), headersTimeout: 0 } as const;
  await (await request(`${url}/api/v1/import`, sent)).body.dump();
  const query = { query: 'sum(count_over_time({__name__!=""}[30d]))', nocache: 1 };
  const isSearchable = async (): Promise<true | undefined> => {
    await (await request(`${url}/internal/force_flush`)).body.dump();
    const { body } = await request(`${url}/api/v1/query`, { query });
    return (await body.text()).includes(`"${samples}"`) || undefined;
  };
  await pollUntil("VictoriaMetrics to have every sample", 300_000, isSearchable, 1000);
}
