/** Reads a valid packed chunk as docs/internals/formats/packed-chunk.md describes it. Values are given as their bits. */
const word = new DataView(new ArrayBuffer(8));

function decimalBits(integer: bigint, exponent: number): bigint {
  if (exponent === 31) return BigInt.asUintN(64, integer);
  word.setFloat64(0, Number(BigInt.asIntN(64, integer)) / Number(`1e${exponent}`));
  return word.getBigUint64(0);
}

export function floatOf(bits: bigint): number {
  word.setBigUint64(0, bits);
  return word.getFloat64(0);
}

export function readPackedChunk(data: Uint8Array) {
  const bytes = Buffer.from(data);
  let at = 2;
  const skip = (count: number) => (at += count) - count;
  const byte = () => bytes.readUInt8(skip(1));
  const varint = (): bigint => {
    const low = BigInt(byte());
    return low < 128n ? low : low - 128n + (varint() << 7n);
  };
  const signed = (value = varint()) => (value >> 1n) ^ -(value & 1n);
  const float = () => bytes.readBigUInt64LE(skip(8));
  const number = (e = byte()) => (e === 31 ? float() : decimalBits(signed(), e));
  const heads: number[] = [];

  function page(count: number): bigint[] {
    varint();
    const head = byte();
    heads.push(head);
    const isLine = (head & 32) !== 0;
    const [base, divisor, step, width] = [signed(), head & 64 ? varint() : 1n, signed(), byte()];
    const length = isLine ? count : count - 1;
    const begin = skip(Math.ceil((length * width) / 8));
    const padded = Buffer.concat([bytes.subarray(begin, at), Buffer.alloc(8)]);
    const fields = Array.from({ length }, (_, i) =>
      BigInt.asUintN(width, padded.readBigUInt64LE((i * width) >> 3) >> BigInt((i * width) & 7)),
    );
    for (let left = head & 128 ? varint() : 0n, i = 0; left > 0; left--, i++) {
      i += Number(varint());
      fields[i]! += signed();
    }
    let sum = base;
    const line = (i: number) => BigInt.asIntN(64, step * BigInt(i)) >> 8n;
    const integers = isLine
      ? fields.map((field, i) => base + divisor * (line(i) + field))
      : [base, ...fields.map((field) => (sum += divisor * (step + field)))];
    const values = integers.map((integer) => decimalBits(integer, head & 31));
    for (let left = head & 128 ? varint() : 0n, i = 0; left > 0; left--, i++) {
      const code = Number(varint());
      i += code >> 2;
      const kind = code & 3;
      values[i] = kind === 0 ? float() : values[i]! + ([1n, -1n][kind - 1] ?? signed());
    }
    return values;
  }

  const column = (count: number) =>
    Array.from({ length: Math.ceil(count / 256) }, (_, i) =>
      page(Math.min(256, count - 256 * i)),
    ).flat();

  const timesEnd = Number(varint()) + at;
  const [staleCount, firstMs, spanMs] = [Number(varint()), Number(signed()), Number(varint())];
  const count = bytes.readUInt16BE(0) - staleCount;
  const staleTimes = Array.from({ length: staleCount }, () => firstMs + bytes.readInt32LE(skip(4)));
  const offsets =
    at === timesEnd
      ? Array.from({ length: count }, (_, i) => i && i * (spanMs / (count - 1)))
      : column(count).map(floatOf);
  const times = offsets.map((offset) => firstMs + offset);
  if (count === 0) return { staleTimes, times, values: [], heads };
  const flags = byte();
  const first = number();
  const last = flags & 1 ? first : number();
  const [min, max] = flags & 8 ? [number(), number()] : [first, last];
  const values = flags & 1 ? times.map(() => first) : column(count);
  const marks = { isConstant: !!(flags & 1), decreases: !!(flags & 2), hasNaN: !!(flags & 4) };
  return { staleTimes, times, values, heads, summary: { first, last, min, max, ...marks } };
}
