/** What the ruler gives to a template and gets back. `compileTemplate` is in template.ts. */
import type { Histogram } from "../../model/histogram.ts";
import type { Labels } from "../../model/labels.ts";

export interface TemplateSample {
  readonly labels: Labels;
  readonly value: number | Histogram;
}

export interface TemplateContext {
  /** `$labels` (with `__name__`) and `$value`. */
  readonly sample: TemplateSample;
  readonly externalLabels: Labels;
  readonly externalUrl: string;
  /** The tenant that `graphLink` and `tableLink` name. Absent: none, as in Prometheus. */
  readonly linkTenant?: string | undefined;
  /** The evaluation time, for `now`. */
  readonly timeMs: number;
  /** An instant query at the evaluation time. A scalar is one sample without labels. */
  readonly query: (expr: string) => Promise<readonly TemplateSample[]>;
}

export interface Expansion {
  /** After a failure: `<error expanding template: …>`, which Prometheus also uses as the value. */
  readonly text: string;
  readonly error?: string;
  /** The work that it took, if it ran. */
  readonly steps?: number;
}

export interface AlertTemplate {
  /** The result for every context, if the text has no actions. */
  readonly constant: string | undefined;
  /** Never rejects: a syntax error, a failed query or an exceeded limit gives `error`. */
  expand(context: TemplateContext): Promise<Expansion>;
}
