import type { Columns } from "../../kernel/host/chunk-kernel.ts";
import type { AggregateParts } from "../../storage/aggregate-parts.ts";
import { decodeSpans, encodeSpans } from "../../storage/span-codec.ts";
import { joinSpans, type Span, spansOfSamples } from "../../storage/spans.ts";

/**
 * Collects the spans of one series, one per window. A sample on a window's first millisecond gets a span of its own: ranges are open
 * on the left, so an aligned range separates it from the rest of its window.
 */
export class WindowSpans {
  readonly #resolutionMs: number;
  /** The pieces of each span. */
  readonly #pieces: Span[][] = [];
  #taken = 0;
  #endMs = -Infinity;
  #lastMs = -Infinity;
  #isComplete = true;

  constructor(resolutionMs: number) {
    this.#resolutionMs = resolutionMs;
  }

  /** Without staleness markers. */
  addSamples(samples: Columns): void {
    this.#add(spansOfSamples(samples, (timeMs) => this.#endOf(timeMs)));
  }

  /** A chunk of a finer resolution. */
  addChunk({ timing, growth }: AggregateParts): void {
    if (timing === undefined || growth === undefined) this.#isComplete = false;
    else this.#add(decodeSpans(timing, growth));
  }

  /** Encodes the next spans up to a time. Gives no parts if some source had no spans, or sources overlapped. */
  take(untilMs: number): AggregateParts {
    if (!this.#isComplete) return {};
    const spans: Span[] = [];
    while ((this.#pieces[this.#taken]?.[0]?.firstMs ?? Infinity) <= untilMs) {
      spans.push(joinSpans(this.#pieces[this.#taken++]!));
    }
    return encodeSpans(spans);
  }

  #add(spans: readonly Span[]): void {
    for (const span of spans) {
      if (span.firstMs <= this.#lastMs) this.#isComplete = false;
      if (span.firstMs > this.#endMs) this.#pieces.push([span]);
      else this.#pieces.at(-1)?.push(span);
      this.#endMs = this.#endOf(span.firstMs);
      this.#lastMs = span.lastMs;
    }
  }

  #endOf(timeMs: number): number {
    return Math.max(timeMs, Math.ceil(timeMs / this.#resolutionMs) * this.#resolutionMs - 1);
  }
}
