/** The reference Prometheus, with a configuration of the test. */
import { spawnSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { request } from "undici";
import { stringify } from "yaml";
import { freePort } from "./free-port.ts";
import { pollUntil } from "./poll.ts";
import { Program } from "./program.ts";
import { findProgram } from "./requirements.ts";

export interface PrometheusOptions {
  readonly folder: string;
  readonly scrapeIntervalMs: number;
  /** Job name to address ("127.0.0.1:1234"); it always scrapes itself as "prometheus". */
  readonly targets: Readonly<Record<string, string>>;
  readonly remoteWriteUrl?: string;
  /** More keys of that entry, such as `authorization`. */
  readonly remoteWrite?: object;
  /** Asked for all times, also for those that it has itself. */
  readonly remoteReadUrl?: string;
  readonly externalLabels?: Readonly<Record<string, string>>;
  /** More top-level keys of the configuration, such as `otlp`. */
  readonly configuration?: object;
  /** Beyond configuration, storage and address. */
  readonly flags?: readonly string[];
}

export class Prometheus implements AsyncDisposable {
  readonly url: string;
  readonly program: Program;

  private constructor(program: Program, port: number) {
    this.program = program;
    this.url = `http://127.0.0.1:${port}`;
  }

  /** Debian builds it without; Prometheus' own releases have it. */
  static hasOtlpReceiver(): boolean {
    const command = findProgram("prometheus");
    if (command === undefined) return false;
    const { stdout, stderr } = spawnSync(command, ["--help"], { encoding: "utf8" });
    return `${stdout}${stderr}`.includes("web.enable-otlp-receiver");
  }

  static async start(options: PrometheusOptions): Promise<Prometheus> {
    const command = findProgram("prometheus");
    if (command === undefined) throw new Error("no Prometheus: run tools/install-peers.sh");
    const port = await freePort();
    const configuration = join(options.folder, "prometheus.yml");
    await writeFile(
      configuration,
      stringify({ ...configurationOf(options, port), ...options.configuration }),
    );
    const program = new Program({
      name: "prometheus",
      command,
      arguments: [
        `--config.file=${configuration}`,
        `--storage.tsdb.path=${join(options.folder, "prometheus-data")}`,
        `--web.listen-address=127.0.0.1:${port}`,
        "--log.level=warn",
        ...(options.flags ?? []),
      ],
    });
    const prometheus = new Prometheus(program, port);
    await pollUntil("prometheus to be ready", 30_000, async () => {
      if (program.exit !== undefined) return "ended";
      const { statusCode, body } = await request(`${prometheus.url}/-/ready`);
      await body.dump();
      return statusCode === 200 ? "ready" : undefined;
    }).then((state) => {
      if (state === "ended") throw new Error(`prometheus ended early:\n${program.output}`);
    });
    return prometheus;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.program.exit === undefined) await this.program.stop("SIGKILL");
  }
}

function configurationOf(options: PrometheusOptions, port: number): object {
  const targets = { prometheus: `127.0.0.1:${port}`, ...options.targets };
  return {
    global: {
      scrape_interval: `${options.scrapeIntervalMs}ms`,
      external_labels: options.externalLabels ?? {},
    },
    scrape_configs: Object.entries(targets).map(([job, address]) => ({
      job_name: job,
      scrape_timeout: `${options.scrapeIntervalMs}ms`,
      static_configs: [{ targets: [address] }],
    })),
    remote_read:
      options.remoteReadUrl === undefined
        ? []
        : [{ url: options.remoteReadUrl, read_recent: true }],
    remote_write:
      options.remoteWriteUrl === undefined
        ? []
        : [
            {
              url: options.remoteWriteUrl,
              ...options.remoteWrite,
              queue_config: { batch_send_deadline: "500ms", max_shards: 4 },
            },
          ],
  };
}
