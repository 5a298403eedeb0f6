/** Pushes rows with start timestamps to real ingesters, and reads them back merged, as a compaction would. */

import { encodeOtlp, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { DistributorOptions } from "../../src/distributor/options.ts";
import { translate } from "../../src/distributor/otlp/translate.ts";
import type { PushOutcome } from "../../src/distributor/push-outcome.ts";
import type { IntakeFormat } from "../../src/kernel/host/intake-layout.ts";
import type { Histogram } from "../../src/model/histogram.ts";
import type { Limits } from "../../src/model/limits.ts";
import { OWN_CAPABILITIES } from "../../src/replication/capabilities.ts";
import { mergeSeriesSets } from "../../src/storage/merge.ts";
import { ChunkMerger } from "../../src/tsdb/block/merge-chunks.ts";
import { chunksByName, decodeStored } from "../ingester/histogram-fixture.ts";
import { FOREVER, type IngesterFixture } from "../ingester/ingester-fixture.ts";
import { alive, grow, NOW_MS, viewOf } from "../ring/fixture.ts";
import { histogram } from "../testkit/histograms.ts";
import { finish } from "../testkit/otlp.ts";
import { bodyV2, type SentSeries } from "../testkit/remote-write-v2.ts";
import { RealReplicas } from "./real-replicas.ts";

export const T = NOW_MS - 600_000;

/** By metric name: milliseconds since T, and a float or "h" and a histogram's count. */
export type Stored = Record<string, [number, number | string][]>;

export function counted(count: number): Histogram {
  return histogram({ schema: 3, positiveBuckets: [count], sum: 2 * count });
}

const MERGER = new ChunkMerger();

export async function storedIn(ingesters: Iterable<IngesterFixture>): Promise<Stored> {
  const sets = await Promise.all(
    Array.from(ingesters, ({ ingester }) =>
      ingester.select("t", {
        matchers: [{ type: "=~", name: "__name__", value: ".+" }],
        ...FOREVER,
        limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
      }),
    ),
  );
  const series = Object.entries(chunksByName(MERGER.merge(mergeSeriesSets(sets))));
  return Object.fromEntries(
    series.map(([name, chunks]) => [
      name,
      chunks
        .flatMap(decodeStored)
        .map(([timeMs, value]) => [
          timeMs - T,
          typeof value === "number" ? value : `h${value.count}`,
        ]),
    ]),
  );
}

export class StartCluster extends RealReplicas {
  static async of(
    count: number,
    limits: Partial<Limits> = {},
    options: Partial<DistributorOptions> = {},
  ): Promise<StartCluster> {
    const cluster = new StartCluster(limits, options);
    await cluster.resize(count);
    return cluster;
  }

  async resize(count: number, metadata = OWN_CAPABILITIES): Promise<void> {
    const instances = grow({ count, tokenCount: 4 }).map((one) => ({ ...one, metadata }));
    await this.setRing(viewOf(alive(...instances), { replicationFactor: Math.min(3, count) }));
  }

  async send(...rows: readonly SentSeries[]): Promise<number> {
    return (await this.#send(bodyV2(...rows), "2.0")).status;
  }

  async sendOtlp(...metrics: readonly object[]): Promise<number> {
    const { body } = finish(
      translate(encodeOtlp({ resourceMetrics: [resourceMetrics({}, metrics)] }), {
        limits: defaultConfig().limits,
        bytesMax: 2 ** 20,
        sliceBytes: 2 ** 20,
        tooLarge: () => new Error("too large"),
      }),
    );
    return (await this.#send(body, "1.0-uncompressed")).status;
  }

  stored(): Promise<Stored> {
    return storedIn(this.ingesters.values());
  }

  async #send(body: Uint8Array, format: IntakeFormat): Promise<PushOutcome> {
    const pushed = this.distributor.push("t", body, { format });
    let isDone = false;
    void pushed.finally(() => (isDone = true));
    do await this.clock.advance(10);
    while (!isDone);
    return await pushed;
  }
}
