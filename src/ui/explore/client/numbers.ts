/** Sample values: as the API writes them, and as people read them. */

/** The API writes numbers as text, and what is no number as NaN, +Inf and -Inf. */
export function parseValue(text: string): number {
  if (text === "+Inf" || text === "Inf") return Number.POSITIVE_INFINITY;
  if (text === "-Inf") return Number.NEGATIVE_INFINITY;
  return Number(text);
}

const UNITS: readonly (readonly [size: number, suffix: string])[] = [
  [1e12, "T"],
  [1e9, "G"],
  [1e6, "M"],
  [1e3, "k"],
];

/** Short, for axes and legends: 1.235M, 0.0012, 3.1e-9. */
export function formatValue(value: number, digits = 4): string {
  if (Number.isNaN(value)) return "NaN";
  if (!Number.isFinite(value)) return value > 0 ? "+Inf" : "-Inf";
  const size = Math.abs(value);
  if (size !== 0 && (size < 1e-4 || size >= 1e15))
    return Number(value.toPrecision(digits)).toExponential();
  const [unit, suffix] = UNITS.find(([from]) => size >= from && size >= 10_000) ?? [1, ""];
  return `${Number((value / unit).toPrecision(digits))}${suffix}`;
}

const DIGITS_SHOWN = 12;

/** A value of the API without the noise of floating point: 0.2 for 0.19999999999999998. Whole parts and thousandths stay. */
export function roundedText(text: string): string {
  const [, whole] = /^-?(\d+)\.\d/.exec(text) ?? [];
  if (whole === undefined) return text;
  const digits = Math.max(DIGITS_SHOWN, whole.length + 3);
  return String(Number(Number(text).toPrecision(digits)));
}
