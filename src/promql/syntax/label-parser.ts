import { checkMatcherCount } from "../../model/matcher-limits.ts";
import type { SelectorMatcher } from "./ast.ts";
import { quoteGo, unquote } from "./go-text.ts";
import { isAggregate, type Token } from "./lexer.ts";
import type { TokenStream } from "./token-stream.ts";

/** Keywords that are labels in a list of labels. */
const LABEL_KEYWORDS = new Set(
  "by offset and or unless start end bool group_left group_right ignoring on atan2".split(" "),
);

const MATCH_TYPES = new Set(["=", "!=", "=~", "!~"]);

export function readLabelList(tokens: TokenStream): string[] {
  const labels: string[] = [];
  tokens.within("grouping opts", '"("', () => tokens.expect("("));
  while (!tokens.accept(")")) {
    labels.push(tokens.within("grouping opts", "label", () => readLabel(tokens)));
    tokens.within("grouping opts", '"," or ")"', () => {
      if (tokens.peek().type !== ")") tokens.expect(",");
    });
  }
  return labels;
}

function readLabel(tokens: TokenStream): string {
  const token = tokens.peek();
  const { type, text, from } = token;
  const isName = type === "identifier" || type === "metric" || isAggregate(type);
  if (!isName && !LABEL_KEYWORDS.has(type) && type !== "string") tokens.unexpected();
  tokens.take();
  const label = type === "string" ? stringValueOf(token, tokens) : text;
  if (label === "" || !label.isWellFormed()) {
    tokens.fail(from, `invalid label name for grouping: ${quoteGo(label)}`);
  }
  return label;
}

/** `{a="b"}`. */
export function readMatchers(tokens: TokenStream): SelectorMatcher[] {
  const matchers: SelectorMatcher[] = [];
  tokens.expect("{");
  while (!tokens.accept("}")) {
    checkMatcherCount(matchers.push(readMatcher(tokens)));
    tokens.within("label matching", '"," or "}"', () => {
      if (tokens.peek().type !== "}") tokens.expect(",");
    });
  }
  return matchers;
}

function readMatcher(tokens: TokenStream): SelectorMatcher {
  const token = tokens.peek();
  const { type: kind, text, from } = token;
  if (kind !== "identifier" && kind !== "string") {
    tokens.within("label matching", 'identifier or "}"', () => tokens.unexpected());
  }
  tokens.take();
  const name = kind === "string" ? stringValueOf(token, tokens) : text;
  const { type } = tokens.peek();
  if (!MATCH_TYPES.has(type)) {
    if (kind === "string") return { type: "=", name: "__name__", value: name };
    tokens.within("label matching", "label matching operator", () => tokens.unexpected());
  }
  tokens.take();
  const literal = tokens.within("label matching", "string", () => tokens.expect("string"));
  const value = stringValueOf(literal, tokens);
  const problem = type === "=~" || type === "!~" ? tokens.regexes.problem(value) : undefined;
  if (problem !== undefined) tokens.fail(from, problem);
  return { type: type as SelectorMatcher["type"], name, value };
}

/** What a string token says, without its quotes and escapes. */
export function stringValueOf({ text, from }: Token, tokens: TokenStream): string {
  return (
    unquote(text) ?? tokens.fail(from, `error unquoting string ${quoteGo(text)}: invalid syntax`)
  );
}
