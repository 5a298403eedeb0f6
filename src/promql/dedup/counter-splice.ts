import { resetBetween } from "../../storage/spans.ts";
import { type Counter, judgeSwitch } from "./replica-switch.ts";
import { countBefore, type Picks, type Track } from "./track.ts";
import type { WindowPicks } from "./window-picks.ts";

/** A sample that is taken. */
interface Pick {
  readonly replica: number;
  readonly place: number;
  readonly timeMs: number;
  readonly value: number;
}

/** What a counter does from one sample to the next: it goes on as the samples say, it was reset, or it gained so much. */
type Growth = "as-sampled" | "reset" | number;

/**
 * Values of a counter whose samples come from several replicas, so that it only grows by what one of them saw it grow.
 *
 *     value = sample + offset
 *
 * Replicas that scrape one counter agree about it, and the offset stays 0. It changes where the answer goes over to a replica that counts from
 * another beginning (each Prometheus its own requests, say), or that nothing can be compared with. A reset ends it.
 */
export class CounterSplice {
  readonly #tracks: readonly Track[];
  readonly #counters: readonly Counter[];
  readonly #nearMs: number;
  readonly #windows: WindowPicks | undefined;

  constructor(tracks: readonly Track[], nearMs: number, windows?: WindowPicks) {
    this.#windows = windows;
    this.#tracks = tracks;
    this.#counters = tracks.map(counterOf);
    this.#nearMs = nearMs;
  }

  values(picks: Picks): Float64Array {
    const out = new Float64Array(picks.count);
    let offset = 0;
    let last: Pick | undefined;
    for (let i = 0; i < out.length; i++) {
      const next = this.#pick(picks, i);
      const before = out[i - 1]!;
      const growth = last === undefined ? "reset" : this.#growth(last, next);
      if (growth === "reset") offset = 0;
      else if (growth !== "as-sampled") offset = before + growth - next.value;
      // A NaN among the samples does not last.
      if (Number.isNaN(offset)) offset = 0;
      const value = next.value + offset;
      // Rounding must not make it fall, which would count as a reset.
      out[i] = growth !== "reset" && value < before ? before : value;
      last = next;
    }
    return out;
  }

  #pick({ replicas, places, times }: Picks, i: number): Pick {
    const replica = replicas[i]!;
    const place = places[i]!;
    return { replica, place, timeMs: times[i]!, value: this.#tracks[replica]!.values[place]! };
  }

  #growth(last: Pick, next: Pick): Growth {
    if (last.replica === next.replica) {
      return this.#counters[next.replica]!.hasReset(last.place, next.place)
        ? "reset"
        : "as-sampled";
    }
    if (this.#windows?.isDownsampled(last.timeMs) || this.#windows?.isDownsampled(next.timeMs)) {
      // Each replica has levelled out other resets, so their values cannot be compared.
      const own = lineGrowth(this.#tracks[next.replica]!, last.timeMs, next.timeMs);
      const other = lineGrowth(this.#tracks[last.replica]!, last.timeMs, next.timeMs);
      return (other.spaceMs < own.spaceMs ? other : own).gained;
    }
    const sides = {
      last: { counter: this.#counters[last.replica]!, place: last.place },
      next: { counter: this.#counters[next.replica]!, place: next.place },
    };
    const { kind, side, from, to, share } = judgeSwitch(sides.last, sides.next, this.#nearMs);
    const hasFallen = next.value < last.value;
    if (kind !== "otherCounter" && !hasFallen) return "as-sampled";
    if (kind === "mayReset") return "reset";
    const { values } = sides[side].counter;
    return share * (values[to]! - values[from]!);
  }
}

function counterOf({ times, values }: Track): Counter {
  const hasReset = (from: number, to: number): boolean => {
    for (let i = from + 1; i <= to; i++) if (values[i]! < values[i - 1]!) return true;
    return false;
  };
  return { times, values, hasReset };
}

/** Growth along the line through a replica's samples, and the longest space between those. Infinite: the line does not cover the time. */
function lineGrowth(
  { times, values }: Track,
  fromMs: number,
  toMs: number,
): { readonly gained: number; readonly spaceMs: number } {
  const [first, last] = [countBefore(times, fromMs + 1) - 1, countBefore(times, toMs)];
  if (first < 0 || last === times.length) return { gained: 0, spaceMs: Infinity };
  let [gained, spaceMs] = [0, 0];
  for (let i = first; i < last; i++) {
    const [beginMs, endMs] = [times[i]!, times[i + 1]!];
    const share = (Math.min(endMs, toMs) - Math.max(beginMs, fromMs)) / (endMs - beginMs);
    gained += share * (values[i + 1]! - values[i]! + resetBetween(values[i]!, values[i + 1]!));
    spaceMs = Math.max(spaceMs, endMs - beginMs);
  }
  return { gained, spaceMs };
}
