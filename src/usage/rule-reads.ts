/** Which metrics a rule may read. A template's queries run only while its alert is active, so they are taken from its text. */

import { METRIC_NAME } from "../model/labels.ts";
import { quoteRegex } from "../model/matchers.ts";
import { unquote } from "../promql/syntax/go-text.ts";
import { MATCHER_LENGTH_MAX, type Read, readOf, readsOfQuery } from "./reads.ts";

/** Stands for text that is only known when the template runs. */
const HOLE = "__hole__";
/** The closing quote is optional, so that no input makes a search quadratic. */
const STRING = /"(?:[^"\\]|\\.)*"?|'(?:[^'\\]|\\.)*'?|`[^`]*`?/.source;
const TEMPLATE_TOKEN = new RegExp(`${STRING}|/\\*.*?(?:\\*/|$)|\\}\\}|[()|]|[.$\\w]+`, "gs");
/** A word with the matchers that follow it, or matchers alone. */
const SELECTOR = new RegExp(`([a-zA-Z_:][\\w:]*)|\\{(?:${STRING}|[^}])*\\}?`, "gs");
/** Braces after one of these are a selector of their own. */
const OPERATOR = /^(?:and|or|unless|atan2|bool|group_left|group_right)$/i;
/** As in the regular expression `.{1,9}` and the replacement `${1}`. */
const NO_MATCHERS = /^\{[\w,]+\}$/;
/** The open ends of a string such as "node_" or "_total". */
const NAME_PART_END = /^(?=[_:][a-zA-Z])|(?<=[a-zA-Z\d][_:])$/g;
const WORD_END = /^(?=[\w:])|(?<=[\w:])$/g;
const PRINTF_VERB = /%[-+#\d.*[\]]*([a-zA-Z%])/g;

/** `templates`: the labels and annotations of an alerting rule; undefined for a recording rule. */
export function readsOfRule(query: string, templates: readonly string[] | undefined): Read[] {
  if (templates === undefined) return readsOfQuery(query);
  return [...readsOfQuery(query), "ALERTS_FOR_STATE", ...templates.flatMap(readsOfTemplate)];
}

function readsOfTemplate(template: string): Read[] {
  const tokens = [...actionTokens(template)];
  if (!tokens.includes("query")) return [];
  const written = textsOf(tokens);
  const texts = written.map((text) => text.replace(PRINTF_VERB, filledVerb));
  // Where two unknown parts meet, as in "%s%s", any string may be one of them.
  const isJoined = texts.some((text) => text.includes(HOLE + HOLE));
  const partEnd = isJoined ? WORD_END : NAME_PART_END;
  // "%" is also an operator of PromQL.
  const operands = written
    .filter((text) => text.includes("%"))
    .map((text) => text.replace(SELECTOR, (_, word?: string) => word ?? " "));
  const fragments = [...texts.map((text) => withOpenEnds(text, partEnd)), ...operands];
  // Only the parser knows which braces and quotes of a whole query are in a string or a comment.
  const parsed = texts.flatMap((text) => readsOfQuery(text)).filter(isWritten);
  return [...parsed, ...fragments.flatMap(readsOfText)].map(readWithHoles);
}

function isWritten(read: Read): boolean {
  if (typeof read !== "string") return true;
  return read.replaceAll(HOLE, "") !== "" && read.length <= MATCHER_LENGTH_MAX;
}

function withOpenEnds(text: string, partEnd: RegExp): string {
  return text.replace(partEnd, (_, at: number) =>
    (at === 0 ? text.startsWith(HOLE) : text.endsWith(HOLE)) ? "" : HOLE,
  );
}

/** Of all `{{ … }}`: quotes in the text between them mean nothing. */
function* actionTokens(template: string): Generator<string> {
  const token = new RegExp(TEMPLATE_TOKEN);
  for (let at = template.indexOf("{{"); at >= 0; at = template.indexOf("{{", token.lastIndex)) {
    token.lastIndex = at + 2;
    for (let text: string | undefined; text !== "}}";) {
      text = token.exec(template)?.[0];
      if (text === undefined) return;
      yield text;
    }
  }
}

/** The string literals, and what each `print` joins. */
function textsOf(tokens: readonly string[]): string[] {
  const texts: string[] = [];
  /** For each open parenthesis, the text of its `print` so far. */
  const joined: ({ text: string; readonly piped: string } | undefined)[] = [undefined];
  for (const [at, token] of tokens.entries()) {
    const print = joined.pop();
    const literal = /^["`]/.test(token) ? (unquote(token) ?? HOLE) : undefined;
    if (token === ")" || token === "|" || token === "}}") {
      if (print !== undefined) texts.push(print.text + print.piped);
      if (token !== ")") joined.push(undefined);
    } else if (print !== undefined) joined.push({ ...print, text: print.text + (literal ?? HOLE) });
    else {
      if (literal !== undefined) texts.push(literal);
      // A pipe supplies the last argument.
      const piped = tokens[at - 1] === "|" ? HOLE : "";
      joined.push(token === "print" ? { text: "", piped } : undefined);
    }
    if (token === "(") joined.push(undefined);
  }
  return texts;
}

function filledVerb(_verb: string, letter: string): string {
  return letter === "%" ? "%" : letter === "q" ? `"${HOLE}"` : HOLE;
}

/** The text may be a fragment of a query, so its selectors are parsed one by one. */
function readsOfText(text: string): Read[] {
  const reads: Read[] = [];
  let matchersAt = -1;
  for (const { 0: whole, 1: word, index } of text.matchAll(SELECTOR)) {
    if (word === undefined) {
      const isSelector = index !== matchersAt && (whole.includes(HOLE) || !NO_MATCHERS.test(whole));
      if (isSelector) reads.push(readsOfQuery(whole)[0] ?? []);
    } else if (isWritten(word)) {
      reads.push(word);
      if (word === "info") reads.push("target_info");
      if (OPERATOR.test(word.replaceAll(HOLE, ""))) continue;
      matchersAt = index + word.length;
      // A hole before a space may be an operator.
      if (!word.endsWith(HOLE)) while (text[matchersAt] === " ") matchersAt++;
    }
  }
  return reads;
}

function readWithHoles(read: Read): Read {
  if (typeof read !== "string") {
    return read.filter(({ name, value }) => !name.includes(HOLE) && !value.includes(HOLE));
  }
  if (!read.includes(HOLE)) return read;
  const parts = read.split(HOLE).map(quoteRegex);
  return readOf([{ type: "=~", name: METRIC_NAME, value: parts.join(".*") }]);
}
