import { withoutEmpty } from "../storage/external-labels.ts";
import type { SeriesShard } from "../storage/series-shard.ts";

/** Of a block that the compactor has split by series: "1_of_4". */
export const SHARD_LABEL = "__compactor_shard_id__";
export const OUT_OF_ORDER_LABEL = "__out_of_order__";

/** Labels such as `__compactor_shard_id__` say something of the block, not of its series. An empty label is none. */
export function withoutOwnLabels(
  labels: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(withoutEmpty(labels)).filter(
      ([name]) => !(name.startsWith("__") && name.endsWith("__")),
    ),
  );
}

/** "2_of_4": the series of which hash mod 4 is 1. Undefined: the block is not split, or says it in a way that we do not understand. */
export function shardNamed(id: string): SeriesShard | undefined {
  const match = /^([1-9]\d{0,5})_of_([1-9]\d{0,5})$/.exec(id);
  if (match === null) return undefined;
  const [index, count] = [Number(match[1]) - 1, Number(match[2])];
  return index < count ? { index, count } : undefined;
}
