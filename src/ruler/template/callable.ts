import type { Budget } from "./budget.ts";
import type { TemplateContext } from "./types.ts";
import { ANY, type List, type Value } from "./value.ts";

export interface CallContext {
  readonly budget: Budget;
  readonly template: TemplateContext;
  query(expr: string): List;
}

/** A function or a bound method. The executor checks the arguments against the Go types. */
export interface Callable {
  readonly parameters: readonly string[];
  /** Any number of further arguments, of any type. */
  readonly isVariadic?: true;
  call(args: readonly Value[], context: CallContext): Value;
}

export function ofText(call: (text: string, context: CallContext) => Value): Callable {
  return { parameters: ["string"], call: ([text], context) => call(text as string, context) };
}

export function ofAny(call: (value: Value) => Value): Callable {
  return { parameters: [ANY], call: ([value]) => call(value) };
}

export function variadic(parameters: readonly string[], call: Callable["call"]): Callable {
  return { parameters, isVariadic: true, call };
}
