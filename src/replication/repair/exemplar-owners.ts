/** Which exemplars and metadata an ingester owns, by the keys under which distributors route them. */
import { RingKeyHasher, SeriesIdHasher } from "../../kernel/host/series-id.ts";
import { unpackLabels } from "../../model/exemplars-metadata.ts";
import { isHiddenLabel } from "../../model/hidden-labels.ts";
import { hashText } from "../../ring/hash-text.ts";
import { hasAllKeys, hasKey } from "./key-ranges.ts";
import type { Ownership } from "./local-data.ts";

export class ExemplarOwners {
  #hashers: { readonly ids: SeriesIdHasher; readonly keys: RingKeyHasher } | undefined;

  /** Valid until the next call. */
  of(tenant: string, keyRanges: readonly number[]): Ownership {
    if (hasAllKeys(keyRanges)) return { ownsSeries: () => true, ownsMetric: () => true };
    this.#hashers ??= { ids: new SeriesIdHasher(), keys: new RingKeyHasher() };
    const { ids, keys } = this.#hashers;
    const keyOf = keys.forTenant(tenant);
    return {
      ownsSeries: (series) => {
        for (const { name, value } of unpackLabels(series)) {
          if (isHiddenLabel(name)) continue;
          for (const text of [Buffer.from(name), Buffer.from(value)])
            ids.text(text, 0, text.length);
        }
        return hasKey(keyRanges, keyOf(ids.take(), 0));
      },
      ownsMetric: (name) => hasKey(keyRanges, hashText(name, hashText(tenant))),
    };
  }
}
