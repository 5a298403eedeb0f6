/** Exemplars and metric metadata of a request, from the lists that kernel/assembly/intake/exemplars-metadata.ts builds. */

import protobuf from "protobufjs/light.js";
import type { Work } from "../../base/work.ts";
import * as Buffers from "../layout/intake-buffers.ts";
import type { Symbols } from "./intake-symbols.ts";

/** Copies, the same for either protocol version. */
export interface IntakeExemplarsAndMetadata {
  /** Of valid series, with or without samples. */
  readonly exemplars: readonly IntakeExemplar[];
  /** Each once. That of 2.0 is left out if a request had it in the same minute. */
  readonly metadata: readonly IntakeMetadata[];
  /** What could not be handed over. */
  readonly skipped: readonly SkippedItems[];
}

export interface IntakeExemplar {
  readonly seriesId: Uint8Array;
  /** Ring token of the series. */
  readonly token: number;
  /** As in `IntakeRows.ha`. */
  readonly haNumber: number;
  /** Canonical label bytes, after relabelling. */
  readonly seriesLabels: Uint8Array;
  /** As they came; U+FFFD for bytes that are no UTF-8. */
  readonly labels: readonly { readonly name: string; readonly value: string }[];
  readonly value: number;
  readonly timestampMs: number;
}

export interface IntakeMetadata {
  readonly metricFamily: string;
  /** As `/api/v1/metadata` shows it. */
  readonly type: string;
  readonly help: string;
  readonly unit: string;
}

export interface SkippedItems {
  readonly kind: "exemplars" | "metadata";
  readonly cause: "malformed" | "symbol-reference" | "too-long" | "too-many";
  readonly count: number;
}

export interface ExemplarMetadataLists {
  readonly memory: Buffer;
  /** Undefined in 1.0. */
  readonly symbols: Symbols | undefined;
  /** Of the objects that are made of them. */
  readonly bytesMax: number;
  readonly exemplars: { readonly at: number; readonly bytes: number; readonly excess: number };
  readonly metadata: { readonly at: number; readonly count: number; readonly excess: number };
}

const TYPES = [
  "unknown",
  "counter",
  "gauge",
  "histogram",
  "gaugehistogram",
  "summary",
  "info",
  "stateset",
];

/** Series of these types carry their family's name with a suffix. */
const SUFFIXES: Readonly<Record<string, RegExp>> = {
  histogram: /(?<=.)_(?:bucket|count|sum)$/,
  gaugehistogram: /(?<=.)_(?:bucket|gcount|gsum|count|sum)$/,
  summary: /(?<=.)_(?:count|sum)$/,
};

/** Well above the 128 characters that an exemplar's labels may have. Bounds what references to long symbols expand to. */
const EXEMPLAR_LABEL_BYTES_MAX = 4096;

/** A longer message has too long labels in any case, and may decode to thousands of objects. */
const EXEMPLAR_BYTES_MAX = 4 * EXEMPLAR_LABEL_BYTES_MAX;
/** Heap of an exemplar or a metadata entry until it is stored, and of a label, without their text. */
const ITEM_BYTES = 400;
const LABEL_BYTES = 80;

const STEP_ITEMS = 256;

/** They need more than `ExemplarMetadataLists.bytesMax`. */
export class TooManyExemplarsAndMetadata extends RangeError {}

type Spend = (bytes: number) => void;

const valueAndTime = { value: { type: "double", id: 2 }, timestamp: { type: "int64", id: 3 } };
const root = protobuf.Root.fromJSON({
  nested: {
    Label: { fields: { name: { type: "bytes", id: 1 }, value: { type: "bytes", id: 2 } } },
    Exemplar: { fields: { labels: { rule: "repeated", type: "Label", id: 1 }, ...valueAndTime } },
    ExemplarV2: { fields: { refs: { rule: "repeated", type: "uint32", id: 1 }, ...valueAndTime } },
    Metadata: {
      fields: {
        type: { type: "int32", id: 1 },
        name: { type: "bytes", id: 2 },
        help: { type: "bytes", id: 4 },
        unit: { type: "bytes", id: 5 },
      },
    },
  },
});
const exemplarType = root.lookupType("Exemplar");
const exemplarV2Type = root.lookupType("ExemplarV2");
const metadataType = root.lookupType("Metadata");

interface ExemplarMessage {
  readonly labels: readonly { readonly name: Buffer; readonly value: Buffer }[];
  readonly refs: readonly number[];
  readonly value: number;
  readonly timestamp: Parameters<typeof protobuf.util.LongBits.from>[0];
}

type MetadataMessage = Readonly<Record<"name" | "help" | "unit", Buffer>> & { type: number };

type Skip = (kind: SkippedItems["kind"], cause: SkippedItems["cause"], count?: number) => void;

export function* readExemplarsAndMetadata(
  lists: ExemplarMetadataLists,
): Work<IntakeExemplarsAndMetadata> {
  const skipped = new Map<string, SkippedItems>();
  const skip: Skip = (kind, cause, count = 1) => {
    const before = skipped.get(kind + cause)?.count ?? 0;
    if (count > 0) skipped.set(kind + cause, { kind, cause, count: before + count });
  };
  skip("exemplars", "too-many", lists.exemplars.excess);
  skip("metadata", "too-many", lists.metadata.excess);
  let leftBytes = lists.bytesMax;
  const spend: Spend = (bytes) => {
    leftBytes -= bytes;
    if (leftBytes < 0) throw new TooManyExemplarsAndMetadata();
  };
  const exemplars = yield* readExemplars(lists, skip, spend);
  const metadata = yield* readMetadata(lists, skip, spend);
  return { exemplars, metadata, skipped: [...skipped.values()] };
}

function* readExemplars(
  { memory, symbols, exemplars }: ExemplarMetadataLists,
  skip: Skip,
  spend: Spend,
): Work<IntakeExemplar[]> {
  spend(exemplars.bytes);
  const list = Buffer.from(memory.subarray(exemplars.at, exemplars.at + exemplars.bytes));
  const found: IntakeExemplar[] = [];
  for (let at = 0, count = 0; at < list.length;) {
    const seriesId = list.subarray(at, at + 16);
    const [token, haNumber] = [
      list.readUInt32LE(at + Buffers.EXEMPLARS_TOKEN),
      list.readUInt32LE(at + Buffers.EXEMPLARS_HA_PAIR),
    ];
    const labelsAt = at + Buffers.EXEMPLARS_LABELS;
    const seriesLabels = list.subarray(
      labelsAt,
      labelsAt + list.readUInt32LE(at + Buffers.EXEMPLARS_LABEL_BYTES),
    );
    let left = list.readUInt32LE(at + Buffers.EXEMPLARS_COUNT);
    for (at = labelsAt + seriesLabels.length; left > 0; left--, at += 8) {
      if (++count % STEP_ITEMS === 0) yield;
      const start = list.readUInt32LE(at);
      const bytes = memory.subarray(start, start + list.readUInt32LE(at + 4));
      if (bytes.length > EXEMPLAR_BYTES_MAX) {
        skip("exemplars", "too-long");
        continue;
      }
      const message = tryDecode(symbols ? exemplarV2Type : exemplarType, bytes) as
        | ExemplarMessage
        | undefined;
      const labels = message === undefined ? "malformed" : labelsOf(message, symbols);
      if (typeof labels === "string") skip("exemplars", labels);
      else if (message !== undefined) {
        spend(ITEM_BYTES + LABEL_BYTES * labels.length + bytes.length);
        const { value, timestamp } = message;
        const timestampMs = protobuf.util.LongBits.from(timestamp).toNumber();
        found.push({ seriesId, token, haNumber, seriesLabels, labels, value, timestampMs });
      }
    }
  }
  return found;
}

function labelsOf(
  { labels, refs }: ExemplarMessage,
  symbols: Symbols | undefined,
): IntakeExemplar["labels"] | SkippedItems["cause"] {
  // An absent field is an empty array, whose text is empty too.
  if (symbols === undefined) {
    return labels.map(({ name, value }) => ({ name: name.toString(), value: value.toString() }));
  }
  if (refs.length % 2 !== 0 || refs.some((ref) => ref >= symbols.count)) return "symbol-reference";
  const bytes = refs.reduce((sum, ref) => sum + 1 + symbols.byteLength(ref), 0);
  if (bytes > EXEMPLAR_LABEL_BYTES_MAX) return "too-long";
  return Array.from({ length: refs.length / 2 }, (_, pair) => ({
    name: symbols.text(refs[2 * pair] ?? 0),
    value: symbols.text(refs[2 * pair + 1] ?? 0),
  }));
}

function* readMetadata(
  { memory, symbols, metadata }: ExemplarMetadataLists,
  skip: Skip,
  spend: Spend,
): Work<IntakeMetadata[]> {
  const found = new Map<string, IntakeMetadata>();
  for (let index = 0; index < metadata.count; index++) {
    const word = (at: number): number =>
      memory.readUInt32LE(metadata.at + Buffers.METADATA_ENTRY_BYTES * index + 4 * at);
    const one =
      symbols === undefined
        ? metadataOfMessage(memory.subarray(word(0), word(0) + word(1)))
        : metadataOfSeries(
            symbols.text(word(0)),
            word(3),
            symbols.text(word(1)),
            symbols.text(word(2)),
          );
    if (one === undefined) skip("metadata", "malformed");
    else {
      const key = JSON.stringify(one);
      if (!found.has(key)) spend(ITEM_BYTES + 2 * key.length);
      found.set(key, one);
    }
    if ((index + 1) % STEP_ITEMS === 0) yield;
  }
  return [...found.values()];
}

function metadataOfMessage(bytes: Buffer): IntakeMetadata | undefined {
  const message = tryDecode(metadataType, bytes) as MetadataMessage | undefined;
  if (message === undefined) return undefined;
  return {
    metricFamily: message.name.toString(),
    type: TYPES[message.type] ?? "unknown",
    help: message.help.toString(),
    unit: message.unit.toString(),
  };
}

function metadataOfSeries(name: string, code: number, help: string, unit: string): IntakeMetadata {
  const type = TYPES[code] ?? "unknown";
  const suffix = SUFFIXES[type];
  return { metricFamily: suffix ? name.replace(suffix, "") : name, type, help, unit };
}

function tryDecode(type: protobuf.Type, bytes: Buffer): unknown {
  try {
    return type.decode(bytes);
  } catch {
    return undefined;
  }
}
