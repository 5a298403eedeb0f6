/**
 * Which processes record uses, and since when none can be missing (docs/internals/formats/metric-usage.md). Whatever may have lost a
 * use is a gap. Times are on the bucket's clock.
 */
import * as z from "zod";
import { maxOf, minOf } from "../base/arrays.ts";
import { type Stored, VERSION } from "./stored-json.ts";

/** Between heartbeats. */
export const PERIOD_MS: number = 9 * 60_000;
/** The same while something is wrong. */
export const SHORT_PERIOD_MS = 60_000;
/** A member whose heartbeat is overdue by so much puts every verdict in doubt. */
const LATE_MS = 4 * 60_000;
/** Then an absent member is taken to have crashed, and a stopped one is removed. */
const FORGET_MS = 9 * 60_000;
const AHEAD_MS = 5 * 60_000;
/** A stopped member has left gossip by then. */
const LEAVE_MS = 60_000;
/** If no process has recorded for longer, one of an earlier release may have served queries. */
const UNWATCHED_MS = 15 * 60_000;

export interface Roster {
  readonly version: typeof VERSION;
  readonly started_ms: number;
  /** The latest. */
  readonly gap?: { readonly until_ms: number; readonly reason: string } | undefined;
  readonly members: readonly RosterMember[];
}

interface RosterMember {
  readonly name: string;
  /** Differs at each start. */
  readonly run: string;
  /** It has saved all uses before this time. */
  readonly saved_ms: number;
  readonly stopped: boolean;
  /** Until its next heartbeat. Entries of release 0.3.0 lack it. */
  readonly period_ms?: number | undefined;
}

export const ROSTER_SCHEMA: z.ZodType<Roster> = z.object({
  version: z.literal(VERSION),
  started_ms: z.number(),
  gap: z.object({ until_ms: z.number(), reason: z.string() }).optional(),
  members: z.array(
    z.object({
      name: z.string(),
      run: z.string(),
      saved_ms: z.number(),
      stopped: z.boolean(),
      period_ms: z.number().optional(),
    }),
  ),
});

export interface Heartbeat {
  readonly own: RosterMember;
  readonly nowMs: number;
  /** The other live members that serve queries or rules. */
  readonly peers: readonly string[];
  /** Such members that were seen long enough ago to have registered. */
  readonly expected: readonly string[];
  /** Why this process has a gap to report. */
  readonly loss: string | undefined;
}

export function withHeartbeat(stored: Stored<Roster>, heartbeat: Heartbeat): Roster {
  const { own, nowMs, peers, expected } = heartbeat;
  const old = stored.kind === "valid" ? stored.value : undefined;
  const all = old?.members ?? [];
  const isOld = (one: RosterMember): boolean => isOverdue(one, nowMs, FORGET_MS);
  const isGone = (one: RosterMember): boolean =>
    one.name === own.name || (isOld(one) && (one.stopped || !peers.includes(one.name)));
  const crashed = all.find((one) => isGone(one) && !one.stopped && one.run !== own.run);
  // A member that is back after a rollback may have the name of one that stopped.
  const isBack = (one: RosterMember): boolean =>
    one.stopped && peers.includes(one.name) && nowMs - one.saved_ms > LEAVE_MS;
  const silent = expected.find((name) => all.every((one) => one.name !== name || isBack(one)));
  const lastMs = maxOf(all.map(({ saved_ms }) => saved_ms));
  const wasUnwatched =
    old !== undefined &&
    all.every(({ stopped }) => stopped) &&
    Math.abs(nowMs - lastMs) > UNWATCHED_MS;
  const reason =
    heartbeat.loss ??
    (crashed && `${crashed.name} ended without saving`) ??
    (silent === undefined ? undefined : `${silent} did not record its queries`) ??
    (stored.kind === "corrupt" ? "the list of recording members was corrupt" : undefined) ??
    (wasUnwatched ? "no process was recording" : undefined);
  const gap = reason === undefined ? old?.gap : { until_ms: nowMs, reason };
  // Times further ahead are from a clock that has since been set back.
  const past = (timeMs: number): number => (timeMs > nowMs + AHEAD_MS ? nowMs : timeMs);
  return {
    version: VERSION,
    started_ms: past(old?.started_ms ?? nowMs),
    gap: gap && { ...gap, until_ms: past(Math.max(gap.until_ms, old?.gap?.until_ms ?? 0)) },
    members: [...all.filter((one) => !isGone(one)), own],
  };
}

function isOverdue({ saved_ms, period_ms }: RosterMember, nowMs: number, byMs: number): boolean {
  return (
    nowMs - saved_ms > (period_ms ?? SHORT_PERIOD_MS) + byMs ||
    saved_ms - nowMs > SHORT_PERIOD_MS + byMs
  );
}

export interface RosterView {
  /** The other members have saved all uses before this time. */
  readonly untilMs: number;
  /** Why uses may be missing right now. */
  readonly doubts: string[];
}

export function viewOf(
  { members }: Roster,
  ownRun: string,
  peers: readonly string[],
  nowMs: number,
): RosterView {
  const running = members.filter(({ run, stopped }) => run !== ownRun && !stopped);
  const late = running.filter((one) => !peers.includes(one.name) || isOverdue(one, nowMs, LATE_MS));
  const silent = peers.filter((name) => running.every((one) => one.name !== name));
  return {
    untilMs: minOf([nowMs, ...running.map(({ saved_ms }) => saved_ms)]),
    doubts: [
      ...late.map(({ name }) => `${name} is down or cannot save its latest uses`),
      ...silent.map(
        (name) =>
          `${name} does not record its queries: it is starting or stopping, or cannot write to this bucket`,
      ),
    ],
  };
}
