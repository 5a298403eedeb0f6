import { STRING_BYTES, stringsOf } from "../../base/text-column.ts";
import { inSteps, perform, type Work } from "../../base/work.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { RefSet } from "../head/ref-set.ts";
import type { BlockHeader } from "./block-header.ts";
import type { ReadContext } from "./read-ranges.ts";
import type { SeriesEntries } from "./series-entries.ts";

export type LabelColumns = Pick<
  EncodedSeriesSet,
  "symbolBytes" | "symbolOffsets" | "labelOffsets" | "labels"
>;

const STEP_LABELS = 65_536;

/** Labels of entries with a symbol table of their own. `labelsWanted` is that of their filter. */
export async function readLabelTexts(
  header: BlockHeader,
  entries: SeriesEntries,
  labelsWanted?: readonly string[],
  context: ReadContext = {},
): Promise<LabelColumns> {
  const { labels, labelOffsets } = entries.hasUnknownNames
    ? await keepWanted(header, entries, new Set(labelsWanted), context)
    : entries;
  const { symbols, renamed } = await perform(
    renumbered(labels, header.symbolCount),
    context.budget,
  );
  const { bytes, offsets } = await header.texts(symbols, context);
  return { symbolBytes: bytes, symbolOffsets: offsets, labelOffsets, labels: renamed };
}

async function keepWanted(
  header: BlockHeader,
  { labels, labelOffsets }: SeriesEntries,
  wanted: ReadonlySet<string>,
  context: ReadContext,
): Promise<{ labels: Uint32Array; labelOffsets: Uint32Array }> {
  const names = await header.labelNames(
    await perform(nameSymbols(labels), context.budget),
    context,
  );
  const wantedSymbols = new Set<number>();
  for (const [symbol, name] of names) if (wanted.has(name)) wantedSymbols.add(symbol);
  const kept = new Uint32Array(labels.length);
  const offsets = new Uint32Array(labelOffsets.length);
  let count = 0;
  const keeping = inSteps(labelOffsets.length - 1, STEP_LABELS / 16, (from, to) => {
    for (let series = from; series < to; series++) {
      const end = labelOffsets[series + 1] as number;
      for (let label = labelOffsets[series] as number; label < end; label++) {
        const name = labels[2 * label] as number;
        if (!wantedSymbols.has(name)) continue;
        kept[2 * count] = name;
        kept[2 * count + 1] = labels[2 * label + 1] as number;
        count++;
      }
      offsets[series + 1] = count;
    }
  });
  await perform(keeping, context.budget);
  return { labels: kept.subarray(0, 2 * count), labelOffsets: offsets };
}

/** The distinct values of the labels, in byte order, which is that of their symbols. */
export function* valueTexts({ symbolBytes, symbolOffsets, labels }: LabelColumns): Work<string[]> {
  const isValue = new Uint8Array(symbolOffsets.length - 1);
  yield* inSteps(labels.length, STEP_LABELS, (from, to) => {
    for (let at = from + 1; at < to; at += 2) isValue[labels[at] as number] = 1;
  });
  yield symbolBytes.length + STRING_BYTES * isValue.length;
  const values: string[] = [];
  yield* inSteps(isValue.length, STEP_LABELS / 32, (from, to) => {
    const texts = stringsOf({ bytes: symbolBytes, offsets: symbolOffsets }, from, to);
    for (const [i, text] of texts.entries()) if (isValue[from + i] === 1) values.push(text);
  });
  return values;
}

/** Symbols that are names of labels. */
export function* nameSymbols(labels: Uint32Array): Work<Set<number>> {
  const names = new Set<number>();
  yield* inSteps(labels.length, STEP_LABELS, (from, to) => {
    for (let at = from; at < to; at += 2) names.add(labels[at] as number);
  });
  return names;
}

/** The symbols in use, ascending, and the labels with their places among these. */
function* renumbered(
  labels: Uint32Array,
  symbolCount: number,
): Work<{ symbols: Uint32Array; renamed: Uint32Array }> {
  const used = new RefSet(symbolCount);
  yield* inSteps(labels.length, STEP_LABELS, (from, to) => used.add(labels, from, to));
  const symbols = yield* used.toRefs();
  // A word for each symbol of the block: what is not touched takes no memory.
  const places = new Uint32Array(symbolCount);
  yield* inSteps(symbols.length, STEP_LABELS, (from, to) => {
    for (let i = from; i < to; i++) places[symbols[i] as number] = i;
  });
  const renamed = new Uint32Array(labels.length);
  yield* inSteps(labels.length, STEP_LABELS, (from, to) => {
    for (let i = from; i < to; i++) renamed[i] = places[labels[i] as number] as number;
  });
  return { symbols, renamed };
}
