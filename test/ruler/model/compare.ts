/** How a run with faults may differ from the same run without them (docs/ruler-failures.md). */
import { labelValue } from "../../../src/model/labels.ts";
import { START_MS, secondOf, type World } from "../fixture.ts";
import { CRAWL, type Definition, END, type Faults, type Setup, type Span } from "./scenario.ts";
import { type Takeover, takeoversWithoutState } from "./unread-state.ts";

/** A reader that is on time may see another group's series this late, or a late one this early. */
const SLACK: Readonly<Record<string, number>> = { Direct: 0, Same: 0, Other: 180, Chained: 360 };
const INTERVAL = 60;
/** The longest that a group is without an owner, and the age of its stored progress. */
const HAND_OVER = 35 + 10;

/** By when a rule is back to normal: it waits for senders and inputs, and then a gap holds it. */
function recoveredAt({ from, to }: Span, offset: number): number {
  return to + Math.min((to - from) / 4, 120) + 120 + 300 + offset + INTERVAL;
}

/** The times of a rule's definition, in seconds. */
function timesOf({ groups }: Setup, name: string) {
  const isIt = (rule: Definition): boolean => (rule["alert"] ?? rule["record"]) === name;
  const group = groups.find(({ rules }) => rules.some(isIt));
  const definition = { ...group?.more, ...group?.rules.find(isIt) };
  const seconds = (key: string): number => {
    const text = String(definition[key] ?? "0s");
    return Number.parseInt(text, 10) * (text.endsWith("m") ? 60 : 1);
  };
  const [offset, interval] = [seconds("query_offset"), seconds("interval")];
  return { offset, interval, pending: seconds("for"), kept: seconds("keep_firing_for") };
}

interface History {
  readonly starts: Set<number>;
  readonly actives: Set<number>;
  /** Of resolved notifications. */
  readonly ends: Set<number>;
  /** When it was first sent. */
  firedAt?: number;
  /** When it was first sent as resolved. */
  resolvedAt?: number;
  /** When Alertmanager gave it up because it was not sent again. */
  readonly expiries: number[];
  validUntil?: number | undefined;
}

function newHistory(world: World, name: string, i: string): History {
  const states = world.samples(`ALERTS_FOR_STATE{alertname="${name}", i="${i}"}`);
  const actives = states.flatMap(([, at]) => (typeof at === "number" ? at - START_MS / 1000 : []));
  return { starts: new Set(), actives: new Set(actives), ends: new Set(), expiries: [] };
}

/** By alert name and series. */
function historiesOf(world: World): Map<string, History> {
  const histories = new Map<string, History>();
  for (const { labels, startsAtMs, endsAtMs, second } of world.sent) {
    const [name, i] = [labelValue(labels, "alertname"), labelValue(labels, "i")];
    const history = histories.get(`${name} ${i}`) ?? newHistory(world, name, i);
    histories.set(`${name} ${i}`, history);
    const isResolved = secondOf(endsAtMs) <= second;
    history.firedAt ??= second;
    history.starts.add(secondOf(startsAtMs));
    if (history.validUntil !== undefined && history.validUntil < second) {
      history.expiries.push(history.validUntil);
    }
    history.validUntil = isResolved ? undefined : secondOf(endsAtMs);
    if (!isResolved) continue;
    history.ends.add(secondOf(endsAtMs));
    history.resolvedAt ??= second;
  }
  return histories;
}

/** The outages in which evaluations are given up, or made without their inputs. */
function lossesOf({ maxCatchUp }: Setup, faults: Faults, rule: string): Span[] {
  const { outages, events } = faults;
  const takeovers = takeoversWithoutState(faults);
  const isAlert = rule in SLACK;
  const readsOtherGroup = ["Other", "Chained", "m"].includes(rule);
  const lost = outages.flatMap((outage) => {
    const { kind, from, to } = outage;
    // The waits for senders and inputs add to it.
    const isLong = to - from > maxCatchUp - 120 - 120;
    const isLoss = {
      reads: isLong,
      down: isLong,
      // Alerting rules go on without the samples that senders hold.
      writes: isLong || isAlert,
      both: isLong || isAlert,
      input: rule !== "Direct" && (isLong || readsOtherGroup),
      timeout: rule !== "Direct",
      // A next owner may not catch up within its budget.
      slow: rule !== "Direct" && events.some((one) => from - 60 <= one.to && one.from <= to),
      crawl: rule !== "Direct",
    }[kind];
    // A hand-over may delay an evaluation into the outage.
    const isMoving = events.some((one) => one.from <= from && from <= one.from + HAND_OVER);
    return isLoss ? { from: from - (isMoving ? HAND_OVER : 0), to } : [];
  });
  // A provisional run cannot know what an outage has left to make up, and a head takes no sample
  // before its last.
  return lost.concat(
    takeovers.flatMap(({ isProvisional, outage }) => (isProvisional && outage) || []),
  );
}

/** Whether it has neither the stored alerts nor a result that tells which alerts to send. */
function isSilent({ at, readAt, isProvisional, outage }: Takeover, time: number): boolean {
  if (outage === undefined || time < at) return false;
  return time <= (isProvisional ? outage.to + 120 + 120 + INTERVAL : readAt);
}

function alertFaults(setup: Setup, faults: Faults, expected: World, actual: World): string[] {
  const found: string[] = [];
  const takeovers = takeoversWithoutState(faults);
  const provisional = takeovers.filter(({ isProvisional }) => isProvisional);
  const [wanted, seen] = [historiesOf(expected), historiesOf(actual)];
  for (const key of seen.keys()) if (!wanted.has(key)) found.push(`false alert: ${key}`);
  for (const [key, want] of wanted) {
    const name = key.split(" ")[0] ?? "";
    const slack = SLACK[name] ?? 0;
    const [[start = 0], [active = 0], [end = Infinity]] = [want.starts, want.actives, want.ends];
    const { offset, pending, kept } = timesOf(setup, name);
    const losses = lossesOf(setup, faults, name);
    const lossIn = (first: number, last: number): Span | undefined =>
      losses.findLast((one) => one.from <= last + slack && first <= recoveredAt(one, offset));
    const outages = faults.outages
      .filter(({ kind }) => name !== "Direct" || !["input", "timeout", "crawl"].includes(kind))
      .map((one) => ({ from: one.from, to: recoveredAt(one, offset) }));
    // A new owner waits for its state.
    const waits = takeovers.map(({ at, runsAt }) => ({ from: at, to: runsAt + 5 }));
    // A provisional run cannot rule out an outage or a gap before it, so it holds alerts.
    const holds = provisional.map(({ at, runsAt }) => ({
      from: at - HAND_OVER,
      to: runsAt + 300 + offset + INTERVAL,
    }));
    // An outage that begins before the last one is overcome prolongs the wait.
    const dueAt = (time: number, timer: number, more: readonly Span[] = []): number =>
      [...outages, ...more]
        .map(({ from, to }) => ({ from, to: to + timer }))
        .concat(waits)
        .sort((a, b) => a.from - b.from)
        .reduce(
          (at, one) => (one.from <= at ? Math.max(at, one.to) : at),
          time + slack + HAND_OVER,
        );
    // Only the state has an alert that no query returns any more. It is resolved once that is read.
    const unseen = provisional.filter(
      ({ at, runsAt }) => at <= dueAt(end, kept, holds) && end - kept - slack <= runsAt + INTERVAL,
    );
    const got = seen.get(key);
    const report = (kind: string, text: unknown) => found.push(`${kind}: ${key}, ${String(text)}`);
    const firingDue = dueAt(start, pending);
    if (got === undefined) {
      const isLost = lossIn(active, start) !== undefined && end - kept - slack <= firingDue;
      if (!isLost) report("never sent", start);
      continue;
    }
    if ((got.firedAt ?? END) > firingDue) report("fired late", `${got.firedAt} for ${start}`);
    const differs = (times: Set<number>, time: number): boolean =>
      [...times].some((one) => Math.abs(one - time) > slack);
    // Without the state, only the alert's series tell its start, and an outage has left a gap in them.
    const unaided = provisional.filter(({ at }) => active <= at && at <= firingDue);
    const startsMax = 1 + (lossIn(active, start) === undefined ? 0 : unaided.length);
    if (got.starts.size > startsMax) report("started twice", [...got.starts]);
    // Evaluations that a new owner cannot make up do not count towards `for`.
    const mayShift = faults.outages.some(
      ({ from, to }) => to - from > setup.maxCatchUp - 180 && active <= to && from <= start + slack,
    );
    const { actives } = got;
    if (actives.size > startsMax && !mayShift) report("became active twice", [...actives]);
    if (lossIn(active, start) === undefined) {
      if (differs(got.starts, start)) report("startsAt", `${[...got.starts].join()} for ${start}`);
      if (differs(actives, active)) report("activeAt", `${[...actives].join()} for ${active}`);
    }
    const early = [...got.ends].find((one) => one < end - slack);
    if (early !== undefined) report("false resolve", `${early} for ${end}`);
    const isDown = (at: number): boolean =>
      faults.outages.some(({ kind, from, to }) => kind === "down" && from <= at && at <= to);
    const isUnknown = (time: number): boolean => takeovers.some((one) => isSilent(one, time));
    const expiry = got.expiries.find((at) => at < end && !isDown(at) && !isUnknown(at));
    if (expiry !== undefined) report("expired", expiry);
    if (end === Infinity) {
      if (!key.endsWith(" always")) report("never ends without faults", start);
      if (!((got.validUntil ?? 0) > END)) report("not firing", got.validUntil);
      continue;
    }
    const isHeld = holds.some(({ from, to }) => from <= end + slack && end - kept <= to);
    if (lossIn(end - kept, end) === undefined && !isHeld && differs(got.ends, end)) {
      report("endsAt", `${[...got.ends].join()} for ${end}`);
    }
    const unread = unseen.map(({ at, readAt }) => ({
      from: at - HAND_OVER,
      // The state may look like an outage, after which it waits for senders.
      to: readAt + 120 + INTERVAL,
    }));
    const due = dueAt(end, kept, [...holds, ...unread]);
    if ((got.resolvedAt ?? END) > due) report("resolved late", `${got.resolvedAt} for ${end}`);
  }
  return found;
}

/** Of `m` only the series that always exists: it reads another group. */
function recordFaults(setup: Setup, faults: Faults, expected: World, actual: World): string[] {
  return [...expected.written].flatMap(([series, samples]) => {
    if (!series.startsWith("r{") && series !== 'm{i="always"}') return [];
    const losses = lossesOf(setup, faults, series[0] ?? "");
    const { offset } = timesOf(setup, series[0] ?? "");
    // The last slow query is still in flight, and nothing tells the group that the next would be quick.
    const isCrawling = (at: number): boolean =>
      faults.outages.some(
        ({ kind, from, to }) => kind === "crawl" && from <= at + offset && at + offset < to + CRAWL,
      );
    const isLost = (at: number): boolean =>
      isCrawling(at) ||
      losses.some(
        ({ from, to }) =>
          from - INTERVAL <= at + offset && at <= to + (series[0] === "m" ? 240 : INTERVAL),
      );
    const got = actual.written.get(series);
    // A rule whose input has a gap records the gap, with a stale marker.
    const mayLack = (at: number): boolean => isLost(at) && (series[0] === "m" || !got?.has(at));
    const wrong = [...samples].find(
      ([at, value]) => at < END - INTERVAL && got?.get(at) !== value && !mayLack(at),
    );
    if (wrong === undefined) return [];
    return `gap: ${series} has ${JSON.stringify(got?.get(wrong[0]))} for ${JSON.stringify(wrong)}`;
  });
}

export function differences(
  setup: Setup,
  faults: Faults,
  expected: World,
  actual: World,
): string[] {
  return [alertFaults, recordFaults].flatMap((check) => check(setup, faults, expected, actual));
}
