import { compareText } from "../../base/text-order.ts";
import type { Label, Labels } from "../../model/labels.ts";

/** Equal for equal label sets only. */
export function labelsKey(labels: Labels): string {
  const parts: (string | number)[] = [];
  for (const { name, value } of labels) parts.push(name.length, name, value.length, value);
  return parts.join(":");
}

/** Both are sorted. A label of `over` replaces one of the same name; if it is empty, it removes it. */
export function overlaid(labels: Labels, over: Labels): Labels {
  // The copy has no spare capacity, which would double the size of a short array.
  return merged(labels, over)
    .filter(({ value }) => value !== "")
    .slice();
}

/** The same, but empty values stay. */
export function merged(labels: Labels, over: Labels): Labels {
  const result: Label[] = [];
  let at = 0;
  for (const label of over) {
    for (; at < labels.length; at++) {
      const own = labels[at] as Label;
      const order = own.name === label.name ? 0 : compareText(own.name, label.name);
      if (order > 0) break;
      if (order < 0) result.push(own);
    }
    result.push(label);
  }
  for (; at < labels.length; at++) result.push(labels[at] as Label);
  return result;
}

export function labelsOfRecord(record: Readonly<Record<string, string>>): Labels {
  return Object.entries(record)
    .map(([name, value]) => ({ name, value }))
    .sort((a, b) => compareText(a.name, b.name));
}

export function recordOfLabels(labels: Labels): Record<string, string> {
  return Object.fromEntries(labels.map(({ name, value }) => [name, value]));
}
