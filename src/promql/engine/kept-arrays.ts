/**
 * Arrays that a query keeps until it ends. malloc returns only large blocks to the system: small ones would stay resident in each
 * thread that has ever run a large query. So once a query is large, these are cut from large pieces.
 */

/** 0: each array has its own buffer. */
let pieceBytes = 0;
let piece = new ArrayBuffer(0);
let usedBytes = 0;

/** For the rest of this thread's query. */
export function keepInPieces(bytes: number): void {
  pieceBytes = bytes;
}

/** At the end of a query. */
export function dropPieces(): void {
  if (pieceBytes === 0) return;
  [pieceBytes, piece, usedBytes] = [0, new ArrayBuffer(0), 0];
}

export function isKeptInPieces(): boolean {
  return pieceBytes > 0;
}

interface Kind<Column> {
  new (count: number): Column;
  new (buffer: ArrayBuffer, at: number, count: number): Column;
  readonly BYTES_PER_ELEMENT: number;
}

/** Zeros. */
export function kept<Column>(kind: Kind<Column>, count: number): Column {
  const sizeBytes = 8 * Math.ceil((count * kind.BYTES_PER_ELEMENT) / 8);
  // Very short ones lie in V8's heap.
  if (sizeBytes <= 64 || sizeBytes > pieceBytes / 8) return new kind(count);
  if (usedBytes + sizeBytes > piece.byteLength)
    [piece, usedBytes] = [new ArrayBuffer(pieceBytes), 0];
  usedBytes += sizeBytes;
  return new kind(piece, usedBytes - sizeBytes, count);
}
