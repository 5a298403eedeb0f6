/** What an HA pair costs while both replicas send, and at a failover. It runs in real time, since a standby's pushes are kept by the clock. */
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { Batch } from "../loadgen/batch.ts";
import { type Load, SAMPLES_PER_REQUEST, SEED } from "../loadgen/load.ts";
import { seriesOf } from "../loadgen/profile.ts";
import { send } from "../loadgen/sender.ts";
import { baselineOf, MUNINN, withFlags } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

/** The failover timeout is six rounds. */
const ROUNDS = { warm: 7, healthy: 15, all: 24 };
const CPU = {
  id: "ha-pair-cpu",
  what: "CPU per million samples of an HA pair, both replicas' counted, 100,000 series every 5 s",
  unit: "CPU-s",
};
const MEMORY = { id: "ha-pair-memory", what: "Peak memory with that pair", unit: "MiB" };
const FAILOVER = {
  id: "ha-failover-cpu",
  what: "CPU in the 45 s after its elected replica dies",
  unit: "CPU-s",
};
const MISSING = {
  id: "ha-failover-missing",
  what: "Scrapes that are missing after that",
  unit: "scrapes",
  budget: 0,
};

export const haPair: BenchProgram = {
  name: "ha-pair",
  what: "an HA pair and its failover: CPU, memory and the gap; --baseline=DIR adds another release",
  async run({ table, scale, baseline }: BenchContext) {
    const intervalMs = scaled(5000, scale, 400);
    const seriesCount = scaled(100_000, scale, 500);
    const flags = [
      `-distributor.ha-tracker.failover-timeout=${6 * intervalMs}ms`,
      `-distributor.ha-tracker.update-timeout=${Math.max(1000, 3 * intervalMs)}ms`,
      "-distributor.ha-tracker.update-timeout-jitter-max=0s",
    ];
    for (const kind of baseline === undefined ? [MUNINN] : [MUNINN, baselineOf(baseline)]) {
      await using server = await Server.start(withFlags(kind, flags));
      // The targets' offsets of up to 14 s must not lie in the future.
      const startMs = Date.now() - 15_000;
      const elected = loadOf("a", seriesCount, { startMs, intervalMs });
      const standby = loadOf("b", seriesCount, { startMs: startMs + intervalMs / 2, intervalMs });
      const beganMs = performance.now();
      const run = async (from: number, to: number, loads: readonly Load[]): Promise<number> => {
        const before = server.cpuSeconds();
        for (let round = from; round < to; round++) {
          for (const load of loads) {
            const dueMs = beganMs + (round + (load === standby ? 0.5 : 0)) * intervalMs;
            await delay(Math.max(0, dueMs - performance.now()));
            await send(load, {
              url: server.writeUrl,
              tenant: kind.tenant,
              from: round,
              to: round + 1,
            });
          }
        }
        return server.cpuSeconds() - before;
      };
      await run(0, ROUNDS.warm, [elected, standby]);
      const millions = (2 * seriesCount * (ROUNDS.healthy - ROUNDS.warm)) / 1e6;
      table.add(
        kind.name,
        CPU,
        (await run(ROUNDS.warm, ROUNDS.healthy, [elected, standby])) / millions,
      );
      table.add(kind.name, MEMORY, server.peakResidentBytes() / 2 ** 20);
      table.add(kind.name, FAILOVER, await run(ROUNDS.healthy, ROUNDS.all, [standby]));
      const answer = await server.api.instant(
        "min(count_over_time(node_cpu_seconds_total[1h]))",
        Date.now(),
      );
      assert.equal(answer.resultType, "vector");
      table.add(kind.name, MISSING, Math.max(0, ROUNDS.all - Number(answer.result[0]?.value[1])));
    }
  },
};

function loadOf(replica: string, seriesCount: number, timing: Load["timing"]): Load {
  const series = Array.from(seriesOf(`mixed:${seriesCount}`, SEED), (one) => {
    const own = one.labels.filter(([name]) => name !== "cluster");
    return { ...one, labels: [...own, ["cluster", "eu"], ["__replica__", replica]] as const };
  });
  const batches = Array.from(
    { length: Math.ceil(seriesCount / SAMPLES_PER_REQUEST) },
    (_, at) =>
      new Batch(series.slice(at * SAMPLES_PER_REQUEST, (at + 1) * SAMPLES_PER_REQUEST), 1, SEED),
  );
  const steps = Array.from({ length: ROUNDS.all }, (_, round) =>
    batches.map((batch) => ({
      body: Uint8Array.prototype.slice.call(batch.body(round, timing)),
      sampleCount: batch.sampleCount,
    })),
  );
  const endMs = timing.startMs + ROUNDS.all * timing.intervalMs;
  return { timing, endMs, seriesCount, sampleCount: seriesCount * ROUNDS.all, steps };
}
