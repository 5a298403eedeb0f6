/** The tokens of Go's text/template. Comments and trimmed white space yield none. */
import { quoteGo, unicodeName } from "../../promql/syntax/go-text.ts";

export type TokenKind =
  | "text"
  | "open"
  | "close"
  | "space"
  | "identifier"
  | "keyword"
  | "field"
  | "variable"
  | "dot"
  | "number"
  | "character"
  | "string"
  | "punctuation"
  /** The text is the message. It is the last token, as "end" is. */
  | "error"
  | "end";

export interface Token {
  readonly kind: TokenKind;
  readonly text: string;
  readonly offset: number;
}

const KEYWORDS = new Set(
  "block break continue define else end if nil range template with".split(" "),
);
const SPACE = " \t\r\n";
const WORD = /[\p{L}\p{Nd}_]*/uy;
const NUMBER =
  /[-+]?(?:0[xX][\da-fA-F_]*(?:\.[\da-fA-F_]*)?(?:[pP][-+]?[\d_]*)?|0[oO][0-7_]*|0[bB][01_]*|[\d_]*(?:\.[\d_]*)?(?:[eE][-+]?[\d_]*)?)i?/y;
const QUOTES: Readonly<Record<string, readonly [TokenKind, string]>> = {
  '"': ["string", "unterminated quoted string"],
  "`": ["string", "unterminated raw quoted string"],
  "'": ["character", "unterminated character constant"],
};

export function tokenize(source: string): Token[] {
  return new Lexer(source).tokens();
}

export function describeToken({ kind, text }: Token): string {
  if (kind === "end") return "EOF";
  if (kind === "keyword" || kind === "dot") return `<${text}>`;
  return text.length > 10 ? `${quoteGo(text.slice(0, 10))}...` : quoteGo(text);
}

class Lexer {
  readonly #source: string;
  readonly #tokens: Token[] = [];
  #at = 0;

  constructor(source: string) {
    this.#source = source;
  }

  tokens(): Token[] {
    const source = this.#source;
    for (;;) {
      const open = source.indexOf("{{", this.#at);
      const trims = open >= 0 && source[open + 2] === "-" && this.#isSpace(open + 3);
      let end = open < 0 ? source.length : open;
      if (trims) while (end > this.#at && this.#isSpace(end - 1)) end--;
      if (end > this.#at) this.#emit("text", end);
      if (open < 0) break;
      this.#at = open + (trims ? 4 : 2);
      const problem = source.startsWith("/*", this.#at) ? this.#comment() : this.#action(open);
      if (problem !== undefined) {
        this.#tokens.push({ kind: "error", text: problem, offset: this.#at });
        return this.#tokens;
      }
    }
    this.#emit("end", this.#at);
    return this.#tokens;
  }

  #emit(kind: TokenKind, end: number): undefined {
    this.#tokens.push({ kind, text: this.#source.slice(this.#at, end), offset: this.#at });
    this.#at = end;
  }

  #isSpace(at: number): boolean {
    return SPACE.includes(this.#source[at] ?? "x");
  }

  #trimsAt(at: number): boolean {
    return this.#isSpace(at) && this.#source.startsWith("-}}", at + 1);
  }

  /** Skips the closing delimiter if it comes next. */
  #close(): boolean {
    if (this.#trimsAt(this.#at)) {
      this.#at += 4;
      while (this.#isSpace(this.#at)) this.#at++;
      return true;
    }
    if (!this.#source.startsWith("}}", this.#at)) return false;
    this.#at += 2;
    return true;
  }

  #comment(): string | undefined {
    const end = this.#source.indexOf("*/", this.#at + 2);
    if (end < 0) return "unclosed comment";
    this.#at = end + 2;
    return this.#close() ? undefined : "comment ends before closing delimiter";
  }

  #action(open: number): string | undefined {
    this.#tokens.push({ kind: "open", text: "{{", offset: open });
    for (let parentheses = 0; ;) {
      const offset = this.#at;
      if (this.#close()) {
        if (parentheses > 0) return "unclosed left paren";
        this.#tokens.push({ kind: "close", text: "}}", offset });
        return undefined;
      }
      const char = this.#source[offset];
      if (char === undefined) return "unclosed action";
      if (char === "(") parentheses++;
      if (char === ")" && --parentheses < 0) return "unexpected right paren";
      const problem = this.#token(char);
      if (problem !== undefined) return problem;
    }
  }

  #token(char: string): string | undefined {
    const at = this.#at;
    const next = this.#source[at + 1] ?? "";
    if (this.#isSpace(at)) {
      let end = at + 1;
      while (this.#isSpace(end) && !this.#trimsAt(end)) end++;
      return this.#emit("space", end);
    }
    if (char === ":") return next === "=" ? this.#emit("punctuation", at + 2) : "expected :=";
    const quote = QUOTES[char];
    if (quote !== undefined) return this.#quoted(char, quote);
    if (char === "$") return this.#word("variable", at + 1);
    if (char === "." && !/\d/.test(next)) return this.#word("field", at + 1);
    if (/[-+.\d]/.test(char)) return this.#number();
    if (this.#endOf(WORD, at) > at) return this.#word("identifier", at);
    if (/[!-~]/.test(char)) return this.#emit("punctuation", at + 1);
    return `unrecognized character in action: ${this.#nameAt(at)}`;
  }

  #quoted(quote: string, [kind, problem]: readonly [TokenKind, string]): string | undefined {
    const source = this.#source;
    for (let at = this.#at + 1; at < source.length; at++) {
      if (source[at] === quote) return this.#emit(kind, at + 1);
      if (quote === "`") continue;
      if (source[at] === "\\") at++;
      if (source[at] === "\n") break;
    }
    return problem;
  }

  #word(kind: TokenKind, from: number): string | undefined {
    const source = this.#source;
    const end = this.#endOf(WORD, from);
    const isEnded = `${SPACE}.,|:()`.includes(source[end] ?? " ") || source.startsWith("}}", end);
    if (!isEnded) return `bad character ${this.#nameAt(end)}`;
    const word = source.slice(this.#at, end);
    if (word === ".") return this.#emit("dot", end);
    return this.#emit(KEYWORDS.has(word) ? "keyword" : kind, end);
  }

  #number(): string | undefined {
    const end = this.#endOf(NUMBER, this.#at);
    if (this.#endOf(WORD, end) === end && !/[-+]/.test(this.#source[end] ?? "")) {
      return this.#emit("number", end);
    }
    return `bad number syntax: ${quoteGo(this.#source.slice(this.#at, end + 1))}`;
  }

  #endOf(pattern: RegExp, from: number): number {
    pattern.lastIndex = from;
    return pattern.test(this.#source) ? pattern.lastIndex : from;
  }

  #nameAt(at: number): string {
    return unicodeName(String.fromCodePoint(this.#source.codePointAt(at) ?? 0));
  }
}
