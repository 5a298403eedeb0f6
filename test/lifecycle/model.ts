/**
 * What queries must, may and must not return, by the rules of retention and deletion. It knows samples, requests, rules and
 * when compactors ran, but no blocks and nothing of `src/`.
 *
 * The unit is a slot: the samples of one series in one hour. Each write of a slot is a copy with a fate of its own.
 */
import {
  DAY_MS,
  HOUR_MS,
  MINUTE_MS,
  RESOLUTIONS,
  type Resolution,
  SELECTORS,
  type Selector,
  type Series,
  type Settings,
} from "./steps.ts";

export const DELETION_DELAY_MS = 12 * HOUR_MS;
export const CHANGE_DELAY_MS = 7 * DAY_MS;
/** By which a trusted compactor's clock may be wrong. */
export const SKEW_MS = 5 * MINUTE_MS;
const IGNORE_MARK_DELAY_MS = HOUR_MS;
const SYNC_INTERVAL_MS = 15 * MINUTE_MS;
const INDEX_STALE_MS = HOUR_MS;
/** From the end of a day, with time for a rest to end. */
const DOWNSAMPLED_AFTER_MS = 8 * HOUR_MS;

/** Where the samples of a slot lie in its hour. */
export const SAMPLE_OFFSETS_MS = [10 * MINUTE_MS, 41 * MINUTE_MS, 43 * MINUTE_MS] as const;

export interface Slot extends Series {
  readonly hourMs: number;
}

export type Verdict = "must" | "may" | "must not";

/** What retention takes: the raw blocks, their lossless copies, or everything. */
const LEVELS = ["raw", "fiveMinutes", "all"] as const;
type Level = (typeof LEVELS)[number];

interface Expiry {
  /** When a compactor could first mark it. */
  markedAtMs: number;
  mayBeHiddenFromMs: number;
  /** A change of settings has expired it, which delays its destruction. */
  keptUntilMs: number;
  mayBeDestroyed: boolean;
  mustBeHidden: boolean;
  /** When `mustBeHidden` last became true. */
  hiddenAtMs: number;
}

export interface Deletion {
  readonly id: string;
  readonly selector: Selector;
  readonly fromMs: number;
  readonly untilMs: number;
  readonly requestedAtMs: number;
}

interface Copy extends Slot {
  /** The latest end of a block that can hold it. */
  readonly blockEndMs: number;
  readonly writtenAtMs: number;
  /** Queries read it from the ingester, without an index. */
  readonly isPushed: boolean;
  readonly expiry: Record<Level, Expiry>;
  readonly pending: Set<Deletion>;
  /** By requests that are no longer pending. */
  deleted: "no" | "maybe" | "yes";
  /** Its block was lost, and the sources are yet to be unmarked. */
  isDisplaced: boolean;
  /** It was restored without these resolutions, and is read only once they have expired. */
  readonly lacks: readonly Level[];
}

export type SavedSlot = Slot & Pick<Copy, "blockEndMs">;

export function slotKey({ k, site, hourMs }: Slot): string {
  return `m{k="${k}",site="${site}"} at ${new Date(hourMs).toISOString().slice(0, 13)}`;
}

export class Model {
  readonly #nowMs: () => number;
  #settings: Settings;
  #changedAtMs = 0;
  #wasDownsampled: boolean;
  #copies: Copy[] = [];
  /** True: something may have applied it for good. */
  readonly #pending = new Map<Deletion, boolean>();
  /** When cleanups began that wrote a complete index. */
  readonly #indexedAtMs: number[] = [];
  /** Queries know of all changes in the bucket before this time. */
  #knownUntilMs = 0;
  /** Until then, readers may have an index that looks newer than it is. */
  #misdatedUntilMs = 0;
  #faultUntilMs = Number.NEGATIVE_INFINITY;
  /** Marked blocks have lost their successor, which only a cleanup puts right. */
  #hasStranded = false;
  /** Readers count the time until an expired block is hidden on their own clock. */
  readerAheadMs = 0;

  constructor(settings: Settings, nowMs: () => number) {
    this.#settings = settings;
    this.#wasDownsampled = settings.downsampling;
    this.#nowMs = nowMs;
  }

  get settings(): Settings {
    return this.#settings;
  }

  get pendingDeletions(): Deletion[] {
    return [...this.#pending.keys()];
  }

  write(slots: readonly Slot[], { isPushed = false, endMs = 0, lacks = [] as Level[] }): void {
    for (const slot of slots) {
      this.#copies.push({
        ...slot,
        blockEndMs: Math.ceil(Math.max(endMs, slot.hourMs + HOUR_MS) / DAY_MS) * DAY_MS,
        writtenAtMs: this.#nowMs(),
        isPushed,
        expiry: { raw: unexpired(), fiveMinutes: unexpired(), all: unexpired() },
        pending: new Set(this.pendingDeletions.filter((deletion) => covers(deletion, slot))),
        deleted: "no",
        isDisplaced: false,
        lacks,
      });
    }
  }

  /** The same block is back. Whether it revives what a finished request deleted is not specified. */
  writeAgain(slots: readonly Slot[], endMs: number, finest: Resolution = "raw"): void {
    const lacks = LEVELS.slice(0, RESOLUTIONS.indexOf(finest));
    const deleted = new Set(this.#copies.filter((copy) => copy.deleted !== "no").map(slotKey));
    const first = this.#copies.length;
    this.write(slots, { endMs, lacks });
    for (const copy of this.#copies.slice(first)) {
      if (deleted.has(slotKey(copy))) copy.deleted = "maybe";
      // The block may still be marked in the index, and is marked again at once if a rule expires it.
      copy.isDisplaced = true;
      for (const level of lacks) {
        Object.assign(copy.expiry[level], { mayBeHiddenFromMs: 0, mayBeDestroyed: true });
      }
    }
  }

  /** Just after a rest: the slots that the bucket has at this resolution. The 1 h copy is made when the others have expired. */
  storedAt(resolution: Resolution): SavedSlot[] {
    const { downsampling, hour } = this.#settings;
    const nowMs = this.#nowMs();
    const isStored = ({ expiry }: Copy): boolean =>
      resolution === "hour"
        ? expiry.raw.mustBeHidden && expiry.fiveMinutes.mustBeHidden
        : LEVELS.every((level) => expiry[level].mayBeHiddenFromMs === Number.POSITIVE_INFINITY);
    return this.#copies.filter(
      (copy) =>
        downsampling &&
        copy.blockEndMs + DOWNSAMPLED_AFTER_MS <= nowMs &&
        !isOver(hour, nowMs + SKEW_MS - copy.hourMs) &&
        this.#verdict(copy, "all") === "must" &&
        isStored(copy),
    );
  }

  change(settings: Settings): void {
    const nowMs = this.#nowMs();
    const lastIndexedMs = this.#indexedAtMs.at(-1) ?? 0;
    for (const copy of this.#copies) {
      const wasSeen = lastIndexedMs > Math.max(copy.writtenAtMs, this.#changedAtMs);
      for (const level of LEVELS) {
        const expiry = copy.expiry[level];
        if (!this.#mustExpire(copy, level, settings, nowMs - DAY_MS - HOUR_MS)) {
          expiry.keptUntilMs = 0;
        } else if (wasSeen && expiry.markedAtMs > nowMs && !this.#mayExpire(copy, level, true)) {
          expiry.keptUntilMs = nowMs + CHANGE_DELAY_MS;
        }
        expiry.mustBeHidden &&= this.#mustExpire(copy, level, settings, nowMs);
      }
      // A block that the default period, or the longest one, no longer expires comes back whole, and the other rules apply anew.
      const isPast = (days: number): boolean => isOver(days, nowMs - copy.blockEndMs);
      const tests = [
        ({ period }: Settings): boolean => isPast(period),
        ({ period, series }: Settings): boolean =>
          isPast(period) && series.every(([, days]) => isPast(days)),
      ];
      if (!tests.some((isOverFor) => isOverFor(this.#settings) && !isOverFor(settings))) continue;
      for (const level of LEVELS) copy.expiry[level].mustBeHidden = false;
    }
    this.#settings = settings;
    this.#changedAtMs = nowMs;
    this.#wasDownsampled ||= settings.downsampling;
  }

  deleteSeries(deletion: Deletion): void {
    this.#pending.set(deletion, false);
    for (const copy of this.#copies) if (covers(deletion, copy)) copy.pending.add(deletion);
  }

  /** Samples written from `concurrentMs` on arrived while a cleanup was ending the request, so either may have been first. */
  endDeletion(deletion: Deletion, how: "finished" | "abandoned", concurrentMs = Infinity): void {
    for (const copy of this.#copies) {
      if (!copy.pending.delete(deletion)) continue;
      if (how === "finished") copy.deleted = copy.writtenAtMs >= concurrentMs ? "maybe" : "yes";
      else if (this.#pending.get(deletion) && copy.deleted === "no") copy.deleted = "maybe";
    }
    // The blocks that it cut come back whole, and expire again when they have an uncut coarser copy.
    if (how === "abandoned" && this.#pending.get(deletion)) {
      const { fromMs, untilMs } = deletion;
      this.lostCopy(Math.floor(fromMs / DAY_MS) * DAY_MS, Math.ceil(untilMs / DAY_MS) * DAY_MS);
    }
    this.#pending.delete(deletion);
  }

  /** A compactor has run, or an ingester has woken up, and may have applied the pending requests. */
  mayApplyDeletions(): void {
    for (const deletion of this.#pending.keys()) this.#pending.set(deletion, true);
  }

  tombstoned(): void {
    for (const copy of this.#copies) copy.deleted = "yes";
  }

  /** Returns what restores it. All samples must be in the bucket for that. */
  deleteTenant(): () => void {
    const [copies, pending] = [this.#copies, [...this.#pending]];
    this.#copies = [];
    this.#pending.clear();
    return () => {
      this.#copies = copies.map((copy) => ({
        ...copy,
        isPushed: false,
        writtenAtMs: this.#nowMs(),
      }));
      for (const [deletion, isApplied] of pending) this.#pending.set(deletion, isApplied);
    };
  }

  /** A compactor that does not trust its clock or its limits expires and destroys nothing. */
  compactorRuns({ cleans = false, isPaused = false }): void {
    const nowMs = this.#nowMs();
    this.mayApplyDeletions();
    // It may run with the default limits.
    this.#wasDownsampled ||= isPaused;
    if (isPaused) return;
    for (const copy of this.#copies) {
      for (const level of LEVELS) {
        if (!this.#mayExpire(copy, level, true)) continue;
        const expiry = copy.expiry[level];
        // A block that is rewritten or downsampled is replaced at once.
        const isReplaced = level !== "all" || this.#settings.series.length > 0;
        // An expired block that has lost a file is not waited for.
        const hiddenMs = nowMs + (isReplaced || this.mayFail ? 0 : IGNORE_MARK_DELAY_MS - SKEW_MS);
        expiry.markedAtMs = Math.min(expiry.markedAtMs, nowMs);
        expiry.mayBeHiddenFromMs = Math.min(expiry.mayBeHiddenFromMs, hiddenMs);
        const dueMs = Math.max(expiry.markedAtMs + DELETION_DELAY_MS, expiry.keptUntilMs);
        const isDue = cleans && nowMs >= dueMs - 2 * SKEW_MS;
        expiry.mayBeDestroyed ||= isDue && this.#mayExpire(copy, level, false);
      }
    }
  }

  /** A cleanup has just run undisturbed. */
  indexed(): void {
    this.#indexedAtMs.push(this.#nowMs());
    this.#misdatedUntilMs = Math.min(this.#misdatedUntilMs, this.#nowMs() + SYNC_INTERVAL_MS);
  }

  /** A cleanup has run on a clock that is far off. */
  misdated(): void {
    this.#misdatedUntilMs = Number.POSITIVE_INFINITY;
  }

  /** Readers have refreshed their index if that was due. */
  synced(): void {
    const nowMs = this.#nowMs();
    const loadedMs = nowMs - SYNC_INTERVAL_MS;
    const indexedMs = this.#indexedAtMs.findLast((atMs) => atMs <= loadedMs) ?? 0;
    const listedMs = nowMs < this.#misdatedUntilMs ? 0 : loadedMs - INDEX_STALE_MS - SKEW_MS;
    this.#knownUntilMs = Math.max(this.#knownUntilMs, indexedMs, listedMs);
  }

  /** Without faults, compactors have done all that was due at `beganAtMs`, and queries know of it. */
  rested(beganAtMs: number): void {
    this.#hasStranded = false;
    for (const copy of this.#copies) {
      copy.isDisplaced = false;
      for (const level of LEVELS) {
        const expiry = copy.expiry[level];
        if (this.#mustExpire(copy, level, this.#settings, beganAtMs - SKEW_MS)) {
          if (!expiry.mustBeHidden) expiry.hiddenAtMs = this.#nowMs();
          expiry.mustBeHidden = true;
        } else if (!this.#mayExpire(copy, level, false) && !expiry.mayBeDestroyed) {
          copy.expiry[level] = unexpired();
        }
      }
    }
  }

  /** Blocks of this time are unmarked, or put back from a backup, which may also be older than a finished request. */
  restored({ fromMs = 0, untilMs = Number.POSITIVE_INFINITY, isBackup = false }): void {
    for (const copy of this.#within(fromMs, untilMs)) {
      for (const level of LEVELS) copy.expiry[level].mustBeHidden = false;
      if (isBackup && copy.deleted === "yes") copy.deleted = "maybe";
    }
  }

  /** A downsampled block of this time is damaged, so the finer ones that it allowed to expire may come back. */
  lostCopy(fromMs: number, untilMs: number): void {
    for (const { expiry } of this.#within(fromMs, untilMs)) {
      expiry.raw.mustBeHidden = expiry.fiveMinutes.mustBeHidden = false;
    }
  }

  /** A block of this time is lost while its marked sources still exist. */
  displaced(fromMs: number, untilMs: number): void {
    this.#hasStranded = true;
    this.restored({ fromMs, untilMs });
    for (const copy of this.#within(fromMs, untilMs)) copy.isDisplaced = true;
  }

  /** A block of this time was changed by hand, or put back. Compactors may have made either state permanent. */
  meddled(fromMs: number, untilMs: number): void {
    this.displaced(fromMs, untilMs);
    for (const copy of this.#within(fromMs, untilMs)) copy.deleted = "maybe";
  }

  beginFault(): void {
    this.#faultUntilMs = Number.POSITIVE_INFINITY;
  }

  endFaults(): void {
    this.#faultUntilMs = Math.min(this.#faultUntilMs, this.#nowMs());
  }

  /** Whether a query may fail or warn: a fault is in force, or readers cannot know yet that it is over. */
  get mayFail(): boolean {
    return this.#hasStranded || this.#faultUntilMs >= this.#knownUntilMs;
  }

  /** By `slotKey`. Slots that are not listed must not be returned. "exact": as samples, and not as windows. */
  verdicts(what: "exact" | "all"): Map<string, Verdict> {
    const verdicts = new Map<string, Verdict>();
    for (const level of what === "all" ? [what] : (["raw", "fiveMinutes"] as const)) {
      for (const copy of this.#copies) {
        const [key, verdict] = [slotKey(copy), this.#verdict(copy, level)];
        const other = verdicts.get(key);
        if (other !== "must" && (other !== "may" || verdict === "must")) verdicts.set(key, verdict);
      }
    }
    return verdicts;
  }

  #verdict(copy: Copy, level: Level): Verdict {
    const expiries = [copy.expiry.all, copy.expiry[level]];
    if (copy.pending.size > 0 || copy.deleted === "yes") return "must not";
    const readerMs = this.#nowMs() + this.readerAheadMs;
    const isHidden = (one: Expiry): boolean => one.mustBeHidden && one.hiddenAtMs <= readerMs;
    if (expiries.some(isHidden)) return "must not";
    if (copy.lacks.some((finer) => !isHidden(copy.expiry[finer]))) return "may";
    const isKnown = copy.isPushed || copy.writtenAtMs < this.#knownUntilMs;
    const latestMs = Math.max(readerMs, this.#nowMs());
    const mayBeHidden = expiries.some((expiry) => expiry.mayBeHiddenFromMs <= latestMs);
    return !isKnown || mayBeHidden || copy.isDisplaced || copy.deleted === "maybe" ? "may" : "must";
  }

  #within(fromMs: number, untilMs: number): Copy[] {
    return this.#copies.filter(({ hourMs }) => hourMs + HOUR_MS > fromMs && hourMs < untilMs);
  }

  /** A block ends with its last sample at the earliest. `withMarked`: finer data that is only marked counts as gone. */
  #mayExpire(copy: Copy, level: Level, withMarked: boolean): boolean {
    const settings = this.#settings;
    const ageMs = this.#nowMs() + SKEW_MS - copy.hourMs - SAMPLE_OFFSETS_MS[2];
    if (level !== "all") return isOver(settings[level], ageMs);
    const isGone = (finer: "raw" | "fiveMinutes"): boolean =>
      isOver(settings[finer], ageMs) ||
      copy.expiry[finer].mayBeDestroyed ||
      (withMarked && copy.expiry[finer].markedAtMs < Number.POSITIVE_INFINITY);
    const isUnwanted = (days: number): boolean => !settings.downsampling && days === 0;
    return (
      isOver(periodOf(copy, settings), ageMs) ||
      (isGone("raw") &&
        (isGone("fiveMinutes") || isUnwanted(settings.fiveMinutes)) &&
        (isOver(settings.hour, ageMs) || isUnwanted(settings.hour)))
    );
  }

  /** A block ends with its day at the latest. */
  #mustExpire(copy: Copy, level: Level, settings: Settings, atMs: number): boolean {
    const ageMs = atMs - copy.blockEndMs;
    if (level !== "all") return settings.downsampling && isOver(settings[level], ageMs);
    const hasNoCopy = (days: number): boolean =>
      isOver(days, ageMs) || (days === 0 && !this.#wasDownsampled && !settings.downsampling);
    return (
      isOver(periodOf(copy, settings), ageMs) ||
      (isOver(settings.raw, ageMs) && hasNoCopy(settings.fiveMinutes) && hasNoCopy(settings.hour))
    );
  }
}

function unexpired(): Expiry {
  return {
    markedAtMs: Number.POSITIVE_INFINITY,
    mayBeHiddenFromMs: Number.POSITIVE_INFINITY,
    keptUntilMs: 0,
    mayBeDestroyed: false,
    mustBeHidden: false,
    hiddenAtMs: 0,
  };
}

function covers({ selector, fromMs, untilMs }: Deletion, slot: Slot): boolean {
  return SELECTORS[selector](slot) && slot.hourMs >= fromMs && slot.hourMs < untilMs;
}

function periodOf(series: Series, settings: Settings): number {
  return settings.series.find(([selector]) => SELECTORS[selector](series))?.[1] ?? settings.period;
}

function isOver(days: number, ageMs: number): boolean {
  return days > 0 && ageMs >= days * DAY_MS;
}
