/** What a sender is told about a push that was decoded, or could not be. */

import type { RequestBudget } from "../base/work.ts";
import type { HaPair } from "../kernel/host/ha-pairs.ts";
import type { IntakeRows } from "../kernel/host/intake.ts";
import type { IntakeExemplarsAndMetadata } from "../kernel/host/intake-exemplars-metadata.ts";
import type { IntakeFailure, IntakeFormat } from "../kernel/host/intake-layout.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import { decodeCanonicalLabels } from "../wire/remote-write.ts";
import type { WriteBatch } from "../write/batch.ts";
import type { ExemplarMetadataOutcome } from "./exemplars-metadata/sink.ts";
import type { RowGroup } from "./ha-tracker/judge-rows.ts";
import {
  expandedSizeText,
  problemText,
  seriesText,
  summaryText,
  writeMessageSizeText,
} from "./messages.ts";
import {
  DEDUPLICATED,
  invalid,
  type PushCounts,
  type PushOutcome,
  STORED,
} from "./push-outcome.ts";
import { refusalsOf } from "./refusals.ts";
import { startSamples } from "./start-rows.ts";

export interface DecodedPush {
  readonly tenant: string;
  readonly format: IntakeFormat;
  readonly limits: Limits;
  /** The valid series. */
  readonly batch: WriteBatch;
  readonly report: IntakeReport;
  /** Set for a large body, whose batch has all its labels: long work on it runs in time slices. */
  readonly budget: RequestBudget | undefined;
}

/** What decoding found besides the rows. */
export interface IntakeReport
  extends Pick<
    IntakeRows,
    "counts" | "problems" | "rejections" | "exemplarsAndMetadata" | "latestTimeMs"
  > {
  readonly ha: IntakeRows["ha"];
  readonly startRows?: Uint8Array | undefined;
}

export interface KeptRows {
  /** Ascending row numbers; undefined: all rows. */
  readonly kept: Uint32Array | undefined;
  /** The same rows, in groups that are stored one after the other. */
  readonly groups: readonly RowGroup[];
  /** Samples in them. */
  readonly samples: number;
  /** Samples of HA clusters that are too many. */
  readonly refusedSamples: number;
  /** The histograms among those. */
  readonly refusedHistograms: number;
  /** Without the exemplars of rows that are not kept. */
  readonly exemplarsAndMetadata: IntakeExemplarsAndMetadata | undefined;
  readonly dedupedExemplars: number;
  readonly refusedExemplars: number;
  /** The elected replicas that sent rows. */
  readonly elected?: readonly HaPair[];
  /** Set if all rows are from standbys, one of which is ahead of the elected replica's backlog of the same series. */
  readonly ahead?: HaPair | undefined;
  /** Rows of standbys that are left out, though no other replica has reached their time yet. */
  readonly uncovered?: ReadonlyMap<HaPair, Uint32Array>;
}

/** A push after HA deduplication. */
export interface Intake extends DecodedPush, KeptRows {}

/** The labels of a row, for a message. */
export function rowText({ batch }: DecodedPush, row: number): string {
  return seriesText(decodeCanonicalLabels(batch.labelsOf(Uint32Array.of(row)).bytes));
}

export interface Stored {
  readonly rejected: readonly RejectedSamples[];
  readonly exemplarsAndMetadata: ExemplarMetadataOutcome;
}

/** Stored, deduplicated or invalid. */
export function outcomeOf(intake: Intake, { rejected, exemplarsAndMetadata }: Stored): PushOutcome {
  const [problem] = intake.report.problems;
  const lostSamples =
    rejected.length > 0 ||
    problem !== undefined ||
    intake.refusedSamples + intake.refusedExemplars > 0;
  if (!lostSamples && exemplarsAndMetadata.refusals.length === 0) {
    return intake.kept?.length === 0 ? DEDUPLICATED : STORED;
  }
  const storedSamples = Math.max(0, intake.samples - sum(rejected, ({ count }) => count));
  const ofSamples = refusalsOf({ ...intake, ...intake.report }, rejected, (row) =>
    rowText(intake, row),
  );
  const full = ofSamples.find(({ id }) => id === "ingester-max-series" || id === "memory-full");
  const text =
    rejected.length === 0 && problem !== undefined
      ? problemText(problem, intake.limits)
      : (full ?? ofSamples[0])?.text;
  const sentences = [text, exemplarsAndMetadata.refusals[0]?.text].flatMap((one) =>
    one === undefined ? [] : `${one.replace(/\.$/, "")}. `,
  );
  const message = sentences.join("") + summaryText(ofSamples, storedSamples);
  return {
    ...invalid(message),
    refusals: [...ofSamples, ...exemplarsAndMetadata.refusals],
    storedSamples,
  };
}

export function countsOf(intake: Intake, { rejected, exemplarsAndMetadata }: Stored): PushCounts {
  const { counts } = intake.report;
  const rejectedSamples = sum(rejected, ({ count }) => count);
  const accepted =
    intake.batch.values.length -
    startSamples(intake) +
    counts.droppedSamples -
    intake.refusedSamples -
    rejectedSamples;
  const rowHistograms = counts.rowHistograms - intake.refusedHistograms;
  const rejectedHistograms = sum(rejected, ({ histograms }) => histograms ?? 0);
  const histograms = Math.max(0, rowHistograms - rejectedHistograms) + counts.droppedHistograms;
  return {
    storedSamples: Math.max(0, intake.samples - rejectedSamples),
    refusedSamples: counts.samples + counts.histograms - counts.ignoredHistograms - accepted,
    written: {
      samples: Math.max(0, accepted - histograms),
      histograms,
      exemplars:
        exemplarsAndMetadata.exemplarsWritten + counts.droppedExemplars + intake.dedupedExemplars,
    },
  };
}

function sum<Item>(items: readonly Item[], count: (item: Item) => number): number {
  return items.reduce((total, item) => total + count(item), 0);
}

export function unreadable(
  failure: IntakeFailure,
  format: IntakeFormat,
  sizeBytesMax: number,
): PushOutcome {
  const [version, other] = format === "2.0" ? ["2.0", "1.0"] : ["1.0", "2.0"];
  const notRequest = `the body is not a remote write ${version} request`;
  switch (failure.kind) {
    case "bad-snappy":
      return invalid("the body is not a snappy block, or it is truncated");
    case "too-large":
      return invalid(writeMessageSizeText(failure.declaredBytes, sizeBytesMax));
    case "labels-too-large":
      return invalid(expandedSizeText(sizeBytesMax));
    case "malformed":
      return invalid(
        `${notRequest}: malformed protobuf in the field at byte ${failure.offsetBytes}`,
      );
    case "wrong-version":
      return invalid(
        `${notRequest}, but has the fields of ${other}: check the proto parameter of the Content-Type`,
      );
    case "first-symbol-not-empty":
      return invalid(`${notRequest}: its first symbol must be the empty string`);
    case "too-many-symbols":
      return invalid("the body has too many symbols for its size: most are repeated or unused");
    case "too-many-samples":
      return invalid("the body has too many samples for its size: most have no timestamp");
    case "out-of-memory":
      return invalid("the request is too large to decode; send smaller batches", 413);
  }
}
