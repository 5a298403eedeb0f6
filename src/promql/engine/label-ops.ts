import type { Label, Labels } from "../../model/labels.ts";
import { quoteGo } from "../syntax/go-text.ts";

/** As Prometheus prints labels in messages: `{a="b", c="d"}`, the metric name before the braces or among them. */
export function printLabels(labels: Labels): string {
  const pair = ({ name, value }: Label) =>
    `${/^[a-zA-Z_]\w*$/.test(name) ? name : quoteGo(name)}=${quoteGo(value)}`;
  return `{${labels.map(pair).join(", ")}}`;
}
