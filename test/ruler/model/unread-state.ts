/** What the takeovers in a bucket outage cannot know (docs/ruler-failures.md#when-the-state-cannot-be-read). */
import type { Faults, Span } from "./scenario.ts";

/** How long a new owner waits for its state, and the time between its attempts meanwhile. */
const [WAIT, RETRY] = [30, 2];
/** The time between later attempts. */
const SLOW_RETRY = 15;
/** An owner waits for senders for up to 2 minutes, and catches up for one. */
const RECOVERY = 180;

export interface Takeover {
  readonly at: number;
  /** By when it evaluates. */
  readonly runsAt: number;
  /** By when it has read the state. */
  readonly readAt: number;
  /** It evaluates before that. */
  readonly isProvisional: boolean;
  /** An outage that was not overcome when the bucket failed. Only the state says what it has left. */
  readonly outage: Span | undefined;
}

export function takeoversWithoutState({ outages, events, unreadable }: Faults): Takeover[] {
  const times = [
    ...outages.flatMap(({ kind, to }) => (kind === "down" ? to : [])),
    ...events.flatMap(({ kind, from, to }) => {
      if (kind === "edit") return [];
      return kind === "kill" || kind === "stop" ? [to, to + (from % 2) * 20] : [from, to];
    }),
  ];
  const spans = joined(unreadable);
  return [...new Set(times)]
    .sort((a, b) => a - b)
    .flatMap((at) => {
      const span = spans.find(({ from, to }) => from <= at && at < to + SLOW_RETRY);
      if (span === undefined) return [];
      const isLong = span.to + RETRY > span.from + WAIT;
      if (!isLong && at >= span.to) return [];
      const readAt = span.to + (isLong ? SLOW_RETRY : RETRY);
      const runsAt = Math.min(at + WAIT, readAt);
      const open = outages.filter(({ from, to }) => from <= runsAt && span.from <= to + RECOVERY);
      const [first, last] = [open[0], open.at(-1)];
      const outage = first && last && { from: first.from, to: last.to };
      return { at, runsAt, readAt, isProvisional: isLong, outage };
    });
}

/** A ruler may not try again between two outages. */
function joined(spans: readonly Span[]): Span[] {
  const all: Span[] = [];
  for (const { from, to } of spans.toSorted((a, b) => a.from - b.from)) {
    const last = (all.at(-1)?.to ?? -Infinity) + SLOW_RETRY >= from ? all.pop() : undefined;
    all.push({ from: last?.from ?? from, to: Math.max(to, last?.to ?? to) });
  }
  return all;
}
