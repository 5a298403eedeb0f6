import { RegexBudget } from "../functions/regex.ts";
import { describe, Lexer, type Token } from "./lexer.ts";
import { DEPTH_MAX, nestedTooDeeply, PARTS_MAX } from "./nesting.ts";
import { parseError } from "./syntax-error.ts";

/** Where the parser is, for `unexpected X in CONTEXT, expected EXPECTED`. */
interface Place {
  readonly context: string;
  readonly expected: string;
}

const ANYWHERE: Place = { context: "", expected: "" };

/** What the parser reads from: the tokens of a query, where it is in them, and how deep. */
export class TokenStream {
  readonly input: string;
  /** Of the tree that is being made. Whoever goes deeper comes back to where it was. */
  depth = 0;
  readonly regexes = new RegexBudget();
  #parts = 0;
  readonly #lexer: Lexer;
  #ahead: Token | undefined;
  #end = 0;
  #place = ANYWHERE;

  constructor(input: string) {
    this.input = input;
    this.#lexer = new Lexer(input);
  }

  /** Where the last token that was taken ends. */
  get end(): number {
    return this.#end;
  }

  peek(): Token {
    this.#ahead ??= this.#lexer.next();
    return this.#ahead;
  }

  take(): Token {
    const token = this.peek();
    this.#ahead = undefined;
    this.#end = token.to;
    return token;
  }

  /** Takes the token if it is of the type. */
  accept(type: string): boolean {
    if (this.peek().type !== type) return false;
    this.take();
    return true;
  }

  expect(type: string): Token {
    return this.peek().type === type ? this.take() : this.unexpected();
  }

  fail(offset: number, message: string): never {
    throw parseError(this.input, offset, message);
  }

  unexpected(): never {
    const { context, expected } = this.#place;
    const token = this.peek();
    const where = context === "" ? "" : ` in ${context}`;
    const wanted = expected === "" ? "" : `, expected ${expected}`;
    return this.fail(token.from, `unexpected ${describe(token)}${where}${wanted}`);
  }

  /** Errors within `read` are about this place, unless they are about one further inside. */
  within<Result>(context: string, expected: string, read: () => Result): Result {
    const outer = this.#place;
    this.#place = { context, expected };
    const result = read();
    this.#place = outer;
    return result;
  }

  /** For each part of the tree. */
  deeper(): void {
    if (++this.depth > DEPTH_MAX) throw nestedTooDeeply(this.input, this.peek().from);
    if (++this.#parts > PARTS_MAX) this.fail(this.peek().from, "expression has too many parts");
  }
}
