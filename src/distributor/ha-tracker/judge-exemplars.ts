/** A standby's exemplars go with its samples, which Prometheus may send in another push. */
import type { IntakeExemplar } from "../../kernel/host/intake-exemplars-metadata.ts";
import type { WritersSource } from "../../rpc/writers.ts";
import type { HaRows } from "./judge-rows.ts";
import { FATE, mayBeOwn, type Sender } from "./row-fates.ts";

export interface StandbyExemplar {
  readonly exemplar: IntakeExemplar;
  readonly sender: Pick<Sender, "hash" | "changeMs">;
}

/** Returns those whose series no other replica delivers. Rejects with an OpError if the sender has to retry. */
export async function ownExemplars(
  all: readonly StandbyExemplar[],
  { batch: { tenant, ids }, numbers, fates }: HaRows,
  source: WritersSource,
): Promise<Set<IntakeExemplar>> {
  const own = new Set<IntakeExemplar>();
  if (all.length === 0) return own;
  const keyOf = (number: number | undefined, id: Uint8Array): string => `${number} ${id.join()}`;
  const open = Map.groupBy(all, ({ exemplar }) => keyOf(exemplar.haNumber, exemplar.seriesId));
  // Making keys is slow, and few rows have exemplars.
  const wordAt = (bytes: Uint8Array, at: number): number =>
    (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16);
  const words = new Set(all.map(({ exemplar }) => wordAt(exemplar.seriesId, 0)));
  for (let row = 0; row < fates.length; row++) {
    if (!words.has(wordAt(ids, 16 * row))) continue;
    const key = keyOf(numbers[row], ids.subarray(16 * row, 16 * row + 16));
    if (fates[row] !== FATE.duplicate)
      for (const { exemplar } of open.get(key) ?? []) own.add(exemplar);
    open.delete(key);
  }
  const groups = Array.from(open.values());
  if (groups.length === 0) return own;
  const firsts = groups.map(([first]) => first as StandbyExemplar);
  const query = {
    tenant,
    ids: Buffer.concat(firsts.map(({ exemplar }) => exemplar.seriesId)),
    tokens: Uint32Array.from(firsts, ({ exemplar }) => exemplar.token),
    silentSinceMs: new Float64Array(firsts.length).fill(-Infinity),
  };
  const writers = (await source.ofOne(query)) ?? (await source.ofQuorum(query));
  for (const [at, group] of groups.entries())
    for (const { exemplar, sender } of group) if (mayBeOwn(sender, writers, at)) own.add(exemplar);
  return own;
}
