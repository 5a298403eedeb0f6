/** The step of a push that hands exemplars and metadata to their store. */
import type {
  IntakeExemplarsAndMetadata,
  SkippedItems,
} from "../../kernel/host/intake-exemplars-metadata.ts";
import type { Limits } from "../../model/limits.ts";
import { withId } from "../messages.ts";
import type { ExemplarMetadataOutcome, ExemplarMetadataSink } from "./sink.ts";

export const NOTHING_STORED: ExemplarMetadataOutcome = {
  exemplarsWritten: 0,
  metadataWritten: 0,
  refusals: [],
  discarded: [],
};

const SKIPPED: Readonly<Record<SkippedItems["cause"], readonly [id: string, why: string]>> = {
  malformed: ["malformed-message", "that are malformed protobuf"],
  "symbol-reference": ["symbol-reference-invalid", "whose labels are no pairs of known symbols"],
  "too-long": ["exemplar-labels-too-long", "whose labels have more than 128 characters"],
  "too-many": ["request-too-many-items", "beyond the 16 MiB that one request may have"],
};

export async function storeExemplarsAndMetadata(
  store: ExemplarMetadataSink | undefined,
  { tenant, limits }: { readonly tenant: string; readonly limits: Limits },
  exemplarsAndMetadata: IntakeExemplarsAndMetadata,
): Promise<ExemplarMetadataOutcome> {
  const isEmpty =
    exemplarsAndMetadata.exemplars.length + exemplarsAndMetadata.metadata.length === 0;
  const stored = isEmpty
    ? NOTHING_STORED
    : await (store?.store(tenant, limits, exemplarsAndMetadata) ??
        unsupported(exemplarsAndMetadata));
  const [refusals, discarded] = [[...stored.refusals], [...stored.discarded]];
  for (const { kind, cause, count } of exemplarsAndMetadata.skipped) {
    const [id, why] = SKIPPED[cause];
    const text = withId(`received ${kind} ${why}, count: ${count}`, id);
    refusals.push({ id, samples: 0, text, example: "" });
    discarded.push({ kind, reason: id.replaceAll("-", "_"), count });
  }
  return { ...stored, refusals, discarded };
}

function unsupported(exemplarsAndMetadata: IntakeExemplarsAndMetadata): ExemplarMetadataOutcome {
  const discarded = (["exemplars", "metadata"] as const)
    .map((kind) => ({
      kind,
      reason: `${kind}_not_supported`,
      count: exemplarsAndMetadata[kind].length,
    }))
    .filter(({ count }) => count > 0);
  return { ...NOTHING_STORED, discarded };
}
