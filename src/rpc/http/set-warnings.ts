/**
 * The series set frame has no field for warnings, so they go in the preamble. Older peers ignore
 * them.
 */
import * as z from "zod";
import type { EncodedSeriesSet } from "../../storage/encoded-series.ts";
import { parsed } from "./messages.ts";

const warned = z.object({ warnings: z.array(z.string()).optional() });

export function withWarningsOf(preamble: Buffer, set: EncodedSeriesSet): EncodedSeriesSet {
  const { warnings } = preamble.length === 0 ? {} : parsed("response", warned, preamble);
  return warnings === undefined ? set : { ...set, warnings };
}
