/** The templates in the labels and annotations of alerting rules. */
import { errorMessage } from "../../base/errors.ts";
import { Budget, QUERIES_MAX, SOURCE_LENGTH_MAX, TemplateError } from "./budget.ts";
import type { CallContext } from "./callable.ts";
import { execute } from "./executor.ts";
import { FUNCTIONS } from "./functions.ts";
import { type ParsedTemplate, parseTemplate } from "./parser.ts";
import type { AlertTemplate, Expansion, TemplateContext, TemplateSample } from "./types.ts";
import { type List, labelMap, QUERY_RESULT, SAMPLE, sampleValue, type Value } from "./value.ts";

/** Prometheus puts this in front of the text, so it counts in the columns of error messages. */
const VARIABLES =
  "{{$labels := .Labels}}{{$externalLabels := .ExternalLabels}}{{$externalURL := .ExternalURL}}{{$value := .Value}}";
const DATA_TYPE =
  "struct { Labels map[string]string; ExternalLabels map[string]string; ExternalURL string; Value interface {} }";
const ERROR_LENGTH_MAX = 1_000;
/** So that the limit on steps also bounds the queries of a whole evaluation. */
const QUERY_STEPS = 1_000;

/** Why the text is not a template, if so. */
export function templateProblem(alertName: string, text: string): string | undefined {
  const parsed = text.includes("{{") ? parse(alertName, text) : undefined;
  return typeof parsed === "string" ? shortened(parsed) : undefined;
}

export function compileTemplate(alertName: string, text: string): AlertTemplate {
  if (!text.includes("{{")) return { constant: text, expand: () => Promise.resolve({ text }) };
  const parsed = parse(alertName, text);
  return {
    constant: undefined,
    expand: (context) =>
      typeof parsed === "string"
        ? Promise.resolve(failure(`error parsing template __alert_${alertName}: ${parsed}`))
        : counted(parsed, context),
  };
}

function parse(alertName: string, text: string): ParsedTemplate | string {
  if (text.length > SOURCE_LENGTH_MAX) {
    return `the template is longer than ${SOURCE_LENGTH_MAX} characters`;
  }
  try {
    return parseTemplate(`__alert_${alertName}`, VARIABLES + text, (name) => FUNCTIONS.has(name));
  } catch (error) {
    if (error instanceof TemplateError) return error.message;
    throw error;
  }
}

/** Keeps both ends: the place comes first and the cause last. */
function shortened(message: string): string {
  if (message.length <= ERROR_LENGTH_MAX) return message;
  return `${message.slice(0, ERROR_LENGTH_MAX / 2)}…${message.slice(-ERROR_LENGTH_MAX / 2)}`;
}

function failure(message: string): Expansion {
  const error = shortened(message).toWellFormed();
  return { text: `<error expanding template: ${error}>`, error };
}

class QueryNeeded extends Error {
  readonly expr: string;

  constructor(expr: string) {
    super();
    this.expr = expr;
  }
}

async function counted(parsed: ParsedTemplate, template: TemplateContext): Promise<Expansion> {
  const budget = new Budget();
  return { ...(await expand(parsed, template, budget)), steps: budget.steps };
}

/**
 * The executor is synchronous, since few templates query. At a query whose result is not known yet
 * it stops, and starts again once the result is there. All attempts share one budget.
 */
async function expand(
  parsed: ParsedTemplate,
  template: TemplateContext,
  budget: Budget,
): Promise<Expansion> {
  const results = new Map<string, readonly Value[] | TemplateError>();
  const query = (expr: string): List => {
    const result = results.get(expr);
    if (result instanceof TemplateError) throw result;
    if (result === undefined) {
      if (results.size < QUERIES_MAX) throw new QueryNeeded(expr);
      throw new TemplateError(`the template makes more than ${QUERIES_MAX} different queries`);
    }
    budget.spend(result.length / 16);
    return { kind: "list", type: QUERY_RESULT, items: [...result] };
  };
  const context: CallContext = { budget, template, query };
  const fields = new Map<string, Value>([
    ["Labels", labelMap(template.sample.labels)],
    ["ExternalLabels", labelMap(template.externalLabels)],
    ["ExternalURL", template.externalUrl],
    ["Value", sampleValue(template.sample.value)],
  ]);
  for (;;) {
    try {
      const text = execute(parsed, { kind: "struct", type: DATA_TYPE, fields }, context);
      return { text: text.toWellFormed() };
    } catch (error) {
      if (!(error instanceof QueryNeeded)) {
        return failure(`error executing template ${parsed.name}: ${errorMessage(error)}`);
      }
      results.set(error.expr, await resultOf(error.expr, context));
    }
  }
}

async function resultOf(
  expr: string,
  { template, budget }: CallContext,
): Promise<Value[] | TemplateError> {
  try {
    const samples = await template.query(expr);
    budget.spend(QUERY_STEPS + 2 * samples.length);
    return samples.map(sampleStruct);
  } catch (error) {
    return new TemplateError(errorMessage(error));
  }
}

function sampleStruct({ labels, value }: TemplateSample): Value {
  const fields = new Map([
    ["Labels", labelMap(labels)],
    ["Value", sampleValue(value)],
  ]);
  return { kind: "struct", type: SAMPLE, fields };
}
