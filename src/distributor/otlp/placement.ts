/** Chooses the first timestamp and the tag of a point that has a start sample (docs/internals/decisions/0053-otlp-points-as-sent.md). */
import { crc32 } from "node:zlib";
import { OTLP_PART } from "../../model/hidden-labels.ts";
import { type PointTimes, SHIFT_MS_MAX, type StartsPart } from "../../model/point-times.ts";
import { type Attribute, valueOf } from "../../wire/otlp/attributes.ts";
import type { DataPoint } from "../../wire/otlp/data-point.ts";
import type { ProtoReader, Span } from "../../wire/otlp/proto-reader.ts";
import type { Metric, Scope } from "../../wire/otlp/request.ts";

export interface Placement extends PointTimes {
  readonly part: StartsPart;
  readonly storedMs: number;
}

/** It places the points of one resource's export. */
export class Placer {
  readonly #reader: ProtoReader;
  readonly #namesProcess: boolean;
  readonly #hash: number;
  /** It counts the points by their hash. */
  readonly #occurrences = new Map<number, number>();
  #metric: Metric | undefined;
  #metricHash = 0;

  /** Processes that share a resource may send equal points, so only the rest of the export tells those from a retry. */
  constructor(
    reader: ProtoReader,
    resource: { readonly span: Span; readonly attributes: readonly Attribute[] },
    namesProcess: boolean,
  ) {
    this.#reader = reader;
    this.#namesProcess = namesProcess;
    this.#hash = namesProcess
      ? attributesHash(resource.attributes) >>> 0
      : crc32(reader.slice(resource.span));
  }

  get pointCount(): number {
    return this.#occurrences.size;
  }

  /** Places a delta, or a gauge of a shared resource. */
  place(part: StartsPart, scope: Scope, metric: Metric, span: Span, point: DataPoint): Placement {
    const reader = this.#reader;
    if (metric !== this.#metric) {
      const seed = (this.#hash + attributesHash(scope.attributes ?? [])) >>> 0;
      const names = [scope.name, scope.version, metric.name];
      this.#metricHash = names.reduce((hash, name) => crc32(reader.slice(name), hash), seed);
      this.#metric = metric;
    }
    const hash = crc32(reader.slice(span), this.#metricHash);
    // Equal points in one export are no retry: a processor has removed the attribute in which they differed.
    const earlier = this.#occurrences.get(hash) ?? 0;
    this.#occurrences.set(hash, earlier + 1);
    // One shift for the whole export means that few requests meet another process's points at all.
    const shiftMs = this.#namesProcess ? 0 : mixed(this.#hash) & SHIFT_MS_MAX;
    return placed(part, point, shiftMs, mixed(hash) + earlier);
  }
}

/** A writer's shift and tag stay the same, so that its samples compress well. The tag keeps streams apart that get the same labels. */
export function placeTotal(reader: ProtoReader, point: DataPoint): Placement {
  let tag = 0;
  for (const attribute of point.attributes) {
    // The number 200 has the same text as the string, but not the same source.
    const keyHash = crc32(reader.slice(attribute.key), Number(attribute.source === reader.bytes));
    tag = (tag + mixed(crc32(valueOf(attribute), keyHash))) >>> 0;
  }
  return placed(OTLP_PART.sharedStarts, point, mixed(point.startMs) & SHIFT_MS_MAX, tag);
}

export function hasStart({ startMs, timeMs }: DataPoint): boolean {
  return startMs > 0 && startMs <= timeMs;
}

/** It is the same for any order of the attributes. */
export function attributesHash(attributes: readonly Attribute[]): number {
  let hash = 0;
  for (const { source, start, end } of attributes) hash += crc32(source.subarray(start, end));
  return hash;
}

function placed(part: StartsPart, point: DataPoint, shiftMs: number, tag: number): Placement {
  const endMs = point.timeMs;
  const startMs = hasStart(point) ? point.startMs : undefined;
  return { part, storedMs: Math.max(0, endMs - shiftMs), startMs, endMs, tag };
}

/** A CRC is linear, so similar exports would get related bits without this. */
function mixed(value: number): number {
  const once = Math.imul(value ^ (value >>> 16), 0x9e3779b1);
  const twice = Math.imul(once ^ (once >>> 15), 0x85ebca6b);
  return (twice ^ (twice >>> 16)) >>> 0;
}
