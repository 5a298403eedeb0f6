/** Writes blocks as other programs have, with any flaws. It shares no code with the project's index writer. */
import { ByteWriter } from "../../src/base/byte-writer.ts";
import { writeChecksum } from "../../src/tsdb/block/section-reader.ts";
import { columnsOf, encodeXor } from "./xor.ts";

export interface ForeignChunk {
  readonly samples: readonly (readonly [number, number])[];
  /** In the index, if not those of the samples. */
  readonly times?: readonly [number | bigint, number | bigint];
  /** In place of the samples as XOR. */
  readonly encoded?: { readonly encoding: number; readonly bytes: Uint8Array };
  readonly hasWrongChecksum?: boolean;
}

export interface ForeignSeries {
  readonly labels: readonly (readonly [string, string])[];
  readonly chunks: readonly ForeignChunk[];
  readonly hasWrongChecksum?: boolean;
}

export interface ForeignBlock {
  /** In the order of the index. */
  readonly series: readonly ForeignSeries[];
  readonly version?: 1 | 2 | 3;
  /** Overrides fields of meta.json. */
  readonly meta?: object;
}

/** Changes the content of a part of the index before it gets its length and checksum. */
export type Edit = (content: Uint8Array) => Uint8Array;

export const FOREIGN_ULID = "01HZZZZZZZZZZZZZZZZZZZZZZ7";

function uvarint(out: ByteWriter, value: number | bigint): void {
  let bits = BigInt.asUintN(64, BigInt(value));
  for (; bits >= 128n; bits >>= 7n) out.byte(Number(bits & 127n) | 128);
  out.byte(Number(bits));
}

function varint(out: ByteWriter, value: number | bigint): void {
  uvarint(out, (BigInt(value) << 1n) ^ (BigInt(value) >> 63n));
}

function text(out: ByteWriter, value: string): void {
  uvarint(out, Buffer.byteLength(value));
  out.append(Buffer.from(value));
}

function checked(out: ByteWriter, content: Uint8Array, isWrong = false): void {
  out.append(content);
  if (isWrong) out.uint32(0);
  else writeChecksum(out, out.length - content.length);
}

/** The fuzzer writes the same chunks thousands of times. */
const xorChunks = new WeakMap<ForeignChunk, Uint8Array>();

function xorOf(chunk: ForeignChunk): Uint8Array {
  return xorChunks.getOrInsertComputed(chunk, ({ samples }) =>
    samples.length === 0 ? new Uint8Array(2) : encodeXor(columnsOf(samples)),
  );
}

function writeChunk(segment: ByteWriter, chunk: ForeignChunk): number {
  const ref = segment.length;
  const { encoding, bytes } = chunk.encoded ?? { encoding: 1, bytes: xorOf(chunk) };
  uvarint(segment, bytes.length);
  checked(segment, Uint8Array.of(encoding, ...bytes), chunk.hasWrongChecksum);
  return ref;
}

/** By path. */
export function foreignFiles(
  { series, version = 2, meta }: ForeignBlock,
  edit: Edit = (content) => content,
): Map<string, Uint8Array> {
  const [index, segment] = [new ByteWriter(), new ByteWriter()];
  segment.append(Uint8Array.of(0x85, 0xbd, 0x40, 0xdd, 1, 0, 0, 0));
  index.append(Uint8Array.of(0xba, 0xaa, 0xd7, 0, version));
  const section = (count: number, write: (out: ByteWriter) => void): number => {
    const [at, out] = [index.length, new ByteWriter()];
    out.uint32(count);
    write(out);
    const content = edit(out.written);
    index.uint32(content.length);
    checked(index, content);
    return at;
  };
  const texts = [...new Set(series.flatMap(({ labels }) => labels.flat()))].sort();
  const symbols = new Map<string, number>();
  section(texts.length, (out) => {
    for (const [i, one] of texts.entries()) {
      symbols.set(one, version === 1 ? 9 + out.length : i);
      text(out, one);
    }
  });
  const seriesAt = index.length;
  const lists = new Map<string, number[]>();
  for (const { labels, chunks, hasWrongChecksum } of series) {
    if (version > 1) index.zeros(-index.length & 15);
    for (const key of [["", ""], ...labels].map((pair) => pair.join("\0"))) {
      lists.set(key, [...(lists.get(key) ?? []), index.length / (version === 1 ? 1 : 16)]);
    }
    const out = new ByteWriter();
    uvarint(out, labels.length);
    for (const one of labels.flat()) uvarint(out, symbols.get(one)!);
    uvarint(out, chunks.length);
    let [lastEnd, lastRef] = [0n, 0];
    for (const [i, chunk] of chunks.entries()) {
      const [start, end] = chunk.times ?? [chunk.samples[0]![0], chunk.samples.at(-1)![0]];
      const ref = writeChunk(segment, chunk);
      (i === 0 ? varint : uvarint)(out, BigInt(start) - lastEnd);
      uvarint(out, BigInt(end) - BigInt(start));
      (i === 0 ? uvarint : varint)(out, ref - lastRef);
      [lastEnd, lastRef] = [BigInt(end), ref];
    }
    const content = edit(out.written);
    uvarint(index, content.length);
    checked(index, content, hasWrongChecksum);
  }
  const postingsAt = index.length;
  const keys = version === 1 ? [...lists.keys()].reverse() : [...lists.keys()].sort();
  const offsets = keys.map((key) =>
    section(lists.get(key)!.length, (out) => lists.get(key)!.forEach((ref) => out.uint32(ref))),
  );
  const tableAt = section(keys.length, (out) => {
    for (const [i, key] of keys.entries()) {
      out.byte(2);
      for (const one of key.split("\0")) text(out, one);
      uvarint(out, offsets[i]!);
    }
  });
  const toc = new ByteWriter();
  for (const at of [5, seriesAt, postingsAt, tableAt, postingsAt, tableAt]) toc.uint64(at);
  checked(index, edit(toc.written));
  const chunks = series.flatMap((one) => one.chunks);
  const times = chunks.flatMap(({ samples }) => samples.map(([timeMs]) => timeMs));
  const json = {
    version: 1,
    ulid: FOREIGN_ULID,
    minTime: Math.min(...times),
    maxTime: Math.max(...times) + 1,
    stats: { numSamples: times.length, numSeries: series.length, numChunks: chunks.length },
    compaction: { level: 1, sources: [FOREIGN_ULID] },
    ...meta,
  };
  return new Map([
    ["chunks/000001", segment.written],
    ["index", index.written],
    ["meta.json", Buffer.from(JSON.stringify(json))],
  ]);
}
