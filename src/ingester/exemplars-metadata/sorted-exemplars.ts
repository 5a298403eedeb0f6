import { lowerBound } from "../../base/arrays.ts";
import { compareExemplars, type Exemplar } from "../../model/exemplars-metadata.ts";

/** Inserting into or removing from one array of 100,000 would take 0.1 ms each time. */
const CHUNK_LENGTH_MAX = 256;

/** The exemplars of one series, sorted by `compareExemplars`. */
export class SortedExemplars {
  /** None is empty. */
  #chunks: Exemplar[][] = [];

  get isEmpty(): boolean {
    return this.#chunks.length === 0;
  }

  /** False for a duplicate. */
  add(exemplar: Exemplar): boolean {
    if (this.isEmpty) {
      this.#chunks = [[exemplar]];
      return true;
    }
    const { chunk, chunkAt, at } = this.#find(exemplar);
    const next = chunk[at];
    if (next !== undefined && compareExemplars(next, exemplar) === 0) return false;
    chunk.splice(at, 0, exemplar);
    if (chunk.length > CHUNK_LENGTH_MAX) {
      this.#chunks.splice(chunkAt + 1, 0, chunk.splice(CHUNK_LENGTH_MAX / 2));
    }
    return true;
  }

  /** It must be there. */
  remove(exemplar: Exemplar): void {
    const { chunk, chunkAt, at } = this.#find(exemplar);
    chunk.splice(at, 1);
    if (chunk.length === 0) this.#chunks.splice(chunkAt, 1);
  }

  /** A copy. Both ends are inclusive. */
  between(minTimeMs: number, maxTimeMs: number): Exemplar[] {
    const found: Exemplar[] = [];
    for (const chunk of this.#chunks) {
      const from = lowerBound(chunk, ({ timestampMs }) => timestampMs < minTimeMs);
      const to = lowerBound(chunk, ({ timestampMs }) => timestampMs <= maxTimeMs);
      for (let at = from; at < to; at++) found.push(chunk[at] as Exemplar);
    }
    return found;
  }

  /** Where the exemplar is or belongs. */
  #find(exemplar: Exemplar): { chunk: Exemplar[]; chunkAt: number; at: number } {
    const isBefore = (one: Exemplar): boolean => compareExemplars(one, exemplar) < 0;
    const chunks = this.#chunks;
    const firstNotBefore = lowerBound(chunks, (chunk) => isBefore(chunk.at(-1) as Exemplar));
    const chunkAt = Math.min(firstNotBefore, chunks.length - 1);
    const chunk = chunks[chunkAt] as Exemplar[];
    return { chunk, chunkAt, at: lowerBound(chunk, isBefore) };
  }
}
