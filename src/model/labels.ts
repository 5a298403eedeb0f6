import { compareText } from "../base/text-order.ts";

/** One label of a series. */
export interface Label {
  readonly name: string;
  readonly value: string;
}

/** Labels of one series, sorted by name in byte order of UTF-8, names unique. */
export type Labels = readonly Label[];

export const METRIC_NAME = "__name__";

export function labelValue(labels: Labels, name: string): string {
  for (const label of labels) if (label.name === name) return label.value;
  return "";
}

/** Adds labels, in place of any with the same names. */
export function withLabels(labels: Labels, added: Readonly<Record<string, string>>): Labels {
  const more = Object.entries(added).map(([name, value]) => ({ name, value }));
  if (more.length === 0) return labels;
  const kept = labels.filter(({ name }) => !Object.hasOwn(added, name));
  return kept.concat(more).sort((a, b) => compareText(a.name, b.name));
}

/** A label name as PromQL needs it: quoted unless it is a legacy name. */
export function formatLabelName(name: string): string {
  return /^[a-zA-Z_]\w*$/.test(name) ? name : JSON.stringify(name);
}

/** `up{job="x"}` or `{"http.requests", "k8s.pod"="x"}`, as Prometheus prints it. */
export function formatLabels(labels: Labels): string {
  const inner = labels
    .filter((label) => label.name !== METRIC_NAME)
    .map((label) => `${formatLabelName(label.name)}=${JSON.stringify(label.value)}`);
  const name = labelValue(labels, METRIC_NAME);
  if (!/^(?:[a-zA-Z_:][\w:]*)?$/.test(name))
    return `{${[JSON.stringify(name), ...inner].join(", ")}}`;
  return inner.length === 0 && name !== "" ? name : `${name}{${inner.join(", ")}}`;
}

/** Order of names, then values, label by label; a prefix comes first. */
export function compareLabels(a: Labels, b: Labels): number {
  const common = Math.min(a.length, b.length);
  for (let i = 0; i < common; i++) {
    const left = a[i] as Label;
    const right = b[i] as Label;
    if (left.name !== right.name) return compareText(left.name, right.name);
    if (left.value !== right.value) return compareText(left.value, right.value);
  }
  return a.length - b.length;
}
