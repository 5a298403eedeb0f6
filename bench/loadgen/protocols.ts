/** Loads in other forms than the floats of remote write 1.0: native histograms, remote write 2.0 and OTLP. */
import { gzipSync } from "node:zlib";
import { Writer } from "protobufjs";
import { compressSync } from "snappy";
import {
  attributes,
  CUMULATIVE,
  encodeOtlp,
  nanos,
  resourceMetrics,
} from "../../e2e/harness/otlp.ts";
import { encodeLabels, scrapeOffsetMs } from "./batch.ts";
import { hash2 } from "./hash.ts";
import type { Load, LoadOptions, LoadRequest } from "./load.ts";
import { type LoadSeries, seriesOf } from "./profile.ts";
import { valueAt } from "./value.ts";

const SEED = 1;
const INTERVAL_MS = 15_000;
const SAMPLES_PER_REQUEST = 2000;

type TimeOf = (series: LoadSeries, round: number) => number;

/** Given the series of a request, makes its body for some rounds. */
type Encoder = (
  series: readonly LoadSeries[],
  timeOf: TimeOf,
) => (rounds: readonly number[]) => Uint8Array;

export interface Protocol {
  readonly headers: Readonly<Record<string, string>>;
  readonly encoder: Encoder;
}

export function buildProtocolLoad(
  { headers, encoder }: Protocol,
  options: Omit<LoadOptions, "intervalMs">,
): Load {
  const { samplesPerSeries = 1, endMs } = options;
  const stepCount = Math.ceil(options.rounds / samplesPerSeries);
  const startMs = endMs - stepCount * samplesPerSeries * INTERVAL_MS;
  const timeOf: TimeOf = ({ target }, round) =>
    startMs + round * INTERVAL_MS + scrapeOffsetMs(target, SEED);
  const all = [...seriesOf(options.profile, SEED)];
  const steps = Array.from({ length: stepCount }, (): LoadRequest[] => []);
  const perRequest = Math.floor(SAMPLES_PER_REQUEST / samplesPerSeries);
  for (let from = 0; from < all.length; from += perRequest) {
    const series = all.slice(from, from + perRequest);
    const bodyOf = encoder(series, timeOf);
    for (const [step, requests] of steps.entries()) {
      const rounds = Array.from(
        { length: samplesPerSeries },
        (_, at) => step * samplesPerSeries + at,
      );
      // A copy: compressors hand out larger buffers than they fill.
      requests.push({
        body: new Uint8Array(bodyOf(rounds)),
        sampleCount: series.length * samplesPerSeries,
      });
    }
  }
  const sampleCount = all.length * stepCount * samplesPerSeries;
  return {
    timing: { startMs, intervalMs: INTERVAL_MS },
    endMs,
    seriesCount: all.length,
    sampleCount,
    steps,
    headers,
  };
}

const BUCKETS = 30;

/** Observations so far in a bucket: a bell over the buckets, growing unevenly. */
function bucketCount(id: number, bucket: number, round: number): number {
  const perRound = 1 + Math.round((20 + (id % 80)) * Math.exp(-((bucket - 12) ** 2) / 40));
  return perRound * (round + 1) + (hash2(id + bucket * 7919, round, SEED) % perRound);
}

/** Integer histograms of schema 3 with 30 buckets in two spans, by remote write 1.0. */
export const NATIVE_HISTOGRAMS: Protocol = {
  headers: {},
  encoder(all, timeOf) {
    const labels = all.map((series) =>
      encodeLabels(series.labels.map(([name, value]) => [name, name === "__name__" ? "h" : value])),
    );
    return (rounds) => {
      const writer = Writer.create();
      for (const [at, series] of all.entries()) {
        writer
          .uint32(0x0a)
          .fork()
          .raw(labels[at] as Buffer);
        for (const round of rounds) writeHistogram(writer, series.id, round, timeOf(series, round));
        writer.ldelim();
      }
      return compressSync(Buffer.from(writer.finish()));
    };
  },
};

function writeHistogram(writer: Writer, id: number, round: number, timeMs: number): void {
  const counts = Array.from({ length: BUCKETS }, (_, bucket) => bucketCount(id, bucket, round));
  const count = counts.reduce((sum, one) => sum + one, 0);
  writer
    .uint32(0x22)
    .fork()
    .uint32(0x08)
    .uint64(count)
    .uint32(0x19)
    .double(count * 0.0371);
  writer
    .uint32(0x20)
    .sint32(3)
    .uint32(0x29)
    .double(2 ** -128)
    .uint32(0x30)
    .uint64(0);
  for (const [offset, length] of [
    [-50, BUCKETS - 5],
    [4, 5],
  ] as const) {
    writer.uint32(0x5a).fork().uint32(0x08).sint32(offset).uint32(0x10).uint32(length).ldelim();
  }
  writer.uint32(0x62).fork();
  for (const [bucket, one] of counts.entries()) writer.sint32(one - (counts[bucket - 1] ?? 0));
  writer.ldelim().uint32(0x78).int64(timeMs).ldelim();
}

function nameOf({ labels }: LoadSeries): string {
  return labels.find(([name]) => name === "__name__")?.[1] ?? "";
}

/** Every series has its type and help text, as Prometheus sends them. */
export const REMOTE_WRITE_2: Protocol = {
  headers: {
    "content-type": "application/x-protobuf;proto=io.prometheus.write.v2.Request",
    "x-prometheus-remote-write-version": "2.0.0",
  },
  encoder(all, timeOf) {
    const symbols = new Map([["", 0]]);
    const refOf = (text: string): number => {
      if (!symbols.has(text)) symbols.set(text, symbols.size);
      return symbols.get(text) as number;
    };
    const heads = all.map((series) => {
      const head = Writer.create().uint32(0x0a).fork();
      for (const text of series.labels.toSorted(([a], [b]) => (a < b ? -1 : 1)).flat())
        head.uint32(refOf(text));
      return head.ldelim().finish();
    });
    const helps = all.map((series) => refOf(`What ${nameOf(series)} measures, in a sentence.`));
    const table = Writer.create();
    for (const text of symbols.keys()) table.uint32(0x22).string(text);
    const tableBytes = table.finish();
    return (rounds) => {
      const writer = Writer.create().raw(tableBytes);
      for (const [at, series] of all.entries()) {
        writer
          .uint32(0x2a)
          .fork()
          .raw(heads[at] as Uint8Array);
        for (const round of rounds) {
          writer
            .uint32(0x12)
            .fork()
            .uint32(0x09)
            .double(valueAt(series, round, SEED));
          writer.uint32(0x10).int64(timeOf(series, round)).ldelim();
        }
        const type = nameOf(series).endsWith("_total") ? 1 : 2;
        writer
          .uint32(0x2a)
          .fork()
          .uint32(0x08)
          .uint32(type)
          .uint32(0x18)
          .uint32(helps[at] as number)
          .ldelim()
          .ldelim();
      }
      return compressSync(Buffer.from(writer.finish()));
    };
  },
};

/** As the Collector sends: gzip, a resource for each target, a data point for each series. */
export function otlp(encoding: "x-protobuf" | "json"): Protocol {
  return {
    headers: { "content-type": `application/${encoding}`, "content-encoding": "gzip" },
    encoder(all, timeOf) {
      const points = new Map(all.map((series) => [series, otlpPoint(series)]));
      const request = { resourceMetrics: otlpResources(points) };
      return ([round = 0]) => {
        for (const [series, point] of points) {
          point.timeUnixNano = nanos(timeOf(series, round));
          point.startTimeUnixNano = nanos(timeOf(series, -1000));
          point.asDouble = valueAt(series, round, SEED);
        }
        return gzipSync(encoding === "json" ? JSON.stringify(request) : encodeOtlp(request), {
          level: 1,
        });
      };
    },
  };
}

interface OtlpPoint {
  readonly attributes: readonly object[];
  startTimeUnixNano: string;
  timeUnixNano: string;
  asDouble: number;
}

function otlpPoint({ labels }: LoadSeries): OtlpPoint {
  const own = labels.filter(([name]) => !["__name__", "job", "instance"].includes(name));
  return {
    attributes: attributes(Object.fromEntries(own)),
    startTimeUnixNano: "",
    timeUnixNano: "",
    asDouble: 0,
  };
}

function otlpResources(points: ReadonlyMap<LoadSeries, OtlpPoint>): object[] {
  const targets = Map.groupBy(points.keys(), ({ labels }) => {
    const { job, instance } = Object.fromEntries(labels);
    return `${job} ${instance}`;
  });
  return [...targets].map(([target, all]) => {
    const [job = "", instance = ""] = target.split(" ");
    const metrics = [...Map.groupBy(all, nameOf)].map(([name, series]) => {
      const dataPoints = series.map((one) => points.get(one));
      const sum = { dataPoints, aggregationTemporality: CUMULATIVE, isMonotonic: true };
      const description = `What ${name} measures, in a sentence.`;
      return {
        name,
        description,
        ...(name.endsWith("_total") ? { sum } : { gauge: { dataPoints } }),
      };
    });
    // A target may continue in the next request, which goes by another connection.
    const resource = {
      "service.name": job,
      "service.instance.id": instance,
      "process.pid": `${all[0]?.id}`,
    };
    return resourceMetrics(resource, metrics);
  });
}
