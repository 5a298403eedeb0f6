/** Exemplars and metric metadata: what a push carries besides samples. */
import type { Label, Labels } from "./labels.ts";

/** Canonical label bytes, one per character: compact, and usable as a map key. */
export type PackedLabels = string;

export interface Exemplar {
  readonly series: PackedLabels;
  readonly timestampMs: number;
  readonly value: number;
  readonly labels: PackedLabels;
}

export interface MetricMetadata {
  readonly metricFamily: string;
  /** "counter", "gauge", …, "unknown". */
  readonly type: string;
  readonly help: string;
  readonly unit: string;
}

/** The order within a series; 0 for duplicates. */
export function compareExemplars(a: Exemplar, b: Exemplar): number {
  return (
    a.timestampMs - b.timestampMs ||
    a.value - b.value ||
    Number(Number.isNaN(a.value)) - Number(Number.isNaN(b.value)) ||
    (a.labels < b.labels ? -1 : Number(a.labels > b.labels))
  );
}

/** Of two entries for one metric. */
export function isSameMetadata(a: MetricMetadata, b: MetricMetadata): boolean {
  return a.help === b.help && a.type === b.type && a.unit === b.unit;
}

const NOT_ASCII = /[\u0080-\uffff]/;

export function packLabels(labels: Labels): PackedLabels {
  let packed = "";
  for (const { name, value } of labels) packed += packText(name) + packText(value);
  return packed;
}

function packText(text: string): string {
  const bytes = NOT_ASCII.test(text) ? Buffer.from(text).toString("latin1") : text;
  let prefix = "";
  let rest = bytes.length;
  for (; rest >= 128; rest >>>= 7) prefix += String.fromCharCode((rest & 127) | 128);
  return prefix + String.fromCharCode(rest) + bytes;
}

/** `packed` must be well-formed, as it is from `packLabels` and from a decoded batch. */
export function unpackLabels(packed: PackedLabels): Label[] {
  const isAscii = !NOT_ASCII.test(packed);
  let at = 0;
  const text = (): string => {
    let length = 0;
    for (let scale = 1, byte = 128; byte >= 128; scale *= 128) {
      byte = packed.charCodeAt(at++);
      length += (byte & 127) * scale;
    }
    const bytes = packed.slice(at, at + length);
    at += length;
    return isAscii ? bytes : Buffer.from(bytes, "latin1").toString();
  };
  const labels: Label[] = [];
  while (at < packed.length) labels.push({ name: text(), value: text() });
  return labels;
}
