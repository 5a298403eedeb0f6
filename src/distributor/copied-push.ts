import { encodePushFrame } from "../wire/push-frame.ts";
import type { DecodedPush, PlacedRows } from "./row-store.ts";
import { subset } from "./subset.ts";

/** A push of rows that are no views of kernel memory. `labelled` gives the same rows with all their labels. */
export function copiedPush(
  { tenant, limits, isFailover }: Omit<DecodedPush, "rows">,
  rows: PlacedRows,
  labelled: () => PlacedRows,
): DecodedPush {
  let last = rows;
  return {
    tenant,
    limits,
    rows,
    kept: undefined,
    isFailover,
    frame: (numbers) => encodePushFrame(numbers === undefined ? last : subset(last, numbers)),
    again() {
      last = rows;
      return last;
    },
    withLabels(wanted) {
      last = { ...subset(labelled(), wanted), tokens: wanted.map((row) => rows.tokens[row] ?? 0) };
      return last;
    },
  };
}
