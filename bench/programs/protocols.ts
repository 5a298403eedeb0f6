/** Saturated ingest by remote write 2.0 and by OTLP, beside Prometheus. */
import { Prometheus } from "../../e2e/harness/prometheus.ts";
import { type Row, timesPeers } from "../figure.ts";
import { buildLoad, type Load, type LoadOptions } from "../loadgen/load.ts";
import { buildProtocolLoad, otlp, REMOTE_WRITE_2 } from "../loadgen/protocols.ts";
import { send } from "../loadgen/sender.ts";
import { MUNINN, withPrometheusOnly } from "../servers/kinds.ts";
import { Server, type ServerKind } from "../servers/server.ts";
import { expectSamples } from "./checks.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

function sizeOf(series: number, rounds: number, scale: number): LoadOptions {
  return {
    profile: `mixed:${scaled(series, scale, 1000)}`,
    rounds: scaled(rounds, Math.sqrt(scale), 3),
    endMs: Date.now(),
  };
}

async function cpuPerMillion(kind: ServerKind, load: Load, path: string): Promise<number> {
  await using server = await Server.start(kind);
  const before = server.cpuSeconds();
  await send(load, { url: server.url + path, tenant: kind.tenant });
  const seconds = server.cpuSeconds() - before;
  await expectSamples(server, load);
  return seconds / (load.sampleCount / 1e6);
}

const WRITE_2: Row = {
  id: "remote-write-2-cpu",
  what: "CPU per million samples by remote write 2.0 with metadata, 100,000 series × 40 samples",
  unit: "CPU-s",
  budgetBeside: timesPeers({ Prometheus: 1 / 5 }),
};

export const remoteWrite2: BenchProgram = {
  name: "remote-write-2",
  what: "saturated ingest by remote write 2.0",
  async run({ servers, table, scale }: BenchContext) {
    const load = buildProtocolLoad(REMOTE_WRITE_2, sizeOf(100_000, 40, scale));
    for (const kind of withPrometheusOnly(servers, [])) {
      table.add(kind.name, WRITE_2, await cpuPerMillion(kind, load, kind.writePath));
    }
  },
};

export const otlpIngest: BenchProgram = {
  name: "otlp",
  what: "saturated ingest by OTLP with gzip, in protobuf and JSON",
  async run({ servers, table, scale }: BenchContext) {
    const hasOtlp = Prometheus.hasOtlpReceiver();
    const note = hasOtlp
      ? ""
      : ". This build of Prometheus lacks OTLP and gets remote write 1.0, a lower bound";
    if (!hasOtlp) console.log(note.slice(2));
    for (const [id, encoding, name, rounds] of [
      ["otlp-cpu", "x-protobuf", "protobuf", 40],
      ["otlp-json-cpu", "json", "JSON", 20],
    ] as const) {
      const size = sizeOf(20_000, rounds, scale);
      const load = buildProtocolLoad(otlp(encoding), size);
      const row: Row = {
        id,
        what: `CPU per million data points in ${name} with gzip, 20,000 series × ${rounds} points${note}`,
        unit: "CPU-s",
        // Half of a lower bound is not the target.
        ...(hasOtlp && { budgetBeside: timesPeers({ Prometheus: 1 / 2 }) }),
      };
      for (const kind of withPrometheusOnly(
        servers,
        hasOtlp ? ["--web.enable-otlp-receiver"] : [],
      )) {
        const cpu =
          hasOtlp || kind === MUNINN
            ? await cpuPerMillion(kind, load, "/api/v1/otlp/v1/metrics")
            : await cpuPerMillion(kind, buildLoad(size), kind.writePath);
        table.add(kind.name, row, cpu);
      }
    }
  },
};
