/** `match` and `reReplaceAll`: unanchored RE2, paid for by the worst case of each search. */
import { LRUCache } from "lru-cache";
import { RE2JS } from "re2js";
import { errorMessage } from "../../base/errors.ts";
import { patternSize } from "../../model/pattern-size.ts";
import { expandTemplate } from "../../model/regex-template.ts";
import { type Budget, checkLength, TemplateError } from "./budget.ts";

const PATTERN_SIZE_MAX = 10_000;
/** Instructions times characters. */
const WORK_PER_STEP = 16;
/** A search after a match seldom reads all the remaining text. */
const LATER_WORK_PER_STEP = 128;

const compiled = new LRUCache<string, RE2JS>({
  max: 256,
  maxSize: 20 * PATTERN_SIZE_MAX,
  sizeCalculation: (regex, pattern) => regex.programSize() + pattern.length,
});

function regexFor(pattern: string, text: string, budget: Budget): RE2JS {
  const size = pattern.length > PATTERN_SIZE_MAX ? pattern.length : patternSize(pattern);
  if (size > PATTERN_SIZE_MAX) throw new TemplateError("the regular expression is too large");
  // Also when it is cached: whether a template fails must not depend on the cache.
  budget.spend(20 + 8 * size);
  let regex = compiled.get(pattern);
  if (regex === undefined) {
    try {
      regex = RE2JS.compile(pattern);
    } catch (error) {
      throw new TemplateError(errorMessage(error));
    }
    compiled.set(pattern, regex);
  }
  budget.spend((regex.programSize() * text.length) / WORK_PER_STEP);
  return regex;
}

export function matches(pattern: string, text: string, budget: Budget): boolean {
  return regexFor(pattern, text, budget).matcher(text).find();
}

export function replaceAll(
  pattern: string,
  replacement: string,
  text: string,
  budget: Budget,
): string {
  const regex = regexFor(pattern, text, budget);
  const matcher = regex.matcher(text);
  let result = "";
  let copied = 0;
  for (let from = 0; from <= text.length && matcher.find(from);) {
    const [start, end] = [matcher.start(), matcher.end()];
    result += text.slice(copied, start);
    // Go ignores an empty match directly after another match.
    if (end > copied || start === 0) result += expandTemplate(replacement, matcher, checkLength);
    checkLength(result.length);
    copied = end;
    from = Math.max(end, from + ((text.codePointAt(from) ?? 0) > 0xffff ? 2 : 1));
    budget.spend(4 + (regex.programSize() * (text.length - end)) / LATER_WORK_PER_STEP);
    budget.spendOn(replacement);
  }
  return result + text.slice(copied);
}
