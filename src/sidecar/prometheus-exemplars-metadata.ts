/** The exemplars and metadata of a Prometheus, as batches. */
import * as z from "zod";
import { perform, type RequestBudget, type Work } from "../base/work.ts";
import { packLabels } from "../model/exemplars-metadata.ts";
import { withLabels } from "../model/labels.ts";
import { parseFloatGo } from "../promql/syntax/go-text.ts";
import {
  checkExemplarCount,
  type ExemplarsRequest,
  type MetadataRequest,
} from "../rpc/exemplars-metadata.ts";
import type { LabelRecord } from "../rpc/sidecar.ts";
import { withoutEmpty } from "../storage/external-labels.ts";
import { storedRequest } from "../storage/external-matchers.ts";
import { BatchWriter } from "../wire/exemplar-metadata-batch.ts";
import type { Prometheus } from "./prometheus.ts";
import { selectorOf } from "./selectors.ts";

const labelRecord = z.record(z.string(), z.string());
const exemplarSeries = z.array(
  z.object({
    seriesLabels: labelRecord,
    exemplars: z.array(z.object({ labels: labelRecord, value: z.string(), timestamp: z.number() })),
  }),
);
const metadata = z.record(
  z.string(),
  z.array(z.object({ type: z.string(), help: z.string(), unit: z.string() })),
);

/** Times that Prometheus can read. */
const TIME_MAX_MS = 8.64e15;

export async function readExemplars(
  prometheus: Prometheus,
  given: LabelRecord,
  request: ExemplarsRequest & { readonly budget?: RequestBudget | undefined },
): Promise<Uint8Array> {
  const external = withoutEmpty(given);
  const left = storedRequest(request, external);
  if (left === undefined) return new Uint8Array(0);
  const parameters = new URLSearchParams({
    query: left.matcherSets.map(selectorOf).join(" or "),
    start: String(Math.max(left.minTimeMs, -TIME_MAX_MS) / 1000),
    end: String(Math.min(left.maxTimeMs, TIME_MAX_MS) / 1000),
  });
  const path = `query_exemplars?${parameters.toString()}`;
  const read = (part: unknown): z.infer<typeof exemplarSeries> => exemplarSeries.parse(part ?? []);
  const found = await prometheus.list(path, read, request);
  return await perform(batchOf(found, external, request.exemplarsMax), request.budget);
}

function* batchOf(
  found: z.infer<typeof exemplarSeries>,
  external: LabelRecord,
  exemplarsMax: number,
): Work<Uint8Array> {
  const batch = new BatchWriter();
  let count = 0;
  for (const { seriesLabels, exemplars } of found) {
    count += exemplars.length;
    checkExemplarCount(count, exemplarsMax);
    const series = packLabels(withLabels([], { ...external, ...seriesLabels }));
    for (const { labels, value, timestamp } of exemplars) {
      yield;
      batch.exemplar({
        series,
        timestampMs: Math.round(timestamp * 1000),
        value: parseFloatGo(value) ?? Number.NaN,
        labels: packLabels(withLabels([], labels)),
      });
    }
  }
  return batch.written;
}

export async function readMetadata(
  prometheus: Prometheus,
  { metric }: MetadataRequest,
): Promise<Uint8Array> {
  const found = await prometheus.get(
    `metadata?${new URLSearchParams({ metric }).toString()}`,
    (data) => metadata.parse(data ?? {}),
  );
  const batch = new BatchWriter();
  for (const [metricFamily, entries] of Object.entries(found)) {
    for (const entry of entries) batch.metadata({ metricFamily, ...entry });
  }
  return batch.written;
}
