/** Queries that were made to hurt, for test/promql/hostile-queries.test.ts and e2e/hostile-queries.e2e.ts. */

export interface HostileQuery {
  readonly name: string;
  readonly query: string;
  /** Absent: it gets an answer. "storage" and "evaluation" need the series of the e2e test. */
  readonly refused?: {
    readonly by: "parser" | "planner" | "storage" | "evaluation";
    readonly text: RegExp;
  };
}

export function list(count: number, item: (index: number) => string, separator = ","): string {
  return Array.from({ length: count }, (_, i) => item(i)).join(separator);
}

export function alternation(count: number, item: (index: number) => string): string {
  return list(count, item, "|");
}

function nested(depth: number, open: string, close: string): string {
  return `${open.repeat(depth)}m${close.repeat(depth)}`;
}

/** Calls within each other, each with the one before it in place of @. */
function wrapped(times: number, call: string, inner: string): string {
  return Array.from({ length: times }).reduce<string>(
    (expr) => call.replace("@", () => expr),
    inner,
  );
}

/** A sum of sums: many parts, none of them deep. */
const BROAD = list(100, () => `(${list(100, () => "m", "+")})`, "+");

const TOO_DEEP = {
  by: "parser",
  text: /1:\d+: parse error: expression is nested too deeply/,
} as const;
const TOO_MANY_PARTS = {
  by: "parser",
  text: /1:\d+: parse error: expression has too many parts/,
} as const;
const TOO_MANY_PATTERNS = {
  by: "parser",
  text: /1:\d+: parse error: regular expressions are too large or too many/,
} as const;
const SELECTS_ALL = { by: "parser", text: /must contain at least one non-empty matcher/ } as const;
const TOO_SLOW = { by: "storage", text: /a regular expression takes too long/ } as const;
const TOO_MANY_MATCHERS = {
  by: "storage",
  text: /too many regular expressions for labels/,
} as const;
const TOO_LONG_VALUE = { by: "evaluation", text: /a label value would have more than/ } as const;

export const HOSTILE_QUERIES: readonly HostileQuery[] = [
  { name: "10,000 parentheses", query: nested(10_000, "(", ")"), refused: TOO_DEEP },
  { name: "10,000 signs", query: nested(10_000, "-", ""), refused: TOO_DEEP },
  { name: "10,000 functions", query: nested(10_000, "abs(", ")"), refused: TOO_DEEP },
  { name: "a sum of 50,000", query: list(50_000, () => "m", "+"), refused: TOO_DEEP },
  { name: "a sum of sums", query: BROAD, refused: TOO_MANY_PARTS },
  {
    name: "a call with 50,000 arguments",
    query: `label_join(m, "a", ${list(50_000, () => '""')})`,
    refused: TOO_MANY_PARTS,
  },
  {
    name: "years by seconds",
    query: "max_over_time(m[365d:1s])",
    refused: { by: "planner", text: /subqueries have 31536000 steps/ },
  },
  { name: "everything", query: '{__name__=~".*"}', refused: SELECTS_ALL },
  { name: "no matcher", query: "{}", refused: SELECTS_ALL },
  { name: "everything with a name", query: 'count({__name__=~".+"})' },
  {
    name: "a pattern for each of 5,000 matchers",
    query: `m{${list(5000, (i) => `instance=~"[a-z]+${i}"`)}}`,
    refused: TOO_MANY_PATTERNS,
  },
  {
    name: "groups that double",
    query: `m{${list(1000, () => `instance=~"${"(a|b)".repeat(16)}"`)}}`,
    refused: TOO_MANY_PATTERNS,
  },
  {
    name: "a large pattern",
    query: `m{instance=~"${"[a-z]?".repeat(10_000)}"}`,
    refused: TOO_MANY_PATTERNS,
  },
  { name: "many states", query: 'm{letters=~"(a|b)*a(a|b){50}"}', refused: TOO_SLOW },
  {
    name: "many optional letters",
    query: `m{letters=~"${"a?b?".repeat(4000)}"}`,
    refused: TOO_SLOW,
  },
  {
    name: "2,000 matchers tried on all values",
    query: `m{${list(2000, () => 'instance=~".+"')}}`,
    refused: TOO_MANY_MATCHERS,
  },
  {
    name: "values that double",
    query: wrapped(
      30,
      'label_replace(@, "x", "$1$1", "x", "(.*)")',
      'label_replace(m, "x", "abc", "", "")',
    ),
    refused: TOO_LONG_VALUE,
  },
  {
    name: "values that are joined",
    query: wrapped(30, 'label_join(@, "x", "", "x", "x")', 'label_replace(m, "x", "abc", "", "")'),
    refused: TOO_LONG_VALUE,
  },
  {
    name: "the same series a thousand times",
    query: `count(${list(900, (i) => `m{instance!="${i}"}`, " or ")})`,
    refused: { by: "storage", text: /needs more than \d+ series/ },
  },
];
