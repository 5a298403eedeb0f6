import { Buffer } from "node:buffer";
import { sortInSteps } from "../../base/sort-in-steps.ts";
import { compareText } from "../../base/text-order.ts";
import type { Work } from "../../base/work.ts";
import { compareLabels, type Labels } from "../../model/labels.ts";

export const STEP_SERIES = 128;

/** `textOf` returns an item's labels as a JSON object, one Latin-1 character per byte. */
export function* sortedByLabels<Item>(
  items: readonly Item[],
  textOf: (item: Item) => string,
): Work<Item[]> {
  const keyed: { readonly item: Item; readonly labels: Labels }[] = [];
  for (const item of items) {
    if (keyed.push({ item, labels: labelsOf(textOf(item)) }) % STEP_SERIES === 0) yield;
  }
  const sorted = yield* sortInSteps(keyed, (left, right) =>
    compareLabels(left.labels, right.labels),
  );
  return sorted.map(({ item }) => item);
}

function labelsOf(text: string): Labels {
  const labels = JSON.parse(Buffer.from(text, "latin1").toString()) as Record<string, string>;
  // Objects put numeric keys first.
  return Object.entries(labels)
    .map(([name, value]) => ({ name, value }))
    .sort((left, right) => compareText(left.name, right.name));
}
