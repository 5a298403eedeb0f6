/** What the intake kernel made of a request, read from its control block and buffers (kernel/assembly/intake/report.ts). */

import { assert } from "../../base/assert.ts";
import type { Work } from "../../base/work.ts";
import * as Buffers from "../layout/intake-buffers.ts";
import * as Control from "../layout/intake-control.ts";
import type { HaPair } from "./ha-pairs.ts";
import {
  type IntakeExemplarsAndMetadata,
  readExemplarsAndMetadata,
} from "./intake-exemplars-metadata.ts";
import { NO_TIME, REJECT_CODES, type RejectCode } from "./intake-layout.ts";
import { Symbols } from "./intake-symbols.ts";

/** The shape of rpc's SeriesBatch, and what else is known about the request. */
export interface IntakeRows {
  readonly kind: "rows";
  readonly seriesCount: number;
  readonly ids: Uint8Array;
  readonly sampleOffsets: Uint32Array;
  readonly timestampsMs: BigInt64Array;
  readonly values: Float64Array;
  /** Absent if no sample has a start timestamp. */
  readonly startAgesMs?: Uint32Array | undefined;
  /** Absent if all samples are floats. */
  readonly histograms?: { readonly bytes: Uint8Array; readonly offsets: Uint32Array } | undefined;
  /** Ring token of each series. */
  readonly tokens: Uint32Array;
  /**
   * If the tenant has HA pairs: of each row the number of its pair, which is `pairs[number - 1]`; 0 for a row of no pair, HA_PAIR_REFUSED for
   * one of a pair that is one too many.
   */
  readonly ha?: { readonly numbers: Uint32Array; readonly pairs: readonly HaPair[] };
  /** Each row's origin (assembly/intake/origins.ts). It is absent without relabelling and extra labels. */
  readonly origins?: Uint32Array;
  /** It has 1 for each row of OTLP starts, whose samples are in no count. It is absent without `hasOtlpParts`. */
  readonly startRows?: Uint8Array;
  /** Of series that were new to the table of known series; the others' are empty. */
  readonly labels?: { readonly bytes: Uint8Array; readonly offsets: Uint32Array };
  /** Absent if there are none. */
  readonly exemplarsAndMetadata?: IntakeExemplarsAndMetadata | undefined;
  readonly counts: IntakeCounts;
  /** Newest timestamp among the rows; undefined without samples. */
  readonly latestTimeMs: number | undefined;
  /** By reason, only those that occurred, in order of the codes. */
  readonly rejections: readonly Rejection[];
  /** The first series with something wrong, at most eight. */
  readonly problems: readonly SeriesProblem[];
}

export interface IntakeCounts {
  /** As they came, valid or not. */
  readonly series: number;
  /** Floats only. */
  readonly samples: number;
  readonly exemplars: number;
  readonly histograms: number;
  readonly metadata: number;
  /** Series that the table did not know. */
  readonly unknownToTable: number;
  /** Of series that `relabel` drops: samples of both kinds, the histograms among them, and exemplars. */
  readonly droppedSamples: number;
  readonly droppedHistograms: number;
  readonly droppedExemplars: number;
  /** Histograms in the rows, passed over in the mode "ignore", and reduced in resolution. */
  readonly rowHistograms: number;
  readonly ignoredHistograms: number;
  readonly reducedHistograms: number;
  readonly decodedBytes: number;
  /** In 2.0 or with extra labels, an upper bound of the canonical label bytes of all series, unless relabelling adds some. */
  readonly labelBytes: number;
}

export interface Rejection {
  readonly code: RejectCode;
  readonly series: number;
  /** Of rejected series all; of "sample-duplicate-timestamp" those dropped, the series itself is kept. */
  readonly samples: number;
}

/** Strings here are made from at most 200 bytes; bytes that are no UTF-8 show as U+FFFD. */
export interface SeriesProblem {
  readonly code: RejectCode;
  readonly seriesIndex: number;
  /** A TimeSeries message of 1.0 with the labels: a copy. */
  readonly series: Uint8Array;
  readonly labelCount: number;
  readonly labelName: string;
  readonly labelValue: string;
  readonly timestampMs: bigint;
  /** Of a code about a histogram or a symbol: the two numbers that its message shows. */
  readonly details: readonly [number, number];
}

/** Enough of a series for its message (200 characters of text), and a bound on what is copied. */
const PROBLEM_SERIES_BYTES_MAX = 1 << 20;

const REJECT_NAMES = new Map(
  Object.entries(REJECT_CODES).map(([name, code]) => [code, name as RejectCode]),
);

const utf8 = new TextDecoder();

interface Decoded {
  /** The address of an output buffer. */
  readonly output: (which: number) => number;
  /** Undefined: HA is off. */
  readonly pairs: readonly HaPair[] | undefined;
  readonly hasSymbols: boolean;
  readonly hasOrigins: boolean;
  readonly hasOtlpParts: boolean;
  readonly extraLabelBytes: number;
  readonly exemplarMetadataBytesMax: number;
}

/** Exemplars and metadata: `readRows` makes an object of each. */
export function listedCount(control: DataView): number {
  const count = (at: number): number => control.getUint32(at, true);
  return count(Control.REQUEST_EXEMPLARS) + count(Control.METADATA_LISTED);
}

/** `control` is a view of the kernel's memory. */
export function* readRows(control: DataView, decoded: Decoded): Work<IntakeRows> {
  const { output, pairs } = decoded;
  const memory = control.buffer;
  const rows = control.getUint32(Control.ROWS, true);
  const samples = control.getUint32(Control.ROW_SAMPLES, true);
  const latest = control.getBigInt64(Control.LATEST_TIME, true);
  const counts = countsOf(control, decoded);
  const problems: SeriesProblem[] = [];
  for (let index = 0; index < control.getUint32(Control.PROBLEM_COUNT, true); index++) {
    problems.push(problemOf(control, Control.PROBLEMS + Control.PROBLEM_BYTES * index, decoded));
  }
  const column = (bytesAt: number, offsetsAt: number, count: number): IntakeRows["labels"] => {
    const offsets = new Uint32Array(memory, output(offsetsAt), count + 1);
    if (offsets[count] === 0) return undefined;
    return { bytes: new Uint8Array(memory, output(bytesAt), offsets[count]), offsets };
  };
  const labels = column(Buffers.OUTPUT_LABELS, Buffers.OUTPUT_LABEL_OFFSETS, rows);
  return {
    kind: "rows",
    seriesCount: rows,
    ids: new Uint8Array(memory, output(Buffers.OUTPUT_IDS), 16 * rows),
    sampleOffsets: new Uint32Array(memory, output(Buffers.OUTPUT_OFFSETS), rows + 1),
    timestampsMs: new BigInt64Array(memory, output(Buffers.OUTPUT_TIMES), samples),
    values: new Float64Array(memory, output(Buffers.OUTPUT_VALUES), samples),
    startAgesMs:
      control.getUint32(Control.START_TIMES, true) === 0
        ? undefined
        : new Uint32Array(memory, output(Buffers.OUTPUT_START_AGES), samples),
    histograms:
      counts.rowHistograms === 0
        ? undefined
        : column(Buffers.OUTPUT_HISTOGRAM_BYTES, Buffers.OUTPUT_HISTOGRAM_OFFSETS, samples),
    tokens: new Uint32Array(memory, output(Buffers.OUTPUT_TOKENS), rows),
    exemplarsAndMetadata: yield* exemplarsAndMetadataOf(control, decoded),
    counts,
    latestTimeMs: latest === NO_TIME ? undefined : Number(latest),
    rejections: problems.length === 0 ? [] : rejectionsOf(control),
    problems,
    ...(pairs === undefined
      ? {}
      : { ha: { numbers: new Uint32Array(memory, output(Buffers.OUTPUT_HA_PAIRS), rows), pairs } }),
    ...(labels === undefined ? {} : { labels }),
    ...(decoded.hasOtlpParts && {
      startRows: new Uint8Array(memory, output(Buffers.OUTPUT_START_ROWS), rows),
    }),
    ...(decoded.hasOrigins && {
      origins: new Uint32Array(memory, output(Buffers.OUTPUT_ORIGINS), rows),
    }),
  };
}

function countsOf(control: DataView, { extraLabelBytes, hasSymbols }: Decoded): IntakeCounts {
  const count = (at: number): number => control.getUint32(at, true);
  const addedBytes = extraLabelBytes * count(Control.REQUEST_SERIES);
  const sentBytes = count(
    hasSymbols || addedBytes === 0 ? Control.LABEL_BYTES : Control.DECODED_BYTES,
  );
  return {
    series: count(Control.REQUEST_SERIES),
    samples: count(Control.REQUEST_SAMPLES),
    exemplars: count(Control.REQUEST_EXEMPLARS),
    histograms: count(Control.REQUEST_HISTOGRAMS),
    metadata: count(Control.REQUEST_METADATA),
    unknownToTable: count(Control.UNKNOWN_SERIES),
    droppedSamples: count(Control.DROPPED_SAMPLES),
    droppedHistograms: count(Control.DROPPED_HISTOGRAMS),
    droppedExemplars: count(Control.DROPPED_EXEMPLARS),
    rowHistograms: count(Control.ROW_HISTOGRAMS),
    ignoredHistograms: count(Control.IGNORED_HISTOGRAMS),
    reducedHistograms: count(Control.REDUCED_HISTOGRAMS),
    decodedBytes: count(Control.DECODED_BYTES),
    labelBytes: sentBytes + addedBytes,
  };
}

function symbolsOf(control: DataView, { output, hasSymbols }: Decoded): Symbols | undefined {
  if (!hasSymbols) return undefined;
  const count = control.getUint32(Control.SYMBOL_COUNT, true);
  return new Symbols(Buffer.from(control.buffer), output(Buffers.OUTPUT_SYMBOLS), count);
}

function* exemplarsAndMetadataOf(
  control: DataView,
  decoded: Decoded,
): Work<IntakeExemplarsAndMetadata | undefined> {
  const bytes = control.getUint32(Control.EXEMPLAR_LIST_BYTES, true);
  const count = control.getUint32(Control.METADATA_LISTED, true);
  const excessExemplars = control.getUint32(Control.EXCESS_EXEMPLARS, true);
  const excessMetadata = control.getUint32(Control.EXCESS_METADATA, true);
  if (bytes + count + excessExemplars + excessMetadata === 0) return undefined;
  return yield* readExemplarsAndMetadata({
    memory: Buffer.from(control.buffer),
    symbols: symbolsOf(control, decoded),
    bytesMax: decoded.exemplarMetadataBytesMax,
    exemplars: { at: decoded.output(Buffers.OUTPUT_EXEMPLARS), bytes, excess: excessExemplars },
    metadata: { at: decoded.output(Buffers.OUTPUT_METADATA), count, excess: excessMetadata },
  });
}

function rejectionsOf(control: DataView): Rejection[] {
  return [...REJECT_NAMES].flatMap(([number, code]) => {
    const at = Control.REJECTIONS + Control.REJECTION_BYTES * number;
    const series = control.getUint32(at, true);
    if (series === 0) return [];
    return { code, series, samples: control.getUint32(at + Control.REJECTED_SAMPLES, true) };
  });
}

function problemOf(control: DataView, at: number, decoded: Decoded): SeriesProblem {
  const memory = control.buffer;
  const code = REJECT_NAMES.get(control.getUint32(at + Control.PROBLEM_CODE, true));
  assert(code !== undefined, "unknown code of a rejected series");
  const seriesAt =
    decoded.output(Buffers.OUTPUT_DECODED) +
    control.getUint32(at + Control.PROBLEM_SERIES_AT, true);
  const seriesBytes = control.getUint32(at + Control.PROBLEM_SERIES_BYTES, true);
  const whole = seriesBytes <= PROBLEM_SERIES_BYTES_MAX;
  const series = new Uint8Array(memory, seriesAt, whole ? seriesBytes : 0);
  const text = (start: number, lengthAt: number): string => {
    const kept = Math.min(control.getUint32(at + lengthAt, true), Control.PROBLEM_TEXT_BYTES);
    return utf8.decode(new Uint8Array(memory, control.byteOffset + at + start, kept));
  };
  return {
    code,
    seriesIndex: control.getUint32(at + Control.PROBLEM_SERIES_INDEX, true),
    series: symbolsOf(control, decoded)?.asVersion1(series) ?? series.slice(),
    labelCount: control.getUint32(at + Control.PROBLEM_LABEL_COUNT, true),
    labelName: text(Control.PROBLEM_NAME, Control.PROBLEM_NAME_BYTES),
    labelValue: text(Control.PROBLEM_VALUE, Control.PROBLEM_VALUE_BYTES),
    timestampMs: control.getBigInt64(at + Control.PROBLEM_TIME, true),
    details: [
      control.getFloat64(at + Control.PROBLEM_FIRST_DETAIL, true),
      control.getFloat64(at + Control.PROBLEM_SECOND_DETAIL, true),
    ],
  };
}
