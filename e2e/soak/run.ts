/** One scenario's process, data and model. */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { Muninn } from "../harness/muninn.ts";
import { delay } from "../harness/poll.ts";
import { encodeBody } from "../harness/remote-write.ts";
import { checkTenant } from "./check.ts";
import { type Family, labelsOf, seriesOf } from "./model.ts";

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
/** Samples begin after this midnight and the process's clock is set to match, so blocks are the same in every run. */
export const START_MS = Date.UTC(2024, 0, 1);
/** Only there to end a run that hangs. */
export const TIMEOUT_MS = 30 * MINUTE_MS;

const PUSH_BYTES = 500_000;
const PUSH_ATTEMPTS = 30;

export interface RunOptions {
  readonly folder: string;
  readonly flags: readonly string[];
  /** What the process's clock shows at first. No sample is later. */
  readonly endMs: number;
}

export class Run implements AsyncDisposable {
  readonly families: Family[] = [];
  readonly #options: RunOptions;
  readonly #beganMs = Date.now();
  #muninn: Muninn | undefined;
  #seriesCount = 0;

  constructor(options: RunOptions) {
    this.#options = options;
  }

  get muninn(): Muninn {
    assert.ok(this.#muninn !== undefined, "not started");
    return this.#muninn;
  }

  get tenants(): Map<string, Family[]> {
    return Map.groupBy(this.families, ({ tenant }) => tenant);
  }

  /** On the clock of the samples. To it every upload looks new, so the compactor leaves the blocks alone. */
  async start(): Promise<void> {
    await this.#launch("data", [], this.#options.endMs - this.#beganMs);
  }

  /** On the real clock, with an empty data directory. */
  async startFromBucket(flags: readonly string[] = []): Promise<void> {
    await rm(join(this.#options.folder, "empty"), { recursive: true, force: true });
    await this.#launch("empty", flags, 0);
  }

  async #launch(directory: string, flags: readonly string[], clockOffsetMs: number): Promise<void> {
    const { folder } = this.#options;
    this.#muninn = await Muninn.launch({
      dataDirectory: join(folder, directory),
      flags: [
        `-blocks-storage.filesystem.dir=${join(folder, "bucket")}`,
        // Only raw samples are compared, and downsampling would rewrite every series twice more.
        "-compactor.downsampling-enabled=false",
        // A flush of this size can take longer than the default of two minutes.
        "-server.http-write-timeout=0s",
        // So can the first query of a block, which builds its index header.
        "-querier.timeout=30m",
        ...this.#options.flags,
        ...flags,
      ],
      clockOffsetMs,
      timeoutMs: TIMEOUT_MS,
    });
    await this.#muninn.ready();
  }

  async stop(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    await using muninn = this.muninn;
    // The ingester retries these by itself, so no answer would show them.
    for (const work of ["compactions", "checkpoint_creations", "head_truncations"]) {
      const name = `cortex_ingester_tsdb_${work}_failed_total`;
      assert.equal(await muninn.metric(name), 0, name);
    }
    const exit = await muninn.stop(signal);
    assert.deepEqual(
      exit,
      signal === "SIGTERM" ? { code: 0, signal: null } : { code: null, signal },
    );
  }

  add(name: string, count: number, labels: Family["labels"], tenant = "soak"): Family {
    const family = { tenant, name, first: this.#seriesCount, count, labels, timesMs: [] };
    this.#seriesCount += count;
    this.families.push(family);
    return family;
  }

  /** Pushes a sample for each series and time. */
  async scrape(families: readonly Family[], timesMs: readonly number[]): Promise<void> {
    await inPairs(families, async (family) => {
      const { tenant, first, count } = family;
      const perPush = Math.ceil(PUSH_BYTES / JSON.stringify(labelsOf(family, first)).length);
      for (let at = 0; at < count; at += perPush) {
        const length = Math.min(perPush, count - at);
        const series = Array.from({ length }, (_, i) => seriesOf(family, first + at + i, timesMs));
        await this.#push(tenant, encodeBody(series));
      }
      family.timesMs.push(...timesMs);
    });
  }

  /** Retries server errors, as Prometheus does. */
  async #push(tenant: string, bytes: Uint8Array): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const { status, body } = await this.muninn.pushBody(tenant, bytes);
      if (status === 200) return;
      const message = `a push for ${tenant} answered ${status}: ${body.trim()}`;
      assert.ok(status >= 500 && attempt < PUSH_ATTEMPTS, message);
      this.log(`${message} (retrying)`);
      await delay(1000);
    }
  }

  /** The first, the middle and the last family. */
  someFamilies(): Family[] {
    const last = this.families.length - 1;
    const chosen = [0, 0.5, 1].map((share) => Math.round(share * last));
    return this.families.filter((_, at) => chosen.includes(at));
  }

  async check(stage: string, { isFull = false } = {}): Promise<void> {
    this.log(`${stage}: ${await this.#usage()}`);
    const options = {
      startMs: START_MS,
      endMs: this.#options.endMs,
      isFull,
      counted: this.someFamilies(),
    };
    let total = 0;
    await inPairs([...this.tenants], async ([tenant, families]) => {
      const compared = await checkTenant(this.muninn, tenant, families, options);
      total += compared;
    });
    this.log(`  ${total} series compared`);
  }

  headBytes(): Promise<number> {
    return this.muninn.metric("muninn_ingester_head_memory_bytes");
  }

  async #usage(): Promise<string> {
    const resident = await this.muninn.metric("process_resident_memory_bytes");
    const memory = `head ${mebibytes(await this.headBytes())}, resident ${mebibytes(resident)}`;
    if (process.platform !== "linux") return memory;
    return `${memory}, ${await this.muninn.metric("process_open_fds")} descriptors`;
  }

  log(text: string): void {
    console.log(`${((Date.now() - this.#beganMs) / 1000).toFixed(0).padStart(5)} s  ${text}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#muninn?.[Symbol.asyncDispose]();
  }
}

export function mebibytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}

/** Two at a time, so that this process and the server both have work. */
async function inPairs<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const queue = items.values();
  const drain = async () => {
    for (const item of queue) await work(item);
  };
  await Promise.all([drain(), drain()]);
}
