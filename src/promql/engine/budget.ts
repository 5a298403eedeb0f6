import { OpError } from "../../base/errors.ts";
import { isStopRaised, type StopFlag } from "../../base/stop-flag.ts";
import type { HistogramRow } from "../../kernel/host/histogram-row.ts";
import type { Row } from "./rows.ts";

export interface EvaluateLimits {
  /** Samples that may be held in memory at a time; 0 = unlimited. Series that only stream through are not held. */
  readonly samplesMax: number;
  /** Of chunks and samples together, by estimate; 0 or absent = unlimited. */
  readonly memoryBytesMax?: number;
  /** Raised when nobody waits for the answer any more. */
  readonly stop?: StopFlag;
  /** Throws if the thread has no memory left, whatever was estimated. */
  readonly checkHeap?: () => void;
  /** Takes the evaluation's memory, in all and without chunks, from the process's budget. May throw. */
  readonly reserve?: (totalBytes: number) => void;
  /** For tests: unused label sets are freed before each series. */
  readonly freesLabelsEagerly?: boolean;
}

/** A number, and whether it is there. */
const BYTES_PER_SAMPLE = 9;

/** Histograms count as a sample per so many bytes, which is never more than Prometheus counts. */
const HISTOGRAM_BYTES_PER_SAMPLE = 32;

/** What the tenant's limit counts for a series that is held, beside its samples: its labels, and the objects around them. */
const ROW_BYTES = 1000;

/** The objects alone. The process's budget counts these, and the labels by the size of the LabelTable. */
const ROW_OBJECT_BYTES = 400;

/** For each step of the longest grid: times, and the columns of the series that is passing through. */
const WORKING_BYTES_PER_STEP = 48;

/** Between two of them a heap grows by little. */
export const STOP_CHECKS_PER_HEAP_CHECK = 256;

/** A row of steps longer than this is refused whatever the limit: 100 million values are 0.8 GB. */
const STEPS_MAX = 100_000_000;

/** Results that are kept for a second use may take this part of what is allowed. */
const KEPT_SHARE = 1 / 4;

/** What a query may use: it counts what operators hold in memory, and ends those that are not needed any more. */
export class QueryBudget {
  readonly #limits: EvaluateLimits;
  readonly #samplesMax: number;
  readonly #samplesByMemory: number;
  #held = 0;
  #rows = 0;
  #rowBytes = 0;
  #peak = 0;
  /** These three count towards the process's budget only. */
  #labelTableBytes = 0;
  #objectBytes = 0;
  #workingBytes = 0;
  #stopChecks = 0;

  /** `chunkBytes`: what the query has fetched, which stays until it is over. */
  constructor(limits: EvaluateLimits, chunkBytes: number) {
    const { samplesMax, memoryBytesMax = 0 } = limits;
    this.#limits = limits;
    this.#samplesMax = samplesMax === 0 ? Number.POSITIVE_INFINITY : samplesMax;
    this.#samplesByMemory =
      memoryBytesMax === 0
        ? Number.POSITIVE_INFINITY
        : (memoryBytesMax - chunkBytes) / BYTES_PER_SAMPLE;
  }

  /** Most samples that were held at once. */
  get peak(): number {
    return Math.ceil(this.#peak);
  }

  /** What the limit on memory leaves beside the chunks. */
  get memoryBytes(): number {
    return this.#samplesByMemory * BYTES_PER_SAMPLE;
  }

  /** To be called in loops that can take long, every millisecond or so. Throws OpError "canceled", or what `checkHeap` throws. */
  checkStop(): void {
    const { stop, checkHeap } = this.#limits;
    if (stop !== undefined && isStopRaised(stop))
      throw new OpError("canceled", "the query is over");
    if (++this.#stopChecks % STOP_CHECKS_PER_HEAP_CHECK === 0) checkHeap?.();
  }

  hold(samples: number): void {
    this.checkStop();
    this.#held += samples;
    if (this.#held > this.#peak) this.#peak = this.#held;
    if (this.#held > this.#samplesMax) throw tooManySamples(this.#samplesMax);
    this.#checkMemory(0);
  }

  /** A series with a row of steps. Its labels can take more than its samples. */
  holdRow(steps: number): void {
    this.#rows++;
    this.#rowBytes += ROW_BYTES;
    this.hold(steps);
  }

  /** A series of the result or a group, with so many samples. */
  holdLabelled(samples: number): void {
    this.#objectBytes += ROW_OBJECT_BYTES;
    this.hold(samples);
  }

  /** Counts towards the process's budget only, from the next `hold` on. A negative number releases. */
  holdOverhead(bytes: number): void {
    this.#objectBytes += bytes;
  }

  /** The query's LabelTable has grown to this size. It also has the labels of series that only stream through. */
  holdLabelTable(totalBytes: number): void {
    this.#labelTableBytes = totalBytes;
    this.checkStop();
    this.#reserve(this.#held * BYTES_PER_SAMPLE + this.#rowBytes);
  }

  releaseRow(steps: number): void {
    this.#rows--;
    this.#rowBytes -= ROW_BYTES;
    this.release(steps);
  }

  holdSeries({ values, histograms }: Row): void {
    this.holdRow(values.length);
    this.holdHistograms(histograms);
  }

  releaseSeries({ values, histograms }: Row): void {
    this.releaseRow(values.length);
    this.releaseHistograms(histograms);
  }

  holdHistograms(row: HistogramRow | undefined): void {
    if (row !== undefined) this.holdHistogramBytes(row.bytes.length);
  }

  releaseHistograms(row: HistogramRow | undefined): void {
    if (row !== undefined) this.holdHistogramBytes(-row.bytes.length);
  }

  /** A negative number releases. */
  holdHistogramBytes(bytes: number): void {
    const samples = bytes / HISTOGRAM_BYTES_PER_SAMPLE;
    this.#rowBytes += bytes - samples * BYTES_PER_SAMPLE;
    this.hold(samples);
  }

  /** For as long as the query runs. */
  holdText(characters: number): void {
    this.hold(Math.ceil(characters / BYTES_PER_SAMPLE));
  }

  /** Of the answer as text, which is made while its samples are still there. */
  checkAnswer(bytes: number): void {
    this.checkStop();
    this.#checkMemory(bytes);
  }

  #checkMemory(moreBytes: number): void {
    const samples = this.#held + (this.#rowBytes + moreBytes) / BYTES_PER_SAMPLE;
    if (samples > this.#samplesByMemory) throw tooMuchMemory(this.#limits.memoryBytesMax ?? 0);
    this.#reserve(samples * BYTES_PER_SAMPLE);
  }

  #reserve(heldBytes: number): void {
    const estimatedLabelBytes = this.#rows * (ROW_BYTES - ROW_OBJECT_BYTES);
    const ownBytes = this.#labelTableBytes + this.#objectBytes + this.#workingBytes;
    this.#limits.reserve?.(heldBytes - estimatedLabelBytes + ownBytes);
  }

  release(samples: number): void {
    this.#held -= samples;
  }

  /** Like `hold`, for what can be done without: gives false where it would take room that the query may need. */
  tryHold(samples: number): boolean {
    const most = Math.min(this.#samplesMax, this.#samplesByMemory, STEPS_MAX) * KEPT_SHARE;
    if (this.#held + samples > most) return false;
    this.hold(samples);
    return true;
  }

  /** Before arrays of `steps` are made. */
  checkSteps(steps: number): void {
    if (steps > STEPS_MAX) throw tooManySamples();
    if (steps > this.#samplesMax) throw tooManySamples(this.#samplesMax);
    this.#workingBytes = Math.max(this.#workingBytes, steps * WORKING_BYTES_PER_STEP);
    this.#reserve(this.#held * BYTES_PER_SAMPLE + this.#rowBytes);
  }
}

/** The memory of a row, in samples. */
export function samplesIn({ values, histograms }: Row): number {
  return values.length + Math.ceil((histograms?.bytes.length ?? 0) / BYTES_PER_SAMPLE);
}

/** The text starts with Prometheus'. `samplesMax` is absent if raising it would not help. */
export function tooManySamples(samplesMax?: number): OpError<"execution"> {
  const raise =
    samplesMax === undefined ? "" : `, or raise -querier.max-samples (now ${samplesMax})`;
  return new OpError(
    "execution",
    `query processing would load too many samples into memory in query execution: narrow the query${raise}`,
  );
}

export function tooMuchMemory(limitBytes: number): OpError {
  return new OpError(
    "max-estimated-memory-consumption-per-query",
    `the query needs more than ${limitBytes} bytes of memory: narrow its matchers, its time range or its subqueries, or raise -querier.max-estimated-memory-consumption-per-query (err-mimir-max-estimated-memory-consumption-per-query)`,
    { limitBytes },
  );
}
