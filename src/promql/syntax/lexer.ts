import { AGGREGATE_OPS } from "./ast.ts";
import { quoteGo, quoteRune, unicodeName } from "./go-text.ts";
import { parseError } from "./syntax-error.ts";

/**
 * Text to tokens, one at a time and only when the parser asks: an error of the text after a place where the parser gives up is not
 * reported, as in Prometheus. Words are known by their lower-case text, signs by themselves.
 */
export interface Token {
  readonly type: string;
  readonly text: string;
  readonly from: number;
  readonly to: number;
}

const WORD_OPERATORS = new Set(["and", "or", "unless", "atan2"]);
const AGGREGATES: ReadonlySet<string> = new Set(AGGREGATE_OPS);
const KEYWORDS = new Set("offset by without on ignoring group_left group_right bool".split(" "));
const SIGNS = new Set("+ - * / % ^ == != =~ !~ <= < >= > </ >/ @".split(" "));

const FILLS = new Set(["fill", "fill_left", "fill_right"]);
const BEFORE_PARENTHESIS = /[ \t\n\r]*\(/y;
const DURATION_FUNCTION = /(?:step|range|min_of|max_of)(?![a-z_])/iy;

export function isFill(type: string): boolean {
  return FILLS.has(type);
}

export function isAggregate(type: string): boolean {
  return AGGREGATES.has(type);
}

/** As messages name it: `identifier "a"`, `<op:+>`, `"("`. */
export function describe({ type, text }: Token): string {
  if (type === "eof") return "end of input";
  if (type === "identifier") return `identifier ${quoteGo(text)}`;
  if (type === "metric") return `metric identifier ${quoteGo(text)}`;
  if (KEYWORDS.has(type) || FILLS.has(type)) return `<${text}>`;
  if (AGGREGATES.has(type)) return `<aggr:${text}>`;
  if (WORD_OPERATORS.has(type) || SIGNS.has(type)) return `<op:${text}>`;
  const chars = Array.from(text);
  const quoted =
    text.length > 10 && Buffer.byteLength(text) > 10
      ? `${quoteGo(chars.slice(0, 10).join(""))}...`
      : quoteGo(text);
  return ["number", "duration", "string"].includes(type) ? `${type} ${quoted}` : quoted;
}

const DECIMAL = "0123456789";
const HEXADECIMAL = `${DECIMAL}abcdefABCDEF`;
/** A number has at most one dot and one exponent, and none of these may follow the other. */
const EXPONENT = "eE";
const AFTER_DOT = "_.";
const AFTER_EXPONENT = "._eE";

const isSpace = (char: string) => char !== "" && " \t\n\r".includes(char);
const isDigit = (char: string) => char >= "0" && char <= "9";
const isAlpha = (char: string) =>
  (char >= "a" && char <= "z") || (char >= "A" && char <= "Z") || char === "_";
const isWord = (char: string) => isAlpha(char) || isDigit(char);

export class Lexer {
  readonly #input: string;
  /** Where the token begins, and how far it has been read. */
  #start = 0;
  #at = 0;
  #parens = 0;
  #inBraces = false;
  /** Within [ ]: before the first number only arithmetic may stand. */
  #bracket: "none" | "start" | "number" = "none";
  #colonSeen = false;
  #durationSeen = false;

  constructor(input: string) {
    this.#input = input;
  }

  next(): Token {
    for (;;) {
      while (isSpace(this.#peek())) this.#at++;
      this.#start = this.#at;
      if (this.#peek() !== "#" || this.#bracket === "start") break;
      const end = /[\r\n]/g;
      end.lastIndex = this.#at;
      this.#at = end.exec(this.#input)?.index ?? this.#input.length;
    }
    if (this.#bracket !== "none" && !this.#inBraces && this.#sees(DURATION_FUNCTION)) {
      this.#at = DURATION_FUNCTION.lastIndex;
      this.#bracket = "number";
      return this.#token("identifier");
    }
    const char = this.#take();
    if (this.#bracket === "start") return this.#duration(char);
    if (char === '"' || char === "'") return this.#string(char);
    if (char === "`") return this.#rawString();
    if (this.#inBraces) return this.#insideBraces(char);
    return this.#statement(char);
  }

  /** A character, which may be two units long; "" at the end. */
  #peek(): string {
    const unit = this.#input[this.#at] ?? "";
    return unit < "\ud800" ? unit : String.fromCodePoint(this.#input.codePointAt(this.#at) ?? 0);
  }

  #take(): string {
    const char = this.#peek();
    this.#at += char.length;
    return char;
  }

  #accept(chars: string): boolean {
    const char = this.#peek();
    const accepted = char !== "" && chars.includes(char);
    if (accepted) this.#at++;
    return accepted;
  }

  #sees(sticky: RegExp): boolean {
    sticky.lastIndex = this.#at;
    return sticky.test(this.#input);
  }

  #token(type: string): Token {
    const [from, to] = [this.#start, this.#at];
    return { type, text: this.#input.slice(from, to), from, to };
  }

  #fail(message: string, at = this.#start): never {
    throw parseError(this.#input, at, message);
  }

  #statement(char: string): Token {
    switch (char) {
      case "":
        if (this.#parens !== 0) this.#fail("unclosed left parenthesis");
        if (this.#bracket !== "none") this.#fail("unclosed left bracket");
        return this.#token("eof");
      case ",":
      case "*":
      case "/":
      case "%":
      case "+":
      case "-":
      case "^":
      case "@":
        return this.#token(char);
      case "=":
        if (this.#peek() === "~") this.#fail("unexpected character after '=': '~'");
        return this.#token(this.#accept("=") ? "==" : "=");
      case "!":
        if (!this.#accept("=")) {
          this.#fail(`unexpected character after '!': ${quoteRune(this.#peek())}`);
        }
        return this.#token("!=");
      case "<":
      case ">":
        if (this.#accept("/")) return this.#token(`${char}/`);
        return this.#token(this.#accept("=") ? `${char}=` : char);
      case "(":
      case ")":
        return this.#parenthesis(char);
      case "{":
        this.#inBraces = true;
        return this.#token(char);
      case "[":
        if (this.#bracket !== "none") this.#fail("unexpected left bracket '['");
        this.#bracket = "start";
        this.#colonSeen = false;
        return this.#token(char);
      case "]":
        if (this.#bracket === "none") this.#fail("unexpected right bracket ']'");
        this.#bracket = "none";
        return this.#token(char);
      default:
        break;
    }
    if (isDigit(char) || (char === "." && isDigit(this.#peek()))) return this.#number();
    if (!isAlpha(char) && char !== ":") this.#fail(`unexpected character: ${quoteRune(char)}`);
    if (this.#bracket === "none") return this.#word();
    // To Prometheus any letter here is a colon, which is why `[5m offset 1m]` has two.
    if (this.#colonSeen) this.#fail(`unexpected colon ${quoteRune(char)}`);
    this.#colonSeen = true;
    return this.#token(":");
  }

  #parenthesis(char: string): Token {
    this.#parens += char === "(" ? 1 : -1;
    if (this.#parens < 0) this.#fail("unexpected right parenthesis ')'", this.#at);
    return this.#token(char);
  }

  /** Between [ and the first number. */
  #duration(char: string): Token {
    if (char === "") this.#fail("unexpected end of input in duration expression");
    if (char === "(" || char === ")") return this.#parenthesis(char);
    if ("+-*/%^".includes(char)) return this.#token(char);
    if (char === "]") {
      this.#bracket = "none";
      return this.#token(char);
    }
    if (char === ":") {
      // Prometheus remembers the durations of earlier brackets.
      if (this.#durationSeen) return this.#token(char);
      this.#fail("unexpected colon before duration in duration expression", this.#at);
    }
    if (!isDigit(char) && !(char === "." && isDigit(this.#peek()))) {
      this.#fail(`unexpected character in duration expression: ${quoteRune(char)}`);
    }
    this.#bracket = "number";
    this.#durationSeen = true;
    return this.#number();
  }

  /** In the braces of a selector there are no keywords. */
  #insideBraces(char: string): Token {
    if (isAlpha(char)) {
      while (isWord(this.#peek())) this.#at++;
      return this.#token("identifier");
    }
    switch (char) {
      case "":
        return this.#fail("unexpected end of input inside braces");
      case ",":
        return this.#token(char);
      case "=":
        return this.#token(this.#accept("~") ? "=~" : "=");
      case "!":
        if (this.#accept("~")) return this.#token("!~");
        if (this.#accept("=")) return this.#token("!=");
        return this.#fail(
          `unexpected character after '!' inside braces: ${quoteRune(this.#peek())}`,
        );
      case "{":
        return this.#fail("unexpected left brace '{'");
      case "}":
        this.#inBraces = false;
        return this.#token(char);
      default:
        return this.#fail(`unexpected character inside braces: ${quoteRune(char)}`);
    }
  }

  #word(): Token {
    while (isWord(this.#peek()) || this.#peek() === ":") this.#at++;
    const word = this.#input.slice(this.#start, this.#at).toLowerCase();
    if (word === "inf" || word === "nan") return this.#token("number");
    // Anywhere else these are names of metrics and labels.
    if (FILLS.has(word) && this.#sees(BEFORE_PARENTHESIS)) return this.#token(word);
    const isKnown = KEYWORDS.has(word) || WORD_OPERATORS.has(word) || AGGREGATES.has(word);
    if (isKnown || word === "start" || word === "end") return this.#token(word);
    return this.#token(word.includes(":") ? "metric" : "identifier");
  }

  #number(): Token {
    this.#at = this.#start;
    if (this.#scanNumber()) return this.#token("number");
    if (this.#scanUnits()) return this.#token("duration");
    return this.#fail(
      `bad number or duration syntax: ${quoteGo(this.#input.slice(this.#start, this.#at))}`,
    );
  }

  /** What may be a number; whether it is one, the parser finds out. */
  #scanNumber(): boolean {
    let digits = DECIMAL;
    if (this.#accept("0") && this.#accept("xX")) {
      this.#accept("_");
      digits = HEXADECIMAL;
    }
    let dotSeen = false;
    let exponentSeen = false;
    this.#accept(".");
    this.#accept(digits);
    for (;;) {
      const char = this.#peek();
      if (char === ".") {
        this.#at++;
        if (dotSeen || this.#accept(AFTER_DOT) || digits === HEXADECIMAL) return false;
        dotSeen = true;
      } else if (char !== "" && EXPONENT.includes(char)) {
        this.#at++;
        if (exponentSeen) return false;
        exponentSeen = true;
        this.#accept("+-");
        if (this.#accept(AFTER_EXPONENT) || this.#peek() === "") return false;
      } else if (char === "_") {
        this.#at++;
        if (this.#accept(AFTER_EXPONENT) || this.#peek() === "") return false;
      } else if (char !== "" && digits.includes(char)) {
        while (this.#accept(digits));
      } else {
        return !isWord(char);
      }
    }
  }

  /** The rest of a duration, from its first unit on. */
  #scanUnits(): boolean {
    if (!this.#accept("smhdwy")) return false;
    this.#accept("s");
    while (this.#accept(DECIMAL)) {
      while (this.#accept(DECIMAL));
      if (!this.#accept("smhdw")) return false;
      this.#accept("s");
    }
    if (!isWord(this.#peek())) return true;
    this.#at++;
    return false;
  }

  #string(quote: string): Token {
    for (;;) {
      const char = this.#take();
      if (char === quote) return this.#token("string");
      if (char === "\\") this.#escape(quote);
      else if (char === "\u{fffd}") this.#fail("invalid UTF-8 rune");
      else if (char === "" || char === "\n") this.#fail("unterminated quoted string");
    }
  }

  #rawString(): Token {
    for (;;) {
      const char = this.#take();
      if (char === "`") return this.#token("string");
      if (char === "\u{fffd}") this.#fail("invalid UTF-8 rune");
      if (char === "") this.#fail("unterminated raw string");
    }
  }

  /** Checks an escape sequence; `unquote` reads it. */
  #escape(quote: string): void {
    const letter = this.#take();
    if (letter === quote || (letter !== "" && "abfnrtv\\".includes(letter))) return;
    const hexDigits = { x: 2, u: 4, U: 8 }[letter];
    const isOctal = letter >= "0" && letter <= "7";
    if (letter === "") this.#fail("escape sequence not terminated");
    if (hexDigits === undefined && !isOctal) {
      this.#fail(`unknown escape sequence ${unicodeName(letter)}`);
    }
    const base = isOctal ? 8 : 16;
    let code = isOctal ? Number(letter) : 0;
    for (let i = isOctal ? 1 : 0; i < (hexDigits ?? 3); i++) {
      const char = this.#take();
      if (char === "") this.#fail("escape sequence not terminated");
      const digit = HEXADECIMAL.includes(char) ? Number.parseInt(char, 16) : base;
      if (digit >= base) this.#fail(`illegal character ${unicodeName(char)} in escape sequence`);
      code = code * base + digit;
    }
    const codeMax = letter === "u" || letter === "U" ? 0x10ffff : 255;
    if (code > codeMax || (code >= 0xd800 && code < 0xe000)) {
      this.#fail("escape sequence is an invalid Unicode code point");
    }
  }
}
