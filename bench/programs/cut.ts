/** A head goes into blocks and those into the bucket, as `/ingester/flush` does it: what it costs, and what pushes feel of it. */
import { setInterval } from "node:timers";
import { buildLoad, type Load } from "../loadgen/load.ts";
import { quantile, send } from "../loadgen/sender.ts";
import { MUNINN } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { expectSeries } from "./checks.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const CPU = {
  id: "cut-cpu",
  what: "CPU to compact and upload a head of 100,000 series × 60 samples",
  unit: "CPU-s",
};
const SECONDS = {
  id: "cut-time",
  what: "Time to compact and upload a head of a million series × 30 samples during ingest",
  unit: "s",
};
const MEMORY = {
  id: "cut-memory",
  what: "Extra memory to compact a head of a million series, peak",
  unit: "MiB",
};
const PUSH = {
  id: "push-p99-under-cut",
  what: "Push latency at 50,000 samples/s during head compaction, p99",
  unit: "ms",
};
const RATIO = {
  id: "push-p99-cut-ratio",
  what: "Push p99 during head compaction ÷ before it",
  unit: "×",
  budget: 2,
};

const SAMPLES_PER_SECOND = 50_000;
const PUSH_ROUNDS = 150;
const IDLE_ROUNDS = 15;
const INTERVAL_MS = 15_000;

export const cut: BenchProgram = {
  name: "cut",
  what: "a head goes into blocks: CPU, time, memory, and pushes meanwhile",
  async run({ table, scale }: BenchContext) {
    table.add(MUNINN.name, CPU, await cpuOfCut(scaled(100_000, scale, 1000)));
    const { seconds, peakBytes, pushMs, idleMs } = await cutUnderPushes(
      scaled(1_000_000, scale, 5000),
    );
    table.add(MUNINN.name, SECONDS, seconds);
    table.add(MUNINN.name, MEMORY, peakBytes / 2 ** 20);
    table.add(MUNINN.name, PUSH, pushMs);
    table.add(MUNINN.name, RATIO, pushMs / idleMs);
  },
};

async function cpuOfCut(series: number): Promise<number> {
  const load = buildLoad({
    profile: `mixed:${series}`,
    rounds: 60,
    samplesPerSeries: 60,
    endMs: Date.now(),
  });
  await using server = await filled(load);
  const before = server.cpuSeconds();
  await flush(server);
  return server.cpuSeconds() - before;
}

async function cutUnderPushes(series: number) {
  const endMs = Date.now();
  const load = buildLoad({
    profile: `mixed:${series}`,
    rounds: 30,
    samplesPerSeries: 30,
    endMs: endMs - PUSH_ROUNDS * INTERVAL_MS,
  });
  const pushes = buildLoad({
    profile: `mixed:${Math.min(series, 40_000)}`,
    rounds: PUSH_ROUNDS,
    endMs,
  });
  await using server = await filled(load);
  const target = { url: server.writeUrl, tenant: MUNINN.tenant };
  await send(pushes, { ...target, to: 1 });
  const paced = { ...target, samplesPerSecond: SAMPLES_PER_SECOND };
  const idleRounds = Math.min(IDLE_ROUNDS, Math.ceil(series / 10_000));
  const idle = await send(pushes, { ...paced, from: 1, to: 1 + idleRounds });
  const before = server.residentBytes();
  let peakBytes = 0;
  const watch = setInterval(() => {
    peakBytes = Math.max(peakBytes, server.residentBytes() - before);
  }, 50);
  const latenciesMs: number[] = [];
  const state = { isDone: false };
  const pushing = (async () => {
    for (let round = 1 + idleRounds; round < PUSH_ROUNDS && !state.isDone; round++) {
      latenciesMs.push(
        ...(await send(pushes, { ...paced, from: round, to: round + 1 })).latenciesMs,
      );
    }
  })();
  const began = performance.now();
  await flush(server);
  const seconds = (performance.now() - began) / 1000;
  state.isDone = true;
  await pushing;
  clearInterval(watch);
  const pushMs = quantile(Float64Array.from(latenciesMs).sort(), 0.99);
  return { seconds, peakBytes, pushMs, idleMs: quantile(idle.latenciesMs, 0.99) };
}

async function filled(load: Load): Promise<Server> {
  const server = await Server.start(MUNINN);
  await send(load, { url: server.writeUrl, tenant: MUNINN.tenant, inStep: true });
  await expectSeries(server, load);
  return server;
}

async function flush(server: Server): Promise<void> {
  const answer = await fetch(`${server.url}/ingester/flush`, { method: "POST" });
  if (!answer.ok) throw new Error(`flush refused with ${answer.status}: ${await answer.text()}`);
}
