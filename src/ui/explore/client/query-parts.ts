/** What a query consists of, by the editor's grammar. */
import { LanguageType, promQLLanguage } from "@prometheus-io/codemirror-promql";
import { withoutExtremes } from "./without-extremes.ts";

export interface QueryPart {
  readonly text: string;
  /** 0: the whole query. */
  readonly depth: number;
}

const { parser } = promQLLanguage(LanguageType.PromQL);
const MODIFIER = /^(?:\s|#.*)*(?:[[@]|(?:offset|anchored|smoothed)\b)/i;

/**
 * The query, then its calls, aggregations, parentheses and selectors that can run on their own. Not other operands: the
 * grammar attaches a modifier to the whole operation before it.
 */
export function queryParts(query: string): QueryPart[] {
  const parts: QueryPart[] = [{ text: query.trim(), depth: 0 }];
  const openUntil: number[] = [];
  parser.parse(withoutExtremes(query)).iterate({
    enter: ({ name, from, to }) => {
      // Its parts have other steps.
      if (name === "SubqueryExpr") return false;
      if (!/^(?:FunctionCall|AggregateExpr|ParenExpr|VectorSelector)$/.test(name)) return true;
      const text = query.slice(from, to);
      const isCut = name === "VectorSelector" && MODIFIER.test(query.slice(to));
      // What stands before such a parenthesis is min_of or max_of.
      if (
        isCut ||
        text === parts[0]?.text ||
        (name === "ParenExpr" && /_of\s*$/.test(query.slice(0, from)))
      )
        return true;
      while ((openUntil.at(-1) ?? Infinity) <= from) openUntil.pop();
      parts.push({ text, depth: openUntil.push(to) });
      return true;
    },
  });
  return parts;
}

/** Those that selectors give in full, each once. */
export function metricNames(query: string): string[] {
  const names = new Set<string>();
  parser.parse(withoutExtremes(query)).iterate({
    enter: ({ name, from, to }) => {
      const text = query.slice(from, to);
      if (name === "Identifier") names.add(text);
      if (name !== "QuotedLabelName" && name !== "UnquotedLabelMatcher")
        return name !== "GroupingLabels";
      const quoted = /^(?:__name__\s*=\s*)?(["'`])([^\\]+)\1$/.exec(text)?.[2];
      if (quoted !== undefined) names.add(quoted);
      return false;
    },
  });
  return [...names];
}

/** Whether its values depend on the range's start or step, so that no point can be requested alone. */
export function readsWindow(query: string): boolean {
  return /\b(?:start|range|step)\s*\(/i.test(query);
}
