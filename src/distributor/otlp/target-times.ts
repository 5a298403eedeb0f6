/** When `target_info` gets samples: from a resource's earliest to its latest point, so that a join finds one for each point. */

/** Half the default lookback, as in Prometheus. */
const STEP_MS = 150_000;
const HOUR_MS = 3_600_000;

export interface TimeSpan {
  fromMs: number;
  toMs: number;
}

/** The times of one resource's points. Whole hours without a point are left out, or one wrong clock would cost millions of samples. */
export class PointTimes {
  readonly #byHour = new Map<number, TimeSpan>();
  #lastMs = 0;

  add(timeMs: number): void {
    if (timeMs === this.#lastMs) return;
    this.#lastMs = timeMs;
    const hour = Math.floor(timeMs / HOUR_MS);
    const span = this.#byHour.get(hour);
    if (span === undefined) this.#byHour.set(hour, { fromMs: timeMs, toMs: timeMs });
    else if (timeMs < span.fromMs) span.fromMs = timeMs;
    else if (timeMs > span.toMs) span.toMs = timeMs;
  }

  /** Empties it. */
  takeSpans(): TimeSpan[] {
    const hours = joinedRuns([...this.#byHour.values()]);
    this.#byHour.clear();
    this.#lastMs = 0;
    return hours.map((run) => ({ fromMs: run[0]?.fromMs ?? 0, toMs: run.at(-1)?.toMs ?? 0 }));
  }
}

/** Sorts the spans, and groups those with no whole hour between them. */
export function joinedRuns(spans: TimeSpan[]): TimeSpan[][] {
  const runs: TimeSpan[][] = [];
  let lastHour = -Infinity;
  for (const span of spans.sort((a, b) => a.fromMs - b.fromMs)) {
    if (Math.floor(span.fromMs / HOUR_MS) > lastHour + 1) runs.push([]);
    runs.at(-1)?.push(span);
    lastHour = Math.max(lastHour, Math.floor(span.toMs / HOUR_MS));
  }
  return runs;
}

/** Ascending. `spans` are sorted by their starts, and may overlap. */
export function* sampleTimes(spans: readonly TimeSpan[]): Generator<number, void> {
  let lastMs = -Infinity;
  for (const { fromMs, toMs } of spans) {
    if (toMs <= lastMs) continue;
    const firstMs = fromMs > lastMs ? fromMs : lastMs + STEP_MS;
    for (let timeMs = firstMs; timeMs < toMs; timeMs += STEP_MS) yield timeMs;
    yield toMs;
    lastMs = toMs;
  }
}
