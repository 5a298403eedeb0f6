import { assert } from "../../base/assert.ts";
import { copyBytes, finish, type Work } from "../../base/work.ts";
import * as Buffers from "../layout/intake-buffers.ts";
import * as Code from "../layout/intake-codes.ts";
import * as Control from "../layout/intake-control.ts";
import { type ExtraLabels, extraLabelBytes, writeExtraLabels } from "./extra-labels.ts";
import { HA_OFF, type HaControl, type HaLabels, type HaPair, readHaPairs } from "./ha-pairs.ts";
import { type IntakeRows, listedCount, readRows } from "./intake-answer.ts";
import { TooManyExemplarsAndMetadata } from "./intake-exemplars-metadata.ts";
import {
  FAILURES,
  FORMATS,
  type IntakeExports,
  type IntakeFailure,
  type IntakeFormat,
  REJECT_CODES,
} from "./intake-layout.ts";
import { instantiateKernel } from "./module.ts";
import { type RelabelSeries, relabelSlots } from "./relabel.ts";

export type { IntakeRows };

/**
 * Remote write bodies into rows by SeriesId: the host side of kernel/assembly/intake/remote-write.ts, which has the
 * layout of everything read and written here.
 *
 * One instance holds the buffers of one request at a time and the table of known series of all tenants.
 * Everything but `decodeInSteps` is synchronous. What `decode` answers are views of kernel memory: they are valid until the next
 * call of any method.
 */
export interface IntakeOptions {
  /** Series remembered as valid, over all tenants (about 90 bytes each). Others are checked each time. */
  readonly knownSeriesMax: number;
  /** For the kernel's memory and the objects of one answer. A body that needs more is "out-of-memory". */
  readonly bytesMax?: number;
  /** From chance, so that nobody can aim many series at one slot of the table. */
  readonly hashSeedLow: number;
  readonly hashSeedHigh: number;
}

export interface IntakeLimits {
  /** A snappy block that declares more is refused before memory is taken for it. */
  readonly decodedBytesMax: number;
  readonly utf8Names: boolean;
  readonly labelsMax: number;
  readonly infoLabelsMax: number;
  readonly nameBytesMax: number;
  readonly valueBytesMax: number;
  /** Inclusive, integers within ±2^53. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  /** Absent: HA is off for the tenant. */
  readonly ha?: HaLabels | undefined;
  /** Runs between HA and validation. Outcomes are remembered until `forgetTenant`. */
  readonly relabel?: RelabelSeries | undefined;
  /** They are set before anything else looks at a series. */
  readonly extraLabels?: ExtraLabels | undefined;
  /** The body was translated from OTLP, so its series may have the hidden label `__otlp__`. */
  readonly hasOtlpParts?: boolean | undefined;
  /** Absent: "1.0". */
  readonly format?: IntakeFormat;
  /** Absent: they are accepted without a limit. */
  readonly histograms?: HistogramLimits;
  /** Whether created timestamps become `IntakeRows.startAgesMs`. */
  readonly wantsZeros?: boolean;
  /** Any number that changes once a minute: the metadata of 2.0 is handed over again when it does. */
  readonly minute?: number;
}

export interface HistogramLimits {
  /** A code rejects all of them with it. */
  readonly mode: "accept" | "ignore" | "native-histograms-disabled";
  readonly bucketsMax: number;
  /** Whether one with more buckets gets a lower resolution instead of being rejected. */
  readonly reduces: boolean;
}

export type IntakeAnswer = IntakeRows | IntakeFailure;

/** Each takes a few microseconds. */
const QUICK_ITEMS_MAX = 8192;
const QUICK_EXEMPLAR_METADATA_BYTES_MAX = 4 * 2 ** 20;

/** Row numbers: those rows with their labels. */
type Pass = "first" | Uint32Array;

interface KnownTenant {
  readonly number: number;
  readonly name: Uint8Array;
  /** By number - 1. */
  pairs: HaPair[];
  /** See `resendPending`. */
  generation: number;
}

const STEP_BYTES = 32 * 1024;

const HISTOGRAM_MODES = {
  accept: Control.HISTOGRAMS_ACCEPTED,
  ignore: Control.HISTOGRAMS_IGNORED,
  ...REJECT_CODES,
};

const ALL_HISTOGRAMS: HistogramLimits = { mode: "accept", bucketsMax: 0xffff_ffff, reduces: false };

export class IntakeKernel {
  readonly #options: IntakeOptions;
  #kernel!: IntakeExports & { readonly memory: { readonly buffer: ArrayBuffer } };
  #controlAt = 0;
  #control!: DataView;
  /** Numbers are never reused, so an entry of a tenant that was forgotten can match nobody else. */
  readonly #tenants = new Map<string, KnownTenant>();
  #lastTenantNumber = 0;
  /** The most series that the table has been seen to hold. Their places stay allocated. */
  #placeCount = 0;
  #relabel: RelabelSeries = () => true;

  constructor(options: IntakeOptions) {
    this.#options = options;
    this.#start();
  }

  /** Decodes a body, up to the labels of known series, which stay bytes. */
  decode(tenant: string, body: Uint8Array, limits: IntakeLimits): IntakeAnswer {
    const answer = this.#guarded(() => this.#run(tenant, body, limits, "first"));
    if (answer.kind !== "rows") this.resendPending(tenant);
    return answer;
  }

  /** As `decode`. Undefined if the body has so many exemplars and metadata that it has to be decoded in steps. */
  decodeIfQuick(tenant: string, body: Uint8Array, limits: IntakeLimits): IntakeAnswer | undefined {
    const answer = this.#guarded(() => {
      const code = this.#intake(tenant, body, limits, "first");
      if (code >= 0 && listedCount(this.#control) > QUICK_ITEMS_MAX) return undefined;
      try {
        return finish(this.#answer(tenant, limits, code, QUICK_EXEMPLAR_METADATA_BYTES_MAX));
      } catch (error) {
        if (error instanceof TooManyExemplarsAndMetadata) return undefined;
        throw error;
      }
    });
    if (answer !== undefined && answer.kind !== "rows") this.resendPending(tenant);
    return answer;
  }

  /** As `decode`. No other method may be called until it has ended. */
  *decodeInSteps(
    tenant: string,
    body: Uint8Array,
    limits: IntakeLimits,
    stepBytes = STEP_BYTES,
  ): Work<IntakeAnswer> {
    try {
      this.#kernel.setIntakeStep(stepBytes);
      const bodyAt = this.#prepare(tenant, body.length, limits, "first");
      yield* copyBytes(body, new Uint8Array(this.#kernel.memory.buffer), bodyAt);
      let code = this.#kernel.intake(body.length);
      for (; code === Code.PAUSED; code = this.#kernel.resumeIntake()) yield;
      this.#kernel.setIntakeStep(0);
      this.#notePairs(tenant);
      return yield* this.#answer(tenant, limits, code, this.freeBytes);
    } catch (error) {
      return this.#recover(error);
    }
  }

  /** The metadata of 2.0 is handed over once. Call this if it was not stored, and it comes with the next requests. */
  resendPending(tenant: string): void {
    const known = this.#tenants.get(tenant);
    if (known !== undefined) known.generation++;
  }

  /**
   * Decodes a body again that `decode` has read with the same limits, and answers only the wanted rows (numbers
   * from the first answer, rising) with their canonical labels.
   */
  decodeWithLabels(
    tenant: string,
    body: Uint8Array,
    limits: IntakeLimits,
    wantedRows: Uint32Array,
  ): IntakeAnswer {
    return this.#guarded(() => this.#run(tenant, body, limits, wantedRows));
  }

  /** The tenant is idle, has new rules, or has more HA pairs than it can use at once; its series go with the next sweeps. */
  forgetTenant(tenant: string): void {
    const known = this.#tenants.get(tenant);
    if (known === undefined) return;
    if (known.pairs.length > 0) this.#kernel.forgetHaPairs(known.number);
    this.#tenants.delete(tenant);
  }

  /**
   * Looks at one of `parts` parts of the remembered series, and drops those that nobody sent since that part was
   * looked at before. Answers how many were dropped. `sweep(0, 1)` looks at all.
   */
  sweep(part: number, parts: number): number {
    return this.#kernel.sweepKnownSeries(part, parts);
  }

  /**
   * Gives memory back after a request of unusual size, by starting afresh: buffers cannot shrink. The series
   * are then checked once more as they come. Returns whether it did.
   */
  trim(bufferBytesMax: number): boolean {
    if (this.#kernel.intakeLargestBuffer() <= bufferBytesMax) return false;
    this.#start();
    return true;
  }

  /** While it may not grow, the table takes a new series only in the place of a dropped one. */
  allowGrowth(mayGrow: boolean): void {
    this.#placeCount = Math.max(this.#placeCount, this.knownSeries);
    this.#kernel.knownSeriesLimit(mayGrow ? this.#options.knownSeriesMax : this.#placeCount);
  }

  get knownSeries(): number {
    return this.#kernel.knownSeriesCount();
  }

  get memoryBytes(): number {
    return this.#kernel.memoryUsed();
  }

  /** What the kernel's memory leaves of `bytesMax`. */
  get freeBytes(): number {
    return (this.#options.bytesMax ?? Infinity) - this.#kernel.memoryTouched();
  }

  /** False after a write outside of a buffer: a bug. For the fuzzer. */
  get guardsIntact(): boolean {
    return this.#kernel.intakeGuardsIntact() === 1;
  }

  #start(): void {
    this.#kernel = instantiateKernel<IntakeExports>({
      relabelSeries: (at, count) => relabelSlots(this.#kernel, at, count, this.#relabel),
    });
    this.#controlAt = this.#kernel.intakeStart(
      this.#options.hashSeedLow,
      this.#options.hashSeedHigh,
    );
    this.#kernel.knownSeriesLimit(this.#options.knownSeriesMax);
    this.#placeCount = 0;
    if (this.#options.bytesMax !== undefined) this.#kernel.setHardLimit(this.#options.bytesMax);
    this.#clearPairs();
    this.#refresh();
  }

  #clearPairs(): void {
    for (const known of this.#tenants.values()) known.pairs = [];
  }

  #refresh(): void {
    const buffer = this.#kernel.memory.buffer;
    if (this.#control?.buffer === buffer) return;
    this.#control = new DataView(buffer, this.#controlAt, Control.CONTROL_BYTES);
  }

  /** A trap can only mean that the memory is full: its state is unknown, so a new one takes its place. */
  #guarded<Answer>(run: () => Answer): Answer | IntakeFailure {
    try {
      return run();
    } catch (error) {
      return this.#recover(error);
    }
  }

  #recover(error: unknown): IntakeFailure {
    // A RangeError: TooManyExemplarsAndMetadata, or relabelling made a string longer than there can be.
    if (!(error instanceof WebAssembly.RuntimeError || error instanceof RangeError)) throw error;
    this.#start();
    return { kind: "out-of-memory", declaredBytes: 0, offsetBytes: 0 };
  }

  #run(tenant: string, body: Uint8Array, limits: IntakeLimits, pass: Pass): IntakeAnswer {
    return finish(this.#answer(tenant, limits, this.#intake(tenant, body, limits, pass)));
  }

  #intake(tenant: string, body: Uint8Array, limits: IntakeLimits, pass: Pass): number {
    const bodyAt = this.#prepare(tenant, body.length, limits, pass);
    new Uint8Array(this.#kernel.memory.buffer, bodyAt, body.length).set(body);
    const code = this.#kernel.intake(body.length);
    this.#notePairs(tenant);
    return code;
  }

  /** Writes all input but the body, and returns where that goes. */
  #prepare(tenant: string, bodyBytes: number, limits: IntakeLimits, pass: Pass): number {
    const wanted = typeof pass === "string" ? undefined : pass;
    const known = this.#tenant(tenant);
    // All room first: each may grow the memory, which detaches views.
    const input = limits.format === "1.0-uncompressed" ? Buffers.INPUT_DECODED : Buffers.INPUT_BODY;
    const bodyAt = this.#kernel.intakeInput(input, bodyBytes);
    const tenantAt = this.#kernel.intakeInput(Buffers.INPUT_TENANT, known.name.length);
    const wantedAt =
      wanted === undefined ? 0 : this.#kernel.intakeInput(Buffers.INPUT_WANTED, 4 * wanted.length);
    const ha = limits.ha === undefined ? undefined : this.#writeHaLabels(limits.ha);
    writeExtraLabels(this.#kernel, limits.extraLabels);
    const memory = this.#kernel.memory.buffer;
    new Uint8Array(memory, tenantAt, known.name.length).set(known.name);
    if (wanted !== undefined) new Uint32Array(memory, wantedAt, wanted.length).set(wanted);
    this.#refresh();
    this.#writeControl(known, limits, wanted);
    this.#writeSettings(known, limits, pass === "first");
    this.#writeHaControl(known.pairs.length, ha);
    this.#relabel = limits.relabel ?? this.#relabel;
    this.#kernel.setRelabels(limits.relabel !== undefined);
    this.#kernel.setOtlpParts(limits.hasOtlpParts === true);
    return bodyAt;
  }

  #notePairs(tenant: string): void {
    const known = this.#tenant(tenant);
    this.#refresh();
    for (const pair of this.#newPairs()) known.pairs.push(pair);
  }

  *#answer(
    tenant: string,
    limits: IntakeLimits,
    code: number,
    exemplarMetadataBytesMax = Infinity,
  ): Work<IntakeAnswer> {
    const known = this.#tenant(tenant);
    if (code < 0) return this.#failure(code);
    return yield* readRows(this.#control, {
      output: (which) => this.#kernel.intakeOutput(which),
      pairs: limits.ha === undefined || known.pairs.length === 0 ? undefined : known.pairs,
      hasSymbols: limits.format === "2.0",
      hasOtlpParts: limits.hasOtlpParts === true,
      extraLabelBytes: extraLabelBytes(limits.extraLabels),
      hasOrigins: (limits.relabel ?? limits.extraLabels) !== undefined,
      exemplarMetadataBytesMax,
    });
  }

  #tenant(name: string): KnownTenant {
    let known = this.#tenants.get(name);
    if (known === undefined) {
      this.#lastTenantNumber++;
      assert(this.#lastTenantNumber < 2 ** 32, "tenant numbers used up");
      known = { number: this.#lastTenantNumber, name: Buffer.from(name), pairs: [], generation: 0 };
      this.#tenants.set(name, known);
    }
    return known;
  }

  #writeControl(
    { number, name }: KnownTenant,
    limits: IntakeLimits,
    wanted: Uint32Array | undefined,
  ): void {
    const control = this.#control;
    control.setUint32(Control.DECODED_BYTES_MAX, limits.decodedBytesMax, true);
    control.setUint32(Control.TENANT_NUMBER, number, true);
    control.setUint32(Control.TENANT_NAME_BYTES, name.length, true);
    control.setUint32(Control.UTF8_NAMES, limits.utf8Names ? 1 : 0, true);
    control.setFloat64(Control.TIME_MAX, limits.maxTimeMs, true);
    control.setFloat64(Control.TIME_MIN, limits.minTimeMs, true);
    control.setUint32(Control.LABELS_MAX, limits.labelsMax, true);
    control.setUint32(Control.INFO_LABELS_MAX, limits.infoLabelsMax, true);
    control.setUint32(Control.NAME_BYTES_MAX, limits.nameBytesMax, true);
    control.setUint32(Control.VALUE_BYTES_MAX, limits.valueBytesMax, true);
    control.setUint32(Control.WANTED_ROWS, wanted?.length ?? 0, true);
    control.setUint32(Control.IS_RESEND, wanted === undefined ? 0 : 1, true);
  }

  #writeSettings({ generation }: KnownTenant, limits: IntakeLimits, isFirstPass: boolean): void {
    const { mode, bucketsMax, reduces } = limits.histograms ?? ALL_HISTOGRAMS;
    const set = (at: number, value: number): void => this.#control.setUint32(at, value, true);
    set(Control.FORMAT, FORMATS[limits.format ?? "1.0"]);
    set(Control.HISTOGRAM_MODE, HISTOGRAM_MODES[mode]);
    set(Control.BUCKETS_MAX, bucketsMax);
    set(Control.REDUCES_BUCKETS, Number(reduces));
    set(Control.IS_FIRST_PASS, Number(isFirstPass));
    set(Control.GENERATION, generation);
    set(Control.MINUTE, limits.minute ?? 0);
    set(Control.KEEPS_EXCESS_PAIRS, Number(limits.ha?.keepsExcess === true));
    set(Control.WANTS_ZEROS, Number(limits.wantsZeros === true));
  }

  /** May grow the memory. */
  #writeHaLabels({ clusterLabel, replicaLabel, pairsMax }: HaLabels): HaControl {
    const names = Buffer.from(clusterLabel + replicaLabel);
    const clusterBytes = Buffer.byteLength(clusterLabel);
    const at = this.#kernel.intakeInput(Buffers.INPUT_HA_LABELS, names.length);
    new Uint8Array(this.#kernel.memory.buffer, at, names.length).set(names);
    return { clusterBytes, replicaBytes: names.length - clusterBytes, pairsMax };
  }

  #writeHaControl(pairs: number, ha: HaControl | undefined): void {
    const { clusterBytes, replicaBytes, pairsMax } = ha ?? HA_OFF;
    const set = (at: number, value: number): void => {
      assert(value <= 0xffff, "a number of the HA tracker has more than 16 bits");
      this.#control.setUint16(at, value, true);
    };
    set(Control.HA_PAIRS, pairs);
    set(Control.HA_PAIRS_MAX, pairsMax);
    set(Control.HA_CLUSTER_BYTES, clusterBytes);
    set(Control.HA_REPLICA_BYTES, replicaBytes);
  }

  #newPairs(): HaPair[] {
    const count = this.#control.getUint32(Control.NEW_HA_PAIRS, true);
    if (count === 0) return [];
    const at = this.#kernel.intakeOutput(Buffers.OUTPUT_NEW_HA_PAIRS);
    return readHaPairs(this.#kernel.memory.buffer, at, count);
  }

  #failure(code: number): IntakeFailure {
    const kind = FAILURES[code];
    assert(kind !== undefined, `kernel answered ${code}`);
    return {
      kind,
      declaredBytes: this.#control.getUint32(Control.DECODED_BYTES, true),
      offsetBytes: this.#control.getUint32(Control.MALFORMED_AT, true),
    };
  }
}
