import { compareText } from "../../base/text-order.ts";
import type { Label, Labels } from "../../model/labels.ts";
import { METRIC_NAME } from "../../model/labels.ts";
import { quoteGo } from "../syntax/go-text.ts";

/** Operations on label sets (sorted by name, names unique, no empty values). All give new sets. */

/** Labels that describe the metric, not the thing measured: what a function drops from its result. */
function isMetadata(name: string): boolean {
  return name === METRIC_NAME || name === "__type__" || name === "__unit__";
}

export function dropMetadata(labels: Labels): Labels {
  return labels.some(({ name }) => isMetadata(name))
    ? labels.filter(({ name }) => !isMetadata(name))
    : labels;
}

export function keepLabels(labels: Labels, names: readonly string[]): Labels {
  return labels.filter(({ name }) => names.includes(name));
}

export function dropLabels(labels: Labels, names: readonly string[]): Labels {
  return labels.some(({ name }) => names.includes(name))
    ? labels.filter(({ name }) => !names.includes(name))
    : labels;
}

/** An empty value removes the label. */
export function setLabel(labels: Labels, name: string, value: string): Labels {
  const rest = labels.filter((label) => label.name !== name);
  if (value === "") return rest;
  const at = rest.findIndex((label) => compareText(label.name, name) > 0);
  rest.splice(at < 0 ? rest.length : at, 0, { name, value });
  return rest;
}

/** Equal for equal label sets only. */
export function labelKey(labels: Labels): string {
  let key = "";
  for (const { name, value } of labels) key += `${name.length}:${name}${value.length}:${value}`;
  return key;
}

/** Key of the values of `names` (absent ones are empty). */
export function keyOf(labels: Labels, names: readonly string[]): string {
  let key = "";
  for (const name of names) {
    const value = valueOf(labels, name);
    key += `${value.length}:${value}`;
  }
  return key;
}

export function keyWithout(labels: Labels, names: readonly string[]): string {
  return labelKey(labels.filter(({ name }) => name !== METRIC_NAME && !names.includes(name)));
}

function valueOf(labels: Labels, wanted: string): string {
  for (const { name, value } of labels) if (name === wanted) return value;
  return "";
}

/** As Prometheus prints labels in messages: `{a="b", c="d"}`, the metric name before the braces or among them. */
export function printLabels(labels: Labels): string {
  const pair = ({ name, value }: Label) =>
    `${/^[a-zA-Z_]\w*$/.test(name) ? name : quoteGo(name)}=${quoteGo(value)}`;
  return `{${labels.map(pair).join(", ")}}`;
}
