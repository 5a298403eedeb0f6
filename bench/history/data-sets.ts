/** What the history benchmarks store. A scale below 1 has fewer targets, and one below 0.1 only a few days. */
import { scaled } from "../programs/program.ts";
import { floatBlocks, histogramBlocks, type RawBlock } from "./raw-blocks.ts";
import { type Day, type Labels, type Scrapes, scrapedDays } from "./samples.ts";

const MINUTE_MS = 60_000;
const FEW_DAYS = 2;

export interface DataSet {
  /** Its folder among the prepared data, so it names the size too. */
  readonly name: string;
  readonly days: number;
  blocks(endMs: number): AsyncIterable<RawBlock>;
  /** The same samples for VictoriaMetrics. Absent where it takes no part. */
  readonly floats?: (endMs: number) => Iterable<Day> | AsyncIterable<Day>;
}

export type Texture = "smooth" | "rough";

/** 2,000 series at a time. */
export function month(texture: Texture, scale: number): DataSet {
  return scraped(`month-${texture}`, {
    targets: scaled(4, scale, 1),
    days: daysAt(30, scale),
    intervalMs: MINUTE_MS,
    isRough: texture === "rough",
  });
}

/** 160 of the month's series, so that a year has as many samples as the month. */
export function year(texture: Texture, scale: number): DataSet {
  return scraped(`year-${texture}`, {
    targets: scaled(4, scale, 1),
    days: daysAt(365, scale),
    intervalMs: MINUTE_MS,
    isRough: texture === "rough",
    has: isKeptForYear,
  });
}

/** A million series of 120 samples. */
export function wideDay(scale: number): DataSet {
  const targets = scaled(2000, scale ** 1.5, 1);
  return scraped("wide", { targets, days: 1, intervalMs: 12 * MINUTE_MS, isRough: false });
}

export function histogramMonth(scale: number): DataSet {
  const [series, days] = [scaled(20, scale, 2), daysAt(30, scale)];
  const blocks = (endMs: number) => histogramBlocks(series, days, endMs);
  return { name: `histograms-${series}x${days}`, days, blocks };
}

function daysAt(full: number, scale: number): number {
  return scale < 0.1 ? FEW_DAYS : full;
}

function scraped(name: string, scrapes: Scrapes): DataSet {
  const { targets, days } = scrapes;
  const floats = (endMs: number) => scrapedDays(scrapes, endMs);
  const blocks = (endMs: number) => floatBlocks(floats(endMs));
  return { name: `${name}-${targets}x${days}`, days, blocks, floats };
}

const YEAR_METRICS = new Set([
  "container_memory_working_set_bytes",
  "http_request_duration_seconds_count",
  "node_memory_MemAvailable_bytes",
  "node_memory_MemTotal_bytes",
  "node_network_receive_bytes_total",
  "node_network_transmit_bytes_total",
  "up",
]);

function isKeptForYear({ __name__: name = "", cpu }: Labels): boolean {
  return YEAR_METRICS.has(name) || cpu === "0" || cpu === "1";
}
