import { withoutEmpty } from "../storage/external-labels.ts";
import type { SeriesShard } from "../storage/series-shard.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";

/** Of a block that the compactor has split by series: "1_of_4". */
export const SHARD_LABEL = "__compactor_shard_id__";
export const OUT_OF_ORDER_LABEL = "__out_of_order__";

/** Labels that say how a block came to be, not what it holds. The last three are of early versions of Cortex and Mimir. */
const OWN_LABELS: ReadonlySet<string> = new Set([
  SHARD_LABEL,
  "__out_of_order__",
  "__org_id__",
  "__ingester_id__",
  "__shard_id__",
]);

/** Labels of all series of the block that are not in its index, sorted by name. */
export function externalLabels({ thanos }: BlockMeta): Record<string, string> {
  const entries = Object.entries(withoutOwnLabels(thanos?.labels ?? {}));
  return Object.fromEntries(entries.sort(([left], [right]) => (left < right ? -1 : 1)));
}

/** An empty label is none. Other names in underscores stay: `__replica__` is a common external label. */
export function withoutOwnLabels(
  labels: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(withoutEmpty(labels)).filter(([name]) => !OWN_LABELS.has(name)),
  );
}

/** "2_of_4": the series of which hash mod 4 is 1. Undefined: the block is not split, or says it in a way that we do not understand. */
export function shardNamed(id: string): SeriesShard | undefined {
  const match = /^([1-9]\d{0,5})_of_([1-9]\d{0,5})$/.exec(id);
  if (match === null) return undefined;
  const [index, count] = [Number(match[1]) - 1, Number(match[2])];
  return index < count ? { index, count } : undefined;
}
