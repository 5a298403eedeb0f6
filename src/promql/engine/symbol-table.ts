import { compareText } from "../../base/text-order.ts";
import { HashIndex, mixHash, withRoom } from "./hash-index.ts";

const QUOTE = 34;
const BACKSLASH = 92;

/** Text is copied in words, which may reach beyond its end. */
export const SLACK_BYTES = 8;

/** The symbol of the empty string. */
export const EMPTY_SYMBOL = 0;

/**
 * Interns the label names and values of one query, and keeps each as a JSON string with its quotes.
 * A plain symbol (printable ASCII that JSON does not escape) is found and compared by its bytes, and becomes a string only on demand.
 */
export class SymbolTable {
  /** The JSON of symbol s is json[offsets[s] .. offsets[s + 1]]. Both arrays are replaced when they grow. */
  json: Buffer = Buffer.alloc(1024);
  offsets = new Int32Array(16);
  readonly #texts: (string | undefined)[] = [];
  readonly #isPlain: boolean[] = [];
  readonly #plainIndex = new HashIndex();
  /** By entry of the index. */
  #plainSymbols = new Int32Array(16);
  /** All that are not plain, and those that were interned as strings. */
  readonly #byText = new Map<string, number>();
  #textBytes = 0;
  readonly #hashMask: number;

  constructor(hashMask: number) {
    this.#hashMask = hashMask;
    this.ofText("");
  }

  get sizeBytes(): number {
    const columns = this.offsets.length + this.#plainSymbols.length + this.#plainIndex.slots.length;
    return this.json.length + 4 * columns + 16 * this.#texts.length + this.#textBytes;
  }

  /** Bytes that are no UTF-8 become U+FFFD. */
  ofBytes(bytes: Buffer, from: number, to: number): number {
    let hash = 0;
    for (let at = from; at < to; at++) {
      const byte = bytes[at]!;
      if (byte < 32 || byte > 126 || byte === QUOTE || byte === BACKSLASH) {
        return this.ofText(bytes.toString("utf8", from, to));
      }
      hash = mixHash(hash, byte);
    }
    return this.#ofPlain(bytes, from, to, hash & this.#hashMask);
  }

  ofText(text: string): number {
    let symbol = this.#byText.get(text);
    if (symbol !== undefined) return symbol;
    if (/^[ !#-[\]-~]*$/.test(text)) {
      symbol = this.ofBytes(Buffer.from(text, "latin1"), 0, text.length);
    } else {
      const json = jsonText(text);
      symbol = this.#append(Buffer.byteLength(json), false);
      this.json.write(json, this.offsets[symbol]!);
    }
    this.#byText.set(text, symbol);
    this.#keepText(symbol, text);
    return symbol;
  }

  text(symbol: number): string {
    const known = this.#texts[symbol];
    if (known !== undefined) return known;
    const { offsets } = this;
    const text = this.json.toString("latin1", offsets[symbol]! + 1, offsets[symbol + 1]! - 1);
    this.#keepText(symbol, text);
    return text;
  }

  /** As `compareText`. */
  compare(a: number, b: number): number {
    if (!this.#isPlain[a] || !this.#isPlain[b]) return compareText(this.text(a), this.text(b));
    const { json, offsets } = this;
    const left = offsets[a]!;
    const right = offsets[b]!;
    const leftLength = offsets[a + 1]! - left;
    const rightLength = offsets[b + 1]! - right;
    const end = Math.min(leftLength, rightLength) - 1;
    for (let i = 1; i < end; i++) {
      const difference = json[left + i]! - json[right + i]!;
      if (difference !== 0) return difference;
    }
    return leftLength - rightLength;
  }

  #ofPlain(bytes: Buffer, from: number, to: number, hash: number): number {
    const index = this.#plainIndex;
    const { slots } = index;
    let slot = index.first(hash);
    for (; slots[slot + 1] !== 0; slot = index.next(slot)) {
      if (slots[slot] !== hash) continue;
      const { json, offsets } = this;
      const symbol = this.#plainSymbols[slots[slot + 1]! - 1]!;
      let known = offsets[symbol]! + 1;
      if (offsets[symbol + 1]! - 1 - known !== to - from) continue;
      let at = from;
      while (at < to && bytes[at] === json[known++]) at++;
      if (at === to) return symbol;
    }
    const symbol = this.#append(to - from + 2, true);
    const { json } = this;
    let end = this.offsets[symbol]!;
    json[end++] = QUOTE;
    for (let at = from; at < to; at++) json[end++] = bytes[at]!;
    json[end] = QUOTE;
    const entry = index.add(slot, hash);
    this.#plainSymbols = withRoom(this.#plainSymbols, entry + 1);
    this.#plainSymbols[entry] = symbol;
    return symbol;
  }

  /** A new symbol with room for its JSON. */
  #append(sizeBytes: number, isPlain: boolean): number {
    const symbol = this.#texts.length;
    const end = this.offsets[symbol]! + sizeBytes;
    if (end > JSON_BYTES_MAX) throw new RangeError("label text: maximum size exceeded");
    if (end + SLACK_BYTES > this.json.length) {
      const longer = Buffer.alloc(Math.max(end + SLACK_BYTES, 2 * this.json.length));
      longer.set(this.json);
      this.json = longer;
    }
    this.offsets = withRoom(this.offsets, symbol + 2);
    this.offsets[symbol + 1] = end;
    this.#texts.push(undefined);
    this.#isPlain.push(isPlain);
    return symbol;
  }

  #keepText(symbol: number, text: string): void {
    this.#texts[symbol] = text;
    this.#textBytes += STRING_BYTES + text.length;
  }
}

/** Offsets have 31 bits. */
const JSON_BYTES_MAX = 2 ** 31 - 1;

/** A string's header and its entry in a Map. */
const STRING_BYTES = 64;

/** Bytes of a query's strings that are no UTF-8 (lone surrogates here) become U+FFFD, as in Go. */
export function jsonText(text: string): string {
  return JSON.stringify(text.toWellFormed());
}
