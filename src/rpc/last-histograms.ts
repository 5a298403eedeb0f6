/** The histograms in an answer of `IngesterClient.lastSamples`. They follow its two words per id (docs/rpc.md). */

export interface LastHistogram {
  readonly timeMs: bigint;
  readonly sumBits: bigint;
  /** A `Histogram` message of remote write. */
  readonly message: Uint8Array;
}

/** By the index of the id; undefined if the answer is malformed. */
export function lastHistograms(
  answer: BigInt64Array,
  idCount: number,
): Map<number, LastHistogram> | undefined {
  const found = new Map<number, LastHistogram>();
  let at = 2 * idCount;
  while (at < answer.length) {
    const [index = -1n, timeMs = 0n, sumBits = 0n, length = 0n] = answer.subarray(at, at + 4);
    at += 4;
    if (index < 0 || index >= idCount || length <= 0 || length > 8 * (answer.length - at))
      return undefined;
    const message = new Uint8Array(answer.buffer, answer.byteOffset + 8 * at, Number(length));
    found.set(Number(index), { timeMs, sumBits, message });
    at += Math.ceil(message.length / 8);
  }
  return at === answer.length ? found : undefined;
}
