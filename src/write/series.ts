/** Appends typed series, such as the results of recording rules, without a remote write body in between. */
import { assert } from "../base/assert.ts";
import { compareText } from "../base/text-order.ts";
import { RingKeyHasher, SeriesIdHasher } from "../kernel/host/series-id.ts";
import { isHiddenLabel, isStartsPart, OTLP_LABEL } from "../model/hidden-labels.ts";
import type { Histogram } from "../model/histogram.ts";
import { type Label, type Labels, labelValue } from "../model/labels.ts";
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import { encodeHistogram, STALE_BITS } from "../wire/histogram.ts";
import type { Appender } from "./appender.ts";
import type { WriteBatch } from "./batch.ts";
import { type ByteColumn, selectBytes } from "./rows.ts";

export interface TypedSeries {
  /** With distinct, well-formed names. Labels with empty values are dropped. */
  readonly labels: Labels;
  /** In time order. "stale" is a staleness marker, whose bits a number may not keep. */
  readonly samples: readonly {
    readonly timestampMs: number;
    readonly value: number | Histogram | "stale";
  }[];
}

/** The words of a series' id, the length of its label bytes, and for a revision the id that places it on the ring. A plain array takes a sixth of the memory of typed ones. */
type Identity = readonly [
  number,
  number,
  number,
  number,
  labelsLength: number,
  placedId?: Uint32Array,
];

interface Row {
  readonly labels: Labels;
  readonly identity: Identity;
  readonly samples: TypedSeries["samples"];
  readonly messages: readonly Uint8Array[];
}

const BATCH_BYTES_MAX = 128 * 1024;
/** About what a series or a sample takes in a push frame, without labels or histograms. */
const ITEM_BYTES = 26;
const NO_MESSAGE = new Uint8Array(0);

/** It does not relabel, validate or rate-limit as a distributor does. The ingesters' limits apply. */
export class SeriesAppender {
  readonly #appender: Appender;
  readonly #ids = new SeriesIdHasher();
  readonly #tokens = new RingKeyHasher();
  readonly #known = new WeakMap<Labels, Identity>();

  constructor(appender: Appender) {
    this.#appender = appender;
  }

  /** As `Appender.append`, in batches of bounded size. Rejections refer to positions in `series`. */
  async append(
    tenant: string,
    series: readonly TypedSeries[],
    limits: Limits,
  ): Promise<RejectedSamples[]> {
    const rejected: RejectedSamples[] = [];
    for (let next = 0; next < series.length;) {
      const first = next;
      const rows: Row[] = [];
      for (let sizeBytes = 0; next < series.length; next++) {
        const one = series[next] as TypedSeries;
        // A start sample stays in the batch of its value, which precedes it.
        if (sizeBytes >= BATCH_BYTES_MAX && !isStartsPart(labelValue(one.labels, OTLP_LABEL)))
          break;
        const row = this.#rowOf(one);
        rows.push(row);
        sizeBytes += ITEM_BYTES + row.identity[4];
        for (const { length } of row.messages) sizeBytes += ITEM_BYTES + length;
      }
      for (const one of await this.#appender.append(this.#batchOf(tenant, rows), limits)) {
        rejected.push({ ...one, seriesIndex: first + one.seriesIndex });
      }
    }
    return rejected;
  }

  #rowOf({ labels, samples }: TypedSeries): Row {
    let identity = this.#known.get(labels);
    if (identity === undefined) this.#known.set(labels, (identity = this.#identify(labels)));
    const messages = samples.map(({ value }) =>
      typeof value === "object" ? encodeHistogram(value) : NO_MESSAGE,
    );
    return { labels, identity, samples, messages };
  }

  #identify(labels: Labels): Identity {
    const { length } = this.#feed(labels);
    const [a = 0, b = 0, c = 0, d = 0] = this.#ids.take();
    if (!labels.some(({ name }) => isHiddenLabel(name))) return [a, b, c, d, length];
    this.#feed(labels.filter(({ name }) => !isHiddenLabel(name)));
    return [a, b, c, d, length, this.#ids.take().slice()];
  }

  #bytesOf(labels: Labels): Uint8Array {
    const bytes = this.#feed(labels);
    this.#ids.take();
    return bytes;
  }

  /** Gives the hasher a series, and returns its label bytes. */
  #feed(labels: Labels): Uint8Array {
    const pairs = labels.filter(({ value }) => value !== "");
    assert(pairs.length > 0, "a series has a label");
    // Two others could become equal in UTF-8, and then no block could be cut from the head.
    const areValid = pairs.every(({ name }) => name !== "" && name.isWellFormed());
    assert(areValid, "label names are valid UTF-8 and not empty");
    if (!pairs.every(isAscending)) {
      pairs.sort((a, b) => compareText(a.name, b.name));
      assert(pairs.every(isAscending), "the label names of a series are distinct");
    }
    for (const { name, value } of pairs) {
      this.#ids.string(name);
      this.#ids.string(value);
    }
    return this.#ids.canonicalBytes();
  }

  #batchOf(tenant: string, rows: readonly Row[]): WriteBatch {
    const sampleOffsets = offsetsOf(rows.map((row) => row.samples));
    const values = new Float64Array(sampleOffsets[rows.length] ?? 0);
    const bits = new BigUint64Array(values.buffer);
    const timestampsMs = new BigInt64Array(values.length);
    const ids = new Uint32Array(4 * rows.length);
    const tokens = new Uint32Array(rows.length);
    const tokenOf = this.#tokens.forTenant(tenant);
    let hasHistograms = false;
    let at = 0;
    for (const [row, { identity, samples }] of rows.entries()) {
      for (let word = 0; word < 4; word++) ids[4 * row + word] = identity[word] as number;
      tokens[row] = identity[5] ? tokenOf(identity[5], 0) : tokenOf(ids, 4 * row);
      for (const { timestampMs, value } of samples) {
        if (typeof value === "number") values[at] = value;
        else if (value === "stale" || value.isStale === true) bits[at] = STALE_BITS;
        else values[at] = value.sum;
        hasHistograms ||= typeof value === "object";
        timestampsMs[at++] = BigInt(timestampMs);
      }
    }
    // Ingesters ask only for the labels of series that they do not know.
    let labels: ByteColumn | undefined;
    return {
      tenant,
      seriesCount: rows.length,
      ids: new Uint8Array(ids.buffer),
      tokens,
      sampleOffsets,
      timestampsMs,
      values,
      histograms: hasHistograms ? columnOf(rows.flatMap((row) => row.messages)) : undefined,
      labelsOf: (wanted) =>
        selectBytes((labels ??= columnOf(rows.map((row) => this.#bytesOf(row.labels)))), wanted),
    };
  }
}

function isAscending({ name }: Label, at: number, all: Labels): boolean {
  return at === 0 || compareText((all[at - 1] as Label).name, name) < 0;
}

function columnOf(parts: readonly Uint8Array[]): ByteColumn {
  return { bytes: Buffer.concat(parts), offsets: offsetsOf(parts) };
}

export function offsetsOf(parts: readonly { readonly length: number }[]): Uint32Array {
  const offsets = new Uint32Array(parts.length + 1);
  for (const [at, { length }] of parts.entries()) offsets[at + 1] = (offsets[at] ?? 0) + length;
  return offsets;
}
