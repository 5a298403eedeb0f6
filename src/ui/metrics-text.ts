/** The text of `registry.metrics()`, made in slices: with 10,000 tenants it has hundreds of thousands of lines. */
import { Buffer } from "node:buffer";
import { Readable } from "node:stream";
import type { Registry } from "prom-client";
import type { Clock } from "../base/clock.ts";
import { pause, SLICE_MS } from "../base/time-slicer.ts";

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
  /** Of derived metrics. */
  readonly samples?: () => Iterable<unknown>;
}

interface Formatter {
  getMetricsAsArray(): Metric[];
  getMetricsAsString(metric: Pick<Metric, "get">): Promise<string>;
}

/** A stream, because tens of megabytes that are kept until the end bring on a major GC. */
export function metricsText(registry: Registry, clock: Clock): Readable {
  return Readable.from(slices(registry, clock), { objectMode: false });
}

async function* slices(registry: Registry, clock: Clock): AsyncGenerator<Buffer> {
  const formatter = registry as unknown as Formatter;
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
      yield Buffer.from(text);
      text = "";
      await pause(clock);
      sliceStartMs = clock.monotonicMs();
    }
  }
  yield Buffer.from(`${text}\n`);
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
  const { values, ...family } =
    metric.samples === undefined ? await metric.get() : { ...metric, values: metric.samples() };
  const rest = Iterator.from(values);
  for (let isFirst = true; ; isFirst = false) {
    const step: unknown[] = [];
    for (let next = rest.next(); next.done !== true; next = rest.next()) {
      if (step.push(next.value) === STEP_SAMPLES) break;
    }
    if (step.length === 0 && !isFirst) return;
    yield { get: async () => ({ ...family, values: step }) };
  }
}
