/** The grammar of Go's text/template. */
import { quoteGo, unquote } from "../../promql/syntax/go-text.ts";
import { DEPTH_MAX, TemplateError } from "./budget.ts";
import { describeToken, type Token, tokenize } from "./lexer.ts";
import { readNumberLiteral } from "./numbers.ts";
import {
  type Branch,
  type Command,
  type Literal,
  nodeText,
  type Operand,
  type Pipeline,
  type Statement,
} from "./tree.ts";

export interface ParsedTemplate {
  readonly name: string;
  readonly source: string;
  /** By name, the template itself included. */
  readonly definitions: ReadonlyMap<string, readonly Statement[]>;
}

/** Throws a TemplateError. */
export function parseTemplate(
  name: string,
  source: string,
  isFunction: (name: string) => boolean,
): ParsedTemplate {
  return { name, source, definitions: new Parser(name, source, isFunction).definitions() };
}

interface List {
  readonly statements: Statement[];
  /** After "else", the parser stands at `if` or `with` in a chain, and behind `}}` otherwise. */
  readonly closer: "end" | "else" | "EOF";
}

class Parser {
  readonly #name: string;
  readonly #source: string;
  readonly #isFunction: (name: string) => boolean;
  readonly #tokens: readonly Token[];
  readonly #definitions = new Map<string, readonly Statement[]>();
  #variables = ["$"];
  #at = 0;
  #depth = 0;
  #rangeDepth = 0;

  constructor(name: string, source: string, isFunction: (name: string) => boolean) {
    this.#name = name;
    this.#source = source;
    this.#isFunction = isFunction;
    this.#tokens = tokenize(source);
  }

  definitions(): ReadonlyMap<string, readonly Statement[]> {
    const { statements, closer } = this.#list();
    if (closer !== "EOF") this.#fail(`unexpected {{${closer}}}`);
    this.#define(this.#name, statements);
    return this.#definitions;
  }

  #fail(message: string): never {
    const { offset } = this.#tokens[Math.max(this.#at - 1, 0)] as Token;
    const line = this.#source.slice(0, offset).split("\n").length;
    throw new TemplateError(`template: ${this.#name}:${line}: ${message}`);
  }

  #unexpected(token: Token, context: string): never {
    this.#fail(`unexpected ${describeToken(token)} in ${context}`);
  }

  #peek(): Token {
    const token = this.#tokens[Math.min(this.#at, this.#tokens.length - 1)] as Token;
    if (token.kind !== "error") return token;
    this.#at++;
    this.#fail(token.text);
  }

  #peekWord(): Token {
    while (this.#peek().kind === "space") this.#at++;
    return this.#peek();
  }

  #nextWord(): Token {
    const token = this.#peekWord();
    this.#at++;
    return token;
  }

  #expectClose(context: string): void {
    const token = this.#nextWord();
    if (token.kind !== "close") this.#unexpected(token, context);
  }

  #nested<Result>(parse: () => Result): Result {
    if (++this.#depth > DEPTH_MAX) this.#fail(`nested more than ${DEPTH_MAX} deep`);
    const result = parse();
    this.#depth--;
    return result;
  }

  #list(): List {
    const statements: Statement[] = [];
    for (;;) {
      const token = this.#nextWord();
      if (token.kind === "end") {
        if (this.#depth > 0) this.#fail("unexpected EOF");
        return { statements, closer: "EOF" };
      }
      if (token.kind === "text") {
        statements.push({ kind: "text", offset: token.offset, text: token.text });
        continue;
      }
      const first = this.#peekWord();
      const keyword = first.kind === "keyword" ? first.text : "";
      if (keyword === "end" || keyword === "else") {
        this.#at++;
        if (keyword === "end" || !this.#isChained()) this.#expectClose(keyword);
        return { statements, closer: keyword };
      }
      if (keyword === "define" && this.#depth === 0) {
        this.#at++;
        const name = this.#templateName("define clause");
        this.#expectClose("define clause");
        this.#definition(name, "define clause");
      } else statements.push(this.#action(keyword, first.offset));
    }
  }

  #isChained(): boolean {
    const { kind, text } = this.#peekWord();
    return kind === "keyword" && (text === "if" || text === "with");
  }

  #action(keyword: string, offset: number): Statement {
    switch (keyword) {
      case "if":
      case "with":
      case "range":
        this.#at++;
        return this.#nested(() => this.#branch(keyword));
      case "break":
      case "continue":
        this.#at++;
        this.#expectClose(`{{${keyword}}}`);
        if (this.#rangeDepth === 0) this.#fail(`{{${keyword}}} outside {{range}}`);
        return { kind: keyword, offset };
      case "template":
      case "block":
        this.#at++;
        return this.#templateCall(keyword);
      default:
        return this.#pipeline("command", "}}");
    }
  }

  #templateCall(keyword: "template" | "block"): Statement {
    const context = `${keyword} clause`;
    const { offset } = this.#peekWord();
    const name = this.#templateName(context);
    let pipeline: Pipeline | undefined;
    if (keyword === "template" && this.#peekWord().kind === "close") this.#at++;
    else pipeline = this.#pipeline(context, "}}");
    if (keyword === "block") this.#definition(name, context);
    return { kind: "template", offset, name, pipeline };
  }

  #templateName(context: string): string {
    const token = this.#nextWord();
    return token.kind === "string" ? this.#string(token) : this.#unexpected(token, context);
  }

  #definition(name: string, context: string): void {
    const [variables, rangeDepth] = [this.#variables, this.#rangeDepth];
    this.#variables = ["$"];
    this.#rangeDepth = 0;
    const { statements, closer } = this.#nested(() => this.#list());
    if (closer !== "end") this.#fail(`unexpected {{${closer}}} in ${context}`);
    this.#define(name, statements);
    this.#variables = variables;
    this.#rangeDepth = rangeDepth;
  }

  #define(name: string, statements: readonly Statement[]): void {
    const isBlank = (list: readonly Statement[]): boolean =>
      list.every((statement) => statement.kind === "text" && statement.text.trim() === "");
    const known = this.#definitions.get(name);
    if (known === undefined || isBlank(known)) this.#definitions.set(name, statements);
    else if (!isBlank(statements)) {
      this.#fail(`template: multiple definition of template ${quoteGo(name)}`);
    }
  }

  #branch(kind: Branch["kind"]): Branch {
    const variableCount = this.#variables.length;
    const pipeline = this.#pipeline(kind, "}}");
    if (kind === "range") this.#rangeDepth++;
    const { statements: body, closer } = this.#list();
    if (kind === "range") this.#rangeDepth--;
    let otherwise: Statement[] = [];
    if (closer === "else" && this.#isChained()) {
      const token = this.#nextWord();
      if (token.text !== kind) this.#unexpected(token, "input");
      otherwise = [this.#nested(() => this.#branch(kind))];
    } else if (closer === "else") {
      const rest = this.#list();
      if (rest.closer !== "end") this.#fail("expected end; found {{else}}");
      otherwise = rest.statements;
    }
    this.#variables.length = variableCount;
    return { kind, offset: pipeline.offset, pipeline, body, otherwise };
  }

  #pipeline(context: string, end: "}}" | ")"): Pipeline {
    const { offset } = this.#peekWord();
    const { variables, assigns } = this.#declarations(context);
    const commands: Command[] = [];
    while (this.#peekWord().text !== end) commands.push(this.#command(context));
    this.#at++;
    if (commands.length === 0) this.#fail(`missing value for ${context}`);
    const stage = commands.findIndex(
      ({ head }, index) => index > 0 && (head.kind === "literal" || head.kind === "dot"),
    );
    if (stage > 0) this.#fail(`non executable command in pipeline stage ${stage + 1}`);
    return { kind: "pipeline", offset, variables, assigns, commands };
  }

  #declarations(context: string): Pick<Pipeline, "variables" | "assigns"> {
    const variables: string[] = [];
    while (this.#peekWord().kind === "variable") {
      const start = this.#at;
      const { text: name } = this.#nextWord();
      const { text: operator } = this.#nextWord();
      if (operator !== ":=" && operator !== "=" && operator !== ",") {
        this.#at = start;
        break;
      }
      variables.push(name);
      this.#variables.push(name);
      if (operator !== ",") return { variables, assigns: operator === "=" };
      if (context !== "range" || variables.length > 1) {
        this.#fail(`too many declarations in ${context}`);
      }
      if (this.#peekWord().kind !== "variable") this.#fail("range can only initialize variables");
    }
    return { variables, assigns: false };
  }

  #command(context: string): Command {
    const first = this.#peekWord();
    const head = this.#operand() ?? this.#unexpected(first, context);
    const args: Operand[] = [];
    for (;;) {
      const isSeparated = this.#peek().kind === "space";
      const token = this.#peekWord();
      if (token.kind === "close" || token.text === ")") break;
      if (token.text === "|") {
        this.#at++;
        break;
      }
      args.push((isSeparated ? this.#operand() : undefined) ?? this.#unexpected(token, "operand"));
    }
    return { kind: "command", offset: first.offset, head, args };
  }

  #operand(): Operand | undefined {
    const first = this.#peekWord();
    const isField = first.kind === "field";
    const receiver: Operand | undefined = isField
      ? { kind: "dot", offset: first.offset }
      : this.#term();
    if (receiver === undefined || this.#peek().kind !== "field") return receiver;
    if (!isField && (receiver.kind === "literal" || receiver.kind === "dot")) {
      this.#fail(`unexpected . after term ${quoteGo(nodeText(receiver))}`);
    }
    const fields: Token[] = [];
    while (this.#peek().kind === "field") fields.push(this.#nextWord());
    const { offset } = fields[isField ? 1 : 0] ?? first;
    return { kind: "chain", offset, receiver, fields: fields.map(({ text }) => text.slice(1)) };
  }

  #term(): Operand | undefined {
    const token = this.#nextWord();
    const { kind, text, offset } = token;
    const literal = (value: Literal["value"]): Literal => ({
      kind: "literal",
      offset,
      text,
      value,
    });
    if (kind === "dot") return { kind, offset };
    if (kind === "string") return literal(this.#string(token));
    if (kind === "character") return literal(this.#character(token));
    if (kind === "number") {
      const value = readNumberLiteral(text);
      return typeof value === "string" ? this.#fail(value) : literal(value);
    }
    if (text === "nil") return literal(undefined);
    if (text === "true" || text === "false") return literal(text === "true");
    if (kind === "identifier") {
      if (!this.#isFunction(text)) this.#fail(`function ${quoteGo(text)} not defined`);
      return { kind: "function", offset, name: text };
    }
    if (kind === "variable") {
      if (!this.#variables.includes(text)) this.#fail(`undefined variable ${quoteGo(text)}`);
      return { kind, offset, name: text };
    }
    if (text === "(") return this.#nested(() => this.#pipeline("parenthesized pipeline", ")"));
    return undefined;
  }

  #string({ text }: Token): string {
    const literal = text.startsWith("`") ? text.replaceAll("\r", "") : text;
    return unquote(literal) ?? this.#fail("invalid syntax");
  }

  #character(token: Token): bigint {
    const [char, more] = this.#string(token);
    if (char === undefined || more !== undefined) {
      this.#fail(`malformed character constant: ${token.text}`);
    }
    const code = char.codePointAt(0) ?? 0;
    // `unquote` gives a byte that is not UTF-8 as a lone surrogate.
    return BigInt(char.isWellFormed() ? code : code - 0xdc00);
  }
}
