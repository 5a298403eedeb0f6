/**
 * Decodes, relabels and validates a remote write body in the kernel (kernel/host/intake.ts). The kernel holds one request at a
 * time, so its rows are copied out here: no later stage sees a view of shared memory.
 */
import { assert, must } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import type { ProcessMemory } from "../base/process-memory.ts";
import type { Random } from "../base/random.ts";
import { TimeSlicer } from "../base/time-slicer.ts";
import type { RequestBudget } from "../base/work.ts";
import type { ExtraLabels } from "../kernel/host/extra-labels.ts";
import { IntakeKernel, type IntakeLimits, type IntakeRows } from "../kernel/host/intake.ts";
import type { IntakeFormat } from "../kernel/host/intake-layout.ts";
import type { Limits, LimitsSource } from "../model/limits.ts";
import { copyRows, type MergeCheck, sizeBytesOf, type WriteBatch } from "../write/batch.ts";
import { type ByteColumn, selectBytes } from "../write/rows.ts";
import type { HaDependencies } from "./ha-dedup.ts";
import { intakeLimits, seriesRules } from "./intake-limits.ts";
import { LargeBodies } from "./large-bodies.ts";
import type { DistributorOptions } from "./options.ts";
import type { PushOutcome } from "./push-outcome.ts";
import { type DecodedPush, unreadable } from "./push-result.ts";
import { Relabelling } from "./relabelling.ts";
import type { TenantState } from "./tenants.ts";

export interface DecoderDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits: LimitsSource;
  /** Absent: HA pairs are not deduplicated, whatever the tenants' limits say. */
  readonly ha?: HaDependencies | undefined;
  readonly slicer?: TimeSlicer;
  readonly memory?: ProcessMemory | undefined;
  /** Called with the size of each short-lived buffer. */
  readonly noteGarbage?: (bytes: number) => void;
}

interface Request {
  readonly tenant: string;
  readonly body: Uint8Array;
  readonly format: IntakeFormat;
  /** Reserved for it. */
  readonly memoryBytes: number;
  readonly extraLabels?: ExtraLabels | undefined;
  readonly hasOtlpParts?: boolean | undefined;
}

/** Of the capacity: what the table of known series leaves free. It learns a series before an ingester can refuse it. */
const KEPT_FREE_SHARE = 1 / 16;
/** Of the limit. A larger buffer goes at the next push, or bodies of different shapes would each leave one behind. */
const BUFFER_SHARE = 1 / 64;

export class Decoder {
  readonly kernel: IntakeKernel;
  readonly #options: DistributorOptions;
  readonly #deps: DecoderDependencies;
  readonly #largeBodies: LargeBodies;
  readonly #relabelling: Relabelling;
  /** Since the last `trim`. */
  #largestRequestBytes = 0;

  constructor(options: DistributorOptions, deps: DecoderDependencies, quickBytesMax: number) {
    this.#options = options;
    this.#deps = deps;
    this.kernel = new IntakeKernel({
      knownSeriesMax: options.knownSeriesMax,
      hashSeedLow: deps.random.uint32(),
      hashSeedHigh: deps.random.uint32(),
    });
    this.#largeBodies = new LargeBodies(
      options,
      deps.slicer ?? new TimeSlicer(deps.clock),
      quickBytesMax,
    );
    this.#relabelling = new Relabelling();
  }

  expectedBytes(body: Uint8Array, format: IntakeFormat): number {
    return this.#largeBodies.expectedBytes(body, format);
  }

  /** Calls `next` if the body can be read. A large body holds one of a few slots until `next` has ended, or rejects with AllowanceExceeded. */
  decode(
    request: Request,
    state: TenantState,
    next: (push: DecodedPush) => Promise<PushOutcome>,
  ): PushOutcome | Promise<PushOutcome> {
    const { tenant, body, format, memoryBytes, extraLabels } = request;
    const limits = this.#deps.limits.forTenant(tenant);
    this.#forgetSeriesOnNewRules(tenant, state, limits);
    const decodedBytesMax = this.#options.maxRecvMsgSizeBytes;
    const quickBytesMax = Math.min(decodedBytesMax, this.#largeBodies.quickBytesMax);
    const forKernel = intakeLimits(limits, {
      nowMs: this.#deps.clock.nowMs(),
      decodedBytesMax: quickBytesMax,
      hasHaTracker: this.#deps.ha !== undefined,
      relabel: this.#relabelling.of(tenant, limits),
      format,
      extraLabels,
      hasOtlpParts: request.hasOtlpParts,
    });
    const decoded = (
      rows: IntakeRows,
      batch: WriteBatch,
      budget?: RequestBudget,
    ): Promise<PushOutcome> => {
      const { counts, problems, rejections, exemplarsAndMetadata, latestTimeMs } = rows;
      const ha = rows.ha && { numbers: rows.ha.numbers.slice(), pairs: rows.ha.pairs };
      const report = {
        counts,
        problems,
        rejections,
        exemplarsAndMetadata,
        latestTimeMs,
        ha,
        startRows: rows.startRows?.slice(),
      };
      const merges = rows.origins && this.#mergeCheck(rows.origins, limits, extraLabels);
      return next({
        tenant,
        format,
        limits,
        batch: merges ? { ...batch, merges } : batch,
        report,
        budget,
      });
    };
    const { memory } = this.#deps;
    if (memory !== undefined) {
      this.kernel.trim(BUFFER_SHARE * memory.limitBytes);
      this.kernel.allowGrowth(memory.roomFor() >= KEPT_FREE_SHARE * memory.capacityBytes);
    }
    const isLarge = this.#largeBodies.includes(body, format);
    let rows = isLarge ? undefined : this.kernel.decodeIfQuick(tenant, body, forKernel);
    // The kernel has restarted with an empty memory: what does not fit now never will.
    if (rows?.kind === "out-of-memory") rows = this.kernel.decodeIfQuick(tenant, body, forKernel);
    if (rows === undefined || rows.kind === "labels-too-large") {
      const large = { tenant, body, memoryBytes, seed: this.#deps.random.uint32() };
      return this.#largeBodies.decode(
        large,
        { ...forKernel, decodedBytesMax },
        async (own, budget) => {
          if (own.kind !== "rows") return unreadable(own, format, decodedBytesMax);
          // Its kernel is not used again, so the rows need no copy. They have all their labels.
          const labelsOf = (wanted: Uint32Array): ByteColumn => selectBytes(labelsIn(own), wanted);
          return await decoded(own, { ...own, tenant, labelsOf }, budget);
        },
      );
    }
    if (rows.kind === "out-of-memory") {
      const text = "the distributor's Wasm kernel ran out of memory and was restarted";
      this.#deps.logger.error({}, text);
    }
    if (rows.kind !== "rows") return unreadable(rows, format, decodedBytesMax);
    this.#largestRequestBytes = Math.max(this.#largestRequestBytes, rows.counts.decodedBytes);
    const labelsOf = (wanted: Uint32Array): ByteColumn =>
      this.#decodeLabels(request, forKernel, limits, wanted);
    const batch = copyRows(rows, tenant, labelsOf);
    this.#deps.noteGarbage?.(sizeBytesOf(batch));
    return decoded(rows, batch);
  }

  #mergeCheck(
    origins: Uint32Array,
    limits: Limits,
    extraLabels: ExtraLabels = [],
  ): MergeCheck | undefined {
    if (origins.every((origin) => origin === 0)) return undefined;
    const ofRequest = extraLabels.map(([name]) => `extra_label ${name}`);
    const rules = this.#relabelling.mergingRules(limits).concat(ofRequest);
    return rules.length === 0 ? undefined : { origins: origins.slice(), rules };
  }

  /** Frees buffers that a large request has grown, unless such requests keep coming. */
  trim(): void {
    const { retainedBufferBytesMax } = this.#options;
    if (this.#largestRequestBytes <= retainedBufferBytesMax) {
      this.kernel.trim(retainedBufferBytesMax);
    }
    this.#largestRequestBytes = 0;
  }

  /** The labels of known series were never decoded, so they come from the body. */
  #decodeLabels(
    { tenant, body }: Request,
    limits: IntakeLimits,
    tenantLimits: Limits,
    wanted: Uint32Array,
  ): ByteColumn {
    // Under other rules the body may give other rows. An HA standby's push is kept for long, so other reloads must not count.
    const now = this.#deps.limits.forTenant(tenant);
    if (now !== tenantLimits && seriesRules(now) !== seriesRules(tenantLimits)) {
      throw new OpError("unavailable", "the tenant's limits changed while the request was stored");
    }
    const rows = this.kernel.decodeWithLabels(tenant, body, limits, wanted);
    if (rows.kind === "out-of-memory") {
      throw new OpError("unavailable", "no memory left to decode the request a second time");
    }
    assert(rows.kind === "rows", "a body that was decoded once cannot be decoded again");
    assert(rows.seriesCount === wanted.length, "decoding a body again gave other rows");
    const { bytes, offsets } = labelsIn(rows);
    return { bytes: bytes.slice(), offsets: offsets.slice() };
  }

  /** One tenant at a time, and only if need be: relabelling every series again can take many seconds. */
  #forgetSeriesOnNewRules(tenant: string, state: TenantState, limits: Limits): void {
    const before = state.limits ?? limits;
    state.limits = limits;
    if (before !== limits && seriesRules(before) !== seriesRules(limits)) {
      this.kernel.forgetTenant(tenant);
    }
  }
}

function labelsIn({ labels }: IntakeRows): ByteColumn {
  return must(labels, "rows that were decoded with labels have them");
}
