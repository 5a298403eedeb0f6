/**
 * Whether `a` comes before `b` where runs of digits count as numbers: "4m5" before "4m600". For sort_by_label. Like the package that Prometheus
 * sorts with, it says that neither of "" and "x" comes before the other.
 */
export function comesBefore(a: string, b: string): boolean {
  const left = a.match(/\d+|\D+/g) ?? [];
  const right = b.match(/\d+|\D+/g) ?? [];
  for (const [i, chunk] of left.entries()) {
    const other = right[i];
    if (other === undefined) return false;
    const [number, otherNumber] = [numberOf(chunk), numberOf(other)];
    const areNumbers = number !== undefined && otherNumber !== undefined;
    if (areNumbers ? number !== otherNumber : chunk !== other) {
      return areNumbers ? number < otherNumber : chunk < other;
    }
    if (i === left.length - 1) return true;
    if (i === right.length - 1) return false;
  }
  return false;
}

/** undefined for text, and for what does not fit into an int64. */
function numberOf(chunk: string): bigint | undefined {
  if (!/^\d/.test(chunk)) return undefined;
  const value = BigInt(chunk);
  return value < 2n ** 63n ? value : undefined;
}
