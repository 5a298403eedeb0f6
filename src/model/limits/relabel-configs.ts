/** The shape of `metric_relabel_configs`. Whether a rule can run is checked in model/relabel.ts. */
import * as z from "zod";

/** Prometheus reads an empty value as "". */
const text = z.preprocess((value) => value ?? "", z.string());

const action = z.preprocess(
  (value) => (typeof value === "string" ? value.toLowerCase() : value),
  z.enum([
    "replace",
    "keep",
    "drop",
    "keepequal",
    "dropequal",
    "hashmod",
    "labelmap",
    "labeldrop",
    "labelkeep",
    "lowercase",
    "uppercase",
  ]),
);

const rule = z.strictObject({
  source_labels: z.array(z.string()).readonly().exactOptional(),
  separator: text.exactOptional(),
  regex: text.exactOptional(),
  modulus: z.int().nonnegative().exactOptional(),
  target_label: z.string().exactOptional(),
  replacement: text.exactOptional(),
  action: action.exactOptional(),
});

/** One rule with Prometheus' names; an absent field has Prometheus' default. */
export type MetricRelabelConfig = Readonly<z.infer<typeof rule>>;

export const relabelConfigs: z.ZodType<readonly MetricRelabelConfig[]> = z.array(rule);
