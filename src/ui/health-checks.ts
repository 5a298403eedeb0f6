/** Judges the parts of a process: one check for each tile of the status page. */
import {
  formatAgo,
  formatBytes,
  formatCount,
  formatDuration,
  formatNumberOf,
  formatRate,
  formatShare,
} from "./format.ts";
import type { Tone } from "./verdict.ts";
import type { DiskView, HealthView, MemoryView, TrafficWindow } from "./views.ts";

export interface HealthCheck {
  readonly title: string;
  readonly figure: string;
  readonly note: string;
  readonly tone: Tone;
  /** One sentence, unless the tone is good. */
  readonly problem?: string;
}

export interface Roles {
  readonly takesPushes: boolean;
  readonly hasQueries: boolean;
}

const GIBIBYTE = 2 ** 30;
/** Blocks are shipped every minute, so one that is this old has failed many times. */
const UNSHIPPED_MAX_MS = 15 * 60_000;
/** Showing the page starts a check, so an older one means that the bucket is slow to respond to that. */
const CHECK_AGE_MAX_MS = 15_000;

export function healthChecks(view: HealthView, roles: Roles): HealthCheck[] {
  return [
    roles.takesPushes ? pushes(view) : undefined,
    view.wal && ingester(view),
    roles.hasQueries ? queries(view) : undefined,
    view.memory && memoryCheck(view.memory),
    wal(view),
    ...(view.disks?.map(disk) ?? [SILENT_DISK]),
    bucket(view),
  ].filter((check) => check !== undefined);
}

export function worstTone(tones: readonly Tone[]): Tone {
  return tones.includes("bad") ? "bad" : tones.includes("warn") ? "warn" : "good";
}

type Judgement = Pick<HealthCheck, "tone" | "problem">;

const GOOD: Judgement = { tone: "good" };

/**
 * Bad while half or more fail through our own fault (`ours`; absent: all failures are); a warning
 * until five minutes have passed without a failure.
 */
function judged(
  { lastMinute, lastFiveMinutes }: HealthView,
  count: (window: TrafficWindow) => { all: number; failed: number; ours?: number },
  verb: string,
): Judgement {
  const [now, lately] = [count(lastMinute), count(lastFiveMinutes)];
  const isBad = ({ all, failed, ours = failed }: typeof now): boolean =>
    ours > 0 && ours * 2 >= all;
  const said = ({ all, failed }: typeof now, when: string): string =>
    `${formatCount(failed)} of ${formatCount(Math.max(all, failed))} ${verb} in the last ${when}`;
  if (isBad(now)) return { tone: "bad", problem: said(now, "minute") };
  if (lately.failed === 0) return GOOD;
  // A sender that pushes less than once a minute has not recovered just because it is quiet.
  const tone = now.all === 0 && isBad(lately) ? "bad" : "warn";
  return { tone, problem: said(lately, "5 minutes") };
}

function rate(count: number, { lengthMs }: TrafficWindow): number {
  return count / Math.max(1, lengthMs / 1000);
}

function share(part: number, all: number): string {
  return formatShare(all === 0 ? 0 : part / all);
}

/** As in the shipped alert. A single tenant's new series are refused from about 90 %. */
const MEMORY_WARNING_SHARE = 0.75;

function memoryCheck({ limitBytes, capacityBytes, keptBytes }: MemoryView): HealthCheck {
  const share = formatShare(keptBytes / capacityBytes);
  const check = {
    title: "Memory",
    figure: `${share} taken`,
    note: `${formatBytes(keptBytes)} of the ${formatBytes(capacityBytes)} for lasting data, in a limit of ${formatBytes(limitBytes)}`,
  };
  if (keptBytes <= MEMORY_WARNING_SHARE * capacityBytes) return { ...check, tone: "good" };
  const problem = `${share} of the memory for lasting data is taken. When it runs out, the new series of the largest tenant are refused: give the process more memory, or add processes`;
  return { ...check, tone: "warn", problem };
}

function pushes(view: HealthView): HealthCheck {
  const last = view.lastMinute;
  return {
    title: "Pushes",
    figure: `${share(last.pushesRejected, last.pushes)} rejected`,
    note: `${formatRate(rate(last.pushes, last))} pushes and ${formatRate(rate(last.samplesReceived, last))} valid samples per second`,
    ...judged(
      view,
      (window) => ({
        all: window.pushes,
        failed: window.pushesRejected,
        ours: window.pushesFailed,
      }),
      "pushes were rejected, wholly or in part,",
    ),
  };
}

function ingester(view: HealthView): HealthCheck {
  const last = view.lastMinute;
  const bySamples = judged(
    view,
    ({ samplesStored, samplesRefusedByIngester: failed }) => ({
      all: samplesStored + failed,
      failed,
      ours: 0,
    }),
    "samples were rejected by this ingester",
  );
  const atLimit = view.lastFiveMinutes.pushesRefusedByIngester;
  const byLimit: Judgement = {
    tone: last.pushesRefusedByIngester > 0 && last.samplesStored === 0 ? "bad" : "warn",
    problem: `This ingester rejected ${formatNumberOf(atLimit, "push", "pushes")} in the last 5 minutes because of its memory or -ingester.instance-limits`,
  };
  return {
    title: "Samples stored",
    figure: `${formatRate(rate(last.samplesStored, last))} a second`,
    note: `${formatRate(rate(last.samplesRefusedByIngester, last))} rejected per second`,
    ...(atLimit > 0 ? byLimit : bySamples),
  };
}

function queries(view: HealthView): HealthCheck {
  const last = view.lastMinute;
  return {
    title: "Queries",
    figure: `${share(last.queriesFailed, last.queries)} failed`,
    note: `${formatRate(rate(last.queries, last))} a second`,
    ...judged(
      view,
      (window) => ({ all: window.queries, failed: window.queriesFailed }),
      "queries failed with a 5xx status",
    ),
  };
}

function wal({ wal, lastMinute, lastFiveMinutes }: HealthView): HealthCheck | undefined {
  if (wal === undefined) return undefined;
  const { walFailures } = lastFiveMinutes;
  const shown = {
    title: "Write-ahead log",
    figure: wal.sizeBytes === undefined ? "–" : formatBytes(wal.sizeBytes),
    note: `${formatBytes(rate(lastMinute.walBytes, lastMinute))} written per second`,
  };
  if (wal.blocked !== undefined) {
    return { ...shown, tone: "bad", problem: `The WAL cannot be written: ${wal.blocked}` };
  }
  if (walFailures === 0) return { ...shown, ...GOOD };
  const problem = `${formatNumberOf(walFailures, "write", "writes")} to the WAL failed in the last 5 minutes`;
  return { ...shown, tone: "warn", problem };
}

const SILENT_DISK: HealthCheck = {
  title: "Disk",
  figure: "no response",
  note: "",
  tone: "warn",
  problem: "The disk is slow: reading its free space timed out",
};

function disk({ path, freeBytes, totalBytes }: DiskView): HealthCheck {
  const free = formatBytes(freeBytes);
  const shown = {
    title: "Disk",
    figure: `${free} free`,
    note: `${share(freeBytes, totalBytes)} of ${formatBytes(totalBytes)}, at ${path}`,
  };
  if (freeBytes >= totalBytes * 0.1 || freeBytes >= 20 * GIBIBYTE) return { ...shown, ...GOOD };
  const isFull = freeBytes < totalBytes * 0.02 && freeBytes < GIBIBYTE;
  return { ...shown, tone: isFull ? "bad" : "warn", problem: `Only ${free} is free at ${path}` };
}

function bucket(view: HealthView): HealthCheck | undefined {
  if (view.bucket === undefined) return undefined;
  const { backend, problem, oldestUnshippedMs = view.nowMs } = view.bucket;
  const isWrong = problem === undefined && view.bucket.mayBeWrong === true;
  const waitedMs = view.nowMs - oldestUnshippedMs;
  let judgement = judged(
    view,
    (window) => ({ all: window.bucketOperations, failed: window.bucketFailures }),
    "operations on the bucket failed",
  );
  if (problem !== undefined) judgement = { tone: "bad", problem: "The bucket cannot be used" };
  else if (isWrong) judgement = { tone: "bad", problem: "This may be the wrong bucket" };
  else if (judgement === GOOD && waitedMs > UNSHIPPED_MAX_MS) {
    const waiting = `A block has been waiting to be uploaded for ${formatDuration(waitedMs)}`;
    judgement = { tone: "warn", problem: waiting };
  }
  const { bucketOperations, bucketFailures } = view.lastFiveMinutes;
  const { checkedAgoMs = Infinity } = view.bucket;
  const checked = checkedAgoMs === Infinity ? "" : `; checked ${formatAgo(checkedAgoMs)}`;
  const isAwaited = checked !== "" && checkedAgoMs > CHECK_AGE_MAX_MS;
  return {
    title: `Bucket (${backend})`,
    figure: {
      good: isAwaited ? "no response yet" : "working",
      warn: "unreliable",
      bad: isWrong ? "mismatch" : "failing",
    }[judgement.tone],
    note: `${formatCount(bucketFailures)} of ${formatCount(bucketOperations)} operations failed in 5 minutes${checked}`,
    ...judgement,
  };
}
