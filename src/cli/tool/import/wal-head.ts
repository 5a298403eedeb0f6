/** The series of a Prometheus' head, rebuilt from its logs, and an account of every sample in them. */
import { isUtf8 } from "node:buffer";
import { ByteWriter } from "../../../base/byte-writer.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import type { Label, Labels } from "../../../model/labels.ts";
import { SectionReader } from "../../../tsdb/block/section-reader.ts";
import type { SeriesTimes } from "./block-lookup.ts";
import type { OnProgress } from "./block-series.ts";
import { type Cut, findCut } from "./head-cut.ts";
import { damageText, orphanText, overlapText } from "./report.ts";
import type { SourceHead } from "./source.ts";
import { type Scratch, Spill } from "./spill.ts";
import type { Verdict } from "./verdict.ts";
import { WalPartitions } from "./wal-partitions.ts";
import {
  noneLeftOut,
  type ReplayedSeries,
  type ReplayRules,
  replayPartition,
} from "./wal-series.ts";

const NO_CUT: Cut = { timeMs: -Infinity, doubtfulFromMs: -Infinity };
/** Partitions hold series by their hash, so the first ones are a fair sample. */
const EVIDENCE_SERIES = 256;

export const DELETED = "that were deleted";

export class WalHead {
  readonly source: SourceHead;
  readonly #scratch: Scratch;
  readonly #spill: Spill;
  readonly #log: WalPartitions;
  #cut = NO_CUT;

  constructor(source: SourceHead, scratch: Scratch) {
    this.source = source;
    this.#scratch = scratch;
    this.#spill = new Spill(scratch);
    this.#log = new WalPartitions(source, this.#spill);
  }

  /** Of all samples in the logs. Empty if there are none. */
  get range(): TimeRange {
    return { minTimeMs: this.#log.minTimeMs, maxTimeMs: this.#log.maxTimeMs };
  }

  async read(onProgress: OnProgress, verdict: Verdict, nowMs: number): Promise<void> {
    const log = this.#log;
    await log.read(onProgress);
    if (!this.source.isAgent) {
      const rules = { cut: NO_CUT, late: "none" } as const;
      const series = await this.#first(EVIDENCE_SERIES, rules);
      const { headMaxTimeMs: maxTimeMs, checkpointMs } = log;
      this.#cut = await findCut(this.source.blocks, { series, maxTimeMs, checkpointMs });
    }
    if (log.damage !== undefined) {
      verdict.lose(damageText(this.source, log.damage, nowMs));
    }
    const { before, since } = log.orphansAround(this.#cut.doubtfulFromMs);
    verdict.skip("of the WAL that belong to series which have moved to blocks", before);
    if (since > 0) verdict.lose(orphanText(this.source, since));
  }

  /** Returns how many samples the logs have, without those that it has named to the verdict. */
  async replay(
    onSeries: (series: ReplayedSeries) => Promise<void> | undefined,
    onProgress: OnProgress,
    verdict: Verdict,
  ): Promise<number> {
    const left = noneLeftOut();
    const { keys } = this.#spill;
    for (const [index, key] of keys.entries()) {
      for (const series of replayPartition(await this.#spill.read(key), this.#rules, left)) {
        const flushing = onSeries(series);
        if (flushing !== undefined) await flushing;
      }
      onProgress((index + 1) / keys.length);
    }
    verdict.skip(DELETED, left.deleted);
    verdict.skip("of the WAL that Prometheus has moved to blocks", left.moved);
    verdict.skip("of the WAL that are there twice, or that Prometheus refused", left.repeated);
    if (left.doubtful > 0) verdict.lose(overlapText(this.source, left.doubtful, this.#cut.timeMs));
    return this.#log.samples - left.deleted - left.moved - left.repeated - left.doubtful;
  }

  async some(count: number): Promise<SeriesTimes[]> {
    return await this.#first(count, this.#rules);
  }

  async timesOf(labels: Labels): Promise<readonly number[]> {
    const wanted = encodeLabels(labels);
    const key = this.#log.partitionOfLabels(wanted);
    if (!this.#spill.keys.includes(key)) return [];
    for (const series of replayPartition(await this.#spill.read(key), this.#rules)) {
      if (Buffer.compare(series.labels, wanted) === 0) return Array.from(series.samples.times);
    }
    return [];
  }

  async close(): Promise<void> {
    await this.#spill.clear();
  }

  get #rules(): ReplayRules {
    return { cut: this.#cut, late: this.source.isAgent ? "all" : "logged" };
  }

  async #first(count: number, rules: ReplayRules): Promise<SeriesTimes[]> {
    const found: SeriesTimes[] = [];
    for (const key of this.#spill.keys) {
      this.#scratch.collectGarbage();
      for (const series of replayPartition(await this.#spill.read(key), rules)) {
        const labels = decodeLabels(series.labels);
        if (labels) found.push({ labels, times: Array.from(series.samples.times) });
        if (found.length === count) return found;
      }
    }
    return found;
  }
}

function encodeLabels(labels: Labels): Uint8Array {
  const writer = new ByteWriter();
  writer.uvarint(labels.length);
  for (const text of labels.flatMap(({ name, value }) => [name, value])) {
    writer.uvarint(Buffer.byteLength(text));
    writer.append(Buffer.from(text));
  }
  return writer.written;
}

/** Undefined if no selector can name the series. */
export function decodeLabels(bytes: Uint8Array): Labels | undefined {
  const reader = new SectionReader(bytes, "the import's temporary file", 0);
  const labels: Label[] = [];
  for (let left = reader.uvarint(); left > 0; left--) {
    const name = Buffer.from(reader.take(reader.uvarint()));
    const value = Buffer.from(reader.take(reader.uvarint()));
    if (value.length === 0 || !isUtf8(name) || !isUtf8(value)) return undefined;
    labels.push({ name: name.toString(), value: value.toString() });
  }
  return labels.length > 0 ? labels : undefined;
}
