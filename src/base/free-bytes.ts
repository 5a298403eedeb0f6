/**
 * Gives the memory of large arrays back at once; the arrays are empty afterwards. V8 would do it at its next major collection, and the
 * more such memory there is the sooner it begins one: a heap marked anew for every few queries took a fifth of their CPU.
 */
export function freeBytes(arrays: Iterable<ArrayBufferView>): void {
  for (const { buffer } of arrays)
    if (buffer instanceof ArrayBuffer && !buffer.detached) buffer.transfer(0);
}

/** Smaller arrays may be views of a pool, of a socket's buffer or of a cache's entry. */
const LARGE_BYTES = 2 ** 20;

/** For responses that nobody else holds and that are not being written any more. */
export function freeLargeBytes(arrays: readonly ArrayBufferView[]): void {
  freeBytes(arrays.filter(({ byteLength }) => byteLength > LARGE_BYTES));
}
