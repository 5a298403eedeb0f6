import { Buffer } from "node:buffer";
import { compareText } from "../../base/text-order.ts";
import { compareLabels, type Labels } from "../../model/labels.ts";

/** `textOf` returns an item's labels as a JSON object, one Latin-1 character per byte. */
export function sortedByLabels<Item>(
  items: readonly Item[],
  textOf: (item: Item) => string,
): Item[] {
  const keyed = items.map((item) => ({ item, labels: labelsOf(textOf(item)) }));
  keyed.sort((left, right) => compareLabels(left.labels, right.labels));
  return keyed.map(({ item }) => item);
}

function labelsOf(text: string): Labels {
  const labels = JSON.parse(Buffer.from(text, "latin1").toString()) as Record<string, string>;
  // Objects put numeric keys first.
  return Object.entries(labels)
    .map(([name, value]) => ({ name, value }))
    .sort((left, right) => compareText(left.name, right.name));
}
