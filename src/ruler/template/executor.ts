/** Runs a parsed template as Go does with the option missingkey=zero. */
import { quoteGo } from "../../promql/syntax/go-text.ts";
import { checkLength, DEPTH_MAX, TemplateError } from "./budget.ts";
import type { Callable, CallContext } from "./callable.ts";
import { printValue } from "./format.ts";
import { FUNCTIONS } from "./functions.ts";
import { methodOf } from "./methods.ts";
import type { ParsedTemplate } from "./parser.ts";
import {
  type Branch,
  type Chain,
  type Command,
  type Literal,
  type Located,
  nodeText,
  type Operand,
  type Pipeline,
  type Statement,
  type TemplateCall,
} from "./tree.ts";
import {
  ANY,
  basicOf,
  DURATION,
  integer,
  isTrue,
  QUERY_RESULT,
  SAMPLE,
  typeName,
  type Value,
} from "./value.ts";

/** Throws a TemplateError, or whatever else `context.query` throws. */
export function execute(template: ParsedTemplate, data: Value, context: CallContext): string {
  return new Executor(template, context).run(data);
}

interface Variable {
  readonly name: string;
  value: Value;
}

/** The arguments written after a function or method, and the value piped into it, if any. */
interface Arguments {
  readonly written: readonly Operand[];
  readonly piped: readonly Value[];
}

type Jump = "break" | "continue" | undefined;

const NO_ARGUMENTS: Arguments = { written: [], piped: [] };
const STEPS_PER_CALL = 2;

class Executor {
  readonly #template: ParsedTemplate;
  readonly #context: CallContext;
  #variables: Variable[] = [];
  #output = "";
  #depth = 0;
  /** The definition and the node that an error is reported at. */
  #name: string;
  #node: Located = { kind: "dot", offset: 0 };

  constructor(template: ParsedTemplate, context: CallContext) {
    this.#template = template;
    this.#context = context;
    this.#name = template.name;
  }

  run(data: Value): string {
    const { name, source, definitions } = this.#template;
    try {
      this.#variables = [{ name: "$", value: data }];
      this.#list(definitions.get(name) ?? [], data);
      return this.#output;
    } catch (error) {
      if (!(error instanceof TemplateError)) throw error;
      const lines = source.slice(0, this.#node.offset).split("\n");
      const place = `${name}:${lines.length}:${Buffer.byteLength(lines.at(-1) ?? "")}`;
      throw new TemplateError(
        `template: ${place}: executing ${quoteGo(this.#name)} at <${nodeText(this.#node)}>: ${error.message}`,
      );
    }
  }

  #at(node: Located): void {
    this.#node = node;
    this.#context.budget.spend(1);
  }

  #descend(): void {
    if (++this.#depth > 2 * DEPTH_MAX) throw new TemplateError("exceeded maximum template depth");
  }

  #write(text: string): void {
    checkLength(this.#output.length + text.length);
    this.#context.budget.spendOn(text);
    this.#output += text;
  }

  #list(statements: readonly Statement[], dot: Value): Jump {
    this.#descend();
    let jump: Jump;
    for (const statement of statements) {
      this.#context.budget.spend(1);
      jump = this.#statement(statement, dot);
      if (jump !== undefined) break;
    }
    this.#depth--;
    return jump;
  }

  #statement(statement: Statement, dot: Value): Jump {
    switch (statement.kind) {
      case "break":
      case "continue":
        return statement.kind;
      case "text":
        this.#write(statement.text);
        return undefined;
      case "pipeline": {
        const value = this.#pipeline(statement, dot);
        if (statement.variables.length === 0) this.#write(printValue(value));
        return undefined;
      }
      case "template":
        this.#templateCall(statement, dot);
        return undefined;
      default:
        return this.#branch(statement, dot);
    }
  }

  #branch(branch: Branch, dot: Value): Jump {
    const variableCount = this.#variables.length;
    const value = this.#pipeline(branch.pipeline, dot);
    let jump: Jump;
    if (branch.kind === "range") {
      if (!this.#range(branch, value)) jump = this.#list(branch.otherwise, dot);
      // Go ends only this range at a break in its else part, but passes a continue outwards.
      if (jump === "break") jump = undefined;
    } else if (!isTrue(value)) jump = this.#list(branch.otherwise, dot);
    else jump = this.#list(branch.body, branch.kind === "with" ? value : dot);
    this.#variables.length = variableCount;
    return jump;
  }

  /** False: there was nothing to iterate over. */
  #range({ pipeline, body }: Branch, value: Value): boolean {
    const variables = pipeline.variables.map((name) => this.#variable(name));
    const [element, key] = variables.toReversed();
    const variableCount = this.#variables.length;
    let hasElements = false;
    for (const [index, item] of elementsOf(value, key !== undefined)) {
      hasElements = true;
      this.#context.budget.spend(1);
      if (key !== undefined) key.value = index;
      if (element !== undefined) element.value = item;
      const jump = this.#list(body, item);
      this.#variables.length = variableCount;
      if (jump === "break") break;
    }
    return hasElements;
  }

  #templateCall(call: TemplateCall, dot: Value): void {
    this.#at(call);
    const statements = this.#template.definitions.get(call.name);
    if (statements === undefined) {
      throw new TemplateError(`template ${quoteGo(call.name)} not defined`);
    }
    const value = call.pipeline && this.#pipeline(call.pipeline, dot);
    const [variables, name] = [this.#variables, this.#name];
    this.#variables = [{ name: "$", value }];
    this.#name = call.name;
    this.#list(statements, value);
    this.#variables = variables;
    this.#name = name;
  }

  #variable(name: string): Variable {
    const index = this.#variables.findLastIndex((variable) => variable.name === name);
    this.#context.budget.spend((this.#variables.length - index) / 32);
    const variable = this.#variables[index];
    if (variable === undefined) throw new TemplateError(`undefined variable: ${name}`);
    return variable;
  }

  #pipeline(pipeline: Pipeline, dot: Value): Value {
    this.#at(pipeline);
    this.#descend();
    let piped: Value[] = [];
    for (const command of pipeline.commands) piped = [this.#command(command, dot, piped)];
    this.#depth--;
    const [value] = piped;
    for (const name of pipeline.variables) {
      if (pipeline.assigns) this.#variable(name).value = value;
      else this.#variables.push({ name, value });
    }
    return value;
  }

  #command(command: Command, dot: Value, piped: readonly Value[]): Value {
    const { head, args: written } = command;
    if (head.kind === "function") {
      return this.#function(head, command, dot, { written, piped });
    }
    if (head.kind === "chain") return this.#chain(head, dot, { written, piped });
    if (head.kind !== "pipeline") this.#at(head);
    if (written.length + piped.length > 0) {
      throw new TemplateError(`can't give argument to non-function ${nodeText(head)}`);
    }
    if (head.kind === "literal" && head.value === undefined) {
      throw new TemplateError("nil is not a command");
    }
    return this.#operand(head, dot);
  }

  #operand(operand: Operand, dot: Value): Value {
    this.#at(operand);
    switch (operand.kind) {
      case "dot":
        return dot;
      case "literal":
        return operand.value;
      case "variable":
        return this.#variable(operand.name).value;
      case "function":
        return this.#function(operand, operand, dot, NO_ARGUMENTS);
      case "chain":
        return this.#chain(operand, dot, NO_ARGUMENTS);
      case "pipeline":
        return this.#pipeline(operand, dot);
    }
  }

  #chain(chain: Chain, dot: Value, args: Arguments): Value {
    const { receiver, fields } = chain;
    this.#at(chain);
    let value = dot;
    if (receiver.kind === "variable") value = this.#variable(receiver.name).value;
    else if (receiver.kind !== "dot") value = this.#operand(receiver, dot);
    // Go names the declared type in its messages.
    let isInterface = false;
    for (const [index, name] of fields.entries()) {
      this.#context.budget.spend(1);
      if (value === undefined) {
        if (isInterface) throw new TemplateError(`nil pointer evaluating ${ANY}.${name}`);
        return undefined;
      }
      const given = index === fields.length - 1 ? args : NO_ARGUMENTS;
      const method = methodOf(value, name);
      const type: string = isInterface ? ANY : typeName(value);
      isInterface = typeName(value).endsWith(`]${ANY}`) || (name === "Value" && isStruct(value));
      value = method
        ? this.#call(method, name, chain, dot, given)
        : field(value, type, name, given);
    }
    return value;
  }

  #function(
    node: Extract<Operand, { kind: "function" }>,
    whole: Located,
    dot: Value,
    args: Arguments,
  ): Value {
    this.#at(node);
    return this.#call(FUNCTIONS.get(node.name) as Callable, node.name, whole, dot, args);
  }

  #call(callable: Callable, name: string, whole: Located, dot: Value, args: Arguments): Value {
    const { parameters, isVariadic } = callable;
    const { written, piped } = args;
    const { budget } = this.#context;
    const count = written.length + piped.length;
    if (isVariadic ? count < parameters.length : count !== parameters.length) {
      const wanted = `${isVariadic ? "at least " : ""}${parameters.length}`;
      throw new TemplateError(`wrong number of args for ${name}: want ${wanted} got ${count}`);
    }
    const values: Value[] = [];
    for (const operand of written) {
      const type = parameters[values.length] ?? ANY;
      const value = this.#operand(operand, dot);
      if ((name === "and" || name === "or") && isTrue(value) === (name === "or")) return value;
      values.push(operand.kind === "literal" ? literalAs(operand, type) : valueAs(value, type));
    }
    for (const value of piped) values.push(valueAs(value, parameters[values.length] ?? ANY));
    try {
      budget.spend(STEPS_PER_CALL);
      for (const value of values) this.#spendOn(value);
      const result = callable.call(values, this.#context);
      if (typeof result === "string") checkLength(result.length);
      this.#spendOn(result);
      return result;
    } catch (error) {
      if (!(error instanceof TemplateError)) throw error;
      this.#node = whole;
      throw new TemplateError(`error calling ${name}: ${error.message}`);
    }
  }

  #spendOn(value: Value): void {
    const text = basicOf(value);
    if (typeof text === "string") this.#context.budget.spendOn(text);
  }
}

function isStruct(value: Value): boolean {
  return typeof value === "object" && value.kind === "struct";
}

function field(value: Value, type: string, name: string, args: Arguments): Value {
  const hasArguments = args.written.length + args.piped.length > 0;
  if (typeof value === "object" && value.kind === "map") {
    if (hasArguments) throw new TemplateError(`${name} is not a method but has arguments`);
    return value.entries.get(name) ?? value.zero;
  }
  if (typeof value === "object" && value.kind === "struct" && value.fields.has(name)) {
    if (!hasArguments) return value.fields.get(name);
    throw new TemplateError(`${name} has arguments but cannot be invoked as function`);
  }
  throw new TemplateError(`can't evaluate field ${name} in type ${type}`);
}

function* elementsOf(value: Value, needsKeys: boolean): Iterable<readonly [Value, Value]> {
  const count = basicOf(value);
  if (typeof count === "bigint") {
    if (needsKeys) {
      throw new TemplateError(`can't use ${count} to iterate over more than one variable`);
    }
    for (let index = 0n; index < count; index++) yield [index, index];
  } else if (typeof value === "object" && value.kind === "map") yield* value.entries;
  else if (typeof value === "object" && value.kind === "list") {
    for (const [index, item] of value.items.entries()) yield [BigInt(index), item];
  } else if (value !== undefined) {
    throw new TemplateError(`range can't iterate over ${printValue(value)}`);
  }
}

function literalAs({ value, text }: Literal, type: string): Value {
  if (type === ANY) return value;
  if (value === undefined) throw new TemplateError(`cannot assign nil to ${type}`);
  if (type === "string") {
    if (typeof value === "string") return value;
    throw new TemplateError(`expected string; found ${text}`);
  }
  if (type !== "int" && type !== DURATION) {
    throw new TemplateError(`can't handle ${text} for arg of type ${type}`);
  }
  const isWhole = typeof value === "number" && Number.isInteger(value) && Math.abs(value) < 2 ** 63;
  if (typeof value !== "bigint" && !isWhole) {
    throw new TemplateError(`expected integer; found ${text}`);
  }
  return type === "int" ? BigInt(value) : integer(type, value);
}

function valueAs(value: Value, type: string): Value {
  if (type === ANY) return value;
  if (value === undefined) {
    if (type === QUERY_RESULT) return { kind: "list", type, items: [] };
    throw new TemplateError(`invalid value; expected ${type === SAMPLE ? "a sample" : type}`);
  }
  const actual = typeName(value);
  if (actual === type || actual === `*${type}`) return value;
  throw new TemplateError(`wrong type for value; expected ${type}; got ${actual}`);
}
