/**
 * The kinds of value an option can have. A kind reads the text of a flag or of a YAML scalar, checks a parsed
 * YAML structure where the value is one, and prints a value back as something YAML can hold.
 * `parse(print(value))` gives the value again, for every kind but secrets (which print as stars).
 */
import * as z from "zod";
import { formatDuration } from "../duration.ts";
import { maskUrls, secretMask, splitUrl } from "../url-secrets.ts";
import { parseDuration } from "./duration.ts";
import { bad, good, type Parsed } from "./parsed.ts";
import { formatSize, parseSize } from "./size.ts";

export interface Kind<T> {
  /** What the reference calls it. */
  readonly name: string;
  /** "scalar": one text; "list": texts, also one text with commas; "structure": YAML checked by `structure`. */
  readonly form: "scalar" | "list" | "structure";
  /** For a list each item is parsed alone and `parse` gets the whole joined by commas. */
  readonly parse: (text: string) => Parsed<T>;
  /** What the YAML of a structure must be. */
  readonly structure?: z.ZodType<T>;
  /** In a list of mappings, the keys whose values are text as written: `1.0` is not `1`. */
  readonly textKeys?: readonly string[];
  readonly print: (value: T) => unknown;
  /** A flag of this kind may stand alone: it then means this text. */
  readonly bareFlag?: string;
  readonly isSecret?: boolean;
}

export interface Bounds {
  readonly min?: number;
  readonly max?: number;
}

export function booleanKind(): Kind<boolean> {
  const texts = new Map([
    ["true", true],
    ["false", false],
    ["t", true],
    ["f", false],
    ["1", true],
    ["0", false],
    // YAML 1.1, which Mimir's parser accepts.
    ["yes", true],
    ["no", false],
    ["y", true],
    ["n", false],
    ["on", true],
    ["off", false],
  ]);
  return {
    name: "boolean",
    form: "scalar",
    bareFlag: "true",
    print: (value) => value,
    parse(text) {
      const value = texts.get(text.trim().toLowerCase());
      return value === undefined ? bad(`"${text}" is not a boolean (true or false)`) : good(value);
    },
  };
}

export function integerKind(bounds: Bounds): Kind<number> {
  return numberKind("int", bounds, (text) => {
    const value = /^[-+]?\d/.test(text) ? Number(text) : Number.NaN;
    return Number.isSafeInteger(value) ? good(value) : bad(`"${text}" is not a whole number`);
  });
}

export function floatKind(bounds: Bounds): Kind<number> {
  return numberKind("float", bounds, (text) => {
    const value = /^[-+]?[.\d]/.test(text) ? Number(text) : Number.NaN;
    return Number.isFinite(value) ? good(value) : bad(`"${text}" is not a number`);
  });
}

export function durationKind(bounds: Bounds): Kind<number> {
  return numberKind("duration", bounds, parseDuration, formatDuration);
}

/** Nobody means to keep blocks for less than the two hours that one spans. */
const LIKELY_MONTHS_MAX = 120;

export function retentionKind(): Kind<number> {
  const isLikeMonths = (text: string): boolean =>
    /^[1-9]\d*m$/.test(text) && Number.parseInt(text, 10) < LIKELY_MONTHS_MAX;
  const read = (text: string): Parsed<number> => {
    if (!isLikeMonths(text)) return parseDuration(text);
    const count = Number.parseInt(text, 10);
    return bad(
      `${text} means minutes, not months, and older data would be deleted. For months write ${30 * count}d, and for minutes ${60 * count}s`,
    );
  };
  return numberKind("duration", {}, read, (periodMs) =>
    isLikeMonths(formatDuration(periodMs)) ? `${periodMs / 1000}s` : formatDuration(periodMs),
  );
}

export function sizeKind(bounds: Bounds): Kind<number> {
  return numberKind("size", bounds, parseSize, undefined, formatSize);
}

function numberKind(
  name: string,
  bounds: Bounds,
  read: (text: string) => Parsed<number>,
  print: (value: number) => unknown = (value) => value,
  show: (value: number) => unknown = print,
): Kind<number> {
  const { min = 0, max = Number.MAX_SAFE_INTEGER } = bounds;
  const check = (value: number): Parsed<number> => {
    if (value < min) {
      return bad(min === 0 ? "must not be negative" : `must not be less than ${String(show(min))}`);
    }
    if (value > max) return bad(`must not be more than ${String(show(max))}`);
    return good(value);
  };
  return {
    name,
    form: "scalar",
    print,
    parse(text) {
      // YAML 1.1 and Go's flags allow 1_000_000.
      const parsed = read(/^[-+]?\d+(_\d+)+$/.test(text) ? text.replaceAll("_", "") : text.trim());
      if ("problem" in parsed) return parsed;
      const checked = check(parsed.value);
      return "problem" in checked ? bad(`${text} ${checked.problem}`) : checked;
    },
  };
}

export function stringKind(
  name = "string",
  pattern?: { matches: RegExp; say: string },
): Kind<string> {
  return {
    name,
    form: "scalar",
    print: (value) => value,
    parse(text) {
      if (pattern !== undefined && !pattern.matches.test(text)) {
        return bad(`${JSON.stringify(text)} ${pattern.say}`);
      }
      return good(text);
    },
  };
}

/** For names and keys in which white space cannot occur: a value from a file often ends with a line break. */
export function trimmedKind(kind: Kind<string>): Kind<string> {
  return { ...kind, parse: (text) => kind.parse(text.trim()) };
}

/** A URL whose user, password and query are sent, and never shown. */
export function secretUrlKind(): Kind<string> {
  // In an invalid one, anything may be the secret.
  const print = (text: string): string =>
    text === "" || splitUrl(text) !== undefined ? maskUrls(text) : secretMask;
  return { ...stringKind("URL"), isSecret: true, print };
}

/** Pages, logs and the ring show every other text as it is, so one that holds credentials is refused unquoted. */
export function shownKind<T>(kind: Kind<T>, isAddress: boolean): Kind<T> {
  const credentials = isAddress ? /[@?#]/ : /:\/\/.*(?:@|\?\S*=)/s;
  const problem =
    "must not hold a user, a password or a query: this setting is shown as it is. Credentials have settings of their own";
  return { ...kind, parse: (text) => (credentials.test(text) ? bad(problem) : kind.parse(text)) };
}

export function secretKind(): Kind<string> {
  return {
    ...stringKind("secret"),
    isSecret: true,
    print: (value) => (value === "" ? "" : secretMask),
  };
}

/** Problems tell the number of the item in place of its text. */
export function secretsKind(check: (text: string) => string | undefined): Kind<readonly string[]> {
  const items = listKind();
  return {
    ...items,
    name: "list of secrets",
    isSecret: true,
    print: (value) => value.map(() => secretMask),
    parse(text) {
      const parsed = items.parse(text);
      if ("problem" in parsed) return parsed;
      for (const [index, item] of parsed.value.entries()) {
        const problem = check(item);
        if (problem !== undefined) return bad(`item ${index + 1} ${problem}`);
      }
      return parsed;
    },
  };
}

export function enumKind<const T extends string>(values: readonly T[]): Kind<T> {
  return {
    name: values.map((value) => value || '""').join(" | "),
    form: "scalar",
    print: (value) => value,
    parse(text) {
      const value = values.find((known) => known === text.replace(/\r?\n$/, ""));
      return value === undefined ? bad(notOneOf(text, values)) : good(value);
    },
  };
}

export function listKind<T extends string = string>(known?: readonly T[]): Kind<readonly T[]> {
  return {
    name: known === undefined ? "list of strings" : `list of ${known.join(" | ")}`,
    form: "list",
    print: (value) => [...value],
    parse(text) {
      const items = text.split(",").map((item) => item.trim());
      const filled = items.filter((item) => item !== "") as T[];
      const stranger = filled.find((item) => known !== undefined && !known.includes(item));
      return stranger === undefined ? good(filled) : bad(notOneOf(stranger, known ?? []));
    },
  };
}

/** Durations, ascending, each a multiple of the one before: "2h,12h,24h". */
export function rangesKind(): Kind<readonly number[]> {
  const items = listKind();
  return {
    name: "list of durations",
    form: "list",
    print: (value) => value.map(formatDuration),
    parse(text) {
      const parsed = items.parse(text);
      if ("problem" in parsed) return parsed;
      const ranges: number[] = [];
      for (const item of parsed.value) {
        const range = parseDuration(item);
        if ("problem" in range) return range;
        const last = ranges.at(-1) ?? 0;
        if (range.value <= last || (last > 0 && range.value % last !== 0)) {
          return bad(`"${text}": each must be a multiple of the one before, and "${item}" is not`);
        }
        ranges.push(range.value);
      }
      return ranges.length === 0 ? bad("is empty: at least one range is needed") : good(ranges);
    },
  };
}

function notOneOf(text: string, values: readonly string[]): string {
  return `${JSON.stringify(text)} is not one of ${values.map((value) => value || '""').join(", ")}`;
}

/** `print` is needed where `structure` changes what it reads. */
export function structureKind<T>(
  name: string,
  structure: z.ZodType<T>,
  print: (value: T) => unknown = (value) => value,
): Kind<T> {
  return {
    name,
    form: "structure",
    structure,
    print,
    parse: (text) => bad(`"${text}" is not a ${name}`),
  };
}
