/** Large heads are replayed, cut and compacted under a memory limit. Needs root. */
import assert from "node:assert/strict";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { request } from "undici";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { buildLoad, type Load } from "../loadgen/load.ts";
import { send } from "../loadgen/sender.ts";
import { MUNINN } from "../servers/kinds.ts";
import { MemoryLimit } from "../servers/memory-limit.ts";
import { Server, type ServerKind } from "../servers/server.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";
import { HOUR_MS } from "./questions.ts";

const LIMIT_MIB = 512;
const PLENTY_MIB = 4096;
const BLOCK_MS = 2 * HOUR_MS;
const WAIT_MS = 600_000;
const TENANT = "bench";
/** Its compactor merges the blocks of a half day as soon as they are there. */
const FIRST_MS = (Math.floor(Date.now() / (24 * HOUR_MS)) - 1) * 24 * HOUR_MS;
const COMPACTING = [
  "-compactor.compaction-interval=2s",
  "-compactor.first-level-compaction-wait-period=0s",
];

export const TIGHT_CASES: Record<string, [string, (run: Run, scale: number) => Promise<void>]> = {
  ordinary: ["400,000 series cut twice beside pushes and queries, a kill, compaction", ordinary],
  long: [
    "150,000 series with a 1,000-byte value: replay, cut, compaction",
    (run, scale) => fromLargerProcess(run, `long:${scaled(150_000, scale, 100)}`, 2),
  ],
  many: [
    "1.25 million series: replay and cut",
    (run, scale) => fromLargerProcess(run, `mixed:${scaled(1_250_000, scale, 100)}`, 1),
  ],
  churn: ["Replay of a WAL with eight generations of 250,000 series", churn],
  tenants: ["1,000 tenants cut one after another, and a restart", tenants],
};

export const tightCuts: BenchProgram = {
  name: "tight-cuts",
  what: `replay, head compaction and compaction of large heads in ${LIMIT_MIB} MiB`,
  async run({ table, scale }: BenchContext) {
    for (const [name, [what, play]] of Object.entries(TIGHT_CASES)) {
      await using run = await Run.start();
      await play(run, scale);
      const figure = { id: `tight-${name}`, what: `${what}; peak`, unit: "MiB", budget: LIMIT_MIB };
      table.add(MUNINN.name, figure, run.limit.peakBytes / 2 ** 20);
    }
  },
};

async function ordinary(run: Run, scale: number): Promise<void> {
  const profile = `mixed:${scaled(400_000, scale, 500)}`;
  await run.push(loadOf(profile, 0, 20));
  await run.flush();
  await run.push(loadOf(profile, 1, 20));
  const interrupted = run.flush().catch(() => undefined);
  await sleep(scaled(1500, scale, 1));
  await run.restart(LIMIT_MIB);
  await interrupted;
  // All series go on, so their memory stays in use while they are cut and compacted.
  const later = buildLoad({ profile, rounds: 3, endMs: FIRST_MS + 3 * BLOCK_MS - 1 });
  await run.push(later, 0, 1);
  await Promise.all([run.flush(), run.push(later, 1, 3), run.query(later)]);
  await run.flush();
  await run.expectInBlocks();
  await run.restart(LIMIT_MIB, COMPACTING);
  const now = buildLoad({ profile, rounds: 1, endMs: Date.now() });
  await Promise.all([run.expectMerged(run.sampleCount), run.push(now), run.query(now)]);
}

/** A process with more memory took the samples, as an earlier release did that knew no bound. */
async function fromLargerProcess(run: Run, profile: string, ranges: number): Promise<void> {
  await run.restart(PLENTY_MIB);
  for (let range = 0; range < ranges; range++) await run.push(loadOf(profile, range, 1));
  await run.restart(LIMIT_MIB);
  await run.flush();
  await run.expectInBlocks();
  if (ranges === 1) return;
  await run.restart(LIMIT_MIB, COMPACTING);
  await run.expectMerged(run.sampleCount);
}

async function churn(run: Run, scale: number): Promise<void> {
  for (let range = 0; range < 8; range++) {
    if (range > 0) await run.flush();
    await run.push(loadOf(`mixed:${scaled(250_000, scale, 500)}`, range, 1));
  }
  await run.restart(LIMIT_MIB);
  await run.flush();
  await run.expectInBlocks();
}

async function tenants(run: Run, scale: number): Promise<void> {
  const load = { ...loadOf("m:10", 0, 1), connections: 1 };
  const names = Array.from({ length: scaled(1000, scale, 3) }, (_, index) => `tenant-${index}`);
  for (const tenant of names) await send(load, { url: run.server.writeUrl, tenant });
  await run.flush();
  await run.restart(LIMIT_MIB);
  for (const tenant of names)
    assert.deepEqual(await samplesOfBlocks(join(run.server.folder, "tsdb", tenant)), [10]);
}

function loadOf(profile: string, range: number, rounds: number): Load {
  const endMs = FIRST_MS + (range + 1) * BLOCK_MS - 1;
  return buildLoad({ profile, rounds, samplesPerSeries: rounds, endMs });
}

/** A server whose limit may change at a restart. */
export class Run implements AsyncDisposable {
  limit: MemoryLimit;
  server!: Server;
  /** Acknowledged. */
  sampleCount = 0;
  #limitMib = LIMIT_MIB;

  private constructor(limit: MemoryLimit) {
    this.limit = limit;
  }

  static async start(): Promise<Run> {
    const run = new Run(await MemoryLimit.create(LIMIT_MIB * 2 ** 20));
    const kind: ServerKind = {
      ...run.limit.around(MUNINN),
      arguments: (...place) => run.limit.around(MUNINN).arguments(...place),
    };
    run.server = await Server.start(kind);
    return run;
  }

  /** After a kill. */
  async restart(limitMib: number, flags: readonly string[] = []): Promise<void> {
    await this.server.kill();
    if (limitMib !== this.#limitMib) {
      await this.limit[Symbol.asyncDispose]();
      this.limit = await MemoryLimit.create(limitMib * 2 ** 20);
      this.#limitMib = limitMib;
    }
    await this.server.restart(flags);
    await this.server.ready();
  }

  async push(load: Load, from = 0, to = load.steps.length): Promise<void> {
    const sent = await send(load, { url: this.server.writeUrl, tenant: TENANT, from, to });
    this.sampleCount += sent.sampleCount;
  }

  async query({ endMs }: Load): Promise<void> {
    for (let i = 0; i < 20; i++) {
      await this.server.api.instant('sum by (job) ({instance="10.0.0.0:9100"})', endMs - i);
      await sleep(100);
    }
  }

  async flush(): Promise<void> {
    // On a busy machine, 1,000 cuts take longer than the five minutes that `fetch` waits.
    const url = `${this.server.url}/ingester/flush?wait=true`;
    const { statusCode, body } = await request(url, { method: "POST", headersTimeout: WAIT_MS });
    assert.ok(statusCode < 300, await body.text());
  }

  async expectInBlocks(): Promise<void> {
    const counts = await samplesOfBlocks(join(this.server.folder, "tsdb", TENANT));
    assert.equal(
      counts.reduce((sum, count) => sum + count, 0),
      this.sampleCount,
    );
  }

  async expectMerged(sampleCount: number): Promise<void> {
    const { server } = this;
    const isMerged = await pollUntil("one block with all samples", WAIT_MS, async () => {
      if (/compaction job failed/.test(server.output)) return false;
      if (!(await fetch(`${server.url}/ready`).catch(() => undefined))) return false;
      const counts = await samplesOfBlocks(join(server.folder, "blocks", TENANT));
      return counts.includes(sampleCount) ? true : undefined;
    });
    assert.ok(isMerged, server.output);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.server[Symbol.asyncDispose]();
    await this.limit[Symbol.asyncDispose]();
  }
}

async function samplesOfBlocks(folder: string): Promise<number[]> {
  const counts: number[] = [];
  for (const name of (await readdir(folder)).filter((one) => /^[0-9A-Z]{26}$/.test(one))) {
    if (!(await readdir(join(folder, name))).includes("meta.json")) continue;
    const text = await readFile(join(folder, name, "meta.json"), "utf8");
    counts.push((JSON.parse(text) as { stats: { numSamples: number } }).stats.numSamples);
  }
  return counts;
}
