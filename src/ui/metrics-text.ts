/** The text of `registry.metrics()`, made in slices: with 10,000 tenants it has hundreds of thousands of lines. */
import { Buffer } from "node:buffer";
import type { Registry } from "prom-client";
import { afterIo, type Clock } from "../base/clock.ts";
import { SLICE_MS } from "../base/turns.ts";

/** Label sets of a histogram, and samples of any other metric, that are formatted in one step. */
const STEP_HISTOGRAMS = 32;
const STEP_SAMPLES = 512;

/** What prom-client's registry uses of a metric. Its types leave these out; a test compares the texts. */
interface Metric {
  get(): Promise<{ readonly values: readonly unknown[] }>;
  /** Of histograms. */
  readonly getForPromString?: unknown;
  readonly hashMap: Readonly<Record<string, unknown>>;
  readonly collect?: unknown;
}

interface Formatter {
  getMetricsAsArray(): Metric[];
  getMetricsAsString(metric: Pick<Metric, "get">): Promise<string>;
}

export async function metricsText(registry: Registry, clock: Clock): Promise<Buffer[]> {
  const formatter = registry as unknown as Formatter;
  const parts: Buffer[] = [];
  let text = "";
  let sliceStartMs = clock.monotonicMs();
  for (const [index, metric] of formatter.getMetricsAsArray().entries()) {
    if (index > 0) text += "\n\n";
    let isFirst = true;
    for await (const piece of piecesOf(metric)) {
      const lines = await formatter.getMetricsAsString(piece);
      // Each piece begins with the HELP and TYPE lines.
      text += isFirst ? lines : lines.slice(lines.indexOf("\n", lines.indexOf("\n") + 1));
      isFirst = false;
      if (clock.monotonicMs() - sliceStartMs < SLICE_MS) continue;
      parts.push(Buffer.from(text));
      text = "";
      await new Promise<void>((resolve) => afterIo(clock, resolve));
      sliceStartMs = clock.monotonicMs();
    }
  }
  return [...parts, Buffer.from(`${text}\n`)];
}

/** Metrics like this one with a part of its samples each; at least one. */
async function* piecesOf(metric: Metric): AsyncGenerator<Pick<Metric, "get">> {
  if (metric.getForPromString !== undefined && metric.collect === undefined) {
    const sets = Object.values(metric.hashMap);
    for (let from = 0; from === 0 || from < sets.length; from += STEP_HISTOGRAMS) {
      const hashMap = { value: sets.slice(from, from + STEP_HISTOGRAMS) };
      yield Object.create(metric, { hashMap }) as Metric;
    }
    return;
  }
  const { values, ...family } = await metric.get();
  for (let from = 0; from === 0 || from < values.length; from += STEP_SAMPLES) {
    yield { get: async () => ({ ...family, values: values.slice(from, from + STEP_SAMPLES) }) };
  }
}
