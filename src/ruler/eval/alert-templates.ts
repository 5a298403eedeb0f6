/** Expands the labels and annotations of one evaluation's alerts, within limits on their total. */
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { type Label, type Labels, METRIC_NAME } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import type { Rule } from "../rules/types.ts";
import type { AlertTemplate, TemplateContext } from "../template/types.ts";
import type { Match } from "./alerts.ts";
import { merged, overlaid } from "./label-sets.ts";
import { pacer, rest } from "./pace.ts";
import { reasonOf } from "./rule-io.ts";

type Templates = readonly (readonly [name: string, template: AlertTemplate])[];

export interface MatchDependencies {
  readonly clock: Clock;
  readonly tenant: string;
  readonly signal: AbortSignal;
  /** Failed templates are added. */
  readonly warnings: string[];
}

const COMPILED = new WeakMap<Rule, { labels: Templates; annotations: Templates }>();
const WARNINGS_MAX = 5;
const CHARACTERS = { base: 1 << 20, perAlert: 8 << 10 };
const STEPS = { base: 5_000_000, perAlert: 50_000 };
/** About the speed of the executor. */
const STEPS_PER_MS = 5_000;
const STEPS_WITHOUT_REST = 4 * STEPS_PER_MS;

/** The alerts that an alerting rule's result stands for. */
export async function matchAlerts(
  rule: Rule,
  samples: readonly Sample[],
  context: Omit<TemplateContext, "sample">,
  deps: MatchDependencies,
): Promise<Match[]> {
  if (samples.length === 0) return [];
  const { clock, signal, warnings } = deps;
  const pace = pacer(clock, signal);
  const errors = new Set<string>();
  const charactersMax = CHARACTERS.base + CHARACTERS.perAlert * samples.length;
  const stepsMax = STEPS.base + STEPS.perAlert * samples.length;
  const used = { characters: 0, steps: 0 };
  const tooMuch = `the labels and annotations of ${samples.length} alerts take more than ${charactersMax} characters or ${stepsMax} steps`;
  const isSpent = (): boolean => used.characters > charactersMax || used.steps > stepsMax;
  let outage: { readonly error: unknown } | undefined;
  const query: TemplateContext["query"] = (expr) =>
    context.query(expr).catch((error: unknown) => {
      if (reasonOf(error) === "operator") outage ??= { error };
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
        if (error !== undefined && errors.size < WARNINGS_MAX) errors.add(error);
        // A copy, because a substring keeps the whole of its string alive.
        text = Buffer.from(result.text).toString();
        used.steps += steps;
        await (steps > STEPS_WITHOUT_REST ? rest(deps, steps / STEPS_PER_MS) : pace());
      }
      used.characters += name.length + text.length;
      expanded.push({ name, value: text.toWellFormed() });
    }
    return expanded;
  };
  const templates = COMPILED.get(rule) ?? (await compileTemplates(rule));
  const name = [{ name: "alertname", value: rule.name }];
  // All labels first: they identify the alerts, which can fire without their annotations.
  const labelled: { sample: Sample; labels: Labels }[] = [];
  for (const sample of samples) {
    const over = await expand(templates.labels, sample);
    // With the error as a label, it would be another alert, and the real one would resolve.
    if (outage !== undefined) throw outage.error;
    if (over === undefined) throw new OpError("execution", tooMuch);
    const own = sample.labels.filter((label) => label.name !== METRIC_NAME);
    labelled.push({ sample, labels: overlaid(own, merged(over, name)) });
  }
  const matches: Match[] = [];
  for (const { sample, labels } of labelled) {
    const annotations = await expand(templates.annotations, sample);
    if (annotations === undefined) errors.add(tooMuch);
    matches.push({
      labels,
      annotations: annotations ?? [{ name: "error", value: tooMuch }],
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
