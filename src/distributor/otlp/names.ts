/** Prometheus' names for OTLP metrics and attributes. */
import type { OtlpLimits } from "../../model/limits.ts";

export interface NameRules {
  /** Characters outside Prometheus' classic set become underscores. */
  readonly escapes: boolean;
  readonly addsSuffixes: boolean;
  readonly prefixesUnderscore: boolean;
  readonly keepsUnderscoreRuns: boolean;
}

export function nameRules(limits: OtlpLimits): NameRules {
  const strategy = limits.otelTranslationStrategy;
  return {
    escapes: !strategy.startsWith("No"),
    addsSuffixes:
      strategy === "" ? limits.otelMetricSuffixesEnabled : strategy.endsWith("WithSuffixes"),
    prefixesUnderscore: limits.otelLabelNameUnderscoreSanitization,
    keepsUnderscoreRuns: limits.otelLabelNamePreserveMultipleUnderscores,
  };
}

export function labelName(key: string, rules: NameRules): string {
  if (!rules.escapes) return key;
  const name = rules.keepsUnderscoreRuns ? key.replace(/[^a-zA-Z0-9]/gu, "_") : collapsed(key);
  if (/^\d/.test(name)) return `key_${name}`;
  return rules.prefixesUnderscore && /^_(?!_)/.test(name) ? `key${name}` : name;
}

/** Reserved names like `__replica__` keep their double underscores. */
function collapsed(key: string): string {
  const isReserved = key.length >= 4 && key.startsWith("__") && key.endsWith("__");
  const name = (isReserved ? key.slice(2, -2) : key).replace(/[^a-zA-Z0-9]+/g, "_");
  return isReserved ? `__${name}__` : name;
}

function table(pairs: string): ReadonlyMap<string, string> {
  return new Map(pairs.split(/\s+/).map((pair) => pair.split("=") as [string, string]));
}

/** From UCUM's symbols. "tibibytes" is Prometheus' spelling. */
const UNITS =
  table(`d=days h=hours min=minutes s=seconds ms=milliseconds us=microseconds ns=nanoseconds
  By=bytes KiBy=kibibytes MiBy=mebibytes GiBy=gibibytes TiBy=tibibytes
  KBy=kilobytes MBy=megabytes GBy=gigabytes TBy=terabytes
  m=meters V=volts A=amperes J=joules W=watts g=grams Cel=celsius Hz=hertz 1= %=percent`);
const PER_UNITS = table("s=second m=minute h=hour d=day w=week mo=month y=year");

export interface NamedMetric {
  readonly name: string;
  readonly unit: string;
  /** "counter" is a monotonic sum. */
  readonly type: "counter" | "gauge" | "other";
}

export function metricName({ name, unit, type }: NamedMetric, rules: NameRules): string {
  if (!rules.addsSuffixes) {
    return rules.escapes ? withoutLeadingDigit(wordsOf(name, /[^a-zA-Z0-9:_]+/).join("_")) : name;
  }
  const [main, per] = unitWords(unit);
  const last = type === "counter" ? "total" : type === "gauge" && unit === "1" ? "ratio" : "";
  if (!rules.escapes) {
    const rate = per === "" ? "" : `per_${per}`;
    const stem = withoutSuffix(withoutSuffix(name, last), rate);
    const suffixes = [stem.endsWith(main) ? "" : main, rate, last];
    return [stem, ...suffixes.filter((suffix) => suffix !== "")].join("_");
  }
  const words = wordsOf(name, NOT_IN_WORD);
  const mainWord = main.replace(NOT_IN_WORD, "_").replace(/^_/, "");
  const perWords = wordsOf(per, NOT_IN_WORD);
  if (!words.includes(mainWord))
    words.push(perWords.length > 0 ? mainWord.replace(/_$/, "") : mainWord);
  if (perWords.length > 0) words.push(`per_${perWords.join("_")}`);
  const kept = words.filter((word) => word !== "" && word !== last);
  if (last !== "") kept.push(last);
  return withoutLeadingDigit(kept.join("_"));
}

const NOT_IN_WORD = /[^a-zA-Z0-9:]+/g;
/** ASCII other than letters and digits. */
const SEPARATOR = /[ -/:-@[-`{-~]/;

/** Also drops the separator before it. Prometheus takes any byte for one, which makes "su_total" of "subtotal". */
function withoutSuffix(name: string, suffix: string): string {
  const stemLength = name.length - suffix.length - 1;
  const hasSuffix = suffix !== "" && stemLength > 0 && name.endsWith(suffix);
  return hasSuffix && SEPARATOR.test(name.charAt(stemLength)) ? name.slice(0, stemLength) : name;
}

/** The unit in metadata: "By/s" is "bytes_per_second", with any strategy. */
export function unitName(unit: string): string {
  const [main, per] = unitWords(unit);
  return wordsOf(per === "" ? main : `${main}_per_${per}`, NOT_IN_WORD).join("_");
}

function wordsOf(text: string, separator: RegExp): string[] {
  return text.split(separator).filter((word) => word !== "");
}

function withoutLeadingDigit(name: string): string {
  return /^\d/.test(name) ? `_${name}` : name;
}

/** "By/s" is ["bytes", "second"]. An annotation in braces is no unit. */
function unitWords(unit: string): readonly [main: string, per: string] {
  const slash = unit.includes("/") ? unit.indexOf("/") : unit.length;
  const word = (symbol: string, known: ReadonlyMap<string, string>): string =>
    /[{}]/.test(symbol) ? "" : (known.get(symbol) ?? symbol);
  return [word(unit.slice(0, slash).trim(), UNITS), word(unit.slice(slash + 1).trim(), PER_UNITS)];
}

/** The value of `le` or `quantile`: the shortest decimal without an exponent, as Go writes it. */
export function boundText(bound: number): string {
  if (!Number.isFinite(bound)) return Number.isNaN(bound) ? "NaN" : bound > 0 ? "+Inf" : "-Inf";
  const [mantissa = "", exponent] = String(Math.abs(bound)).split("e");
  const sign = bound < 0 ? "-" : "";
  if (exponent === undefined) return sign + mantissa;
  const digits = mantissa.replace(".", "");
  const power = Number(exponent);
  return (
    sign + (power > 0 ? digits.padEnd(power + 1, "0") : `0.${"0".repeat(-power - 1)}${digits}`)
  );
}
