import { copyText, STRING_BYTES, stringsOf, type TextColumn } from "../../base/text-column.ts";
import { copyBytes, inSteps, type Work } from "../../base/work.ts";
import { sortTextsInSteps } from "../cut/sort-texts.ts";

const STEP_TEXTS = 2048;
/** With a limit, texts are sorted and cut when there are twice as many, and this many or this large. */
const SORT_MIN = 1024;
const SORT_BYTES_MIN = 256 * 1024;
/** Per text: three columns that double, and the arrays of the sort. */
const ENTRY_BYTES = 40;

/** The first `limit` (0: all) of many texts in byte order, each with a number. With a limit, memory does not grow with the input. */
export class FirstTexts {
  readonly #limit: number;
  #bytes: Uint8Array = new Uint8Array(0);
  #starts: Uint32Array = new Uint32Array(0);
  #lengths: Uint32Array = new Uint32Array(0);
  #tags: Uint32Array = new Uint32Array(0);
  #count = 0;
  #usedBytes = 0;
  /** The last of `limit` texts so far: what is not before it cannot be among the first. */
  #bound: Uint8Array | undefined;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** `column` must not be a view of a kernel. Adds text i with `tags[i]`. */
  *add(column: TextColumn, tags: Uint32Array): Work<void> {
    yield* this.#makeRoom(tags.length, column.bytes.length);
    this.#append(column, tags);
    const isWorthIt = this.#count >= SORT_MIN || this.#usedBytes >= SORT_BYTES_MIN;
    if (isWorthIt && this.#limit > 0 && this.#count >= 2 * this.#limit) yield* this.#cut();
  }

  *strings(): Work<string[]> {
    const order = yield* this.#order();
    yield order.length * STRING_BYTES + this.#usedBytes;
    // At its full length: growing would copy it in one step.
    const strings: string[] = [];
    strings.length = order.length;
    yield* inSteps(order.length, STEP_TEXTS, (from, to) => {
      const column = this.#gather(order.subarray(from, to));
      for (const [i, text] of stringsOf(column, 0, to - from).entries()) strings[from + i] = text;
    });
    return strings;
  }

  /** In the order of the texts. */
  *tags(): Work<Uint32Array> {
    return (yield* this.#order()).map((text) => this.#tags[text] as number);
  }

  #append({ bytes, offsets }: TextColumn, tags: Uint32Array): void {
    for (let i = 0; i < tags.length; i++) {
      const from = offsets[i] as number;
      const length = (offsets[i + 1] as number) - from;
      if (!isBefore(bytes, from, length, this.#bound)) continue;
      copyText(bytes, from, length, this.#bytes, this.#usedBytes);
      this.#starts[this.#count] = this.#usedBytes;
      this.#lengths[this.#count] = length;
      this.#tags[this.#count++] = tags[i] as number;
      this.#usedBytes += length;
    }
  }

  *#makeRoom(count: number, sizeBytes: number): Work<void> {
    if (this.#usedBytes + sizeBytes > this.#bytes.length) {
      const capacity = Math.max(this.#usedBytes + sizeBytes, 2 * this.#bytes.length);
      yield capacity;
      const bytes = new Uint8Array(capacity);
      yield* copyBytes(this.#bytes.subarray(0, this.#usedBytes), bytes, 0);
      this.#bytes = bytes;
    }
    if (this.#count + count <= this.#tags.length) return;
    const capacity = Math.max(this.#count + count, 2 * this.#tags.length);
    yield (capacity - this.#tags.length) * ENTRY_BYTES;
    this.#starts = yield* grown(this.#starts, capacity);
    this.#lengths = yield* grown(this.#lengths, capacity);
    this.#tags = yield* grown(this.#tags, capacity);
  }

  /** Without repeats, which a pair that is removed and created again during a read could cause. */
  *#order(): Work<Uint32Array> {
    const count = this.#count;
    const { order, isRepeat } = yield* sortTextsInSteps({
      buffers: [this.#bytes],
      bufferOf: new Uint32Array(count),
      starts: this.#starts.subarray(0, count),
      lengths: this.#lengths,
    });
    let kept = 0;
    yield* inSteps(count, 32 * STEP_TEXTS, (from, to) => {
      for (let i = from; i < to; i++) if (isRepeat[i] === 0) order[kept++] = order[i] as number;
    });
    return order.subarray(0, this.#limit > 0 ? Math.min(kept, this.#limit) : kept);
  }

  *#cut(): Work<void> {
    const order = yield* this.#order();
    const parts: [TextColumn, Uint32Array][] = [];
    yield* inSteps(order.length, STEP_TEXTS, (from, to) => {
      const texts = order.subarray(from, to);
      parts.push([this.#gather(texts), texts.map((text) => this.#tags[text] as number)]);
    });
    this.#count = this.#usedBytes = 0;
    this.#bound = undefined;
    for (const [column, tags] of parts) {
      this.#append(column, tags);
      yield;
    }
    if (this.#count === this.#limit) {
      this.#bound = this.#bytes.slice(this.#starts[this.#count - 1], this.#usedBytes);
    }
  }

  #gather(texts: Uint32Array): TextColumn {
    const offsets = new Uint32Array(texts.length + 1);
    for (let i = 0; i < texts.length; i++) {
      offsets[i + 1] = (offsets[i] as number) + (this.#lengths[texts[i] as number] as number);
    }
    const bytes = new Uint8Array(offsets[texts.length] as number);
    for (let i = 0; i < texts.length; i++) {
      const [text, at] = [texts[i] as number, offsets[i] as number];
      copyText(this.#bytes, this.#starts[text] as number, this.#lengths[text] as number, bytes, at);
    }
    return { bytes, offsets };
  }
}

function isBefore(
  bytes: Uint8Array,
  from: number,
  length: number,
  bound: Uint8Array | undefined,
): boolean {
  if (bound === undefined) return true;
  const common = Math.min(length, bound.length);
  for (let i = 0; i < common; i++) {
    const difference = (bytes[from + i] as number) - (bound[i] as number);
    if (difference !== 0) return difference < 0;
  }
  return length < bound.length;
}

function* grown(column: Uint32Array, capacity: number): Work<Uint32Array> {
  const larger = new Uint32Array(capacity);
  yield* inSteps(column.length, 128 * 1024, (from, to) =>
    larger.set(column.subarray(from, to), from),
  );
  return larger;
}
