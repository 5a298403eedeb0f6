/** Where Go's YAML parser, for which rule files are written, differs from the specification. */
import type { Oddity } from "../../base/file-text.ts";
import { depthChange, tokensOf } from "../../base/yaml-tokens.ts";

/** Characters that repairs may read again. */
const RESCAN_MAX = 1 << 20;

const GO_LINE_END = /[\u0085\u2028\u2029]/;
/** In quotes, Go keeps a line or paragraph separator, but drops the white space around it. */
const GO_LINE_END_IN_QUOTES = /\u0085|(?<=\s)[\u2028\u2029]|[\u2028\u2029](?=\s)/;

/** Go's YAML has more line ends than YAML 1.2, and indents after them. Read as text, one could swallow the next key. */
export function findGoLineEnd(text: string): Oddity | undefined {
  if (!GO_LINE_END.test(text)) return undefined;
  for (const token of tokensOf(text, 0)) {
    const isQuoted = token.type === "single-quoted-scalar" || token.type === "double-quoted-scalar";
    const found = (isQuoted ? GO_LINE_END_IN_QUOTES : GO_LINE_END).exec(token.text);
    if (found === null) continue;
    const code = found[0].charCodeAt(0).toString(16).padStart(4, "0");
    const message = `the invisible character U+${code} ends a line for some YAML parsers only; remove it, or write it as \\u${code} in double quotes`;
    return { offset: token.offset + found.index, message };
  }
  return undefined;
}

/**
 * Rewrites what Go's parser accepts against the specification, and rule files therefore have: lines
 * of a quoted text or of brackets that are indented too little, and `\'`. Values and line numbers
 * stay the same.
 */
export function withoutGoExtensions(given: string): string {
  let text = given;
  for (let from = 0, rescanned = 0; rescanned < RESCAN_MAX;) {
    const repair = nextRepair(text, from);
    if (repair === undefined) break;
    text = text.slice(0, repair.start) + repair.text + text.slice(repair.end);
    from = repair.lineStart;
    rescanned += repair.start - from + repair.text.length + text.length / 64;
  }
  return text;
}

interface Repair {
  readonly start: number;
  readonly end: number;
  readonly text: string;
  /** The last start of a line outside all quotes and brackets, where the lexer can begin again. */
  readonly lineStart: number;
}

function nextRepair(text: string, from: number): Repair | undefined {
  let [lineStart, brackets, column] = [from, 0, 0];
  for (const token of tokensOf(text, from)) {
    const { type, offset: start } = token;
    if (brackets === 0) column = start - lineStart;
    if (type === "flow-error-end") {
      return { start, end: start, text: " ".repeat(column + 1), lineStart };
    }
    if (type === "single-quoted-scalar" || type === "double-quoted-scalar") {
      const end = endOfQuoted(text, start);
      if (end === undefined) return undefined;
      let quoted = text.slice(start, end);
      if (quoted.length > token.text.length) {
        if (column * quoted.split("\n").length > RESCAN_MAX) return undefined;
        quoted = quoted.replaceAll("\n", `\n${" ".repeat(column + 1)}`);
      }
      if (type === "double-quoted-scalar") {
        quoted = quoted.replaceAll(/\\./gs, (escape) => (escape === "\\'" ? "'" : escape));
      }
      if (quoted !== token.text) return { start, end, text: quoted, lineStart };
    }
    brackets = Math.max(0, brackets + depthChange(token));
    if (brackets === 0 && token.text.endsWith("\n")) lineStart = start + token.text.length;
  }
  return undefined;
}

function endOfQuoted(text: string, start: number): number | undefined {
  const quote = text[start];
  for (let at = start + 1; at < text.length; at++) {
    if (quote === '"' ? text[at] === "\\" : text.startsWith("''", at)) at++;
    else if (text[at] === quote) return at + 1;
  }
  return undefined;
}
