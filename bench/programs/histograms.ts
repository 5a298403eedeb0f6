/** Native histograms beside Prometheus: CPU of ingest, memory of a series, and CPU of a quantile. */
import assert from "node:assert/strict";
import { delay } from "../../e2e/harness/poll.ts";
import { difference, type MatrixResult } from "../../e2e/harness/query.ts";
import { timesPeers } from "../figure.ts";
import { buildProtocolLoad, NATIVE_HISTOGRAMS } from "../loadgen/protocols.ts";
import { send } from "../loadgen/sender.ts";
import { withPrometheusOnly } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { expectSamples } from "./checks.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const FLAGS = ["--enable-feature=native-histograms"];

const INGEST = {
  id: "histogram-ingest-cpu",
  what: "CPU per million native histograms of 30 buckets, 100,000 series × 24 samples",
  unit: "CPU-s",
  budgetBeside: timesPeers({ Prometheus: 1 / 4 }),
};
const MEMORY = {
  id: "histogram-memory",
  what: "Resident memory of the process per series after that",
  unit: "B",
  budgetBeside: timesPeers({ Prometheus: 1 }),
};
/** Garbage of the last requests is not what a series costs. */
const SETTLE_MS = 3000;

export const histogramIngest: BenchProgram = {
  name: "histogram-ingest",
  what: "native histograms: CPU a sample and memory a series",
  async run({ servers, table, scale }: BenchContext) {
    const load = buildProtocolLoad(NATIVE_HISTOGRAMS, {
      profile: `m:${scaled(100_000, scale, 1000)}`,
      rounds: scaled(24, Math.sqrt(scale), 3),
      endMs: Date.now(),
    });
    for (const kind of withPrometheusOnly(servers, FLAGS)) {
      await using server = await Server.start(kind);
      const before = server.cpuSeconds();
      await send(load, { url: server.writeUrl, tenant: kind.tenant });
      table.add(kind.name, INGEST, (server.cpuSeconds() - before) / (load.sampleCount / 1e6));
      await delay(SETTLE_MS * Math.min(scale, 1));
      table.add(kind.name, MEMORY, server.residentBytes() / load.seriesCount);
      await expectSamples(server, load);
    }
  },
};

const QUERY = "histogram_quantile(0.99, sum(rate(h[5m])))";
const QUERY_CPU = {
  id: "histogram-query-cpu",
  what: `CPU of \`${QUERY}\` over 1,000 series and 6 h in steps of a minute, uncached`,
  unit: "ms",
  budgetBeside: timesPeers({ Prometheus: 1 / 2 }),
};
const WARM_UPS = 2;
const RUNS = 5;

export const histogramQuery: BenchProgram = {
  name: "histogram-query",
  what: "a quantile of native histograms over six hours",
  async run({ servers, table, scale }: BenchContext) {
    const load = buildProtocolLoad(NATIVE_HISTOGRAMS, {
      profile: `m:${scaled(1000, scale, 50)}`,
      rounds: scaled(6, scale, 1) * 240,
      samplesPerSeries: 20,
      endMs: Date.now(),
    });
    const bounds = { startMs: load.timing.startMs + 300_000, endMs: load.endMs, stepMs: 60_000 };
    let expected: MatrixResult | undefined;
    // Neither may spend its CPU on writing blocks meanwhile.
    for (const kind of withPrometheusOnly(servers, [
      ...FLAGS,
      "--storage.tsdb.min-block-duration=24h",
    ])) {
      await using server = await Server.start(kind);
      await send(load, { url: server.writeUrl, tenant: kind.tenant, inStep: true });
      await expectSamples(server, load);
      for (let i = 0; i < WARM_UPS; i++) await server.api.range(QUERY, bounds);
      const before = server.cpuSeconds();
      for (let i = 0; i < RUNS; i++) {
        const result = await server.api.range(QUERY, bounds);
        expected ??= result;
        assert.equal(result.result[0]?.values.length, (bounds.endMs - bounds.startMs) / 60_000 + 1);
        assert.equal(difference(result, expected, 1e-9), undefined, `${kind.name} differs`);
      }
      table.add(kind.name, QUERY_CPU, ((server.cpuSeconds() - before) * 1000) / RUNS);
    }
  },
};
