/**
 * The series that generated queries are about: counters with resets, gauges with gaps, series that begin and end, staleness markers,
 * NaN and infinities, classic histograms whole and broken, and info series to join with. The same at every run.
 *
 * Finite values are multiples of 1/8 and small, so that sums are exact in whatever order two engines take them
 * (e2e/promql-differential.e2e.ts).
 */

export interface DataSeries {
  readonly labels: Readonly<Record<string, string>>;
  /** Times in milliseconds, ascending. */
  readonly samples: readonly (readonly [timeMs: number, value: number])[];
}

/** Half an hour before the end of a leap day, so that queries of dates have something to see. */
export const DATA_START_MS = Date.UTC(2024, 1, 29, 23, 15);
export const DATA_END_MS = DATA_START_MS + 90 * 60_000;

const STALE = new DataView(new ArrayBuffer(8));
STALE.setBigUint64(0, 0x7ff0000000000002n);
/** The NaN by which a scraper says that a series has ended. */
export const STALE_MARKER = STALE.getFloat64(0);

const STEP_MS = 15_000;
const STEPS = (DATA_END_MS - DATA_START_MS) / STEP_MS;

type Random = () => number;

/** mulberry32: the same numbers in [0, 1) for the same seed. */
function randomFrom(seed: number): Random {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

function eighths(value: number): number {
  return Math.round(value * 8) / 8;
}

/** A scrape's time, off all multiples of 250 ms. `lateMs`: by how much scrapes may be late. */
function scrapeTimeMs(step: number, random: Random, lateMs = 0): number {
  const late = Math.floor((random() * lateMs) / 1000) * 1000;
  return DATA_START_MS + step * STEP_MS + late + 100 + Math.floor(random() * 100);
}

interface Shape {
  readonly from?: number;
  readonly to?: number;
  /** Share of scrapes that are missing. */
  readonly gaps?: number;
  readonly lateMs?: number;
  /** Ends with a staleness marker. */
  readonly stale?: boolean;
}

class DataSet {
  readonly series: DataSeries[] = [];
  #seed = 1;

  add(
    name: string,
    labels: Readonly<Record<string, string>>,
    shape: Shape,
    values: (random: Random) => (step: number) => number,
  ): void {
    const random = randomFrom(this.#seed++);
    const value = values(random);
    const { from = 0, to = STEPS, gaps = 0, lateMs = 0, stale = false } = shape;
    const samples: [number, number][] = [];
    for (let step = from; step < to; step++) {
      const next = value(step);
      // Gaps come in runs of a few scrapes, some longer than the lookback.
      const isMissing = gaps > 0 && randomFrom(this.#seed * 1000 + (step >> 3))() < gaps;
      if (!isMissing) samples.push([scrapeTimeMs(step, random, lateMs), next]);
    }
    if (stale) samples.push([scrapeTimeMs(to, random), STALE_MARKER]);
    this.series.push({ labels: { __name__: name, ...labels }, samples });
  }
}

/** From `start` up by up to `slope` a scrape; falls back to `floor` now and then. */
function counter(start: number, slope: number, resets = 0, floor = 0) {
  return (random: Random) => {
    let value = start;
    return () => {
      const now = value;
      value = random() < resets ? floor : eighths(value + random() * slope);
      return now;
    };
  };
}

function wave(middle: number, height: number) {
  return (random: Random) => {
    const phase = random() * 6;
    return (step: number) =>
      eighths(middle + height * Math.sin(phase + step / 9) + random() * (height / 4));
  };
}

function constant(value: number) {
  return () => () => value;
}

function oneOf(...values: number[]) {
  return (random: Random) => () => values[Math.floor(random() * values.length)]!;
}

function histogram(data: DataSet, labels: Readonly<Record<string, string>>, bounds: string[]) {
  const shares = bounds.map((_, i) => (i + 1) / bounds.length);
  for (const [i, le] of bounds.entries()) {
    data.add("latency_seconds_bucket", { ...labels, le }, {}, () => {
      // One stream of observations for all buckets, so that they are cumulative.
      const random = randomFrom(labels["instance"]!.length * 77 + bounds.length);
      let total = 0;
      return () => {
        const now = total;
        total += Math.floor(random() * 40);
        return Math.floor(now * shares[i]! ** 1.5);
      };
    });
  }
}

function build(): DataSeries[] {
  const data = new DataSet();
  const places = [
    { job: "api", instance: "a:80" },
    { job: "api", instance: "b:80" },
    { job: "web", instance: "a:81" },
    { job: "web", instance: "cc:81" },
  ];
  for (const [i, place] of places.entries()) {
    for (const code of ["200", "404", "500"]) {
      if (code === "404" && i === 1) continue;
      data.add("requests_total", { ...place, code }, {}, counter(0, 30, 0.01));
      if (code !== "200") data.add("errors_total", { ...place, code }, {}, counter(0, 4));
    }
    data.add("up", place, {}, oneOf(1, 1, 1, 0));
    data.add("memory_bytes", place, { gaps: 0.1 }, wave(2 ** 28, 2 ** 20));
    const version = i % 2 === 0 ? "1.0" : "1.1";
    data.add("build_info", { ...place, version, zone: `z${i}` }, {}, constant(1));
  }
  data.add("build_info", { job: "db", instance: "d:5432", version: "9" }, {}, constant(1));

  const slow = { gaps: 0.3, lateMs: 6000 };
  data.add("jobs_total", { queue: "mail" }, slow, counter(2 ** 20, 50));
  data.add("jobs_total", { queue: "print" }, slow, counter(2 ** 21, 50, 0.004, 2 ** 19));
  data.add("jobs_total", { queue: "late" }, { ...slow, from: 150 }, counter(2 ** 22, 9));

  for (const [room, floor] of [
    ["hall", "0"],
    ["lab", "1"],
    ["attic", "2"],
    ["cellar", "-1"],
  ]) {
    const shape = { gaps: room === "lab" ? 0.4 : 0, lateMs: room === "attic" ? 9000 : 0 };
    data.add("temperature", { room: room!, floor: floor! }, shape, wave(Number(floor) * 10, 12));
  }
  data.add("temperature", { room: "shed" }, { to: 90, stale: true }, wave(-3, 5));
  data.add("temperature", { room: "tent", floor: "0" }, { from: 200, to: 260 }, wave(7, 2));
  data.add("humidity", { room: "hall", floor: "0" }, {}, wave(50, 20));
  data.add(
    "humidity",
    { room: "lab", floor: "1" },
    { from: 60, stale: true, to: 180 },
    wave(40, 9),
  );
  data.add("humidity", { room: "attic", floor: "2" }, { gaps: 0.2 }, wave(70, 9));

  const { NaN: nan, POSITIVE_INFINITY: inf, NEGATIVE_INFINITY: negative } = Number;
  data.add("odd", { kind: "nan" }, {}, constant(nan));
  data.add("odd", { kind: "inf" }, {}, constant(inf));
  data.add("odd", { kind: "-inf" }, {}, constant(negative));
  data.add("odd", { kind: "zero" }, {}, constant(-0));
  data.add("odd", { kind: "mixed" }, {}, oneOf(1, 2, nan, 3, inf, -1, 0));
  data.add("odd", { kind: "once" }, { from: 100, to: 101 }, constant(42));
  data.add("odd", { kind: "steps" }, {}, oneOf(1, 2, 3));

  histogram(data, { job: "api", instance: "a:80" }, ["0.1", "0.5", "1", "2.5", "+Inf"]);
  histogram(data, { job: "api", instance: "bb:80" }, ["0.1", "0.5", "1", "2.5", "+Inf"]);
  histogram(data, { job: "web", instance: "ccc:80" }, ["-1", "0", "1", "+Inf"]);
  // Without the bucket that counts everything there is no quantile.
  histogram(data, { job: "db", instance: "dddd" }, ["1", "2"]);
  return data.series;
}

export const DATA_SET: readonly DataSeries[] = build();
