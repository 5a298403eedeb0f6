/** Replica repair after one of three ingesters has lost its disk, while another tenant pushes. */
import assert from "node:assert/strict";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { must } from "../../src/base/assert.ts";
import { buildLoad, type Load } from "../loadgen/load.ts";
import { quantile, send } from "../loadgen/sender.ts";
import { Cluster } from "../servers/cluster.ts";
import { manySeriesLoad } from "./loads.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const TIME = {
  id: "repair-time",
  what: "Repair of a lost disk with a million series × 6 samples, until the next restart is safe",
  unit: "s",
};
const BYTES = {
  id: "repair-bytes",
  what: "Data that the empty ingester receives from its two peers",
  unit: "MiB",
};
const ALL_BYTES = { id: "repair-bytes-all", unit: "MiB" };
const P99_BEFORE = { id: "repair-p99-before", unit: "ms" };
const P99 = {
  id: "repair-p99",
  what: "Another tenant's push latency at 50,000 samples/s during repair, p99",
  unit: "ms",
};
const RATIO = {
  id: "repair-p99-ratio",
  what: "Push p99 during repair ÷ push p99 before the loss",
  unit: "×",
  budget: 2,
};

const RECEIVED = "muninn_ingester_repair_received_bytes_total";
const SAMPLES_PER_SECOND = 50_000;
const ROUNDS = { warm: 2, before: 22, all: 90 };
const MIB = 1024 * 1024;

export const repair: BenchProgram = {
  name: "repair",
  what: "replica repair of a lost disk: time, bytes, push latency meanwhile",
  async run({ table, scale }: BenchContext) {
    const stored = manySeriesLoad(scale);
    const profile = `mixed:${scaled(100_000, scale, 5000)}`;
    const live = buildLoad({ profile, rounds: ROUNDS.all, intervalMs: 1000, endMs: Date.now() });
    await using cluster = await Cluster.start();
    const { name, tenant } = cluster.kind;
    await untilSafe(cluster);
    await send(stored, { url: cluster.writeUrl, tenant });
    await pushes(cluster, live, 0, async (round) => round < ROUNDS.warm);
    const before = await pushes(cluster, live, ROUNDS.warm, async (round) => round < ROUNDS.before);

    const emptied = must(cluster.ingesters[0], "an ingester");
    await emptied.kill();
    await emptied.removeData();
    emptied.restart();
    await cluster.ready();
    const beganMs = performance.now();
    // This round creates its series anew, with or without repair, and ends before repair begins.
    await pushes(cluster, live, ROUNDS.before, async (round) => round === ROUNDS.before);
    const isRunning = async (round: number): Promise<boolean> =>
      round < ROUNDS.all && !(await isSafe(cluster));
    const during = await pushes(cluster, live, ROUNDS.before + 1, isRunning);
    await untilSafe(cluster);
    const seconds = (performance.now() - beganMs) / 1000;

    const copied = await emptied.metric("muninn_ingester_repair_samples_total");
    assert.ok(copied >= stored.sampleCount, `${copied} of ${stored.sampleCount} samples copied`);
    const received = await Promise.all(cluster.ingesters.map((one) => one.metric(RECEIVED)));
    table.add(name, TIME, seconds);
    table.add(name, BYTES, (received[0] ?? 0) / MIB);
    table.add(name, ALL_BYTES, received.reduce((sum, bytes) => sum + bytes) / MIB);
    table.add(name, P99_BEFORE, quantile(before, 0.99));
    table.add(name, P99, quantile(during, 0.99));
    table.add(name, RATIO, quantile(during, 0.99) / quantile(before, 0.99));
  },
};

/** Sends rounds from `first` on while `goOn` says so. Returns the sorted latencies. */
async function pushes(
  { writeUrl: url }: Cluster,
  load: Load,
  first: number,
  goOn: (round: number) => Promise<boolean>,
): Promise<Float64Array> {
  const latenciesMs: number[] = [];
  for (let round = first; await goOn(round); round++) {
    const part = { from: round, to: round + 1, samplesPerSecond: SAMPLES_PER_SECOND };
    const sent = await send(load, { url, tenant: "live", ...part });
    for (const latencyMs of sent.latenciesMs) latenciesMs.push(latencyMs);
  }
  return Float64Array.from(latenciesMs).sort();
}

async function isSafe({ ingesters }: Cluster): Promise<boolean> {
  const { url } = must(ingesters[0], "an ingester");
  const answer = await fetch(`${url}/ingester/ring`, { headers: { accept: "application/json" } });
  return ((await answer.json()) as { restart: { safe: boolean } }).restart.safe;
}

async function untilSafe(cluster: Cluster): Promise<void> {
  await pollUntil("repair to end", 600_000, async () =>
    (await isSafe(cluster)) ? true : undefined,
  );
}
