/** The JSON of the backfill API. The ruler keeps nothing between steps: the client holds the cursor. */
import * as z from "zod";
import { isUlid } from "../../blocks/layout.ts";

/** Below the Prometheus prefix. */
export const BACKFILL_PATH = "/config/v1/backfill";
/** A bucket index that lists this many of the latest blocks was made after the earlier ones. */
export const CURSOR_BLOCKS_MAX = 100;

const time = z.int().nonnegative();
const blocks = z.array(z.string().refine(isUlid)).max(CURSOR_BLOCKS_MAX);

export const CURSOR = z.strictObject({
  /** Of everything that decides the samples. */
  digest: z.string(),
  /** Times of samples, which lie the query offset before their evaluations. */
  first_ms: time,
  last_ms: time,
  next_ms: time,
  pass: z.int().nonnegative(),
  /** Blocks of earlier passes, which this one reads. */
  inputs: blocks,
  outputs: blocks,
});

export const REQUEST = z.strictObject({
  namespace: z.string().min(1),
  /** The name of a stored group. */
  group: z.string().optional(),
  /** In place of `group`: a group as YAML. */
  definition: z.string().optional(),
  /** Empty: all recording rules. */
  rules: z.array(z.string()).default([]),
  /** Unix seconds, RFC 3339, or a duration before now. */
  start: z.string(),
  end: z.string().optional(),
  dry_run: z.boolean().default(false),
  allow_gaps: z.boolean().default(false),
  allow_expired: z.boolean().default(false),
  /** Absent: nothing is evaluated, and the response has the first cursor. */
  cursor: CURSOR.optional(),
});

export const RESPONSE = z.object({
  state: z.enum(["running", "waiting", "done"]),
  cursor: CURSOR,
  interval_ms: z.number(),
  /** The names of the rules of each pass. */
  passes: z.array(z.array(z.string())),
  /** The rest is of this step alone. */
  samples: z.number(),
  /** These count the stored samples that were right, and those that were replaced or withdrawn. */
  unchanged: z.number().optional(),
  replaced: z.number().optional(),
  gaps: z.number(),
  block: z.string().optional(),
  warnings: z.array(z.string()),
  /** When done: how long queries may still lack the samples. */
  visible_in_ms: z.number().optional(),
});

export type Cursor = z.infer<typeof CURSOR>;
export type BackfillRequest = z.infer<typeof REQUEST>;
export type BackfillResponse = z.infer<typeof RESPONSE>;
