/** What `blocked_queries` may say, in Mimir's words. */
import * as z from "zod";
import { formatDuration } from "../../base/duration.ts";
import { errorMessage } from "../../base/errors.ts";
import { parseDuration } from "../../base/options/duration.ts";
import { compileMatcher } from "../compiled-matcher.ts";

/** A query is refused if all that is said here is true of it. */
export interface BlockedQuery {
  /** Its text, or a regular expression that matches it; empty: any. */
  readonly pattern: string;
  readonly regex?: boolean;
  /** For whoever asks it. */
  readonly reason?: string;
  /** Of range queries. */
  readonly timeRangeLongerThanMs?: number;
  readonly stepSizeShorterThanMs?: number;
}

const durationMs = z.string().transform((text, context) => {
  const parsed = parseDuration(text);
  if ("value" in parsed) return parsed.value;
  context.addIssue({ code: "custom", message: parsed.problem });
  return z.NEVER;
});

const rule = z
  .strictObject({
    pattern: z.string().default(""),
    regex: z.boolean().exactOptional(),
    reason: z.string().exactOptional(),
    time_range_longer_than: durationMs.exactOptional(),
    step_size_shorter_than: durationMs.exactOptional(),
    // Notes for people, in Mimir too: an expired rule still blocks.
    id: z.string().exactOptional(),
    note: z.string().exactOptional(),
    created_by: z.string().exactOptional(),
    created_at: z.string().exactOptional(),
    expires_at: z.string().exactOptional(),
  })
  .transform(
    ({
      time_range_longer_than: timeRangeLongerThanMs,
      step_size_shorter_than: stepSizeShorterThanMs,
      ...texts
    }): BlockedQuery => ({
      ...texts,
      ...(timeRangeLongerThanMs === undefined ? {} : { timeRangeLongerThanMs }),
      ...(stepSizeShorterThanMs === undefined ? {} : { stepSizeShorterThanMs }),
    }),
  )
  .superRefine((blocked, context) => {
    const { pattern, regex, timeRangeLongerThanMs, stepSizeShorterThanMs } = blocked;
    if (
      pattern === "" &&
      timeRangeLongerThanMs === undefined &&
      stepSizeShorterThanMs === undefined
    ) {
      context.addIssue({ code: "custom", path: ["pattern"], message: "is missing" });
    }
    if (regex !== true) return;
    try {
      compileMatcher({ type: "=~", name: "", value: pattern });
    } catch (error) {
      context.addIssue({ code: "custom", path: ["pattern"], message: errorMessage(error) });
    }
  });

export const blockedQueries: z.ZodType<readonly BlockedQuery[]> = z.array(rule);

export function printBlockedQueries(all: readonly BlockedQuery[]): unknown {
  return all.map(({ timeRangeLongerThanMs, stepSizeShorterThanMs, ...texts }) => ({
    ...texts,
    ...(timeRangeLongerThanMs === undefined
      ? {}
      : { time_range_longer_than: formatDuration(timeRangeLongerThanMs) }),
    ...(stepSizeShorterThanMs === undefined
      ? {}
      : { step_size_shorter_than: formatDuration(stepSizeShorterThanMs) }),
  }));
}
