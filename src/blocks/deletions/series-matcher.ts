import { Buffer } from "node:buffer";
import type { CompiledMatcher } from "../../model/compiled-matcher.ts";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";

const UNKNOWN = 0;
const NO = 1;
const YES = 2;

/** What was found out about the symbols of one table. */
interface Findings {
  /** By symbol: whether it is the name of the matcher's label, and whether the matcher accepts it as a value. */
  readonly isName: Uint8Array;
  readonly isMatch: Uint8Array;
}

/**
 * Whether series of EncodedSeriesSets satisfy a matcher. Many series share their labels, and many sets a symbol table, so the matcher looks at
 * each symbol once, and a series costs a few array reads.
 */
export class SeriesMatcher {
  readonly #matcher: CompiledMatcher;
  readonly #matchesAbsent: boolean;
  /** By the offsets of the symbols. */
  readonly #findings = new WeakMap<Uint32Array, Findings>();

  /** `externalValue` stands for the label in series that lack it. */
  constructor(matcher: CompiledMatcher, externalValue = "") {
    this.#matcher = matcher;
    this.#matchesAbsent = matcher.matches(externalValue);
  }

  matches(set: EncodedSeriesSet, series: number): boolean {
    const { labels, labelOffsets } = set;
    const { isName, isMatch } = this.#findingsOf(set);
    const end = 2 * (labelOffsets[series + 1] as number);
    for (let i = 2 * (labelOffsets[series] as number); i < end; i += 2) {
      const name = labels[i] as number;
      if (isName[name] === UNKNOWN) isName[name] = answer(text(set, name) === this.#matcher.name);
      if (isName[name] === NO) continue;
      const value = labels[i + 1] as number;
      if (isMatch[value] === UNKNOWN) {
        isMatch[value] = answer(this.#matcher.matches(text(set, value)));
      }
      return isMatch[value] === YES;
    }
    return this.#matchesAbsent;
  }

  #findingsOf({ symbolOffsets }: EncodedSeriesSet): Findings {
    let findings = this.#findings.get(symbolOffsets);
    if (findings === undefined) {
      const count = symbolOffsets.length - 1;
      findings = { isName: new Uint8Array(count), isMatch: new Uint8Array(count) };
      this.#findings.set(symbolOffsets, findings);
    }
    return findings;
  }
}

function text({ symbolBytes, symbolOffsets }: EncodedSeriesSet, symbol: number): string {
  const { buffer, byteOffset, byteLength } = symbolBytes;
  const bytes = Buffer.from(buffer, byteOffset, byteLength);
  return bytes.toString("utf8", symbolOffsets[symbol], symbolOffsets[symbol + 1]);
}

function answer(is: boolean): number {
  return is ? YES : NO;
}
