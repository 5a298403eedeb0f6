/**
 * Where the series that a rule reads and writes lack samples because rules were not evaluated.
 * Times are evaluation times of the rule.
 */
import type { MissedSpan } from "../../rpc/ruler.ts";
import type { NegatedRead } from "./rule-inputs.ts";

export const LOOKBACK_MS: number = 5 * 60_000;

/** The lookback bridges a gap of up to this. Groups that are always slow have such gaps all the time. */
export const BRIDGED_MS: number = 2 * 60_000;

const SPANS_MAX = 8;

function matters({ fromMs, toMs, depth }: MissedSpan): boolean {
  return depth > 0 || toMs - fromMs > BRIDGED_MS;
}

export class Gaps {
  /** The last time for which the rule's inputs lack samples. */
  inputMs = -Infinity;
  /** The latest evaluation time when a result first met that gap. */
  #met = { inputMs: -Infinity, latestMs: -Infinity };
  /** The last run of times that were left out, to the time after it. */
  #leftOut = { fromMs: 0, toMs: 0 };
  /** The last time of a run that is not bridged. */
  #leftOutMs = -Infinity;
  /** The last time of a gap that may exist, because the rule does not know what was recorded before it. */
  assumedMs = -Infinity;
  /** As in `RuleProgress`. */
  slowMs = 0;
  #missed: readonly MissedSpan[] = [];
  /** The last time of a catch-up that the rule has evaluated although an input had missed it. */
  unknownMs = -Infinity;
  /** When the rule was last far behind after an outage. */
  farBehindAtMs = -Infinity;
  /** Of inputs that may lack samples because they were behind. `sinceMs`: since when one is empty, on the monotonic clock. */
  slowInputs:
    | {
        readonly reads: ReadonlySet<NegatedRead>;
        readonly hadSeries: Map<string, { readonly had: boolean; readonly atMs: number }>;
        sinceMs: number;
      }
    | undefined;

  /** The last time for which the rule's own series may lack samples. */
  get outputMs(): number {
    return Math.max(this.inputMs, this.#leftOutMs, this.assumedMs);
  }

  /** As in `RuleProgress`. */
  get missed(): MissedSpan[] | undefined {
    if (this.#missed.length === 0) return undefined;
    return this.#missed.filter(matters);
  }

  /** An alerting rule holds its alerts at such a time, so its series are no result either. */
  noteUnknown(timeMs: number, intervalMs: number, depth: number): void {
    this.unknownMs = timeMs;
    if (!this.affect(timeMs)) this.lackInput(timeMs);
    this.#addMissed({ fromMs: timeMs, toMs: timeMs + intervalMs, depth });
  }

  /** A group may skip ahead before one of its rules gives up earlier times. */
  #addMissed(added: MissedSpan): void {
    let span = added;
    const apart = this.#missed.filter((one) => {
      if (one.toMs < added.fromMs || added.toMs < one.fromMs) return true;
      span = { ...(one.toMs > span.toMs ? one : span), fromMs: Math.min(one.fromMs, span.fromMs) };
      return false;
    });
    // A slow group leaves short spans all the time, and the latest may still merge into a long one.
    const isShort = apart.map((one) => !matters(one));
    const hasManyShort = 2 * isShort.filter(Boolean).length > SPANS_MAX;
    if (apart.length >= SPANS_MAX) apart.splice(hasManyShort ? isShort.indexOf(true) : 0, 1);
    this.#missed = [...apart, span];
  }

  /** The latest evaluation time when a result first met the gap at `inputMs`, if one has. */
  get metAtMs(): number | undefined {
    const { inputMs, latestMs } = this.#met;
    return inputMs === this.inputMs && latestMs > -Infinity ? latestMs : undefined;
  }

  /** `metAtMs`: that of an earlier owner. */
  lackInput(timeMs: number, metAtMs?: number): void {
    this.inputMs = Math.max(this.inputMs, timeMs);
    if (metAtMs !== undefined) this.#met = { inputMs: timeMs, latestMs: metAtMs };
  }

  /** The times from `firstMs` to `lastMs` have no result. That says nothing about the inputs. */
  leaveOut(firstMs: number, lastMs: number, intervalMs: number): void {
    const fromMs = this.#leftOut.toMs === firstMs ? this.#leftOut.fromMs : firstMs;
    this.#leftOut = { fromMs, toMs: lastMs + intervalMs };
    if (lastMs + intervalMs - fromMs > BRIDGED_MS)
      this.#leftOutMs = Math.max(this.#leftOutMs, lastMs);
  }

  /** The same for times that are too far behind. Readers of a longer interval than the lookback expect no recent sample. */
  skip(firstMs: number, lastMs: number, intervalMs: number, depth = 0): void {
    this.#addMissed({ fromMs: firstMs, toMs: lastMs + intervalMs, depth });
    this.leaveOut(firstMs, lastMs, intervalMs);
    if (this.outputMs < lastMs) return;
    this.slowMs = Math.max(this.slowMs, lastMs + Math.min(intervalMs, LOOKBACK_MS));
  }

  /** The length of the run of such times that ends just before `timeMs`, if the lookback bridges it. */
  leftOutBefore(timeMs: number): number {
    const { fromMs, toMs } = this.#leftOut;
    return toMs === timeMs && toMs - fromMs <= BRIDGED_MS ? toMs - fromMs : 0;
  }

  /**
   * A run that begins with the first time of a new owner may have begun long before.
   * `outputMs`, `missed`: those of the last owner.
   */
  takeOver(firstMs: number, outputMs: number, missed: readonly MissedSpan[]): void {
    this.#leftOutMs = Math.max(this.#leftOutMs, outputMs);
    for (const { fromMs, toMs, depth } of missed) this.#addMissed({ fromMs, toMs, depth });
    // Its cause is not stored.
    this.slowMs = Math.max(this.slowMs, outputMs);
    this.#leftOut = { fromMs: -Infinity, toMs: firstMs };
  }

  /**
   * Whether this time is made up after a gap. One that came after the rule had met the gap is late
   * for another reason, and is treated as if it were on time.
   */
  isResuming(timeMs: number, latestMs: number): boolean {
    if (this.#met.inputMs !== this.inputMs) this.#met = { inputMs: this.inputMs, latestMs };
    return timeMs < this.#met.latestMs && timeMs > this.inputMs && this.affect(timeMs);
  }

  /** Whether a query at this time may look back into a gap. */
  affect(timeMs: number): boolean {
    return timeMs - this.inputMs <= LOOKBACK_MS;
  }
}
