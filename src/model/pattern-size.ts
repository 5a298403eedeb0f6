/**
 * About how many instructions a regular expression becomes: its characters, and what is repeated as often as that. To be asked before
 * compiling, which takes some ten microseconds for each: `a{1000}` is short.
 */
export function patternSize(pattern: string): number {
  let size = foldingSize(pattern);
  /** Size of what a repetition that comes next would repeat. */
  let last = 0;
  const groups: number[] = [];
  for (let at = 0; at < pattern.length; at++) {
    const char = pattern[at];
    if (char === "(") {
      groups.push(size);
      // It notes where it begins and ends.
      size += 2;
      last = 0;
    } else if (char === ")") {
      last = size - (groups.pop() ?? 0);
    } else if (char === "{") {
      COUNT.lastIndex = at;
      const count = COUNT.exec(pattern);
      if (count === null) {
        size++;
        last = 1;
        continue;
      }
      const times = Math.max(Number(count[1]), Number(count[2] ?? 0));
      size += last * (times - 1);
      last *= times;
      at = COUNT.lastIndex - 1;
    } else {
      if (char === "\\") at++;
      const isUnicodeClass = char === "\\" && (pattern[at] === "p" || pattern[at] === "P");
      size += isUnicodeClass ? UNICODE_CLASS_SIZE : 1;
      // `*`, `+` and `?` repeat what stands before them, and that can be repeated again.
      if (char !== "*" && char !== "+" && char !== "?") last = 1;
    }
  }
  return size;
}

/** With `(?i)`, the parser folds each character of a range. Whatever may be the end of a range counts, as if that began at zero. */
function foldingSize(pattern: string): number {
  if (!IGNORES_CASE.test(pattern)) return 0;
  let characters = 0;
  for (const [, hex, literal = ""] of pattern.matchAll(WIDE_RANGE_END)) {
    const last = hex === undefined ? (literal.codePointAt(0) ?? 0) : Number.parseInt(hex, 16);
    characters += Math.min(last, FOLDED_MAX);
  }
  return Math.floor(characters / FOLDED_PER_INSTRUCTION);
}

const IGNORES_CASE = /\(\?[msU]*i/;
const WIDE_RANGE_END = /-(?:\\x\{([\da-fA-F]+)\}|(\P{ASCII}))/gu;
/** No later character has a case. */
const FOLDED_MAX = 0x1e943;
const FOLDED_PER_INSTRUCTION = 100;

/** `\pL` has hundreds of ranges. */
const UNICODE_CLASS_SIZE = 10;

/** `{2}`, `{2,}`, `{2,5}`. */
const COUNT = /\{(\d{1,9})(?:,(\d{0,9}))?\}/y;

/** What any compiled pattern costs besides its size. */
export const PATTERN_COST = 40;
