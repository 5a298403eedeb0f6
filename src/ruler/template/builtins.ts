/** The functions that Go predefines for every template. */
import { compareText } from "../../base/text-order.ts";
import { type Budget, TemplateError } from "./budget.ts";
import { type Callable, ofAny, variadic } from "./callable.ts";
import { printValue, sprint, sprintf, sprintln } from "./format.ts";
import { ANY, basicOf, integer, isTrue, typeName, type Value } from "./value.ts";

/** Formatting a float exactly takes as long as this many steps. */
const STEPS_PER_VERB = 16;

export const BUILTINS: Readonly<Record<string, Callable>> = {
  // The executor stops evaluating their arguments at the first that decides.
  and: variadic([ANY], (args) => args.at(-1)),
  or: variadic([ANY], (args) => args.at(-1)),
  not: ofAny((value) => !isTrue(value)),
  eq: variadic([ANY], ([left, ...others]) => {
    if (others.length === 0) throw new TemplateError("missing argument for comparison");
    return others.some((right) => isEqual(left, right));
  }),
  ne: comparison((left, right) => !isEqual(left, right)),
  lt: comparison(isLess),
  le: comparison(isAtMost),
  // As in Go, NaN is therefore greater than everything.
  gt: comparison((left, right) => !isAtMost(left, right)),
  ge: comparison((left, right) => !isLess(left, right)),
  len: ofAny(lengthOf),
  index: variadic([ANY], ([item, ...keys]) => {
    if (item === undefined) throw new TemplateError("index of untyped nil");
    return keys.reduce(indexed, item);
  }),
  slice: variadic([ANY], ([item, ...bounds], { budget }) => sliced(item, bounds, budget)),
  call: variadic([ANY], ([value]) => {
    if (value === undefined) throw new TemplateError("call of nil");
    throw new TemplateError(`non-function of type ${typeName(value)}`);
  }),
  print: variadic([], sprint),
  println: variadic([], sprintln),
  printf: variadic(["string"], ([pattern, ...values], { budget }) => {
    budget.spend(STEPS_PER_VERB * ((pattern as string).split("%").length - 1));
    return sprintf(pattern as string, values);
  }),
  html: escaper((text) => text.replaceAll(/["&'<>\0]/g, (char) => HTML_ESCAPES[char] ?? "\ufffd")),
  js: escaper((text) =>
    text.replaceAll(/[\\'"<>&=]|[^\p{L}\p{M}\p{N}\p{P}\p{S} \x7f]/gu, (char) => {
      if ("\\'\"".includes(char)) return `\\${char}`;
      return `\\u${(char.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0")}`;
    }),
  ),
  urlquery: escaper(queryEscape),
};

const HTML_ESCAPES: Readonly<Record<string, string>> = {
  '"': "&#34;",
  "&": "&amp;",
  "'": "&#39;",
  "<": "&lt;",
  ">": "&gt;",
};

/** Go's url.QueryEscape. */
export function queryEscape(text: string): string {
  return encodeURIComponent(text.toWellFormed())
    .replaceAll(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
    .replaceAll("%20", "+");
}

function escaper(escape: (text: string) => string): Callable {
  return variadic([], (args) => {
    const [only] = args;
    if (args.length === 1) return escape(printValue(only));
    return escape(sprint(args.map((value) => value ?? "<no value>")));
  });
}

function comparison(test: (left: Value, right: Value) => boolean): Callable {
  return { parameters: [ANY, ANY], call: ([left, right]) => test(left, right) };
}

function incompatible(left: Value, right: Value): TemplateError {
  const types = `${typeName(left)} and ${typeName(right)}`;
  return new TemplateError(`incompatible types for comparison: ${types}`);
}

function isEqual(left: Value, right: Value): boolean {
  if (left === undefined || right === undefined) return left === right;
  const [a, b] = [basicOf(left), basicOf(right)];
  if (typeof a !== typeof b) throw incompatible(left, right);
  if (typeof left !== "object" || typeof right !== "object" || a !== undefined) return a === b;
  if (left.kind === "time" && right.kind === "time" && !left.type.startsWith("*")) {
    return left.type === right.type && left.ns === right.ns;
  }
  if (left.type.startsWith("*") && right.type.startsWith("*")) return left === right;
  throw new TemplateError(`non-comparable type ${printValue(right)}: ${right.type}`);
}

function isLess(left: Value, right: Value): boolean {
  const [a, b] = [basicOf(left), basicOf(right)];
  if (a !== undefined && b !== undefined && typeof a !== typeof b) throw incompatible(left, right);
  if (a === undefined || b === undefined || typeof a === "boolean") {
    throw new TemplateError("invalid type for comparison");
  }
  return typeof a === "string" ? compareText(a, b as string) < 0 : a < (b as number | bigint);
}

function isAtMost(left: Value, right: Value): boolean {
  return isLess(left, right) || isEqual(left, right);
}

function lengthOf(value: Value): bigint {
  const text = basicOf(value);
  if (typeof text === "string") return BigInt(Buffer.byteLength(text));
  if (typeof value === "object" && value.kind === "map") return BigInt(value.entries.size);
  if (typeof value === "object" && value.kind === "list") return BigInt(value.items.length);
  if (value === undefined) throw new TemplateError("len of nil pointer");
  throw new TemplateError(`len of type ${typeName(value).replace(/^\*/, "")}`);
}

function position(index: Value, max: number): number {
  const value = basicOf(index);
  if (index === undefined) throw new TemplateError("cannot index slice/array with nil");
  if (typeof value !== "bigint") {
    throw new TemplateError(`cannot index slice/array with type ${typeName(index)}`);
  }
  if (value < 0n || value > max) throw new TemplateError(`index out of range: ${value}`);
  return Number(value);
}

function indexed(item: Value, key: Value): Value {
  const text = basicOf(item);
  if (typeof text === "string") {
    const bytes = Buffer.from(text);
    return integer("uint8", bytes[position(key, bytes.length - 1)] ?? 0);
  }
  if (item === undefined) throw new TemplateError("index of nil pointer");
  if (typeof item === "object" && item.kind === "list") {
    return item.items[position(key, item.items.length - 1)];
  }
  if (typeof item !== "object" || item.kind !== "map") {
    throw new TemplateError(`can't index item of type ${typeName(item).replace(/^\*/, "")}`);
  }
  if (typeof key === "string") return item.entries.get(key) ?? item.zero;
  if (key === undefined) throw new TemplateError("value is nil; should be of type string");
  throw new TemplateError(`value has type ${typeName(key)}; should be string`);
}

function sliced(item: Value, bounds: readonly Value[], budget: Budget): Value {
  if (item === undefined) throw new TemplateError("slice of untyped nil");
  if (bounds.length > 3) throw new TemplateError(`too many slice indexes: ${bounds.length}`);
  const range = (length: number): [number, number] => {
    const [from = 0, to = length, capacity = length] = bounds.map((one) => position(one, length));
    if (from > to) throw new TemplateError(`invalid slice index: ${from} > ${to}`);
    if (to > capacity) throw new TemplateError(`invalid slice index: ${to} > ${capacity}`);
    return [from, to];
  };
  const text = basicOf(item);
  if (typeof text === "string") {
    if (bounds.length === 3) throw new TemplateError("cannot 3-index slice a string");
    const bytes = Buffer.from(text);
    const [from, to] = range(bytes.length);
    return bytes.toString("utf8", from, to);
  }
  if (typeof item !== "object" || item.kind !== "list") {
    throw new TemplateError(`can't slice item of type ${typeName(item).replace(/^\*/, "")}`);
  }
  const [from, to] = range(item.items.length);
  budget.spend((to - from) / 16);
  return { ...item, items: item.items.slice(from, to) };
}
