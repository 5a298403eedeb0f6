/** The answer of `IngesterClient.lastSamples`: two words per row, then the histograms (docs/rpc.md). */
import type { SeriesBatch } from "./ingester.ts";

export interface LastSample {
  readonly time: bigint;
  readonly bits: bigint;
  /** Of a histogram, a `Histogram` message of remote write; `bits` are then those of its sum. */
  readonly message: Uint8Array | undefined;
}

const NO_SAMPLE = -(2n ** 63n);

/** By row; undefined if the answer is malformed. */
export function decodeLastSamples(
  answer: BigInt64Array,
  rowCount: number,
): (LastSample | undefined)[] | undefined {
  const found = Array.from({ length: rowCount }, (_, row): LastSample | undefined => {
    const [time, bits] = [answer[2 * row] ?? NO_SAMPLE, answer[2 * row + 1] ?? 0n];
    return time === NO_SAMPLE ? undefined : { time, bits, message: undefined };
  });
  let at = 2 * rowCount;
  while (at < answer.length) {
    const [row = -1n, time = 0n, bits = 0n, length = 0n] = answer.subarray(at, at + 4);
    at += 4;
    if (row < 0 || row >= rowCount || length <= 0 || length > 8 * (answer.length - at))
      return undefined;
    const message = new Uint8Array(answer.buffer, answer.byteOffset + 8 * at, Number(length));
    found[Number(row)] = { time, bits, message };
    at += Math.ceil(message.length / 8);
  }
  return at === answer.length ? found : undefined;
}

export function encodeLastSamples(samples: readonly (LastSample | undefined)[]): BigInt64Array {
  const wordsOf = (one: LastSample | undefined): number =>
    one?.message === undefined ? 0 : 4 + Math.ceil(one.message.length / 8);
  let at = 2 * samples.length;
  const answer = new BigInt64Array(samples.reduce((sum, one) => sum + wordsOf(one), at));
  for (const [row, one] of samples.entries()) {
    const isFloat = one !== undefined && one.message === undefined;
    answer.set(isFloat ? [one.time, one.bits] : [NO_SAMPLE, 0n], 2 * row);
    if (one?.message === undefined) continue;
    answer.set([BigInt(row), one.time, one.bits, BigInt(one.message.length)], at);
    new Uint8Array(answer.buffer).set(one.message, 8 * (at + 4));
    at += wordsOf(one);
  }
  return answer;
}

/** For a batch that carries these samples. */
export function sampleColumns(
  samples: readonly LastSample[],
): Pick<SeriesBatch, "timestampsMs" | "values" | "histograms"> {
  const messages = samples.map(({ message }) => message ?? new Uint8Array(0));
  let sizeBytes = 0;
  const offsets = Uint32Array.from([0, ...messages.map(({ length }) => (sizeBytes += length))]);
  return {
    timestampsMs: BigInt64Array.from(samples, ({ time }) => time),
    values: new Float64Array(BigInt64Array.from(samples, ({ bits }) => bits).buffer),
    histograms: { offsets, bytes: Buffer.concat(messages) },
  };
}
