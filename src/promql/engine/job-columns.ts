/**
 * Large columns of a query's tables. A thread frees them when its job ends. V8 would keep them until a major collection, and malloc
 * would then keep the memory of several queries.
 */
import { freeBytes } from "../../base/free-bytes.ts";

const LISTED_LENGTH_MIN = 16 * 1024;
/** The list also keeps the columns that a query has outgrown, so further ones are left to V8. */
const LISTED_BYTES_MAX = 32 * 2 ** 20;

let listed: Int32Array[] = [];
/** 0 outside of a job. */
let roomBytes = 0;

/** Zeros. */
export function newColumn(length: number): Int32Array<ArrayBuffer> {
  const column = new Int32Array(length);
  if (length >= LISTED_LENGTH_MIN && column.byteLength <= roomBytes) {
    roomBytes -= column.byteLength;
    listed.push(column);
  }
  return column;
}

/** No table that `job` makes or adds to may outlast it. */
export function freeingColumns<Result>(job: () => Result): Result {
  roomBytes = LISTED_BYTES_MAX;
  try {
    return job();
  } finally {
    freeBytes(listed);
    [listed, roomBytes] = [[], 0];
  }
}
