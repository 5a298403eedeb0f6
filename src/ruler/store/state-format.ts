/** What a ruler stores so that another can continue its work (docs/formats/ruler.md). */
import * as z from "zod";
import type { Labels } from "../../model/labels.ts";
import type { MissedSpan } from "../../rpc/ruler.ts";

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
  /** It ended in a long catch-up, and is sent as firing until that is over: it may have fired again. */
  isEndWithheld?: true | undefined;
  /** The `endsAt` that was last sent, if its rule has failed by itself since. 0: none was, or it has fired only in the past. */
  expiresAtMs?: number | undefined;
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
    readonly expr?: string | undefined;
    readonly alerts: readonly StoredAlert[];
    /** Only if the rule is behind the others. */
    readonly evaluatedAtMs?: number | undefined;
    /** The last time for which its inputs lack samples, while that holds its alerts. */
    readonly gapMs?: number | undefined;
    /** The latest evaluation time when a result first met that gap. */
    readonly gapMetAtMs?: number | undefined;
    /** While it has alerts, the rules that it reads. */
    readonly inputs?: readonly StoredInputs[] | undefined;
    /** Since when none of its evaluations has been complete. */
    readonly heldSinceMs?: number | undefined;
    /** The downtime up to this time has been added to its pending alerts. */
    readonly skippedUntilMs?: number | undefined;
    /** The time of its last complete evaluation, if a later one was not. */
    readonly completeAtMs?: number | undefined;
    /** What an earlier owner had but could not store, until the replay has come as far. */
    readonly provisional?: StoredProvisional | undefined;
  }[];
}

interface StoredInputs {
  readonly groupId: string;
  readonly names: readonly string[];
  readonly lagMs: number;
}

interface StoredProvisional {
  readonly evaluatedAtMs: number;
  readonly alerts: readonly StoredAlert[];
}

/** A rule that has come further than its group. */
export interface RuleAhead {
  readonly hash: number;
  readonly timeMs: number;
  readonly isInOutage?: true | undefined;
}

/** How far a group has come. */
export interface Reached {
  /** The last completed evaluation time. */
  readonly timeMs: number;
  /** That of the evaluation. 0: unlimited. */
  readonly limit: number;
  /** The query offset of the evaluation, if it had one. */
  readonly offsetMs?: number;
  /** Its interval, if the group has alerting rules. */
  readonly intervalMs?: number;
  /** Its last sample time, if the schedule has changed since. `intervalMs` is then the new one. */
  readonly sampleMs?: number | undefined;
  /** The time of the alerts that were last stored, if the group has any. */
  readonly alertsMs?: number | undefined;
  /** The times of entries that a fast clock has left, which do not count beside this one. */
  readonly replaces?: readonly number[];
  /** By rule name, the last evaluation time for which its series may lack samples. No name: all other rules. */
  readonly gaps: readonly { readonly name?: string | undefined; readonly missedMs: number }[];
  /** Without `names`: of all rules. */
  readonly missed?: readonly (MissedSpan & { readonly names?: string[] | undefined })[] | undefined;
  /** Storage failed a rule on this ruler, or a rule waited for senders. */
  readonly isInOutage?: true;
  readonly ahead?: readonly RuleAhead[];
  /** Not stored: another ruler's entry with this time is in an outage. */
  readonly isHeldUp?: true;
}

/** When a ruler last ran groups. */
export interface Presence {
  readonly aliveMs: number;
  /** Senders may hold the samples from `sinceMs` on, and have until `untilMs` to deliver them. */
  readonly held?: { readonly sinceMs: number; readonly untilMs: number } | undefined;
}

/** By group id. */
export type Progress = ReadonlyMap<string, Reached> & {
  /** `isOwn`: of this ruler, before it started. */
  readonly presences?: readonly (Presence & { readonly isOwn?: boolean })[];
  /** An object is invalid, so a group that this lacks may have run before. */
  readonly isPartial?: boolean;
  /** The bucket has failed a request, so a later read may find more. */
  readonly hasFailed?: boolean;
};

const labels = z.array(z.object({ name: z.string(), value: z.string() }));
const time = z.int();
const alerts = z.array(
  z.object({
    labels,
    annotations: labels,
    value: z.string(),
    activeAtMs: time,
    firedAtMs: time.optional(),
    resolvedAtMs: time.optional(),
    keepFiringSinceMs: time.optional(),
    isHeld: z.literal(true).optional(),
    isEndWithheld: z.literal(true).optional(),
    expiresAtMs: time.optional(),
  }),
);

const alertState = z.object({
  version: z.literal(1),
  evaluatedAtMs: time,
  intervalMs: time.optional(),
  outage: z.object({ sinceMs: time, isUnwritable: z.boolean() }).optional(),
  rules: z.array(
    z.object({
      name: z.string(),
      labels,
      expr: z.string().optional(),
      alerts,
      evaluatedAtMs: time.optional(),
      gapMs: time.optional(),
      gapMetAtMs: time.optional(),
      inputs: z
        .array(z.object({ groupId: z.string(), names: z.array(z.string()), lagMs: time }))
        .optional(),
      heldSinceMs: time.optional(),
      skippedUntilMs: time.optional(),
      completeAtMs: time.optional(),
      provisional: z.object({ evaluatedAtMs: time, alerts }).optional(),
    }),
  ),
});

const ruleAhead = z.object({
  hash: z.int(),
  timeMs: z.number(),
  isInOutage: z.literal(true).optional(),
});

const progress = z.object({
  version: z.literal(1),
  groups: z.record(z.string(), time),
  limits: z.record(z.string(), z.number()).optional(),
  offsets: z.record(z.string(), z.number()).optional(),
  intervals: z.record(z.string(), z.int().positive()).optional(),
  samples: z.record(z.string(), z.number()).optional(),
  alerts: z.record(z.string(), z.number()).optional(),
  replaces: z.record(z.string(), z.array(z.number())).optional(),
  missed: z
    .record(
      z.string(),
      z.array(
        z.object({
          fromMs: z.number(),
          toMs: z.number(),
          depth: z.number(),
          names: z.array(z.string()).optional(),
        }),
      ),
    )
    .optional(),
  gaps: z
    .record(z.string(), z.array(z.object({ name: z.string().optional(), missedMs: z.number() })))
    .optional(),
  ahead: z.record(z.string(), z.array(ruleAhead)).optional(),
  outages: z.array(z.string()).optional(),
  presence: z
    .object({
      aliveMs: z.number(),
      held: z.object({ sinceMs: z.number(), untilMs: z.number() }).optional(),
    })
    .optional(),
});

export function encodeAlertState(state: AlertState): Uint8Array {
  return Buffer.from(JSON.stringify({ version: 1, ...state }));
}

/** The decoders throw an Error on anything else than this version's JSON. */
export function decodeAlertState(bytes: Uint8Array): AlertState {
  const { version: _, ...state } = alertState.parse(JSON.parse(new TextDecoder().decode(bytes)));
  return state;
}

export function encodeProgress(all: Progress, presence?: Presence): Uint8Array {
  const stored: z.infer<typeof progress> = { version: 1, groups: {}, presence };
  for (const [id, reached] of all) {
    const {
      timeMs,
      limit,
      offsetMs = 0,
      intervalMs,
      sampleMs,
      alertsMs,
      replaces,
      gaps,
      missed,
      isInOutage,
      ahead = [],
    } = reached;
    stored.groups[id] = timeMs;
    if (limit > 0) (stored.limits ??= {})[id] = limit;
    if (offsetMs > 0) (stored.offsets ??= {})[id] = offsetMs;
    if (intervalMs !== undefined) (stored.intervals ??= {})[id] = intervalMs;
    if (sampleMs !== undefined) (stored.samples ??= {})[id] = sampleMs;
    if (alertsMs !== undefined) (stored.alerts ??= {})[id] = alertsMs;
    if (replaces !== undefined) (stored.replaces ??= {})[id] = [...replaces];
    if (gaps.length > 0) (stored.gaps ??= {})[id] = [...gaps];
    if (missed?.length) (stored.missed ??= {})[id] = [...missed];
    if (isInOutage) (stored.outages ??= []).push(id);
    if (ahead.length > 0) (stored.ahead ??= {})[id] = [...ahead];
  }
  return Buffer.from(JSON.stringify(stored));
}

export function decodeProgress(bytes: Uint8Array): Progress {
  const text = new TextDecoder().decode(bytes);
  const {
    groups,
    limits,
    offsets,
    intervals,
    samples,
    alerts,
    replaces,
    gaps,
    missed,
    outages,
    ahead,
    presence,
  } = progress.parse(JSON.parse(text));
  const inOutage = new Set(outages);
  const all = new Map<string, Reached>(
    Object.entries(groups).map(([id, timeMs]) => [
      id,
      {
        timeMs,
        limit: limits?.[id] ?? 0,
        ...(offsets?.[id] !== undefined && { offsetMs: offsets[id] }),
        ...(intervals?.[id] !== undefined && { intervalMs: intervals[id] }),
        ...(samples?.[id] !== undefined && { sampleMs: samples[id] }),
        ...(alerts?.[id] !== undefined && { alertsMs: alerts[id] }),
        ...(replaces?.[id] !== undefined && { replaces: replaces[id] }),
        gaps: gaps?.[id] ?? [],
        ...(missed?.[id] && { missed: missed[id] }),
        ...(inOutage.has(id) && { isInOutage: true }),
        ...(ahead?.[id] !== undefined && { ahead: ahead[id] }),
      },
    ]),
  );
  return presence === undefined ? all : Object.assign(all, { presences: [presence] });
}

export type ProgressPlan = Pick<Reached, "limit" | "offsetMs" | "intervalMs" | "sampleMs">;
