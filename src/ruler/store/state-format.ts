/** What a ruler stores so that another can continue its work (docs/formats/ruler.md). */
import { z } from "zod";
import type { Labels } from "../../model/labels.ts";

/** Resolved if it has `resolvedAtMs`, else firing if it has `firedAtMs`, else pending. */
export interface StoredAlert {
  labels: Labels;
  annotations: Labels;
  /** As the API shows it. */
  value: string;
  activeAtMs: number;
  firedAtMs?: number | undefined;
  resolvedAtMs?: number | undefined;
  keepFiringSinceMs?: number | undefined;
  /** An incomplete evaluation has kept it, and no query has returned it since. */
  isHeld?: true | undefined;
}

export interface AlertState {
  readonly evaluatedAtMs: number;
  /** That of the group at that time. */
  readonly intervalMs?: number | undefined;
  /** While writes fail, and after any outage until senders have had time to deliver. */
  readonly outage?: { readonly sinceMs: number; readonly isUnwritable: boolean } | undefined;
  /** Every alerting rule of the group, in order. */
  readonly rules: readonly {
    readonly name: string;
    readonly labels: Labels;
    readonly alerts: readonly StoredAlert[];
    /** Only if the rule is behind the others. */
    readonly evaluatedAtMs?: number | undefined;
    /** The last time for which its inputs lack samples, while that holds its alerts. */
    readonly gapMs?: number | undefined;
    /** Since when none of its evaluations has been complete. */
    readonly heldSinceMs?: number | undefined;
    /** Since when it has been failing by itself. */
    readonly failingSinceMs?: number | undefined;
  }[];
}

/** The last completed evaluation time, by group id. */
export type Progress = ReadonlyMap<string, number>;

const labels = z.array(z.object({ name: z.string(), value: z.string() }));
const time = z.int();

const alertState = z.object({
  version: z.literal(1),
  evaluatedAtMs: time,
  intervalMs: time.optional(),
  outage: z.object({ sinceMs: time, isUnwritable: z.boolean() }).optional(),
  rules: z.array(
    z.object({
      name: z.string(),
      labels,
      alerts: z.array(
        z.object({
          labels,
          annotations: labels,
          value: z.string(),
          activeAtMs: time,
          firedAtMs: time.optional(),
          resolvedAtMs: time.optional(),
          keepFiringSinceMs: time.optional(),
          isHeld: z.literal(true).optional(),
        }),
      ),
      evaluatedAtMs: time.optional(),
      gapMs: time.optional(),
      heldSinceMs: time.optional(),
      failingSinceMs: time.optional(),
    }),
  ),
});

const progress = z.object({ version: z.literal(1), groups: z.record(z.string(), time) });

export function encodeAlertState(state: AlertState): Uint8Array {
  return Buffer.from(JSON.stringify({ version: 1, ...state }));
}

/** The decoders throw an Error on anything else than this version's JSON. */
export function decodeAlertState(bytes: Uint8Array): AlertState {
  const { version: _, ...state } = alertState.parse(JSON.parse(new TextDecoder().decode(bytes)));
  return state;
}

export function encodeProgress(groups: Progress): Uint8Array {
  return Buffer.from(JSON.stringify({ version: 1, groups: Object.fromEntries(groups) }));
}

export function decodeProgress(bytes: Uint8Array): Progress {
  return new Map(
    Object.entries(progress.parse(JSON.parse(new TextDecoder().decode(bytes))).groups),
  );
}
