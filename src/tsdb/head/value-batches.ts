import type { HeadReader } from "../../kernel/host/head-reader.ts";

/** Each running read holds a copy of one batch's values, which no budget counts. */
const BATCH_BYTES = 64 * 1024;

/** As `HeadReader.pairBatches`, for a caller that copies the values: a batch ends with the value that fills it. */
export function* valueBatches(reader: HeadReader, nameId: number): Generator<Uint32Array> {
  for (const ids of reader.pairBatches(nameId)) {
    const pairs = reader.pairs(ids);
    const batches: Uint32Array[] = [];
    let [from, bytes] = [0, 0];
    for (let to = 1; to <= ids.length; to++) {
      bytes += pairs.valueBytes(to - 1);
      if (bytes < BATCH_BYTES && to < ids.length) continue;
      batches.push(ids.subarray(from, to));
      [from, bytes] = [to, 0];
    }
    yield* batches;
  }
}
