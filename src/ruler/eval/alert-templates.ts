/** Expands the labels and annotations of one evaluation's alerts, within limits on their total. */
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { type Label, type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import { alertBytes, textLength } from "../memory.ts";
import type { Rule } from "../rules/types.ts";
import type { AlertTemplate, TemplateContext } from "../template/types.ts";
import type { Match } from "./alerts.ts";
import { merged, overlaid } from "./label-sets.ts";
import { pacer, rest } from "./pace.ts";
import { reasonOf } from "./rule-io.ts";
import { lacksMemory, type RuleMemory } from "./rule-memory.ts";

type Templates = readonly (readonly [name: string, template: AlertTemplate])[];

export interface MatchDependencies {
  readonly clock: Clock;
  readonly tenant: string;
  readonly signal: AbortSignal;
  readonly memory: RuleMemory;
  /** Runs the query of a template. `checkSize`: see `VectorRequest`. */
  readonly query: (expr: string, checkSize: (bytes: number) => void) => Promise<readonly Sample[]>;
  /** Failed templates are added. */
  readonly warnings: string[];
}

const COMPILED = new WeakMap<Rule, { labels: Templates; annotations: Templates }>();
const WARNINGS_MAX = 5;
const CHARACTERS = { base: 1 << 20, perAlert: 8 << 10 };
const STEPS = { base: 5_000_000, perAlert: 50_000 };
/** About the speed of the executor. */
const STEPS_PER_MS = 5_000;
/** A template makes maps of the labels of each series that it queries. */
const QUERIED_FACTOR = 5;
const STEPS_WITHOUT_REST = 4 * STEPS_PER_MS;

/** The alerts that an alerting rule's result stands for. */
export async function matchAlerts(
  rule: Rule,
  samples: readonly Sample[],
  context: Omit<TemplateContext, "sample" | "query">,
  deps: MatchDependencies,
): Promise<Match[]> {
  if (samples.length === 0) return [];
  const { clock, signal, warnings, memory } = deps;
  const pace = pacer(clock, signal);
  const errors = new Set<string>();
  const charactersMax = CHARACTERS.base + CHARACTERS.perAlert * samples.length;
  const stepsMax = STEPS.base + STEPS.perAlert * samples.length;
  const used = { characters: 0, steps: 0 };
  const tooMuch = `the labels and annotations of ${samples.length} alerts take more than ${charactersMax} characters or ${stepsMax} steps`;
  const isSpent = (): boolean => used.characters > charactersMax || used.steps > stepsMax;
  let outage: { readonly error: unknown } | undefined;
  const name = [{ name: "alertname", value: rule.name }];
  const needed = { alerts: 0, queries: 0 };
  const need = (more: Partial<typeof needed>): void => {
    needed.alerts += more.alerts ?? 0;
    needed.queries += more.queries ?? 0;
    memory.need(needed.alerts + needed.queries, samples.length, "alerts");
  };
  need({ alerts: samples.length * alertBytes(0) });
  const addText = (labels: Labels): void =>
    need({ alerts: alertBytes(textLength(labels)) - alertBytes(0) });
  const query: TemplateContext["query"] = (expr) =>
    deps
      .query(expr, (bytes) => need({ queries: QUERIED_FACTOR * bytes }))
      .catch((error: unknown) => {
        if (reasonOf(error) === "operator" || lacksMemory(error)) outage ??= { error };
        throw error;
      });
  /** Undefined: over the limits. */
  const expand = async (all: Templates, sample: Sample): Promise<Labels | undefined> => {
    const expanded: Label[] = [];
    await pace();
    for (const [name, template] of all) {
      if (isSpent()) return undefined;
      let text = template.constant;
      if (text === undefined) {
        const {
          error,
          steps = 0,
          ...result
        } = await template.expand({ ...context, query, sample });
        needed.queries = 0;
        if (lacksMemory(outage?.error)) throw outage?.error;
        if (error !== undefined && errors.size < WARNINGS_MAX) errors.add(error);
        // A copy, because a substring keeps the whole of its string alive.
        text = Buffer.from(result.text).toString();
        used.steps += steps;
        await (steps > STEPS_WITHOUT_REST ? rest(deps, steps / STEPS_PER_MS) : pace());
      }
      used.characters += name.length + text.length;
      expanded.push({ name, value: text.toWellFormed() });
    }
    // A copy without spare capacity.
    return expanded.slice();
  };
  const templates = COMPILED.get(rule) ?? (await compileTemplates(rule));
  // All labels first: they identify the alerts, which can fire without their annotations.
  const labelled: { sample: Sample; labels: Labels }[] = [];
  for (const sample of samples) {
    const over = await expand(templates.labels, sample);
    // With the error as a label, it would be another alert, and the real one would resolve.
    if (outage !== undefined) throw outage.error;
    if (over === undefined) throw new OpError("execution", tooMuch);
    const own = sample.labels.filter((label) => label.name !== METRIC_NAME);
    const labels = overlaid(own, merged(over, name));
    addText(labels);
    labelled.push({ sample, labels });
  }
  const matches: Match[] = [];
  for (const { sample, labels } of labelled) {
    const expanded = await expand(templates.annotations, sample);
    if (expanded === undefined) errors.add(tooMuch);
    const annotations = expanded ?? [{ name: "error", value: tooMuch }];
    addText(annotations);
    matches.push({
      labels,
      annotations,
      value: valueText(typeof sample.value === "number" ? sample.value : 0),
    });
  }
  for (const error of errors) warnings.push(`error expanding template: ${error}`);
  return matches;
}

async function compileTemplates(
  rule: Rule,
): Promise<{ labels: Templates; annotations: Templates }> {
  const { compileTemplate } = await import("../template/template.ts");
  const compile = (labels: Labels): Templates =>
    labels.map(({ name, value }) => [name, compileTemplate(rule.name, value)]);
  const templates = { labels: compile(rule.labels), annotations: compile(rule.annotations) };
  COMPILED.set(rule, templates);
  return templates;
}

/** Go's `%e` with the fewest digits: "1e+00". */
function valueText(value: number): string {
  if (Math.abs(value) === Infinity) return value > 0 ? "+Inf" : "-Inf";
  if (Object.is(value, -0)) return "-0e+00";
  return value.toExponential().replace(/e([+-])(\d)$/, "e$10$2");
}
