/** The info about classic buckets whose counts fall. It has figures, which are added up over the splits of a query. */
import { secondText } from "../../base/time-text.ts";
import type { Repairs } from "../../kernel/host/row-kernel.ts";
import { formatShort, parseFloatGo } from "../syntax/go-text.ts";

export const MONOTONICITY_INFO =
  "input to histogram_quantile needed to be fixed for monotonicity (see https://prometheus.io/docs/prometheus/latest/querying/functions/#histogram_quantile)";

export function addRepairs(known: Repairs | undefined, more: Repairs): Repairs {
  if (known === undefined) return more;
  return {
    minBound: Math.min(known.minBound, more.minBound),
    maxBound: Math.max(known.maxBound, more.maxBound),
    maxDifference: Math.max(known.maxDifference, more.maxDifference),
    samples: known.samples + more.samples,
    fromMs: Math.min(known.fromMs, more.fromMs),
    toMs: Math.max(known.toMs, more.toMs),
  };
}

/** What follows the message. */
export function repairsText(repairs: Repairs): string {
  const { minBound, maxBound, maxDifference, samples, fromMs, toMs } = repairs;
  return (
    `, from buckets ${formatShort(minBound)} to ${formatShort(maxBound)}, with a max diff of ${twoDigits(maxDifference)}` +
    `, over ${samples} samples from ${clampedTime(fromMs)} to ${clampedTime(toMs)}`
  );
}

/** Go's `%.2g`. */
function twoDigits(value: number): string {
  if (!Number.isFinite(value)) return formatShort(value);
  // Go rounds a tie to even, and toPrecision away from zero.
  const isEvenTie = /^\d\.[02468]50+e/.test(value.toExponential(20));
  const rounded = Number((isEvenTie ? value * 0.999 : value).toPrecision(2));
  return rounded < 100 ? formatShort(rounded) : rounded.toExponential().replace(/\+(\d)$/, "+0$1");
}

/** Of a JavaScript date; `@` allows more. */
const TIME_MAX_MS = 8.64e15;

function clampedTime(timeMs: number): string {
  return secondText(Math.max(-TIME_MAX_MS, Math.min(timeMs, TIME_MAX_MS)));
}

const WITH_FIGURES =
  /^(PromQL info: input to histogram_quantile needed .*), from buckets (\S+) to (\S+), with a max diff of (\S+), over (\d+) samples from (\S+) to (\S+)( \(\S+\))$/s;

export function hasFigures(info: string): boolean {
  return WITH_FIGURES.test(info);
}

/** Makes one info of those with the same message and position. Other texts are unchanged. */
export function mergeMonotonicityInfos(texts: readonly string[]): string[] {
  const others: string[] = [];
  const found = new Map<string, { message: string; position: string; all: Repairs[] }>();
  for (const text of texts) {
    const [, message, ...fields] = WITH_FIGURES.exec(text) ?? [];
    if (message === undefined) {
      others.push(text);
      continue;
    }
    const position = fields.pop() ?? "";
    const entry = found.get(message + position) ?? { message, position, all: [] };
    found.set(message + position, entry);
    entry.all.push(parsedRepairs(fields));
  }
  const merged = [...found.values()].map(
    ({ message, position, all }) => message + repairsText(totalOf(all)) + position,
  );
  return [...others, ...merged];
}

function parsedRepairs(fields: readonly string[]): Repairs {
  const number = (i: number): number => parseFloatGo(fields[i] ?? "") ?? Number.NaN;
  const timeMs = (i: number): number => Date.parse(fields[i] ?? "") || 0;
  return {
    minBound: number(0),
    maxBound: number(1),
    maxDifference: number(2),
    samples: number(3),
    fromMs: timeMs(4),
    toMs: timeMs(5),
  };
}

/** The subqueries of two splits can cover the same time, so a period within another is not counted again. */
function totalOf(all: readonly Repairs[]): Repairs {
  return all
    .toSorted((a, b) => a.fromMs - b.fromMs || b.toMs - a.toMs || b.samples - a.samples)
    .reduce((total, one) =>
      addRepairs(total, one.toMs > total.toMs ? one : { ...one, samples: 0 }),
    );
}
