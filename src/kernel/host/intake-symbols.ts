/** The symbol table of a remote write 2.0 request (kernel/assembly/intake/symbols.ts). A view of kernel memory. */

import protobuf from "protobufjs/light.js";
import * as Buffers from "../layout/intake-buffers.ts";

/** Of a series in an error message, which shows less. */
const SHOWN_LABELS_MAX = 200;
const SHOWN_BYTES_MAX = 1024;

const refsType = protobuf.Type.fromJSON("TimeSeries", {
  fields: { refs: { rule: "repeated", type: "uint32", id: 1 } },
});

export class Symbols {
  readonly count: number;
  readonly #memory: Buffer;
  readonly #tableAt: number;
  readonly #texts = new Map<number, string>();

  constructor(memory: Buffer, tableAt: number, count: number) {
    this.#memory = memory;
    this.#tableAt = tableAt;
    this.count = count;
  }

  byteLength(ref: number): number {
    return this.#memory.readUInt32LE(
      this.#tableAt + Buffers.SYMBOL_BYTES * ref + Buffers.SYMBOL_LENGTH,
    );
  }

  text(ref: number): string {
    const text = this.#texts.get(ref) ?? this.#bytes(ref).toString();
    this.#texts.set(ref, text);
    return text;
  }

  /** The labels of an encoded series as a TimeSeries of 1.0, for an error message. Invalid references show as "?". */
  asVersion1(series: Uint8Array): Uint8Array {
    const writer = protobuf.Writer.create();
    const refs = refsOf(series).slice(0, 2 * SHOWN_LABELS_MAX);
    const shown = (ref = this.count): Uint8Array =>
      ref < this.count ? this.#bytes(ref).subarray(0, SHOWN_BYTES_MAX) : Buffer.from("?");
    for (let at = 0; at < refs.length; at += 2) {
      writer.uint32(10).fork();
      writer.uint32(10).bytes(shown(refs[at]));
      writer.uint32(18).bytes(shown(refs[at + 1]));
      writer.ldelim();
    }
    return writer.finish();
  }

  #bytes(ref: number): Buffer {
    const start = this.#memory.readUInt32LE(
      this.#tableAt + Buffers.SYMBOL_BYTES * ref + Buffers.SYMBOL_ADDRESS,
    );
    return this.#memory.subarray(start, start + this.byteLength(ref));
  }
}

/** The library is stricter than the kernel about overlong varints. */
function refsOf(series: Uint8Array): number[] {
  try {
    return (refsType.decode(series) as unknown as { refs: number[] }).refs;
  } catch {
    return [];
  }
}
