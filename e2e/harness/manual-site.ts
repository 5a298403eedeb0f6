/** The manual's /etc/muninn, /var/lib/muninn and /backup/muninn, in a temporary folder. */
import assert from "node:assert/strict";
import { mkdir, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type TemporaryFolder, temporaryFolder } from "./folder.ts";
import { runBlock } from "./manual.ts";
import { Muninn } from "./muninn.ts";
import { pollUntil } from "./poll.ts";

const DAY_MS = 86_400_000;

/** Minutes of waiting for the compactor and the bucket index become moments. */
export const QUICK_COMPACTOR = [
  "-compactor.first-level-compaction-wait-period=0s",
  "-compactor.cleanup-interval=300ms",
  "-compactor.compaction-interval=300ms",
  "-blocks-storage.bucket-store.ignore-deletion-marks-delay=1ms",
  "-blocks-storage.bucket-store.sync-interval=1s",
  "-runtime-config.reload-period=200ms",
];

/** A compactor deletes nothing until it has run for the deletion delay, or for ten minutes. */
export const QUICK_DELETION = [
  ...QUICK_COMPACTOR,
  "-compactor.deletion-delay=2s",
  "-blocks-storage.tsdb.ship-interval=500ms",
  "-admin-api.enabled=true",
];

export class ManualSite implements AsyncDisposable {
  readonly data: string;
  readonly environment: Record<string, string> = {};
  readonly #folder: TemporaryFolder;
  readonly #replace: Record<string, string>;
  readonly #nowMs = Date.now();

  private constructor(folder: TemporaryFolder) {
    this.#folder = folder;
    this.data = this.at("data");
    this.#replace = {
      "/etc/muninn": folder.path,
      "/var/lib/muninn": this.data,
      "/backup/muninn": this.at("backup"),
    };
  }

  static async create(): Promise<ManualSite> {
    const site = new ManualSite(await temporaryFolder("manual"));
    await mkdir(site.data);
    await site.configure("");
    await site.override("overrides: {}\n");
    return site;
  }

  at(path: string): string {
    return join(this.#folder.path, path);
  }

  async configure(yaml: string | undefined, name = "muninn.yaml"): Promise<void> {
    assert.ok(yaml !== undefined);
    const base = `data_dir: ${this.data}\nruntime_config:\n  file: ${this.at("runtime.yaml")}\n`;
    await writeFile(this.at(name), base + yaml);
  }

  /** Writes runtime.yaml. */
  async override(yaml: string | undefined): Promise<void> {
    assert.ok(yaml !== undefined);
    await writeFile(this.at("runtime.new"), yaml);
    await rename(this.at("runtime.new"), this.at("runtime.yaml"));
  }

  async start(
    flags: readonly string[] = [],
    dataDirectory = this.data,
    checkout?: string,
  ): Promise<Muninn> {
    const muninn = await Muninn.start({
      dataDirectory,
      ...(checkout !== undefined && { checkout }),
      flags: [`-config.file=${this.at("muninn.yaml")}`, ...flags],
      environment: this.environment,
    });
    this.#replace["http://localhost:8080"] = muninn.url;
    return muninn;
  }

  run(block: string | undefined, more: Record<string, string> = {}): Promise<string> {
    const replace = { ...this.#replace, ...more };
    return runBlock(block, { replace, environment: this.environment });
  }

  /** A sample of `m` whose value is its age in days. */
  async push(muninn: Muninn, days: number, job = "app", tenant = "team-a"): Promise<void> {
    const samples = [{ timestampMs: this.#nowMs - days * DAY_MS, value: days }];
    await muninn.deliver(tenant, [{ labels: { __name__: "m", job }, samples }]);
  }

  /** Leaves samples in the bucket alone, one block each, as after the local retention. */
  async fillBucket(
    samples: readonly (readonly [days: number, job?: string, tenant?: string])[],
  ): Promise<void> {
    const flags = [
      `-blocks-storage.filesystem.dir=${join(this.data, "blocks")}`,
      "-compactor.disabled-tenants=team-a,team-b",
    ];
    await using muninn = await this.start(flags, this.at("earlier"));
    for (const [days, job, tenant] of samples) await this.push(muninn, days, job, tenant);
    await muninn.flush();
    await muninn.stop();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#folder[Symbol.asyncDispose]();
  }
}

/** The ages of the raw samples that a query finds, oldest first. */
export async function ages(
  muninn: Muninn,
  tenant = "team-a",
): Promise<{ days: number[]; warning: string }> {
  const path = "/prometheus/api/v1/query?query=m[500d]&max_source_resolution=0s";
  const { status, body } = await muninn.request(path, { tenant });
  assert.equal(status, 200, body);
  const { data, warnings = [] } = JSON.parse(body) as {
    data: { result: { values: [number, string][] }[] };
    warnings?: string[];
  };
  const days = data.result.flatMap(({ values }) => values.map(([, value]) => Number(value)));
  return { days: days.sort((a, b) => b - a), warning: warnings.join("; ") };
}

export async function untilAges(muninn: Muninn, days: number[], tenant = "team-a"): Promise<void> {
  const check = async (): Promise<true> => {
    assert.deepEqual(await ages(muninn, tenant), { days, warning: "" });
    return true;
  };
  await pollUntil(`samples of ${days.join(", ")} days ago`, 120_000, check, 200);
}
