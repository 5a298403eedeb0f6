/** What the protocols of an import from a URL have in common. */
import type { TimeRange } from "../../../../base/time-range.ts";
import type { Label } from "../../../../model/labels.ts";
import type { Matcher } from "../../../../model/matchers.ts";
import type { Samples } from "../../../../tsdb/block/sample-codec.ts";
import type { ReadChunk, ReadQuestion } from "../../../../wire/remote-read.ts";

export type RemoteSeries = {
  readonly labels: readonly Label[];
  /** Its labels had bytes that are not UTF-8, which became U+FFFD. In remote read they are malformed. */
  readonly isRenamed?: boolean;
} & (
  | { readonly chunks: readonly ReadChunk[] }
  /** Times may repeat. */
  | { readonly samples: Samples }
);

/** Takes the next series of a response. False: no more are wanted. */
export type OnSeries = (series: Iterable<RemoteSeries>) => Promise<boolean>;

export interface Protocol {
  /** The times that such a source can store and be asked for. */
  readonly times: TimeRange;
  /** Rejects with a SourceFailure unless the response was complete, or `onSeries` ended it. A series may come in parts. */
  read(question: ReadQuestion, onSeries: OnSeries): Promise<void>;
}

/** Selects a series again. Prometheus adds its external labels to a response but does not select by them, so a label may also be absent. */
export function matchersOf(labels: readonly Label[]): Matcher[] {
  return labels
    .filter(({ value }) => /^[\w.:/-]+$/.test(value))
    .map(({ name, value }) =>
      name === "__name__" ? { type: "=", name, value } : { type: "=~", name, value: `${value}|` },
    );
}

/** The start of a frame or line whose end has not arrived. */
export class Unfinished {
  #parts: Uint8Array[] = [];
  length = 0;

  add(bytes: Uint8Array): void {
    this.#parts.push(bytes);
    this.length += bytes.length;
  }

  take(): Buffer {
    const bytes = Buffer.concat(this.#parts);
    this.#parts = [];
    this.length = 0;
    return bytes;
  }
}
