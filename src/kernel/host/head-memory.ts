export interface AreaExports {
  readonly memory: WebAssembly.Memory;
  allocArea(size: number): number;
  releaseArea(at: number, size: number): void;
}

/** Readers of rows look eight bytes ahead. */
const INPUT_SLACK_BYTES = 16;
/** Buffers that were larger are given back. */
export const KEEP_BYTES = 1 << 20;

/** The memory of a head's kernel, for those who know what lies where. Views are good until the kernel is called. */
export class HeadMemory {
  readonly #kernel: AreaExports;
  #inputAt = 0;
  #inputBytes = 0;
  #memory: Uint8Array = new Uint8Array(0);
  #view: DataView = new DataView(new ArrayBuffer(0));

  constructor(kernel: AreaExports) {
    this.#kernel = kernel;
  }

  /** An input area of at least `sizeBytes`, 16-byte aligned. Large ones are given back with the next smaller use. */
  input(sizeBytes: number): number {
    const needed = sizeBytes + INPUT_SLACK_BYTES;
    const tooLarge = this.#inputBytes > KEEP_BYTES && needed <= KEEP_BYTES;
    if (needed > this.#inputBytes || tooLarge) {
      if (this.#inputBytes > 0) this.#kernel.releaseArea(this.#inputAt, this.#inputBytes);
      this.#inputBytes = Math.max(256, 2 ** Math.ceil(Math.log2(needed)));
      this.#inputAt = this.#kernel.allocArea(this.#inputBytes);
    }
    return this.#inputAt;
  }

  /** Into the input area. */
  put(bytes: Uint8Array): number {
    const at = this.input(bytes.length);
    this.bytes.set(bytes, at);
    return at;
  }

  get bytes(): Uint8Array {
    if (this.#memory.buffer !== this.#kernel.memory.buffer) this.#refresh();
    return this.#memory;
  }

  get view(): DataView {
    if (this.#memory.buffer !== this.#kernel.memory.buffer) this.#refresh();
    return this.#view;
  }

  #refresh(): void {
    this.#memory = new Uint8Array(this.#kernel.memory.buffer);
    this.#view = new DataView(this.#kernel.memory.buffer);
  }

  words(at: number, count: number): Uint32Array {
    return new Uint32Array(this.#kernel.memory.buffer, at, count);
  }

  copy(at: number, length: number): ArrayBuffer {
    return this.#kernel.memory.buffer.slice(at, at + length) as ArrayBuffer;
  }

  slice(at: number, length: number): Uint8Array {
    return new Uint8Array(this.#kernel.memory.buffer, at, length);
  }

  text(at: number, length: number): string {
    return Buffer.from(this.#kernel.memory.buffer, at, length).toString("utf8");
  }
}

export const INT64_MIN = -(2n ** 63n);
export const INT64_MAX = 2n ** 63n - 1n;

export function asBytes(array: ArrayBufferView, length: number): Uint8Array {
  return new Uint8Array(array.buffer, array.byteOffset, length);
}

export function toInt64(timeMs: number): bigint {
  if (timeMs >= Number.MAX_SAFE_INTEGER) return INT64_MAX;
  if (timeMs <= Number.MIN_SAFE_INTEGER) return INT64_MIN;
  return BigInt(Math.trunc(timeMs));
}

export function fromInt64(time: bigint): number {
  return time === INT64_MIN ? -Infinity : time === INT64_MAX ? Infinity : Number(time);
}

/** A limit as the kernel takes it: a larger number would wrap around to a small one. */
export function toUint32(limit: number): number {
  return Math.min(limit, 0xffff_ffff);
}

/** Offsets come from another process in a cluster: they must ascend and stay inside the data. */
export function offsetsAscend(offsets: Uint32Array, count: number, end: number): boolean {
  if (offsets.length < count + 1) return false;
  let previous = 0;
  for (let i = 0; i <= count; i++) {
    const offset = offsets[i] as number;
    if (offset < previous) return false;
    previous = offset;
  }
  return previous <= end;
}
