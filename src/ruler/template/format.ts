/** Go's fmt package for template values. */
import { quoteGo, quoteRune, unicodeName } from "../../promql/syntax/go-text.ts";
import { checkLength } from "./budget.ts";
import { floatText } from "./numbers.ts";
import { timeGoString } from "./time.ts";
import { BYTES, basicOf, stringerText, typeName, type Value } from "./value.ts";

interface Spec {
  readonly verb: string;
  readonly flags: string;
  readonly width?: number | undefined;
  readonly precision?: number | undefined;
}

const PLAIN: Spec = { verb: "v", flags: "" };

/** As an action prints it. */
export function printValue(value: Value): string {
  if (typeof value === "string") return value;
  if (value === undefined) return "<no value>";
  const text = format(value, PLAIN);
  // An action follows a pointer first.
  return typeof value === "object" && value.kind === "struct" ? text.replace(/^&/, "") : text;
}

export function sprint(values: readonly Value[]): string {
  const isString = (index: number): boolean => typeof basicOf(values[index]) === "string";
  return joined(values, "", (value, index) => {
    const isSpaced = index > 0 && !isString(index) && !isString(index - 1);
    return (isSpaced ? " " : "") + format(value, PLAIN);
  });
}

export function sprintln(values: readonly Value[]): string {
  return `${joined(values, " ", (value) => format(value, PLAIN))}\n`;
}

export function formatG4(value: number): string {
  return formatFloat(value, { verb: "g", flags: "", precision: 4 });
}

/** Flags, width and precision, each with an optional argument index, and the verb. */
const DIRECTIVE =
  /%([-+# 0]*)(?:(\[[^\]]{0,20}\])?(\*|\d+))?(?:\.(\[[^\]]{0,20}\])?(\*|\d*))?(\[[^\]]{0,20}\])?(.?)/gsu;
const SIZE_MAX = 1e6;

export function sprintf(pattern: string, values: readonly Value[]): string {
  let next = 0;
  let isReordered = false;
  let length = 0;
  const directive = (match: RegExpExecArray): string => {
    const [, givenFlags = "", widthIndex, widthText, precisionIndex, precisionText, index] = match;
    const verb = match[7] ?? "";
    let flags = givenFlags;
    let errors = "";
    let isIndexBad = false;
    const seek = (text: string | undefined): void => {
      if (text === undefined) return;
      isReordered = true;
      const position = /^\[\d+\]$/.test(text) ? Number(text.slice(1, -1)) : 0;
      if (position >= 1 && position <= values.length) next = position - 1;
      else isIndexBad = true;
    };
    const size = (text: string | undefined, error: string): number | undefined => {
      if (text === undefined) return undefined;
      let value = text === "*" ? undefined : BigInt(Math.min(Number(text), SIZE_MAX + 1));
      if (text === "*" && next < values.length) {
        const given = basicOf(values[next++]);
        if (typeof given === "bigint") value = given;
      }
      const isGood = value !== undefined && Math.abs(Number(value)) <= SIZE_MAX;
      if (isGood && (Number(value) >= 0 || error === "WIDTH")) return Number(value);
      errors += `%!(BAD${error})`;
      return undefined;
    };
    seek(widthIndex);
    if (widthIndex !== undefined && widthText !== "*") isIndexBad = true;
    const width = size(widthText, "WIDTH");
    if (width !== undefined && width < 0) flags += "-";
    seek(precisionIndex);
    const precision = size(precisionText, "PREC");
    seek(index);
    if (verb === "") return `${errors}%!(NOVERB)`;
    if (verb === "%") return `${errors}%`;
    if (isIndexBad) return `${errors}%!${verb}(BADINDEX)`;
    if (next >= values.length) return `${errors}%!${verb}(MISSING)`;
    return (
      errors + format(values[next++], { verb, flags, width: width && Math.abs(width), precision })
    );
  };
  let text = "";
  for (const match of pattern.matchAll(DIRECTIVE)) {
    text += pattern.slice(length, match.index) + directive(match);
    length = match.index + match[0].length;
    checkLength(text.length);
  }
  text += pattern.slice(length);
  if (isReordered || next >= values.length) return text;
  return `${text}%!(EXTRA ${joined(values.slice(next), ", ", (value) => typed(value, PLAIN))})`;
}

/** Stops as soon as the text is too long: a value may contain another many times over. */
function joined<Item>(
  items: Iterable<Item>,
  separator: string,
  textOf: (item: Item, index: number) => string,
): string {
  let text = "";
  let index = 0;
  for (const item of items) {
    text += (index > 0 ? separator : "") + textOf(item, index++);
    checkLength(text.length);
  }
  return text;
}

function typed(value: Value, spec: Spec): string {
  if (value === undefined) return "<nil>";
  const text = formatBasic(basicOf(value), { ...spec, verb: "v" }, true) ?? format(value, PLAIN);
  return `${typeName(value)}=${text}`;
}

function format(value: Value, spec: Spec): string {
  const { verb, flags } = spec;
  if (value === undefined && "vT".includes(verb)) return pad("<nil>", spec);
  if (verb === "T") return formatString(typeName(value), { ...spec, verb: "s" }) ?? "";
  const isGoSyntax = verb === "v" && flags.includes("#");
  const text = "vsxXq".includes(verb) && !isGoSyntax ? stringerText(value) : undefined;
  if (text === undefined && typeof value === "object") {
    if (value.kind === "time" && isGoSyntax) {
      return format(timeGoString(value.ns), { ...spec, verb: "s" });
    }
    if (value.kind === "list" && value.type === BYTES && "sxXq".includes(verb)) {
      return format(Buffer.from(value.items.map((byte) => Number(basicOf(byte)))).toString(), spec);
    }
    const separator = isGoSyntax ? ", " : " ";
    if (value.kind === "map") {
      const entry = ([key, item]: [string, Value]): string =>
        `${format(key, spec)}:${item === undefined ? "<nil>" : format(item, spec)}`;
      const entries = joined(value.entries, separator, entry);
      return isGoSyntax ? `${value.type}{${entries}}` : `map[${entries}]`;
    }
    if (value.kind === "list") {
      const items = joined(value.items, separator, (item) => format(item, spec));
      return isGoSyntax ? `${value.type}{${items}}` : `[${items}]`;
    }
    if (value.kind === "struct") {
      const isNamed = verb === "v" && /[+#]/.test(flags);
      const field = ([name, item]: [string, Value]): string =>
        (isNamed ? `${name}:` : "") + format(item, spec);
      const type = isGoSyntax ? value.type.replace(/^\*/, "") : "";
      return `${value.type.startsWith("*") ? "&" : ""}${type}{${joined(value.fields, separator, field)}}`;
    }
  }
  return formatBasic(text ?? basicOf(value), spec) ?? `%!${verb}(${typed(value, spec)})`;
}

/** Undefined: the verb does not apply. `keepsFlags`: + and # have their meaning for other verbs. */
function formatBasic(
  value: ReturnType<typeof basicOf>,
  given: Spec,
  keepsFlags = false,
): string | undefined {
  let spec = given;
  if (given.verb === "v" && !keepsFlags) {
    const isQuoted = typeof value === "string" && given.flags.includes("#");
    spec = { ...given, flags: given.flags.replaceAll(/[+#]/g, ""), verb: isQuoted ? "q" : "v" };
  }
  if (typeof value === "string") return formatString(value, spec);
  if (typeof value === "bigint") return formatInteger(value, spec);
  if (typeof value === "number") {
    return "vbeEfFgGxX".includes(spec.verb) ? formatFloat(value, spec) : undefined;
  }
  return value !== undefined && "tv".includes(spec.verb) ? pad(String(value), spec) : undefined;
}

function pad(text: string, { flags, width }: Spec, allowsZeros = true): string {
  if (width === undefined) return text;
  const missing = Math.max(width - Array.from(text).length, 0);
  if (flags.includes("-")) return text + " ".repeat(missing);
  return (allowsZeros && flags.includes("0") ? "0" : " ").repeat(missing) + text;
}

function padsWithZeros({ flags }: Spec): boolean {
  return flags.includes("0") && !flags.includes("-");
}

function signOf(isNegative: boolean, { flags }: Spec): string {
  if (isNegative) return "-";
  if (flags.includes("+")) return "+";
  return flags.includes(" ") ? " " : "";
}

function asciiOnly(quoted: string): string {
  return quoted.replaceAll(/[^ -~]/gu, (char) => {
    const hex = (char.codePointAt(0) ?? 0).toString(16);
    return hex.length > 4 ? `\\U${hex.padStart(8, "0")}` : `\\u${hex.padStart(4, "0")}`;
  });
}

function formatString(whole: string, spec: Spec): string | undefined {
  const { verb, flags, precision } = spec;
  if (verb === "x" || verb === "X") {
    const prefix = flags.includes("#") ? "0x" : "";
    const bytes = Array.from(Buffer.from(whole).subarray(0, precision), (byte) =>
      byte.toString(16).padStart(2, "0"),
    );
    const hex =
      bytes.length === 0 ? "" : prefix + bytes.join(flags.includes(" ") ? ` ${prefix}` : "");
    return pad(verb === "X" ? hex.toUpperCase() : hex, spec);
  }
  const text = precision === undefined ? whole : Array.from(whole).slice(0, precision).join("");
  if (verb === "s" || verb === "v") return pad(text, spec);
  if (verb !== "q") return undefined;
  if (flags.includes("#") && !/[`\ufeff]|(?!\t)\p{Cc}/u.test(text)) return pad(`\`${text}\``, spec);
  return pad(flags.includes("+") ? asciiOnly(quoteGo(text)) : quoteGo(text), spec);
}

const BASES: Readonly<Record<string, readonly [base: number, prefix: string]>> = {
  v: [10, ""],
  d: [10, ""],
  b: [2, "0b"],
  o: [8, "0"],
  O: [8, "0"],
  x: [16, "0x"],
  X: [16, "0x"],
};

function formatInteger(value: bigint, spec: Spec): string | undefined {
  const { verb, flags, width, precision } = spec;
  if ("cqU".includes(verb)) return formatRune(value, spec);
  const [base, alternate] = BASES[verb] ?? [];
  if (base === undefined) return undefined;
  if (precision === 0 && value === 0n) return pad("", spec, false);
  const sign = signOf(value < 0n, spec);
  const count = precision ?? (padsWithZeros(spec) ? (width ?? 0) - sign.length : 0);
  let digits = (value < 0n ? -value : value).toString(base).padStart(count, "0");
  if (flags.includes("#") && !(base === 8 && digits.startsWith("0"))) digits = alternate + digits;
  if (verb === "O") digits = `0o${digits}`;
  return pad(sign + (verb === "X" ? digits.toUpperCase() : digits), spec, false);
}

function formatRune(value: bigint, spec: Spec): string {
  const isValid = value >= 0n && value <= 0x10ffffn;
  const char = isValid ? String.fromCodePoint(Number(value)).toWellFormed() : "\ufffd";
  if (spec.verb === "c") return pad(char, spec);
  if (spec.verb === "q") {
    return pad(spec.flags.includes("+") ? asciiOnly(quoteRune(char)) : quoteRune(char), spec);
  }
  const hex = BigInt.asUintN(64, value).toString(16).toUpperCase();
  const shown = spec.flags.includes("#") && isValid ? unicodeName(char).replace(/^\S+/, "") : "";
  return pad(`U+${hex.padStart(Math.max(spec.precision ?? 0, 4), "0")}${shown}`, spec, false);
}

function formatFloat(value: number, spec: Spec): string {
  if (Number.isNaN(value)) return pad(`${signOf(false, spec)}NaN`, spec, false);
  const sign = signOf(value < 0 || Object.is(value, -0), spec);
  if (!Number.isFinite(value)) return pad(`${sign || "+"}Inf`, spec, false);
  const verb = spec.verb === "v" ? "g" : spec.verb.toLowerCase();
  const precision = spec.precision ?? ("ef".includes(verb) ? 6 : undefined);
  let text = floatText(Math.abs(value), verb, precision);
  if (spec.flags.includes("#") && verb !== "b") {
    text = withPoint(text, verb === "g" || spec.verb === "x" ? (precision ?? 6) : 0);
  }
  if ("EGX".includes(spec.verb)) text = text.toUpperCase();
  if (padsWithZeros(spec)) text = text.padStart((spec.width ?? 0) - sign.length, "0");
  return pad(sign + text, spec, false);
}

/** The # flag: always a decimal point, and trailing zeros up to this many significant digits. */
function withPoint(text: string, significant: number): string {
  const found = text.search(text.includes("p") ? /p/ : /e/);
  const end = found < 0 ? text.length : found;
  const mantissa = text.slice(0, end);
  const digits = mantissa === "0" ? 1 : mantissa.replace(".", "").replace(/^0*/, "").length;
  const zeros = "0".repeat(Math.max(significant - digits, 0));
  return `${mantissa}${mantissa.includes(".") ? "" : "."}${zeros}${text.slice(end)}`;
}
