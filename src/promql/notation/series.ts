/**
 * A series in the notation of Prometheus' tests: `metric{a="b"} 1 2x3 _ _x2 stale 0+10x5 {{…}}+{{…}}x4`.
 * `a+bxn` is a and n steps of b, `axn` is a and n repeats, and `_xn` is n missing samples.
 */
import { compareText } from "../../base/text-order.ts";
import type { Histogram } from "../../model/histogram.ts";
import { type Label, type Labels, METRIC_NAME } from "../../model/labels.ts";
import { unquote } from "../syntax/go-text.ts";
import { added, checkStep, parseHistogram } from "./histograms.ts";
import { NotationError, readNumber, UNSIGNED } from "./numbers.ts";

/** Undefined: no sample. */
export type SeriesValue = number | "stale" | Histogram | undefined;

export interface NotedSeries {
  /** With those whose value is empty. */
  readonly labels: Labels;
  /** Made on demand: tests often describe far more than they read. */
  readonly values: IterableIterator<SeriesValue>;
  /** Of `values`, with the gaps. */
  readonly count: number;
}

interface Run {
  readonly count: number;
  readonly values: Iterable<SeriesValue>;
}

const STRING = String.raw`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|${"`[^`]*`"}`;
const LABEL = new RegExp(
  String.raw`\s*(?:(?:([a-zA-Z_]\w*)|(${STRING}))\s*=\s*(${STRING})|(${STRING}))\s*(?:,|(?=\}))`,
  "y",
);
const FLOATS = new RegExp(`^([+-]?${UNSIGNED}|stale)(?:([+-]${UNSIGNED})?(?<![a-zA-Z])x(\\d+))?$`);
const HISTOGRAMS = /^\{\{([^}]*)\}\}(?:(?:([+-])\{\{([^}]*)\}\})?x(\d+))?$/;

/** Throws a NotationError. */
export function parseSeries(line: string): NotedSeries {
  const { labels, rest } = readLabels(line);
  if (/^\S/.test(rest)) throw new NotationError(`unexpected ${excerpt(rest)} after the labels`);
  const runs = Array.from(rest.match(/(?:\{\{[^}]*\}\}|\S)+/g) ?? [], expand);
  const count = runs.reduce((sum, one) => sum + one.count, 0);
  return { labels, values: runs.values().flatMap((one) => one.values), count };
}

/** `metric{a="b"}`, of which both parts are optional. Throws a NotationError. */
export function parseLabels(text: string): Labels {
  const { labels, rest } = readLabels(text.trim());
  if (rest !== "") throw new NotationError(`unexpected ${excerpt(rest)} after the labels`);
  return labels;
}

function readLabels(text: string): { labels: Labels; rest: string } {
  const [start = "", metric, brace] = /^([a-zA-Z_:][\w:]*)?(\s*\{(?!\{))?/.exec(text) ?? [];
  let labels: Label[] = [];
  let at = start.length;
  if (brace !== undefined) {
    for (; !/^\s*\}/.test(text.slice(at)); at = LABEL.lastIndex) {
      LABEL.lastIndex = at;
      const [, plain, name, value, alone] = LABEL.exec(text) ?? [];
      const literal = value ?? alone;
      if (literal === undefined) {
        throw new NotationError(`expected name="value" and , or } at ${excerpt(text.slice(at))}`);
      }
      labels.push({ name: plain ?? (name ? textOf(name) : METRIC_NAME), value: textOf(literal) });
    }
    at = text.indexOf("}", at) + 1;
  }
  if (metric !== undefined) {
    labels = labels.filter(({ name, value }) => name !== METRIC_NAME && value !== "");
    labels.push({ name: METRIC_NAME, value: metric });
  }
  return { labels: labels.sort((a, b) => compareText(a.name, b.name)), rest: text.slice(at) };
}

function textOf(literal: string): string {
  const text = unquote(literal);
  if (text === undefined) throw new NotationError(`invalid escape sequence in ${literal}`);
  return text;
}

function expand(token: string): Run {
  const gap = /^_(?:x(\d+))?$/.exec(token);
  if (gap !== null) return run(undefined, Number(gap[1] ?? 1));
  const floats = FLOATS.exec(token);
  if (floats !== null) {
    const [, first = "", step, times = "0"] = floats;
    const count = Number(times) + 1;
    if (first === "stale") return run("stale" as const, count);
    if (step === undefined) return run(readNumber(first), count);
    const stride = readNumber(step);
    return run(readNumber(first), count, (value) => value + stride);
  }
  const [, first, sign, step, times = "0"] = HISTOGRAMS.exec(token) ?? [];
  if (first === undefined) {
    throw new NotationError(`${excerpt(token)} is not a value such as 1, 1x5, 0+2x5, _ or stale`);
  }
  const [start, count] = [parseHistogram(first), Number(times) + 1];
  if (step === undefined) return run(start, count);
  const stride = parseHistogram(step);
  if (count > 1) checkStep(start, stride);
  return run(start, count, (value) => added(value, stride, sign === "-" ? -1 : 1));
}

function run<Value extends SeriesValue>(
  first: Value,
  count: number,
  next?: (value: Value) => Value,
): Run {
  return { count, values: valuesOf(first, count, next) };
}

function* valuesOf<Value>(
  first: Value,
  count: number,
  next?: (value: Value) => Value,
): Iterable<Value> {
  let value = first;
  for (let i = 0; i < count; i++) {
    if (i > 0 && next !== undefined) value = next(value);
    yield value;
  }
}

function excerpt(text: string): string {
  return JSON.stringify(text.trim().slice(0, 60));
}
