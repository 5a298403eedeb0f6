/**
 * The way in: bodies of remote write become rows by SeriesId and go to the ingester.
 *
 *   admit      instance limits and request rate, before the body is read
 *   decode     snappy, protobuf, relabelling, validation, all in the kernel (kernel/host/intake.ts); bad series fall out here
 *   elect      rows of HA pairs whose other replica is elected are left out (ha-tracker/)
 *   rate       ingestion rate over the samples that are left: all or nothing
 *   store      rows without labels, to the ingester of this process or to replicas (row-store.ts)
 *   extras     exemplars and metadata (extras-store.ts)
 *   answer     a failure of the ingester before anything, then what it did not store, then what was invalid
 *
 * The rows are views of kernel memory: valid until the next push is decoded, which may be during any await.
 * The compressed body is therefore what is kept for the second round, and is decoded again if it comes to that.
 */

import { assert } from "../base/assert.ts";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { EwmaRate } from "../base/ewma-rate.ts";
import type { Logger } from "../base/logger.ts";
import type { Random } from "../base/random.ts";
import { Turns } from "../base/turns.ts";
import { answerFor } from "../http/errors.ts";
import { type IntakeAnswer, IntakeKernel, type IntakeRows } from "../kernel/host/intake.ts";
import type { IntakeFormat } from "../kernel/host/intake-layout.ts";
import type { Limits, LimitsSource } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import { decodeCanonicalLabels } from "../wire/remote-write.ts";
import { countExtras, countIntake, countRejected } from "./accounting.ts";
import { type Admission, Inflight } from "./admission.ts";
import type { ExtrasStore } from "./extras-store.ts";
import { HaDedup } from "./ha-dedup.ts";
import type { HaTracker } from "./ha-tracker/ha-tracker.ts";
import { intakeLimits, seriesRules, type ValidTimes, validTimes } from "./intake-limits.ts";
import { LargeBodies } from "./large-bodies.ts";
import { isLarge, storeInPieces } from "./large-push.ts";
import { ingestionRateText, instanceLimitText, requestRateText, seriesText } from "./messages.ts";
import {
  addTo,
  type DistributorMetrics,
  type DistributorState,
  newDistributorMetrics,
} from "./metrics.ts";
import type { DistributorOptions, InstanceLimits } from "./options.ts";
import { NO_EXTRAS, storeExtras } from "./push-extras.ts";
import { invalid, type PushOutcome, type PushOutcomeKind } from "./push-outcome.ts";
import {
  countsOf,
  type Intake,
  type IntakeRequest,
  outcomeOf,
  type Stored,
  unreadable,
} from "./push-result.ts";
import { CatchUp, requestBurst } from "./rate-limiter.ts";
import { Relabelling } from "./relabelling.ts";
import { retryAfterSeconds } from "./retry-after.ts";
import { type DecodedPush, FINAL_REFUSALS, type RowStore } from "./row-store.ts";
import { subset } from "./subset.ts";
import { type TenantState, Tenants } from "./tenants.ts";

export interface DistributorDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly registry: Parameters<typeof newDistributorMetrics>[0];
  readonly limits: LimitsSource;
  /** Read on every push. */
  readonly instanceLimits: () => InstanceLimits;
  readonly store: RowStore;
  /** Absent: exemplars and metadata are counted as discarded. */
  readonly extras?: ExtrasStore;
  /** Members of the cluster that cannot handle native histograms. Read on every push. */
  readonly oldMembers?: () => readonly string[];
  /** Distributors that share the tenants' rate limits, this one included; 1 when absent. */
  readonly healthyDistributors?: () => number;
  /** Absent: pairs are not followed, whatever the tenants' limits say. */
  readonly haTracker?: HaTracker;
  readonly turns?: Turns;
}

export interface PushContext {
  /** From `admit`; without it `push` admits by itself. */
  readonly admission?: Admission | undefined;
  /** The `Retry-Attempt` header. */
  readonly retryAttempt?: string | undefined;
  /** Absent: "1.0". */
  readonly format?: IntakeFormat;
}

const TICK_MS = 1_000;
/** Idle tenants and oversized buffers are looked for once a minute. */
const TICKS_PER_CLEANUP = 60;

export class Distributor {
  readonly #options: DistributorOptions;
  readonly #dependencies: DistributorDependencies;
  readonly #clock: Clock;
  readonly #metrics: DistributorMetrics;
  readonly #kernel: IntakeKernel;
  readonly #largeBodies: LargeBodies;
  readonly #store: RowStore;
  readonly #tenants = new Tenants();
  readonly #inflight = new Inflight();
  readonly #haDedup: HaDedup;
  readonly #relabelling: Relabelling;
  readonly #ingestionRate = new EwmaRate();
  readonly #catchUp = new CatchUp(TICK_MS);
  #ticker: Timer | undefined;
  #ticks = 0;
  /** Largest request, in bytes of a buffer, since the last cleanup. */
  #largestRequestBytes = 0;

  constructor(options: DistributorOptions, dependencies: DistributorDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#clock = dependencies.clock;
    this.#kernel = new IntakeKernel({
      knownSeriesMax: options.knownSeriesMax,
      hashSeedLow: dependencies.random.uint32(),
      hashSeedHigh: dependencies.random.uint32(),
    });
    this.#largeBodies = new LargeBodies(options, dependencies.turns ?? new Turns(this.#clock));
    this.#haDedup = new HaDedup(dependencies.haTracker, this.#kernel);
    this.#relabelling = new Relabelling(dependencies.logger);
    this.#metrics = newDistributorMetrics(dependencies.registry, () => this.status());
    this.#store = dependencies.store;
  }

  /** Begins housekeeping. Pushes work without it. */
  start(): void {
    this.#catchUp.tick(this.#clock.monotonicMs());
    this.#ticker ??= every(this.#clock, TICK_MS, () => this.#tick());
  }

  stop(): void {
    this.#ticker?.cancel();
    this.#ticker = undefined;
  }

  status(): DistributorState {
    return {
      tenants: this.#tenants.all,
      inflightRequests: this.#inflight.requests,
      inflightBytes: this.#inflight.bytes,
      ingestionRate: this.#ingestionRate.perSecond,
      instanceLimits: this.#dependencies.instanceLimits(),
      replicationFactor: this.#options.replicationFactor,
      knownSeries: this.#kernel.knownSeries,
      kernelMemoryBytes: this.#kernel.memoryBytes,
    };
  }

  validTimesOf(tenant: string): ValidTimes {
    return validTimes(this.#dependencies.limits.forTenant(tenant), this.#clock.nowMs());
  }

  /** For what is counted outside a push. */
  countsOf(tenant: string): TenantState["counts"] {
    return this.#tenants.touch(tenant, this.#clock.monotonicMs()).counts;
  }

  /**
   * Before the body is read. The caller releases the admission when the answer is out; an outcome instead of one
   * is the refusal.
   */
  admit(tenant: string, sizeBytes: number, retryAttempt?: string): Admission | PushOutcome {
    const limit = this.#inflight.exceeded(
      this.#dependencies.instanceLimits(),
      this.#ingestionRate.perSecond,
    );
    if (limit !== undefined) {
      this.#metrics.instanceRejectedRequests.inc({ reason: `distributor_${limit.name}` });
      const message = instanceLimitText(limit.name, limit.limit);
      return this.#refuse("instance-limit", 500, message, retryAttempt);
    }
    const limits = this.#dependencies.limits.forTenant(tenant);
    if (limits.requestRate > 0 && !this.#takeRequest(tenant, limits)) {
      return this.#rateLimited(limits, requestRateText(limits), retryAttempt);
    }
    return this.#inflight.enter(sizeBytes);
  }

  /** `body` must not change until the promise is settled. Never rejects for what a sender or an ingester does. */
  async push(tenant: string, body: Uint8Array, context: PushContext = {}): Promise<PushOutcome> {
    if (context.admission !== undefined) return this.#push(tenant, body, context);
    const admitted = this.admit(tenant, body.length, context.retryAttempt);
    if ("status" in admitted) return admitted;
    try {
      return await this.#push(tenant, body, context);
    } finally {
      admitted.release();
    }
  }

  async #push(
    tenant: string,
    body: Uint8Array,
    { retryAttempt, format = "1.0" }: PushContext,
  ): Promise<PushOutcome> {
    const state = this.#tenants.touch(tenant, this.#clock.monotonicMs());
    state.counts.requestsIn++;
    const limits = this.#dependencies.limits.forTenant(tenant);
    this.#forgetSeriesOnNewRules(tenant, state, limits);
    const oldMembers = this.#dependencies.oldMembers?.() ?? [];
    const forKernel = intakeLimits(limits, {
      nowMs: this.#clock.nowMs(),
      decodedBytesMax: this.#options.maxRecvMsgSizeBytes,
      hasHaTracker: this.#dependencies.haTracker !== undefined,
      relabel: this.#relabelling.of(tenant, limits),
      format,
      hasOldMembers: oldMembers.length > 0,
    });
    const { version: limitsVersion } = this.#dependencies.limits;
    const request = { tenant, body, limits, limitsVersion, intakeLimits: forKernel, oldMembers };
    const isLargeBody = this.#largeBodies.includes(body, format);
    let rows = isLargeBody ? undefined : this.#kernel.decodeIfQuick(tenant, body, forKernel);
    // The kernel has restarted with an empty memory: what does not fit now never will.
    if (rows?.kind === "out-of-memory") rows = this.#kernel.decodeIfQuick(tenant, body, forKernel);
    if (rows === undefined) {
      const large = { tenant, body, seed: this.#dependencies.random.uint32() };
      return await this.#largeBodies.decode(large, forKernel, async (rows, share) => {
        if (rows.kind !== "rows") return unreadable(rows, format, forKernel.decodedBytesMax);
        return await this.#pushRows(
          { ...request, large: { rows, share } },
          state,
          rows,
          retryAttempt,
        );
      });
    }
    if (rows.kind === "out-of-memory") {
      const text = "the distributor's Wasm kernel ran out of memory and was restarted";
      this.#dependencies.logger.error({}, text);
    }
    if (rows.kind !== "rows") return unreadable(rows, format, this.#options.maxRecvMsgSizeBytes);
    this.#largestRequestBytes = Math.max(this.#largestRequestBytes, rows.counts.decodedBytes);
    return await this.#pushRows(request, state, rows, retryAttempt);
  }

  async #pushRows(
    request: IntakeRequest,
    state: TenantState,
    rows: IntakeRows,
    retryAttempt: string | undefined,
  ): Promise<PushOutcome> {
    const { tenant, limits } = request;
    this.#account(tenant, state, rows);
    const intake: Intake = {
      ...request,
      problems: rows.problems,
      rejections: rows.rejections,
      counts: rows.counts,
      rowSamples: rows.timestampsMs.length,
      ...this.#haDedup.elect(tenant, state, limits, rows),
    };
    const hasPending = (rows.extras?.metadata.length ?? 0) > 0;
    const outcome =
      this.#overRateLimit(intake, state, retryAttempt) ??
      (await this.#storeAll(intake, state, rows, retryAttempt));
    if (hasPending && outcome.status > 400) this.#kernel.resendPending(tenant);
    return outcome;
  }

  #overRateLimit(
    intake: Intake,
    state: TenantState,
    retryAttempt: string | undefined,
  ): PushOutcome | undefined {
    const { limits, samples, extras } = intake;
    const [exemplars, metadata] = [extras?.exemplars.length ?? 0, extras?.metadata.length ?? 0];
    const items = samples + exemplars + metadata;
    if (this.#takeSamples(state, limits, items)) return undefined;
    addTo(state.counts.discardedSamples, "rate_limited", samples);
    if (exemplars > 0) addTo(state.counts.discardedExemplars, "rate_limited", exemplars);
    if (metadata > 0) addTo(state.counts.discardedMetadata, "rate_limited", metadata);
    const burst = this.#ingestionBurst(limits);
    const text = ingestionRateText(limits, burst, items);
    // No wait makes this push fit. It gets 429 as in Mimir, and a sender that retries it is stopped.
    const isHopeless = burst > 0 && items > burst && Number(retryAttempt) > 0;
    const outcome = isHopeless ? invalid(text, 413) : this.#rateLimited(limits, text, retryAttempt);
    const example = (): string => (samples === 0 ? "" : this.#rowText(intake, 0));
    return { ...outcome, refusals: [{ id: "tenant-max-ingestion-rate", samples, text, example }] };
  }

  async #storeAll(
    intake: Intake,
    state: TenantState,
    rows: IntakeRows,
    retryAttempt: string | undefined,
  ): Promise<PushOutcome> {
    this.#accept(state, intake.samples);
    let stored: Stored | undefined;
    let outcome: PushOutcome;
    try {
      stored = { rejected: await this.#storeRows(intake, rows), extras: NO_EXTRAS };
      countRejected(state.counts, stored.rejected);
      if (intake.extras !== undefined) {
        const extras = await storeExtras(this.#dependencies.extras, intake, intake.extras);
        countExtras(state.counts, extras);
        stored = { ...stored, extras };
      }
      outcome = outcomeOf(intake, stored, (row) => this.#rowText(intake, row));
      // A full ingester may have room later: the sender is to come back, and what is stored already is no harm.
      if (stored.rejected.some(({ reason }) => reason === "ingester-max-series")) {
        outcome = { ...outcome, ...this.#refuse("failed", 500, outcome.message, retryAttempt) };
      }
    } catch (error) {
      outcome = this.#failed(error, retryAttempt);
    }
    if (stored === undefined || intake.intakeLimits.format === "1.0") return outcome;
    return { ...outcome, counts: countsOf(intake, stored) };
  }

  /** `rows` are fresh. */
  async #storeRows(intake: Intake, rows: IntakeRows): Promise<RejectedSamples[]> {
    const rejected: RejectedSamples[] = [];
    if ((intake.kept?.length ?? rows.seriesCount) === 0) return rejected;
    const isInPieces = intake.large !== undefined || isLarge(rows, this.#options);
    const store = (push: DecodedPush): Promise<readonly RejectedSamples[]> =>
      isInPieces ? storeInPieces(push, this.#options, this.#dependencies) : this.#store.store(push);
    const whole = this.#decodedPush(intake, rows);
    for (const [at, group] of intake.groups.entries()) {
      const fresh = at === 0 || intake.large ? rows : whole.again();
      for (const one of await store({ ...whole, ...group, rows: fresh })) {
        rejected.push(group.isFailover ? { ...one, isFailover: true } : one);
      }
    }
    return rejected;
  }

  /** One tenant at a time, and only if need be: relabelling every series again can take many seconds. */
  #forgetSeriesOnNewRules(tenant: string, state: TenantState, limits: Limits): void {
    const before = state.limits ?? limits;
    state.limits = limits;
    if (before !== limits && seriesRules(before) !== seriesRules(limits))
      this.#kernel.forgetTenant(tenant);
  }

  #account(tenant: string, state: TenantState, rows: IntakeRows): void {
    const { samples, histograms, exemplars, decodedBytes, unknownToTable } = rows.counts;
    countIntake(state.counts, rows);
    this.#metrics.observeRequest(tenant, samples + histograms, exemplars, decodedBytes);
    if (unknownToTable > 0) this.#metrics.seriesChecked.inc(unknownToTable);
  }

  #accept(state: TenantState, samples: number): void {
    state.counts.requestsReceived++;
    state.counts.samplesReceived += samples;
    this.#ingestionRate.add(samples);
  }

  #takeRequest(tenant: string, limits: Limits): boolean {
    const nowMs = this.#clock.monotonicMs();
    const state = this.#tenants.touch(tenant, nowMs);
    const rate = {
      ratePerSecond: limits.requestRate / this.#distributors(),
      burst: requestBurst(limits),
    };
    if (state.requestLimiter.tryTake(1, rate, nowMs, this.#catchUp.leftMs(nowMs))) return true;
    addTo(state.counts.discardedRequests, "rate_limited", 1);
    return false;
  }

  #takeSamples(state: TenantState, limits: Limits, samples: number): boolean {
    const rate = {
      ratePerSecond: limits.ingestionRate / this.#distributors(),
      burst: this.#ingestionBurst(limits),
    };
    const nowMs = this.#clock.monotonicMs();
    return state.ingestionLimiter.tryTake(samples, rate, nowMs, this.#catchUp.leftMs(nowMs));
  }

  #ingestionBurst(limits: Limits): number {
    const { ingestionBurstFactor: factor, ingestionRate, ingestionBurstSize } = limits;
    return factor >= 1 ? (factor * ingestionRate) / this.#distributors() : ingestionBurstSize;
  }

  #distributors(): number {
    return Math.max(1, this.#dependencies.healthyDistributors?.() ?? 1);
  }

  #decodedPush(intake: Intake, rows: IntakeRows): DecodedPush {
    const { tenant, limits, body, intakeLimits } = intake;
    return {
      tenant,
      limits,
      rows,
      kept: intake.kept,
      share: intake.large?.share,
      // A copy, into memory that is not cleared first.
      frame: (numbers) => Buffer.from(this.#kernel.encodeFrame(numbers)),
      again: () => {
        this.#mustHaveSameLimits(intake);
        return mustDecode(this.#kernel.decodeAgain(tenant, body, intakeLimits));
      },
      withLabels: (wanted) => this.#withLabels(intake, wanted),
    };
  }

  /** With other limits, decoding a body again may give other rows: the sender has to repeat the push. */
  #mustHaveSameLimits({ limitsVersion }: Intake): void {
    if (this.#dependencies.limits.version === limitsVersion) return;
    throw new OpError("unavailable", "the tenant's limits changed while the request was stored");
  }

  #withLabels(intake: Intake, wanted: Uint32Array): IntakeRows {
    this.#mustHaveSameLimits(intake);
    const { tenant, body, intakeLimits } = intake;
    const rows = mustDecode(this.#kernel.decodeWithLabels(tenant, body, intakeLimits, wanted));
    assert(rows.seriesCount === wanted.length, "decoding a body again gave other rows");
    return rows;
  }

  /** Labels of a row, for a message. */
  #rowText(intake: Intake, row: number): string {
    const wanted = Uint32Array.of(row);
    const { labels } = intake.large
      ? subset(intake.large.rows, wanted)
      : this.#withLabels(intake, wanted);
    return labels === undefined ? "" : seriesText(decodeCanonicalLabels(labels.bytes));
  }

  #rateLimited(limits: Limits, message: string, retryAttempt: string | undefined): PushOutcome {
    const status = limits.serviceOverloadStatusCodeOnRateLimitEnabled ? 529 : 429;
    return this.#refuse("rate-limited", status, message, retryAttempt);
  }

  /** Nothing of the batch counts as stored: a 5xx, so that the sender repeats it, unless that cannot help. */
  #failed(error: unknown, retryAttempt: string | undefined): PushOutcome {
    const answer = answerFor(error);
    const status = answer.status >= 500 ? answer.status : 500;
    const message = `send data to ingesters: ${answer.message}`;
    if (error instanceof OpError && FINAL_REFUSALS.has(error.code))
      return invalid(message, answer.status);
    // An ingester that protects itself is no failure to log push by push.
    const isLimit = error instanceof OpError && error.code.startsWith("ingester-max-");
    const kind = isLimit ? "instance-limit" : "failed";
    return { ...this.#refuse(kind, status, message, retryAttempt), cause: error };
  }

  #refuse(
    kind: PushOutcomeKind,
    status: number,
    message: string,
    retryAttempt: string | undefined,
  ): PushOutcome {
    const seconds = retryAfterSeconds(retryAttempt, this.#dependencies.random);
    return { kind, status, message, retryAfterSeconds: seconds };
  }

  #tick(): void {
    this.#catchUp.tick(this.#clock.monotonicMs());
    this.#ingestionRate.tick(TICK_MS);
    const parts = Math.max(1, Math.round(this.#options.knownSeriesIdleMs / TICK_MS));
    this.#kernel.sweep(this.#ticks % parts, parts);
    this.#ticks++;
    if (this.#ticks % TICKS_PER_CLEANUP === 0) this.#cleanUp();
  }

  #cleanUp(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const tenant of this.#tenants.dropIdle(nowMs, this.#options.tenantIdleMs)) {
      this.#kernel.forgetTenant(tenant);
      this.#metrics.forgetTenant(tenant);
    }
    this.#haDedup.cleanUp(this.#tenants);
    const { retainedBufferBytesMax } = this.#options;
    if (this.#largestRequestBytes <= retainedBufferBytesMax) {
      this.#kernel.trim(retainedBufferBytesMax);
    }
    this.#largestRequestBytes = 0;
  }
}

/** Of a body that was decoded before. */
function mustDecode(answer: IntakeAnswer): IntakeRows {
  if (answer.kind === "out-of-memory") {
    throw new OpError("unavailable", "no memory left to decode the request a second time");
  }
  assert(answer.kind === "rows", "a body that was decoded once cannot be decoded again");
  return answer;
}
