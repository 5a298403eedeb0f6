import { Registry } from "prom-client";
import { SeededRandom } from "../../src/base/random.ts";
import { newUlid } from "../../src/base/ulid.ts";
import { type SidecarSource } from "../../src/rpc/sidecar.ts";
import { Sidecar } from "../../src/sidecar/sidecar.ts";
import type {
  HttpAnswer,
  HttpByteClient,
  HttpBytes,
  HttpClient,
  HttpRequest,
} from "../../src/sys/http-client.ts";
import { parseBlockMeta } from "../../src/tsdb/block/block-meta-json.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { seriesSource } from "../testkit/series-source.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { columnsOf } from "../testkit/xor.ts";

export const HOUR_MS = 3_600_000;
export const DIRECTORY = "prometheus/data";

/** Answers as Prometheus does, while it is up. */
class MemoryPrometheus implements HttpClient, HttpByteClient {
  yaml = "global:\n  scrape_interval: 15s\n  external_labels:\n    replica: 1\n    site: north\n";
  isUp = true;
  /** Of its first sample. */
  sinceMs = 0;
  labelNames = ["__name__"];
  readonly asked: string[] = [];

  exchange(): Promise<HttpBytes> {
    return Promise.reject(new Error("nobody reads here"));
  }

  async request({ url }: HttpRequest): Promise<HttpAnswer> {
    this.asked.push(url);
    if (!this.isUp) throw new Error("connect ECONNREFUSED");
    const { pathname, searchParams } = new URL(url);
    if (pathname.endsWith("/labels")) {
      const data = Number(searchParams.get("end")) * 1000 >= this.sinceMs ? this.labelNames : [];
      return { status: 200, body: JSON.stringify({ data }) };
    }
    return {
      status: 200,
      body: JSON.stringify({ status: "success", data: { yaml: this.yaml } }),
    };
  }
}

/** `beside`: another Prometheus on the same bucket. */
export function newFixture(beside?: {
  clock: TestClock;
  bucket: MemoryBucket;
  random: SeededRandom;
}) {
  const clock = beside?.clock ?? new TestClock();
  const files = new MemoryFileSystem();
  const bucket = beside?.bucket ?? new MemoryBucket(clock);
  const prometheus = new MemoryPrometheus();
  const logger = new MemoryLogger();
  const random = beside?.random ?? new SeededRandom(1);
  const published: SidecarSource[] = [];
  const entry = {
    publish: async (source: SidecarSource) => void published.push(source),
    leave: async () => undefined,
  };
  const newSidecar = (): Sidecar =>
    new Sidecar(
      {
        tenant: "team-a",
        tsdbDirectory: DIRECTORY,
        prometheusUrl: "http://localhost:9090/prom/",
        shipIntervalMs: 30_000,
      },
      {
        files,
        bucket,
        clock,
        logger,
        random,
        entry,
        hostName: "host",
        httpClient: prometheus,
        registry: new Registry(),
      },
    );
  /** As Prometheus writes it. */
  const cut = async (sources: readonly string[] = [], hours = 2): Promise<string> => {
    const ulid = newUlid(clock.nowMs(), random);
    const samples = [
      [0, 1],
      [15_000, 2],
    ] as const;
    const series = [{ labels: { __name__: "up" }, chunks: cutChunks(columnsOf(samples)) }];
    const compaction = {
      level: sources.length === 0 ? 1 : 2,
      sources: sources.length === 0 ? [ulid] : sources,
      parents: sources.map((parent) => ({
        ulid: parent,
        minTimeMs: 0,
        maxTimeMs: hours * HOUR_MS,
      })),
    };
    await writeBlock(files, `${DIRECTORY}/${ulid}`, seriesSource(series), {
      ulid,
      minTimeMs: 0,
      maxTimeMs: hours * HOUR_MS,
      compaction,
      thanos: { labels: {}, resolutionMs: 0, source: "" },
    });
    const metaFile = `${DIRECTORY}/${ulid}/meta.json`;
    const { thanos: _, ...meta } = JSON.parse(
      new TextDecoder().decode(await files.readFile(metaFile)),
    );
    await files.writeFileAtomic(metaFile, new TextEncoder().encode(JSON.stringify(meta)));
    await clock.advance(1);
    return ulid;
  };
  const uploaded = async (): Promise<string[]> => {
    const ulids: string[] = [];
    for await (const { key } of bucket.list("team-a/")) {
      if (key.endsWith("/meta.json")) ulids.push(key.split("/")[1] ?? "");
    }
    return ulids.sort();
  };
  const metaOf = async (ulid: string) => {
    const bytes = await bucket.get(`team-a/${ulid}/meta.json`, 1 << 20);
    return parseBlockMeta(bytes as Uint8Array, ulid);
  };
  return {
    clock,
    bucket,
    random,
    logger,
    published,
    files,
    prometheus,
    newSidecar,
    cut,
    uploaded,
    metaOf,
  };
}
