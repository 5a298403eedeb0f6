/** What one replica has of a series. */
export interface Track extends ReplicaSamples {
  /** Times of the staleness markers, which `times` and `values` are without. */
  readonly markers: Float64Array;
}

const STALE_HIGH = 0x7ff00000;
const STALE_LOW = 2;

/** By its bits, which get lost where the value goes through a variable. */
export function writeMarker(values: Float64Array, at: number): void {
  const words = new Uint32Array(values.buffer, values.byteOffset + 8 * at, 2);
  words[0] = STALE_LOW;
  words[1] = STALE_HIGH;
}

/** How many of ascending times are less than `limitMs`. */
export function countBefore(times: Float64Array, limitMs: number): number {
  let low = 0;
  let high = times.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (times[middle]! < limitMs) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The last of ascending times that is less than `limitMs`; -Infinity: none is. */
export function lastBefore(times: Float64Array, limitMs: number): number {
  return times[countBefore(times, limitMs) - 1] ?? -Infinity;
}

export function splitMarkers({ times, values }: ReplicaSamples): Track {
  const words = new Uint32Array(values.buffer, values.byteOffset, 2 * values.length);
  const isStale = (i: number): boolean =>
    words[2 * i + 1] === STALE_HIGH && words[2 * i] === STALE_LOW;
  const stale: number[] = [];
  for (let i = 0; i < times.length; i++) if (isStale(i)) stale.push(i);
  if (stale.length === 0) return { times, values, markers: new Float64Array(0) };
  return {
    times: times.filter((_, i) => !isStale(i)),
    values: values.filter((_, i) => !isStale(i)),
    markers: Float64Array.from(stale, (i) => times[i]!),
  };
}

export interface ReplicaSamples {
  /** Ascending. */
  readonly times: Float64Array;
  readonly values: Float64Array;
}

/** Which samples are taken: the replica, and the place in its track. */
export class Picks {
  count = 0;
  readonly times: Float64Array;
  readonly replicas: Uint32Array;
  readonly places: Uint32Array;

  constructor(countMax: number) {
    this.times = new Float64Array(countMax);
    this.replicas = new Uint32Array(countMax);
    this.places = new Uint32Array(countMax);
  }

  add(timeMs: number, replica: number, place: number): void {
    this.times[this.count] = timeMs;
    this.replicas[this.count] = replica;
    this.places[this.count++] = place;
  }
}
