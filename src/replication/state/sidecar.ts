/** A sidecar's source (sidecar-state.ts). */
import { codec, number, numberAndText, text } from "./codec.ts";

export const SIDECAR_FIELDS = {
  tenant: text("tenant_id"),
  sourceId: text("source_id"),
  labelSet: text("label_set"),
  labelsJson: text("external_labels"),
  sharedNamesJson: text("shared_labels"),
  claim: codec<number | "refused">({
    key: "claimed_at",
    parse: (value) => (value === "refused" ? value : Number(value) || 0),
    format: String,
  }),
  dataSinceMs: number("data_since"),
  shippedUntilMs: number("shipped_until"),
  earlier: codec<{ readonly untilMs: number; readonly labelSet: string }>({
    key: "earlier_uploads",
    parse: numberAndText((untilMs, labelSet) => ({ untilMs, labelSet })),
    format: ({ untilMs, labelSet }) => `${untilMs} ${labelSet}`,
  }),
};
