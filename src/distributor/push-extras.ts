/** The step of a push that hands exemplars and metadata to their store. */
import type { IntakeExtras, SkippedExtras } from "../kernel/host/intake-extras.ts";
import type { Limits } from "../model/limits.ts";
import type { ExtrasOutcome, ExtrasStore } from "./extras-store.ts";
import { withId } from "./messages.ts";

export const NO_EXTRAS: ExtrasOutcome = {
  exemplarsWritten: 0,
  metadataWritten: 0,
  refusals: [],
  discarded: [],
};

const SKIPPED: Readonly<Record<SkippedExtras["cause"], readonly [id: string, why: string]>> = {
  malformed: ["malformed-message", "that are malformed protobuf"],
  "symbol-reference": ["symbol-reference-invalid", "whose labels are no pairs of known symbols"],
  "too-long": ["exemplar-labels-too-long", "whose labels have more than 128 characters"],
  "too-many": ["request-too-many-items", "beyond the 16 MiB that one request may have"],
};

export async function storeExtras(
  store: ExtrasStore | undefined,
  { tenant, limits }: { readonly tenant: string; readonly limits: Limits },
  extras: IntakeExtras,
): Promise<ExtrasOutcome> {
  const isEmpty = extras.exemplars.length + extras.metadata.length === 0;
  const stored = isEmpty
    ? NO_EXTRAS
    : await (store?.store(tenant, limits, extras) ?? unsupported(extras));
  const [refusals, discarded] = [[...stored.refusals], [...stored.discarded]];
  for (const { kind, cause, count } of extras.skipped) {
    const [id, why] = SKIPPED[cause];
    const text = withId(`received ${kind} ${why}, count: ${count}`, id);
    refusals.push({ id, samples: 0, text, example: "" });
    discarded.push({ kind, reason: id.replaceAll("-", "_"), count });
  }
  return { ...stored, refusals, discarded };
}

function unsupported(extras: IntakeExtras): ExtrasOutcome {
  const discarded = (["exemplars", "metadata"] as const)
    .map((kind) => ({ kind, reason: `${kind}_not_supported`, count: extras[kind].length }))
    .filter(({ count }) => count > 0);
  return { ...NO_EXTRAS, discarded };
}
