/** Finds the stored parts of series: those that differ only in hidden labels (docs/internals/formats/hidden-labels.md). */
import { Buffer } from "node:buffer";
import { decodeText } from "../base/short-text.ts";
import { inSteps, type Work } from "../base/work.ts";
import { HIDDEN_LABELS, isStartsPart, OTLP_LABEL, REVISION_LABEL } from "../model/hidden-labels.ts";
import { METRIC_NAME } from "../model/labels.ts";
import type { EncodedSeriesSet, SeriesLabels } from "./encoded-series.ts";
import { SymbolTable } from "./symbol-table.ts";

const STEP_SERIES = 512;
const STEP_SYMBOLS = 4096;
/** A series has a key, a list and an object while it is grouped. */
const GROUPED_BYTES = 256;

export interface Part {
  /** This is its place in the set. */
  readonly series: number;
  /** It is 0 without the label. */
  readonly revision: number;
  /** It is empty without the label. */
  readonly otlp: string;
}

/** Returns the symbols with this text. They need not be label names, or be used at all. */
export function symbolsOfText(set: SeriesLabels, text: string): number[] {
  const { symbolBytes, symbolOffsets } = set;
  const bytes = Buffer.from(symbolBytes.buffer, symbolBytes.byteOffset, symbolBytes.length);
  if (!bytes.includes(text)) return [];
  const wanted = Buffer.from(text);
  const found: number[] = [];
  for (let symbol = 0; symbol + 1 < symbolOffsets.length; symbol++) {
    const [from, to] = [symbolOffsets[symbol] as number, symbolOffsets[symbol + 1] as number];
    if (to - from === wanted.length && wanted.compare(bytes, from, to) === 0) found.push(symbol);
  }
  return found;
}

/** Tells whether a series of the set has one of these labels. */
export function hasLabelOf(set: SeriesLabels, names: readonly string[] = HIDDEN_LABELS): boolean {
  const symbols = names.flatMap((name) => symbolsOfText(set, name));
  if (symbols.length === 0) return false;
  for (let at = 0; at < set.labels.length; at += 2) {
    if (symbols.includes(set.labels[at] as number)) return true;
  }
  return false;
}

export function partOf(set: SeriesLabels, series: number): Part {
  const { labels, labelOffsets, symbolBytes, symbolOffsets } = set;
  const valueAfter = (at: number): string => {
    const symbol = labels[at + 1] as number;
    return decodeText(symbolBytes, symbolOffsets[symbol], symbolOffsets[symbol + 1]);
  };
  const part = { series, revision: 0, otlp: "" };
  const end = 2 * (labelOffsets[series + 1] as number);
  for (let at = 2 * (labelOffsets[series] as number); at < end; at += 2) {
    const name = labels[at] as number;
    if (isSymbol(set, name, REVISION_LABEL)) part.revision = Number(valueAfter(at)) || 0;
    else if (isSymbol(set, name, OTLP_LABEL)) part.otlp = valueAfter(at);
  }
  return part;
}

export function metricOf(set: SeriesLabels, series: number): string {
  const { labels, labelOffsets, symbolBytes, symbolOffsets } = set;
  const end = 2 * (labelOffsets[series + 1] as number);
  for (let at = 2 * (labelOffsets[series] as number); at < end; at += 2) {
    if (!isSymbol(set, labels[at] as number, METRIC_NAME)) continue;
    const symbol = labels[at + 1] as number;
    return decodeText(symbolBytes, symbolOffsets[symbol], symbolOffsets[symbol + 1]);
  }
  return "";
}

/** Limits and bills leave out revisions and OTLP starts, which belong to other series. */
export function isUncounted({ revision, otlp }: Part): boolean {
  return revision > 0 || isStartsPart(otlp);
}

function isSymbol(
  { symbolBytes, symbolOffsets }: SeriesLabels,
  symbol: number,
  ascii: string,
): boolean {
  const from = symbolOffsets[symbol] as number;
  if (symbolOffsets[symbol + 1] !== from + ascii.length) return false;
  for (let at = 0; at < ascii.length; at++) {
    if (symbolBytes[from + at] !== ascii.charCodeAt(at)) return false;
  }
  return true;
}

/** Groups the series by their visible labels, in the order in which they first occur. The set must have all labels. */
export function* partsOfSeries(set: EncodedSeriesSet): Work<Part[][]> {
  yield GROUPED_BYTES * set.seriesCount + 2 * set.symbolBytes.length;
  const { labels, labelOffsets } = set;
  const numbers = yield* distinctNumbers(set);
  const hidden = HIDDEN_LABELS.flatMap((name) => symbolsOfText(set, name));
  const groups = new Map<string, Part[]>();
  yield* inSteps(set.seriesCount, STEP_SERIES, (from, to) => {
    for (let series = from; series < to; series++) {
      const visible: number[] = [];
      const end = 2 * (labelOffsets[series + 1] as number);
      for (let at = 2 * (labelOffsets[series] as number); at < end; at += 2) {
        const [name, value] = [labels[at] as number, labels[at + 1] as number];
        if (!hidden.includes(name)) visible.push(numbers[name] as number, numbers[value] as number);
      }
      groups.getOrInsert(visible.join(), []).push(partOf(set, series));
    }
  });
  return [...groups.values()];
}

/** Symbols with equal texts get the same number. */
function* distinctNumbers({ symbolBytes, symbolOffsets }: SeriesLabels): Work<Uint32Array> {
  const numbers = new Uint32Array(symbolOffsets.length - 1);
  const table = new SymbolTable(numbers.length, symbolBytes.length);
  yield* inSteps(numbers.length, STEP_SYMBOLS, (from, to) => {
    for (let symbol = from; symbol < to; symbol++) {
      const end = symbolOffsets[symbol + 1] as number;
      numbers[symbol] = table.intern(symbolBytes, symbolOffsets[symbol] as number, end);
    }
  });
  return numbers;
}

/** Series that differed only in these labels stay apart. */
export function* withoutLabels(
  set: EncodedSeriesSet,
  names: readonly string[] = HIDDEN_LABELS,
): Work<EncodedSeriesSet> {
  const dropped = names.flatMap((name) => symbolsOfText(set, name));
  if (dropped.length === 0) return set;
  yield set.labels.byteLength + set.labelOffsets.byteLength;
  const labels = new Uint32Array(set.labels.length);
  const labelOffsets = new Uint32Array(set.labelOffsets.length);
  let used = 0;
  yield* inSteps(set.seriesCount, 8 * STEP_SERIES, (from, to) => {
    for (let series = from; series < to; series++) {
      const end = 2 * (set.labelOffsets[series + 1] as number);
      for (let at = 2 * (set.labelOffsets[series] as number); at < end; at += 2) {
        if (dropped.includes(set.labels[at] as number)) continue;
        labels[used++] = set.labels[at] as number;
        labels[used++] = set.labels[at + 1] as number;
      }
      labelOffsets[series + 1] = used / 2;
    }
  });
  return { ...set, labels: labels.subarray(0, used), labelOffsets };
}
