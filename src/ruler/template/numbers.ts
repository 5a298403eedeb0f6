/** Numbers as Go's strconv reads and writes them. */
import { parseFloatGo, quoteGo } from "../../promql/syntax/go-text.ts";

const INTEGER = /^(?:0x(?:_?[\da-f])+|0o(?:_?[0-7])+|0b(?:_?[01])+|0(?:_?[0-7])*|[1-9](?:_?\d)*)$/;
const LITERAL_LENGTH_MAX = 400;

/** An int, a float64, or why the literal is neither. */
export function readNumberLiteral(literal: string): bigint | number | string {
  const illegal = `illegal number syntax: ${quoteGo(literal)}`;
  if (literal.length > LITERAL_LENGTH_MAX) return illegal;
  if (literal.endsWith("i")) return `complex numbers are not supported: ${quoteGo(literal)}`;
  const body = literal.replace(/^[-+]/, "").toLowerCase();
  const sign = literal.startsWith("-") ? -1 : 1;
  if (INTEGER.test(body)) {
    const value = BigInt(sign) * BigInt(body.replaceAll("_", "").replace(/^0(?=\d)/, "0o"));
    return BigInt.asIntN(64, value) === value ? value : `integer overflow: ${quoteGo(literal)}`;
  }
  const plain = body.replaceAll(/(?<=[\da-f])_(?=[\da-f])/g, "");
  const hex = /^0x([\da-f]*)\.?([\da-f]*)p([-+]?\d+)$/.exec(plain);
  const [, whole = "", fraction = "", power = ""] = hex ?? [];
  const value = hex
    ? Number.parseInt(whole + fraction, 16) * 2 ** (Number(power) - 4 * fraction.length)
    : parseFloatGo(plain);
  if (value === undefined || !Number.isFinite(value)) return illegal;
  return /[.ep]/.test(plain) ? sign * value : `integer overflow: ${quoteGo(literal)}`;
}

/** 0.digits × 10^point, without trailing zeros. */
interface Decimal {
  readonly digits: string;
  readonly point: number;
}

/**
 * strconv.FormatFloat of a finite value that is not negative, for the verbs b, e, f, g and x.
 * Without a precision, the shortest text that reads back as the value.
 */
export function floatText(value: number, verb: string, precision?: number): string {
  if (verb === "b" || verb === "x") return binaryText(value, verb, precision);
  if (precision === undefined) {
    const decimal = shortest(value);
    const { digits, point } = decimal;
    const isScientific = verb === "e" || (verb === "g" && (point < -3 || point > 6));
    if (isScientific) return scientific(decimal, Math.max(digits.length - 1, 0));
    return fixed(decimal, Math.max(digits.length - point, 0));
  }
  const whole = exact(value);
  if (verb === "e") return scientific(rounded(whole, precision + 1), precision);
  if (verb === "f") return fixed(rounded(whole, whole.point + precision), precision);
  const significant = Math.max(precision, 1);
  const decimal = rounded(whole, significant);
  const { digits, point } = decimal;
  if (point < -3 || point > significant) return scientific(decimal, digits.length - 1);
  return fixed(decimal, Math.max(digits.length - point, 0));
}

function trimmed(digits: string, point: number): Decimal {
  let end = digits.length;
  while (digits[end - 1] === "0") end--;
  return { digits: digits.slice(0, end), point: end === 0 ? 1 : point };
}

function shortest(value: number): Decimal {
  const [mantissa = "", power] = value.toExponential().split("e");
  return trimmed(mantissa.replace(".", ""), Number(power) + 1);
}

const view = new DataView(new ArrayBuffer(8));

/** The value is mantissa × 2^power. */
function binary(value: number): { mantissa: bigint; power: number } {
  view.setFloat64(0, value);
  const bits = view.getBigUint64(0);
  const exponent = Number(bits >> 52n);
  const fraction = BigInt.asUintN(52, bits);
  if (exponent === 0) return { mantissa: fraction, power: -1074 };
  return { mantissa: fraction | (1n << 52n), power: exponent - 1075 };
}

/** JavaScript's own methods round ties up, and Go to even, so rounding starts from all digits. */
function exact(value: number): Decimal {
  if (Number.isSafeInteger(value)) return shortest(value);
  const { mantissa, power } = binary(value);
  const digits = String(power >= 0 ? mantissa << BigInt(power) : mantissa * 5n ** BigInt(-power));
  return trimmed(digits, digits.length + Math.min(power, 0));
}

function rounded(decimal: Decimal, count: number): Decimal {
  const { digits, point } = decimal;
  if (count >= digits.length) return decimal;
  if (count < 0) return trimmed("", 0);
  const kept = digits.slice(0, count);
  const rest = digits.slice(count);
  const isUp = rest === "5" ? Number(kept.at(-1) ?? 0) % 2 === 1 : rest > "5";
  if (!isUp) return trimmed(kept, point);
  const raised = String(BigInt(kept) + 1n);
  return trimmed(raised, point + raised.length - kept.length);
}

function exponentText(exponent: number): string {
  return (exponent < 0 ? "-" : "+") + String(Math.abs(exponent)).padStart(2, "0");
}

function scientific({ digits, point }: Decimal, decimals: number): string {
  const fraction = decimals > 0 ? `.${digits.slice(1).padEnd(decimals, "0")}` : "";
  return `${digits[0] ?? "0"}${fraction}e${exponentText(point - 1)}`;
}

function fixed({ digits, point }: Decimal, decimals: number): string {
  const whole = point > 0 ? digits.slice(0, point).padEnd(point, "0") : "0";
  if (decimals === 0) return whole;
  const fraction = point >= 0 ? digits.slice(point) : "0".repeat(-point) + digits;
  return `${whole}.${fraction.padEnd(decimals, "0")}`;
}

function binaryText(value: number, verb: "b" | "x", precision: number | undefined): string {
  let { mantissa, power } = binary(value);
  if (verb === "b") return `${mantissa}p${power < 0 ? "" : "+"}${power}`;
  for (; mantissa > 0n && mantissa < 1n << 52n; power--) mantissa <<= 1n;
  if (precision !== undefined && precision < 13) {
    const shift = BigInt(52 - 4 * precision);
    const odd = (mantissa >> shift) & 1n;
    mantissa = ((mantissa + (1n << (shift - 1n)) - 1n + odd) >> shift) << shift;
    if (mantissa >> 53n > 0n) [mantissa, power] = [mantissa >> 1n, power + 1];
  }
  const hex = mantissa.toString(16);
  const fraction = trimmed(hex.slice(1), 0).digits.padEnd(precision ?? 0, "0");
  const exponent = exponentText(value === 0 ? 0 : power + 52);
  return `0x${hex.slice(0, 1)}${fraction === "" ? "" : "."}${fraction}p${exponent}`;
}
