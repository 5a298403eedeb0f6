/** How many series and tenants a memory limit holds, and that the process outlives being sent more. Needs root. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { mapConcurrently } from "../../src/base/map-concurrently.ts";
import { Batch } from "../loadgen/batch.ts";
import { mixedSeries } from "../loadgen/mixed-profile.ts";
import type { LoadSeries } from "../loadgen/profile.ts";
import { MUNINN } from "../servers/kinds.ts";
import { MemoryLimit } from "../servers/memory-limit.ts";
import { Server } from "../servers/server.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const MIB = 2 ** 20;
const BATCH_SERIES = 2000;
const LONG_SAMPLES = 30;
const RETRY_MS = 500;
const RETRIES_MAX = 600;

interface Case {
  readonly id: string;
  readonly what: string;
  readonly limitMib: number;
  /** Returns the figure. */
  readonly fill: (server: Server) => Promise<number>;
}

const ordinary = (index: number): LoadSeries => mixedSeries(index, 1);

function withLongValue(index: number): LoadSeries {
  const series = ordinary(index);
  return { ...series, labels: [...series.labels, ["text", `${index} `.padEnd(1000, "x")]] };
}

const ordinaryIn = (limitMib: number): Case => ({
  id: `capacity-${limitMib}`,
  what: `Ordinary series that ${limitMib} MiB hold`,
  limitMib,
  fill: (server) => fillWithSeries(server, ordinary),
});

const CASES: readonly Case[] = [
  ordinaryIn(512),
  {
    id: "capacity-long",
    what: "Series with a value of 1,000 bytes that 512 MiB hold",
    limitMib: 512,
    fill: (server) => fillWithSeries(server, withLongValue),
  },
  {
    id: "capacity-tenants",
    what: "Tenants of one series that 512 MiB hold",
    limitMib: 512,
    fill: fillWithTenants,
  },
  {
    id: "capacity-samples",
    what: "Ordinary series that 512 MiB go on holding while each gets 120 samples",
    limitMib: 512,
    fill: (server) => fillWithSeries(server, ordinary, 4),
  },
  ordinaryIn(1024),
  ordinaryIn(4096),
];

export const capacity: BenchProgram = {
  name: "capacity",
  what: "sends series or tenants until they are refused, under limits of 512 MiB to 4 GiB",
  async run({ table, scale }: BenchContext) {
    for (const { id, what, limitMib, fill } of scale < 1 ? CASES.slice(1, 2) : CASES) {
      await using limit = await MemoryLimit.create(limitMib * MIB);
      await using server = await Server.start(limit.around(MUNINN));
      const held = await fill(server);
      // A crash at the fullest moment, and then a cut of everything.
      const series = await seriesInMemory(server);
      await server.kill();
      await server.restart();
      await server.ready();
      assert.ok((await seriesInMemory(server)) <= series);
      const flushed = await fetch(`${server.url}/ingester/flush?wait=true`, { method: "POST" });
      assert.ok(flushed.ok, await flushed.text());
      table.add(MUNINN.name, { id, what, unit: "" }, held);
      const peak = { id: `${id}-memory`, what: "Its peak memory", unit: "MiB", budget: limitMib };
      table.add(MUNINN.name, peak, limit.peakBytes / MIB);
    }
  },
};

/** Scrapes all series that it has sent once a minute, so that none of them counts as ended. */
async function fillWithSeries(
  server: Server,
  make: (index: number) => LoadSeries,
  longScrapes = 0,
): Promise<number> {
  const batches: Batch[] = [];
  const seriesOfBatch = (at: number): LoadSeries[] =>
    Array.from({ length: BATCH_SERIES }, (_, i) => make(at * BATCH_SERIES + i));
  let [round, scrapedMs] = [0, Date.now()];
  const scrape = async (): Promise<void> => {
    [round, scrapedMs] = [round + 1, Date.now()];
    await mapConcurrently(batches, 2, async (batch) => {
      assert.equal(await push(server, "large", batch, round), "stored");
    });
  };
  for (;;) {
    const batch = new Batch(seriesOfBatch(batches.length), 1, 1);
    if ((await push(server, "large", batch, round)) === "refused") break;
    batches.push(batch);
    if (Date.now() - scrapedMs > 60_000) await scrape();
  }
  await scrape();
  for (let i = 0; i < longScrapes; i++, round += LONG_SAMPLES) {
    for (const at of batches.keys()) {
      const batch = new Batch(seriesOfBatch(at), LONG_SAMPLES, 1);
      assert.equal(await push(server, "large", batch, round + 1), "stored");
    }
  }
  const held = await seriesInMemory(server);
  const small = new Batch(
    Array.from({ length: BATCH_SERIES }, (_, i) => ordinary(i)),
    1,
    1,
  );
  assert.equal(await push(server, "small", small, 0), "stored");
  return held;
}

async function fillWithTenants(server: Server): Promise<number> {
  const batch = new Batch([ordinary(0)], 1, 1);
  let count = 0;
  const send = async (lane: number): Promise<void> => {
    for (let index = 0; ; index++, count++) {
      const response = await post(server, `t${lane}-${index}`, bodyOf(batch, 0));
      const text = await response.text();
      if (!response.ok) return assert.match(text, /no memory for another tenant/);
    }
  };
  await Promise.all([0, 1, 2, 3].map(send));
  return count;
}

/** Retries as Prometheus does. */
async function push(
  server: Server,
  tenant: string,
  batch: Batch,
  round: number,
): Promise<"stored" | "refused"> {
  const body = bodyOf(batch, round);
  for (let retries = 0; ; retries++) {
    const response = await post(server, tenant, body);
    const text = await response.text();
    if (response.ok) return "stored";
    if (response.status === 400 && text.includes("err-mimir-memory-full")) return "refused";
    assert.ok(response.status >= 500 && retries < RETRIES_MAX, text);
    await sleep(RETRY_MS);
  }
}

function bodyOf(batch: Batch, round: number): Uint8Array {
  return batch.body(round, { startMs: Date.now(), intervalMs: 1 });
}

function post(server: Server, tenant: string, body: Uint8Array): Promise<Response> {
  const headers = {
    "x-scope-orgid": tenant,
    "content-type": "application/x-protobuf",
    "content-encoding": "snappy",
  };
  return fetch(server.writeUrl, { method: "POST", headers, body });
}

async function seriesInMemory(server: Server): Promise<number> {
  const metrics = await (await fetch(`${server.url}/metrics`)).text();
  return Number(/^cortex_ingester_memory_series (\S+)/m.exec(metrics)?.[1]);
}
