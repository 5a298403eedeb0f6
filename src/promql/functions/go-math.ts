/** Arithmetic where Go's math package and JavaScript's Math differ. */

/** math.Pow: 1 to any power and -1 to an infinite one are 1, where JavaScript says NaN. */
export function powGo(base: number, exponent: number): number {
  if (base === 1 || (base === -1 && Math.abs(exponent) === Number.POSITIVE_INFINITY)) return 1;
  return base ** exponent;
}

/** math.Cosh and math.Sinh go by way of the exponential, which is infinite a little earlier than half of it. */
export function coshGo(value: number): number {
  return Math.abs(value) > 21 ? Math.exp(Math.abs(value)) * 0.5 : Math.cosh(value);
}

export function sinhGo(value: number): number {
  return Math.abs(value) > 21
    ? Math.sign(value) * Math.exp(Math.abs(value)) * 0.5
    : Math.sinh(value);
}

/** math.Max: an infinity that decides the result goes before NaN. */
export function maxGo(a: number, b: number): number {
  const infinity = Number.POSITIVE_INFINITY;
  return a === infinity || b === infinity ? infinity : Math.max(a, b);
}

/** math.Min, likewise. */
export function minGo(a: number, b: number): number {
  const infinity = Number.NEGATIVE_INFINITY;
  return a === infinity || b === infinity ? infinity : Math.min(a, b);
}

/** int64(value) on amd64: what does not fit, NaN too, becomes the least int64. */
export function truncateToInt64(value: number): number {
  return Math.abs(value) < 2 ** 63 ? Math.trunc(value) : -(2 ** 63);
}
