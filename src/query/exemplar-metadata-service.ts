/** The interface between the API and the readers of exemplars and metadata. `tenant` may be federated. */

import type { Exemplar, MetricMetadata } from "../model/exemplars-metadata.ts";
import type { LabelPolicy } from "../model/label-policy.ts";
import type { Labels } from "../model/labels.ts";
import type { Matcher } from "../model/matchers.ts";
import type { QueryStats } from "./stats.ts";

export interface ExemplarMetadataService {
  /** Sorted by labels. */
  exemplars(tenant: string, query: ExemplarsQuery): Promise<Found<SeriesExemplars>>;
  /** Sorted by metric name. */
  metadata(tenant: string, query: MetadataQuery): Promise<Found<readonly MetricMetadata[]>>;
}

interface ExemplarMetadataQuery {
  readonly policy?: LabelPolicy | undefined;
  readonly signal: AbortSignal;
  readonly stats: QueryStats;
}

export interface ExemplarsQuery extends ExemplarMetadataQuery {
  readonly matcherSets: readonly (readonly Matcher[])[];
  readonly startMs: number;
  readonly endMs: number;
  /** As in QueryRequest. */
  readonly partialResponse?: boolean | undefined;
  readonly replicaLabels?: readonly string[] | undefined;
}

export interface MetadataQuery extends ExemplarMetadataQuery {
  /** "": all. */
  readonly metric: string;
}

export interface Found<Item> {
  readonly items: readonly Item[];
  readonly warnings: readonly string[];
}

export interface SeriesExemplars {
  readonly labels: Labels;
  /** In time order. */
  readonly exemplars: readonly Exemplar[];
}
