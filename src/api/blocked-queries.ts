/** Enforces `blocked_queries` before any data is read. */
import { OpError } from "../base/errors.ts";
import { compileMatcher } from "../model/compiled-matcher.ts";
import type { BlockedQuery } from "../model/limits.ts";
import { type ParseOptions, parseExpr } from "../promql/syntax/parser.ts";
import { printLine } from "../promql/syntax/printer.ts";
import type { WindowedQuery } from "../query/window.ts";

type TextTest = (text: string) => boolean;

export class BlockedQueries {
  readonly #tests = new WeakMap<BlockedQuery, TextTest>();

  /** Throws OpError "query-blocked". */
  check(request: WindowedQuery, blocked: readonly BlockedQuery[], syntax = EVERYTHING): void {
    const applicable = blocked.filter((rule) => matchesTimeRange(request, rule));
    if (applicable.length === 0) return;
    const text = normalised(request.query, syntax);
    const rule = applicable.find((one) => this.#testOf(one)(text));
    if (rule === undefined) return;
    const reason = rule.reason === undefined ? "" : `: ${rule.reason}`;
    throw new OpError(
      "query-blocked",
      `the query is blocked by the administrator${reason} (err-mimir-query-blocked)`,
    );
  }

  #testOf(rule: BlockedQuery): TextTest {
    const known = this.#tests.get(rule);
    if (known !== undefined) return known;
    const test = textTest(rule);
    this.#tests.set(rule, test);
    return test;
  }
}

function matchesTimeRange(
  { startMs, endMs, stepMs }: WindowedQuery,
  { timeRangeLongerThanMs, stepSizeShorterThanMs }: BlockedQuery,
): boolean {
  const isLong = timeRangeLongerThanMs === undefined || endMs - startMs > timeRangeLongerThanMs;
  const isFine = stepSizeShorterThanMs === undefined || stepMs < stepSizeShorterThanMs;
  const isAboutRanges = timeRangeLongerThanMs !== undefined || stepSizeShorterThanMs !== undefined;
  return isLong && isFine && (stepMs > 0 || !isAboutRanges);
}

function textTest({ pattern, regex }: BlockedQuery): TextTest {
  if (pattern === "") return () => true;
  if (regex !== true) {
    const wanted = normalised(pattern);
    return (text) => text === wanted;
  }
  const wanted = compileMatcher({ type: "=~", name: "", value: pattern });
  const { charactersMax = Infinity } = wanted;
  return (text) => {
    if (text.length > charactersMax) throw tooLong(text.length, charactersMax);
    return wanted.matches(text);
  };
}

/** Fails closed: padding must not evade a rule, and a long match would block the main thread. */
function tooLong(characters: number, charactersMax: number): OpError {
  return new OpError(
    "query-blocked",
    `the query has ${characters} characters, but a regular expression in the tenant's blocked_queries can check at most ${charactersMax}: shorten the query or simplify the expression (err-mimir-query-blocked)`,
  );
}

const EVERYTHING: ParseOptions = { experimentalFunctions: ["all"] };

/** Canonical form, so whitespace does not matter. Unparsable text is only trimmed. */
function normalised(query: string, syntax = EVERYTHING): string {
  try {
    return printLine(parseExpr(query, syntax));
  } catch (error) {
    if (!(error instanceof OpError)) throw error;
    // The tenant's own syntax is tried first, because that tree is cached for the query itself.
    return syntax === EVERYTHING ? query.trim() : normalised(query);
  }
}
