import { LRUCache } from "lru-cache";
import type {
  Aggregate,
  AggregateOp,
  AtModifier,
  Binary,
  BinaryOp,
  Call,
  Expr,
  RangeModifier,
  Subquery,
  VectorMatching,
  VectorSelector,
} from "./ast.ts";
import { isExperimentalAggregate, isSetOp } from "./ast.ts";
import { DurationParser, readLiteral } from "./duration-parser.ts";
import { howToEnable, isEnabled, type ParseOptions } from "./experimental.ts";
import { functionInfo, isFunctionName } from "./functions.ts";
import { formatFloat, quoteGo, quoteRune } from "./go-text.ts";
import { readLabelList, readMatchers, stringValueOf } from "./label-parser.ts";
import { isAggregate, isFill, type Token } from "./lexer.ts";
import { refuseDeepTree } from "./nesting.ts";
import { levelOf, POWER_LEVEL, SIGN_LEVEL } from "./precedence.ts";
import { TokenStream } from "./token-stream.ts";
import { checkTypes } from "./type-check.ts";

export type { ParseOptions };

export const DEFAULT_PARSE_OPTIONS: ParseOptions = { experimentalFunctions: [] };

const CACHED_CHARACTERS_MAX = 2 ** 17;

/** Per thread. Admission, the frontend and every split and shard of a query share one tree, which is never modified. */
const trees = new LRUCache<string, Expr>({
  maxSize: CACHED_CHARACTERS_MAX,
  // A longer query takes the whole cache, but is parsed only once too.
  sizeCalculation: (_, key) => Math.min(key.length, CACHED_CHARACTERS_MAX),
});

/**
 * PromQL text to a checked tree. Throws OpError "bad-data" with the message and the position that Prometheus gives for the same text
 * (test/promql/syntax-errors.test.ts).
 */
export function parseExpr(input: string, options: ParseOptions = DEFAULT_PARSE_OPTIONS): Expr {
  // Joining copies the text: a slice of a request would keep the whole request in memory.
  const key = [JSON.stringify(options.experimentalFunctions), input].join("\n");
  let tree = trees.get(key);
  if (tree === undefined) {
    tree = parse(key.slice(key.length - input.length), options);
    trees.set(key, tree);
  }
  return tree;
}

function parse(input: string, options: ParseOptions): Expr {
  const parser = new Parser(input, options);
  const expr = parser.query();
  refuseDeepTree(expr, input);
  checkTypes(expr, input);
  parser.refuseDurationResults();
  return expr;
}

/** A text that is one selector and nothing else. Its matchers may all match the empty string. */
export function parseSelector(input: string): VectorSelector {
  return new Parser(input, DEFAULT_PARSE_OPTIONS).onlySelector();
}

const PARAMETERISED = new Set("topk bottomk count_values quantile limitk limit_ratio".split(" "));

/** Keywords that are metric names where no keyword can stand. */
const NAME_KEYWORDS = new Set("by offset without and or unless start end".split(" "));

/** Of types of tokens. */
function isMetricName(type: string): boolean {
  const isPlain = type === "identifier" || type === "metric";
  return isPlain || NAME_KEYWORDS.has(type) || isAggregate(type);
}

/** Beside names. */
const EXPR_BEGINNINGS = new Set(["(", "{", "+", "-", "number", "duration", "string"]);

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] };

/**
 * Recursive descent, with levels of precedence for operators. What is semantically wrong is reported as soon as its last token is read, and a
 * token is read only when it decides something: this is what makes the first error the one that Prometheus' generated parser finds first.
 */
class Parser {
  readonly #options: ParseOptions;
  readonly #tokens: TokenStream;
  readonly #durations: DurationParser;

  constructor(input: string, options: ParseOptions) {
    this.#options = options;
    this.#tokens = new TokenStream(input);
    this.#durations = new DurationParser(this.#tokens);
  }

  query(): Expr {
    if (this.#tokens.peek().type === "eof") this.#tokens.fail(0, "no expression found in input");
    const expr = this.#expr(0);
    if (this.#tokens.peek().type !== "eof") this.#tokens.unexpected();
    return expr;
  }

  onlySelector(): VectorSelector {
    const token = this.#tokens.peek();
    if (token.type !== "{" && !isMetricName(token.type)) this.#tokens.unexpected();
    const selector = this.#selector(token.type === "{" ? undefined : this.#tokens.take());
    if (this.#tokens.peek().type !== "eof") this.#tokens.unexpected();
    return selector;
  }

  refuseDurationResults(): void {
    this.#durations.refuseResults();
  }

  /** An expression of operators of at least `level`. */
  #expr(level: number): Expr {
    const outerDepth = this.#tokens.depth;
    this.#tokens.deeper();
    let left = this.#operand();
    for (;;) {
      const own = levelOf(this.#tokens.peek().type);
      if (own < 0 || own < level) break;
      // A chain of operators is as deep as it is long.
      this.#tokens.deeper();
      left = this.#binary(left, own);
    }
    this.#tokens.depth = outerDepth;
    return left;
  }

  #binary(left: Expr, level: number): Binary {
    const op = this.#tokens.take().type as BinaryOp;
    const returnBool = this.#tokens.accept("bool");
    const matching = { ...this.#matching(op), ...this.#fill() };
    const right = this.#expr(level === POWER_LEVEL ? level : level + 1);
    return { kind: "binary", op, left, right, returnBool, matching, from: left.from, to: right.to };
  }

  #matching(op: BinaryOp): VectorMatching {
    const matching: Mutable<VectorMatching> = {
      card: isSetOp(op) ? "many-to-many" : "one-to-one",
      on: false,
      labels: [],
      include: [],
    };
    const { type } = this.#tokens.peek();
    if (type !== "on" && type !== "ignoring") return matching;
    this.#tokens.take();
    matching.on = type === "on";
    matching.labels = readLabelList(this.#tokens);
    const side = this.#tokens.peek().type;
    if (side !== "group_left" && side !== "group_right") return matching;
    this.#tokens.take();
    matching.card = side === "group_left" ? "many-to-one" : "one-to-many";
    const next = this.#tokens.peek().type;
    if (next === "(" || !(this.#beginsExpr() || isFill(next))) {
      matching.include = readLabelList(this.#tokens);
    }
    return matching;
  }

  /** `fill(x)`, or `fill_left(x)` and `fill_right(x)` in any order. */
  #fill(): Pick<VectorMatching, "fill"> {
    const { type } = this.#tokens.peek();
    if (!isFill(type)) return {};
    const value = this.#fillValue();
    if (type === "fill") return { fill: { left: value, right: value } };
    const [side, other] = type === "fill_left" ? ["left", "right"] : ["right", "left"];
    const hasOther = this.#tokens.peek().type === `fill_${other}`;
    return { fill: { [side]: value, ...(hasOther ? { [other]: this.#fillValue() } : {}) } };
  }

  #fillValue(): number {
    const { type, from } = this.#tokens.take();
    this.#require(type, from, "binop fill modifiers are experimental and not enabled");
    return this.#tokens.within("fill modifier", "a number in parentheses", () => {
      this.#tokens.expect("(");
      const value = this.#signedNumber();
      this.#tokens.expect(")");
      return value;
    });
  }

  /** With its signs before and its modifiers behind. */
  #operand(): Expr {
    const token = this.#tokens.peek();
    const { type, from } = token;
    if (type === "+" || type === "-") {
      this.#tokens.take();
      // A sign holds less tightly than a power, and as tightly as a product.
      const expr = this.#expr(SIGN_LEVEL + 1);
      return { kind: "unary", op: type, expr, from, to: expr.to };
    }
    let expr = this.#primary(token);
    for (;;) {
      const { type: next, text } = this.#tokens.peek();
      // No name can follow an operand, so these two need not be reserved words.
      const word = next === "identifier" ? text.toLowerCase() : "";
      if (word === "anchored" || word === "smoothed") expr = this.#rangeModifier(expr, word);
      else if (next === "[") expr = this.#range(expr);
      else if (next === "offset") expr = this.#offset(expr);
      else if (next === "@") expr = this.#at(expr);
      else return expr;
    }
  }

  #primary(token: Token): Expr {
    const { type, from, to } = token;
    if (type === "number" || type === "duration") return readLiteral(this.#tokens);
    if (type === "{") return this.#selector(undefined);
    if (type !== "string" && type !== "(" && !isMetricName(type)) this.#tokens.unexpected();
    this.#tokens.take();
    if (type === "string") {
      return { kind: "string", value: stringValueOf(token, this.#tokens), from, to };
    }
    if (type === "(") {
      const expr = this.#expr(0);
      this.#tokens.expect(")");
      return { kind: "paren", expr, from, to: this.#tokens.end };
    }
    const next = this.#tokens.peek().type;
    const isName = type === "identifier" || type === "start" || type === "end";
    if (isName && next === "(") return this.#call(token);
    if (isAggregate(type) && (next === "(" || next === "by" || next === "without")) {
      return this.#tokens.within("aggregation", "", () => this.#aggregate(token));
    }
    return this.#selector(token);
  }

  #call({ text: name, from }: Token): Call {
    const args = this.#arguments();
    if (!isFunctionName(name)) {
      this.#tokens.fail(from, `unknown function with name ${quoteGo(name)}`);
    }
    if (functionInfo(name).experimental) {
      this.#require(name, from, `function ${quoteGo(name)} is not enabled`);
    }
    return { kind: "call", name, args, from, to: this.#tokens.end };
  }

  #require(feature: string, from: number, problem: string): void {
    if (isEnabled(feature, this.#options)) return;
    this.#tokens.fail(from, `${problem}: ${howToEnable(feature)}`);
  }

  #arguments(): Expr[] {
    this.#tokens.expect("(");
    const args: Expr[] = [];
    if (this.#tokens.accept(")")) return args;
    for (;;) {
      args.push(this.#expr(0));
      if (this.#tokens.peek().type !== ",") break;
      const comma = this.#tokens.take();
      if (!this.#beginsExpr()) {
        this.#tokens.fail(comma.from, "trailing commas not allowed in function call args");
      }
    }
    this.#tokens.expect(")");
    return args;
  }

  #beginsExpr(): boolean {
    const { type } = this.#tokens.peek();
    return EXPR_BEGINNINGS.has(type) || isMetricName(type);
  }

  #aggregate({ type, from }: Token): Aggregate {
    const op = type as AggregateOp;
    const before = this.#grouping();
    const args = this.#arguments();
    const { labels, without } = before ?? this.#grouping() ?? { labels: [], without: false };
    if (args.length === 0)
      this.#tokens.fail(from, "no arguments for aggregate expression provided");
    if (isExperimentalAggregate(op)) {
      this.#require(op, from, `${op}() is experimental and not enabled`);
    }
    const wanted = PARAMETERISED.has(op) ? 2 : 1;
    const expr = args[wanted - 1];
    if (expr === undefined || args.length !== wanted) {
      this.#tokens.fail(
        from,
        `wrong number of arguments for aggregate expression provided, expected ${wanted}, got ${args.length}`,
      );
    }
    return {
      kind: "aggregate",
      op,
      expr,
      param: wanted === 2 ? args[0] : undefined,
      without,
      grouping: [...new Set(labels)].sort(),
      writtenGrouping: labels,
      from,
      to: this.#tokens.end,
    };
  }

  #grouping(): { labels: string[]; without: boolean } | undefined {
    const { type } = this.#tokens.peek();
    if (type !== "by" && type !== "without") return undefined;
    this.#tokens.take();
    return { labels: readLabelList(this.#tokens), without: type === "without" };
  }

  #selector(name: Token | undefined): VectorSelector {
    const from = name?.from ?? this.#tokens.peek().from;
    const metric = name?.text ?? "";
    const matchers = this.#tokens.peek().type === "{" ? readMatchers(this.#tokens) : [];
    if (metric !== "") matchers.push({ type: "=", name: "__name__", value: metric });
    const { offsetMs, at } = { offsetMs: 0, at: undefined };
    return { kind: "vector-selector", metric, matchers, offsetMs, at, from, to: this.#tokens.end };
  }

  /** `[5m]` or `[5m:1m]`. */
  #range(expr: Expr): Expr {
    const bracket = this.#tokens.take();
    const range = this.#tokens.within("subquery selector", "number or duration", () =>
      this.#durations.positive(),
    );
    const isSubquery = this.#tokens.within("subquery or range", '":" or "]"', () => {
      if (this.#tokens.accept("]")) return false;
      const colon = this.#tokens.expect(":");
      this.#tokens.peek();
      if (colon.text !== ":") {
        this.#tokens.fail(colon.from, `unexpected character: ${quoteRune(colon.text)}`);
      }
      return true;
    });
    const rangeMs = this.#durations.milliseconds(range, false);
    const rangeExpr = range.kind === "duration" ? { rangeExpr: range } : {};
    const { from } = expr;
    if (isSubquery) {
      const step = this.#subqueryStep();
      const [offsetMs, at, to] = [0, undefined, this.#tokens.end];
      return { kind: "subquery", expr, rangeMs, ...rangeExpr, ...step, offsetMs, at, from, to };
    }
    if (expr.kind !== "vector-selector") {
      this.#tokens.fail(bracket.from, "ranges only allowed for vector selectors");
    }
    if (expr.offsetMs !== 0) {
      this.#tokens.fail(bracket.from, "no offset modifiers allowed before range");
    }
    if (expr.at !== undefined)
      this.#tokens.fail(bracket.from, "no @ modifiers allowed before range");
    return {
      kind: "matrix-selector",
      selector: expr,
      rangeMs,
      ...rangeExpr,
      from,
      to: this.#tokens.end,
    };
  }

  #subqueryStep(): Pick<Subquery, "stepMs" | "stepExpr"> {
    const step = this.#tokens.within("subquery selector", 'number or duration or "]"', () =>
      this.#tokens.accept("]") ? undefined : this.#durations.positive(),
    );
    if (step === undefined) return { stepMs: 0 };
    this.#tokens.within("subquery selector", '"]"', () => this.#tokens.expect("]"));
    const stepMs = this.#durations.milliseconds(step, false);
    return step.kind === "duration" ? { stepMs, stepExpr: step } : { stepMs };
  }

  #offset(expr: Expr): Expr {
    this.#tokens.take();
    const duration = this.#tokens.within("offset", "number or duration", () =>
      this.#durations.offset(),
    );
    const target = this.#modified(expr, "offset modifier");
    if (target.offsetMs !== 0 || target.offsetExpr !== undefined) {
      this.#tokens.fail(expr.from, "offset may not be set multiple times");
    }
    target.offsetMs = this.#durations.milliseconds(duration, true);
    if (duration.kind === "duration") target.offsetExpr = duration;
    return this.#withEnd(expr);
  }

  #rangeModifier(expr: Expr, modifier: RangeModifier): Expr {
    this.#tokens.take();
    const what = `${modifier} modifier`;
    this.#require(modifier, expr.from, `${what} is experimental and not enabled`);
    const selector = expr.kind === "matrix-selector" ? expr.selector : expr;
    if (selector.kind !== "vector-selector") {
      const why =
        selector.kind === "subquery" ? "is not supported for subqueries" : "not implemented";
      this.#tokens.fail(expr.from, `${what} ${why}`);
    }
    if ((selector.modifier ?? modifier) !== modifier) {
      this.#tokens.fail(expr.from, "anchored and smoothed modifiers cannot be used together");
    }
    (selector as Mutable<VectorSelector>).modifier = modifier;
    return this.#withEnd(expr);
  }

  #at(expr: Expr): Expr {
    this.#tokens.take();
    const at = this.#tokens.within("@", "timestamp", () => this.#time());
    if (typeof at === "number" && !(Math.abs(at) < 2 ** 63)) {
      const shown = Number.isFinite(at) ? `${BigInt(at)}.000000` : formatFloat(at);
      this.#tokens.fail(expr.from, `timestamp out of bounds for @ modifier: ${shown}`);
    }
    const target = this.#modified(expr, "@ modifier");
    if (target.at !== undefined) {
      this.#tokens.fail(expr.from, "@ <timestamp> may not be set multiple times");
    }
    // Go rounds halves away from zero.
    const toMs = (seconds: number): number =>
      Math.sign(seconds) * Math.round(Math.abs(seconds) * 1000);
    target.at = typeof at === "number" ? { kind: "time", timeMs: toMs(at) } : at;
    return this.#withEnd(expr);
  }

  /** Seconds, or the beginning or end of the query. */
  #time(): number | AtModifier {
    const { type } = this.#tokens.peek();
    if (type === "start" || type === "end") {
      this.#tokens.take();
      this.#tokens.expect("(");
      this.#tokens.expect(")");
      return { kind: type };
    }
    return this.#signedNumber();
  }

  #signedNumber(): number {
    const { type } = this.#tokens.peek();
    if (type === "+" || type === "-") this.#tokens.take();
    const next = this.#tokens.peek().type;
    if (next !== "number" && next !== "duration") this.#tokens.unexpected();
    const { value } = readLiteral(this.#tokens);
    return type === "-" ? -value : value;
  }

  /** The node whose offset and @ a modifier sets. */
  #modified(expr: Expr, what: string): Mutable<VectorSelector | Subquery> {
    if (expr.kind === "vector-selector" || expr.kind === "subquery") return expr;
    if (expr.kind === "matrix-selector") return expr.selector;
    return this.#tokens.fail(
      expr.from,
      `${what} must be preceded by an instant vector selector or range vector selector or a subquery`,
    );
  }

  #withEnd(expr: Expr): Expr {
    (expr as Mutable<Expr>).to = this.#tokens.end;
    return expr;
  }
}
