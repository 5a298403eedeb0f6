/** A distributor behind its routes, whose frames, exemplars and metadata are recorded. */
import { Registry } from "prom-client";
import { Distributor } from "../../src/distributor/distributor.ts";
import { NOTHING_STORED } from "../../src/distributor/exemplars-metadata/push.ts";
import type {
  ExemplarMetadataOutcome,
  PushedExemplarsAndMetadata,
} from "../../src/distributor/exemplars-metadata/sink.ts";
import { DISTRIBUTOR_DEFAULTS, type DistributorOptions } from "../../src/distributor/options.ts";
import { registerDistributorRoutes } from "../../src/distributor/routes.ts";
import { formatLabels } from "../../src/model/labels.ts";
import type { PushResponse, RejectedSamples, SeriesBatch } from "../../src/rpc/ingester.ts";
import { encodePushFrame } from "../../src/wire/push-frame.ts";
import { decodeCanonicalLabels } from "../../src/wire/remote-write.ts";
import { LocalAppender } from "../../src/write/local-appender.ts";
import { newAppenderMetrics } from "../../src/write/metrics.ts";
import { newHttpFixture } from "../http/http-fixture.ts";
import { type MixedSample, samplesOf } from "../testkit/histograms.ts";
import { newFixture } from "./fixture.ts";

export const CONTENT_TYPES = {
  "1.0": "application/x-protobuf",
  "2.0": "application/x-protobuf;proto=io.prometheus.write.v2.Request",
};

export class Recording {
  readonly base = newFixture({}, { ha: true });
  readonly registry = new Registry();
  readonly distributor: Distributor;
  /** By the text of the series' labels. */
  readonly stored: Record<string, MixedSample[]> = {};
  startTimes = 0;
  readonly frameSizes: number[] = [];
  readonly exemplarsAndMetadata: PushedExemplarsAndMetadata[] = [];
  rejected: RejectedSamples[] = [];
  failure: Error | undefined;
  exemplarMetadataOutcome = ({
    exemplars,
  }: PushedExemplarsAndMetadata): ExemplarMetadataOutcome => ({
    ...NOTHING_STORED,
    exemplarsWritten: exemplars.length,
  });
  readonly #names = new Map<string, string>();
  readonly #server = newHttpFixture().server;

  constructor(changes: Partial<DistributorOptions> = {}) {
    const options = { ...DISTRIBUTOR_DEFAULTS, ...changes };
    const { registry } = this;
    this.distributor = new Distributor(options, {
      ...this.base.dependencies,
      registry,
      appender: new LocalAppender({
        ingester: {
          push: async (tenant, batch) => {
            // HA deduplication asks that one.
            void this.base.ingester.push(tenant, batch);
            return this.#push(batch);
          },
        },
        clock: this.base.clock,
        metrics: newAppenderMetrics(registry),
        remoteTimeoutMs: 1000,
      }),
      exemplarsAndMetadata: {
        store: async (_tenant, _limits, exemplarsAndMetadata) => {
          this.exemplarsAndMetadata.push(exemplarsAndMetadata);
          return this.exemplarMetadataOutcome(exemplarsAndMetadata);
        },
      },
    });
    this.#server.routes((app) => registerDistributorRoutes(app, this.distributor, options));
  }

  /** `written`: the headers for samples, histograms and exemplars. */
  async post(version: "1.0" | "2.0", payload: Buffer, more: Record<string, string> = {}) {
    const headers = { "x-scope-orgid": "t", "content-type": CONTENT_TYPES[version], ...more };
    const response = await this.#server.app.inject({
      method: "POST",
      url: "/api/v1/push",
      payload,
      headers,
    });
    const written = ["samples", "histograms", "exemplars"]
      .map((kind) => response.headers[`x-prometheus-remote-write-${kind}-written`])
      .join();
    return { status: response.statusCode, text: response.body, written };
  }

  /** By reason. */
  async discarded(kind = "samples"): Promise<Record<string, number>> {
    const metric = await this.registry.getSingleMetric(`cortex_discarded_${kind}_total`)!.get();
    return Object.fromEntries(metric.values.map(({ labels, value }) => [labels["reason"], value]));
  }

  #push(batch: SeriesBatch): PushResponse {
    if (this.failure !== undefined) throw this.failure;
    this.frameSizes.push(encodePushFrame(batch).length);
    this.startTimes += batch.startAgesMs?.filter((ageMs) => ageMs !== 0).length ?? 0;
    const samples = samplesOf(batch);
    const unknown: number[] = [];
    for (let row = 0; row < batch.seriesCount; row++) {
      const id = batch.ids.subarray(16 * row, 16 * row + 16).join();
      const labels = batch.labels?.bytes.subarray(
        batch.labels.offsets[row],
        batch.labels.offsets[row + 1],
      );
      if (labels?.length) this.#names.set(id, formatLabels(decodeCanonicalLabels(labels)));
      const name = this.#names.get(id);
      const own = samples.slice(batch.sampleOffsets[row], batch.sampleOffsets[row + 1]);
      if (name === undefined) unknown.push(row);
      else (this.stored[name] ??= []).push(...own);
    }
    return { unknownSeries: Uint32Array.from(unknown), rejected: this.rejected.splice(0) };
  }
}
