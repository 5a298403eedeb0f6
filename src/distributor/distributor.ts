/** Handles a remote write push: admit, decode, deduplicate, limit, append (docs/internals/architecture.md#the-write-path). */
import { every, type Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import { EwmaRate } from "../base/ewma-rate.ts";
import { answerFor } from "../http/errors.ts";
import type { ExtraLabels } from "../kernel/host/extra-labels.ts";
import type { IntakeFormat } from "../kernel/host/intake-layout.ts";
import type { HandedRows, RowKeeper } from "../rpc/calls/kept-rows.ts";
import type { OriginJudge } from "../rpc/calls/origins.ts";
import { mayGetRoom, type RejectedSamples } from "../rpc/ingester.ts";
import { type Appender, FINAL_REFUSALS } from "../write/appender.ts";
import type { WriteBatch } from "../write/batch.ts";
import { countExemplarsAndMetadata, countIntake, countRejected } from "./accounting.ts";
import { type Admission, Inflight } from "./admission.ts";
import { type Appended, appendGroup, type GroupDependencies } from "./append-group.ts";
import { Decoder, type DecoderDependencies } from "./decoder.ts";
import { NOTHING_STORED, storeExemplarsAndMetadata } from "./exemplars-metadata/push.ts";
import type { ExemplarMetadataSink } from "./exemplars-metadata/sink.ts";
import { HaDedup } from "./ha-dedup.ts";
import { gapRows } from "./ha-tracker/gap-rows.ts";
import type { RowGroup } from "./ha-tracker/judge-rows.ts";
import { type StandbyPush, StandbyPushes } from "./ha-tracker/standby-pushes.ts";
import { type ValidTimes, validTimes } from "./intake-limits.ts";
import { decodedBytesOf } from "./large-bodies.ts";
import {
  inflightMemoryText,
  instanceLimitText,
  STANDBY_MEMORY_TEXT,
  standbyText,
  withId,
} from "./messages.ts";
import {
  type DistributorMetrics,
  type DistributorState,
  newDistributorMetrics,
} from "./metrics.ts";
import type { DistributorOptions, InstanceLimits } from "./options.ts";
import { hasRoomForGroups, PushBatcher } from "./push-batcher.ts";
import { PushMemory, type PushMemoryDependencies } from "./push-memory.ts";
import { invalid, type PushOutcome, type Refuse, STORED } from "./push-outcome.ts";
import {
  countsOf,
  type DecodedPush,
  type Intake,
  type KeptRows,
  outcomeOf,
  type Stored,
} from "./push-result.ts";
import { RateLimits, type RateLimitsDependencies } from "./rate-limits.ts";
import { retryAfterSeconds } from "./retry-after.ts";
import { oncePerPoint, startSamples } from "./start-rows.ts";
import { type TenantState, Tenants } from "./tenants.ts";

export interface DistributorDependencies
  extends DecoderDependencies,
    RateLimitsDependencies,
    PushMemoryDependencies {
  readonly registry: Parameters<typeof newDistributorMetrics>[0];
  /** Read on every push. */
  readonly instanceLimits: () => InstanceLimits;
  /** As this process has them configured. */
  readonly ingesterLimits?: () => InstanceLimits;
  readonly appender: Appender;
  /** The judge refuses series that relabelling would merge. Without one, they are stored. */
  readonly origins?: OriginJudge;
  /** Absent: exemplars and metadata are counted as discarded. */
  readonly exemplarsAndMetadata?: ExemplarMetadataSink;
}

export interface PushContext {
  /** From `admit`; without it `push` admits by itself. */
  readonly admission?: Admission | undefined;
  /** The `Retry-Attempt` header. */
  readonly retryAttempt?: string | undefined;
  /** Absent: "1.0". */
  readonly format?: IntakeFormat;
  /** What the push arrived on. Absent: it does not wait for others. */
  readonly connection?: object;
  /** What the caller has reserved. The push then rejects with AllowanceExceeded if it needs more. */
  readonly memoryBytes?: number;
  readonly extraLabels?: ExtraLabels | undefined;
  /** Only the translation of OTLP sets this, and only then may series have the hidden label `__otlp__`. */
  readonly hasOtlpParts?: boolean;
}

const MEMORY_FULL = ["instance-limit", 503] as const;
/** Its state and its metrics. */
const TENANT_BYTES = 8 * 1024;

const TICK_MS = 1_000;
/** Idle tenants and oversized buffers are looked for once a minute. */
const TICKS_PER_CLEANUP = 60;

export class Distributor {
  readonly memory: PushMemory;
  readonly #options: DistributorOptions;
  readonly #deps: DistributorDependencies;
  readonly #groupDeps: GroupDependencies;
  readonly #metrics: DistributorMetrics;
  readonly #decoder: Decoder;
  readonly #batcher: PushBatcher;
  readonly #haDedup: HaDedup;
  readonly #standbys: StandbyPushes | undefined;
  readonly #rateLimits: RateLimits;
  readonly #tenants = new Tenants((tenant) => {
    this.#decoder.kernel.forgetTenant(tenant);
    this.#metrics.forgetTenant(tenant);
  });
  readonly #inflight: Inflight;
  readonly #ingestionRate = new EwmaRate();
  #ticker: Timer | undefined;
  #ticks = 0;

  constructor(options: DistributorOptions, deps: DistributorDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#groupDeps = { ...deps, countsOf: (tenant) => this.countsOf(tenant) };
    this.memory = new PushMemory(deps, deps.clock);
    this.#inflight = new Inflight(deps.memory?.limitBytes);
    this.#decoder = new Decoder(options, deps, this.memory.quickBytesMax);
    this.#batcher = new PushBatcher(deps.clock);
    this.#standbys =
      deps.ha &&
      new StandbyPushes({
        ...deps.ha,
        clock: deps.clock,
        logger: deps.logger,
        memory: deps.memory,
        countsOf: (tenant) => this.countsOf(tenant),
        store: (push, hash) => this.#storeKept(push, hash),
      });
    this.#haDedup = new HaDedup(deps.ha, this.#decoder.kernel, deps.clock, this.#standbys);
    this.#rateLimits = new RateLimits(deps, this.#refuse, TICK_MS);
    this.#metrics = newDistributorMetrics(deps.registry, () => this.status());
    deps.memory?.watch("known-series", () => this.#decoder.kernel.memoryBytes);
    deps.memory?.watch("tenants", () => TENANT_BYTES * this.#tenants.all.size);
  }

  /** Runs before the body is read. Returns a refusal, or an admission that the caller releases after the response. */
  admit(tenant: string, sizeBytes: number, retryAttempt?: string): Admission | PushOutcome {
    const overload = this.#overload(tenant, retryAttempt) ?? this.#noRoomFor(tenant, retryAttempt);
    if (overload !== undefined) return overload;
    const limits = this.#deps.limits.forTenant(tenant);
    const refusal =
      limits.requestRate > 0
        ? this.#rateLimits.checkRequest(tenant, this.#stateOf(tenant), limits, retryAttempt)
        : undefined;
    return refusal ?? this.#inflight.enter(tenant, sizeBytes);
  }

  /** The same for a request that another distributor has admitted for its tenant. */
  admitForwarded(tenant: string, sizeBytes: number): Admission | PushOutcome {
    return this.#overload(tenant, undefined) ?? this.#inflight.enter(tenant, sizeBytes);
  }

  #noRoomFor(tenant: string, retryAttempt: string | undefined): PushOutcome | undefined {
    const { memory } = this.#deps;
    if (memory === undefined || this.#tenants.all.has(tenant)) return undefined;
    // After a restart, the ingester of this process may know it.
    if (memory.bytesOfTenant(tenant) > 0 || memory.roomToStart(tenant) >= TENANT_BYTES)
      return undefined;
    this.#metrics.instanceRejectedRequests.inc({ reason: "distributor_memory_full" });
    const { code, message } = memory.refusal(tenant, "another tenant", "add processes");
    return this.#refuse("instance-limit", 503, withId(message, code), retryAttempt);
  }

  #overload(tenant: string, retryAttempt: string | undefined): PushOutcome | undefined {
    const limits = this.#deps.instanceLimits();
    const limit = this.#inflight.exceeded(tenant, limits, this.#ingestionRate.perSecond);
    if (limit === undefined) return undefined;
    this.#metrics.instanceRejectedRequests.inc({ reason: `distributor_${limit.name}` });
    const message =
      limit.name === "memory"
        ? inflightMemoryText(limit.limit)
        : instanceLimitText(limit.name, limit.limit);
    return this.#refuse("instance-limit", 500, message, retryAttempt);
  }

  /** The valid series of an uncompressed body, after relabelling. Nothing is stored or counted. The caller has reserved the memory. */
  async rowsOf(tenant: string, body: Uint8Array, extraLabels?: ExtraLabels): Promise<WriteBatch> {
    let rows: WriteBatch | undefined;
    const request = {
      tenant,
      body,
      extraLabels,
      format: "1.0-uncompressed",
      hasOtlpParts: true,
      memoryBytes: this.memory.bytesMax,
    } as const;
    const { message } = await this.#decoder.decode(request, this.#stateOf(tenant), async (push) => {
      rows = push.batch;
      return STORED;
    });
    if (rows === undefined) throw new OpError("push-invalid", message);
    return rows;
  }

  /** `body` must not change afterwards: a slow replica may still need its labels. Never rejects for what a sender or an ingester does. */
  async push(tenant: string, body: Uint8Array, context: PushContext = {}): Promise<PushOutcome> {
    const { retryAttempt, format = "1.0", connection, extraLabels, hasOtlpParts } = context;
    const admission = context.admission ?? this.admit(tenant, body.length, retryAttempt);
    if ("status" in admission) return admission;
    const state = this.#stateOf(tenant);
    state.counts.requestsIn++;
    try {
      const { instanceLimits, ingesterLimits = instanceLimits } = this.#deps;
      const hasRoom = hasRoomForGroups(instanceLimits()) && hasRoomForGroups(ingesterLimits());
      const batched = hasRoom && connection && this.#batcher.enter(connection, body.length);
      if (batched) await batched;
      const decode = (memoryBytes: number): PushOutcome | Promise<PushOutcome> =>
        this.#decoder.decode(
          { tenant, body, format, memoryBytes, extraLabels, hasOtlpParts },
          state,
          (push) => this.#decoded(push, state, context, body.length),
        );
      if (context.memoryBytes !== undefined) return await decode(context.memoryBytes);
      const decodedBytes = decodedBytesOf(body, format);
      const isAllowed = decodedBytes <= this.#options.maxRecvMsgSizeBytes;
      if (isAllowed && decodedBytes > this.memory.bodyBytesMax) throw this.memory.tooLarge();
      const expectedBytes = this.#decoder.expectedBytes(body, format);
      return await this.memory.run(tenant, expectedBytes, async ({ bytes }) => await decode(bytes));
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      if (error.code === "push-too-large") return invalid(error.message, 413);
      if (error.code !== "memory-full") throw error;
      return this.#refuse("instance-limit", 503, error.message, retryAttempt);
    } finally {
      if (context.admission === undefined) admission.release();
    }
  }

  async #decoded(
    push: DecodedPush,
    state: TenantState,
    context: PushContext,
    bodyBytes: number,
  ): Promise<PushOutcome> {
    this.#count(push, state);
    const store = (kept: KeptRows): Promise<PushOutcome> =>
      this.#store({ ...push, ...kept }, state, context, bodyBytes);
    const kept = this.#haDedup.keptRows(state, push);
    const outcome = await ("then" in kept
      ? kept.then(store, (error: unknown) => this.#failed(error))
      : store(kept));
    const hasMetadata = (push.report.exemplarsAndMetadata?.metadata.length ?? 0) > 0;
    if (hasMetadata && outcome.status > 400) this.#decoder.kernel.resendPending(push.tenant);
    return outcome;
  }

  async #store(
    intake: Intake,
    state: TenantState,
    { retryAttempt }: PushContext,
    bodyBytes: number,
  ): Promise<PushOutcome> {
    const starts = startSamples(intake, intake.kept);
    const counted = starts === 0 ? intake : { ...intake, samples: intake.samples - starts };
    const outcome =
      (intake.ahead && this.#refuse("standby", 503, standbyText(intake.ahead), undefined)) ??
      this.#rateLimits.checkSamples(counted, state, retryAttempt) ??
      (await this.#append(counted, state));
    if (outcome.status > 400) return outcome;
    if (this.#standbys?.keep(intake, bodyBytes) === false)
      return this.#refuse("instance-limit", 503, STANDBY_MEMORY_TEXT, undefined);
    this.#haDedup.noteDelivered(intake);
    return outcome;
  }

  /** A standby's push was admitted and acknowledged before, so no rate limit applies. */
  async #storeKept(push: StandbyPush, hash: number): Promise<void> {
    const { seriesCount, values } = push.batch;
    const all = { ...push, kept: undefined, samples: values.length };
    const flagged = { replicaHashes: new Uint16Array(seriesCount).fill(hash) };
    try {
      const found = await this.#appendGroup(all, { kept: undefined, flagged });
      const rejected = await this.#fillGaps(all, found);
      if (rejected.some(mayGetRoom)) throw new OpError("unavailable", "an ingester is full");
      countRejected(this.countsOf(push.tenant), rejected);
    } catch (error) {
      if (!(error instanceof OpError && FINAL_REFUSALS.has(error.code))) throw error;
    }
  }

  /** Samples first, then exemplars and metadata. */
  async #append(intake: Intake, state: TenantState): Promise<PushOutcome> {
    state.counts.requestsReceived++;
    state.counts.samplesReceived += intake.samples;
    this.#ingestionRate.add(intake.samples);
    let stored: Stored | undefined;
    let outcome: PushOutcome;
    try {
      const rejected: RejectedSamples[] = [];
      for (const group of intake.groups) {
        if ((group.kept?.length ?? intake.batch.seriesCount) === 0) continue;
        const found = await this.#appendGroup(intake, group);
        const left = group.flagged ? await this.#fillGaps(intake, found) : found;
        for (const one of oncePerPoint(intake, left)) rejected.push(one);
      }
      stored = { rejected, exemplarsAndMetadata: NOTHING_STORED };
      countRejected(state.counts, rejected);
      if (intake.samples > rejected.reduce((sum, { count }) => sum + count, 0)) {
        this.#tenants.noteStored(intake.tenant);
      }
      if (intake.exemplarsAndMetadata !== undefined) {
        stored = {
          rejected,
          exemplarsAndMetadata: await storeExemplarsAndMetadata(
            this.#deps.exemplarsAndMetadata,
            intake,
            intake.exemplarsAndMetadata,
          ),
        };
        countExemplarsAndMetadata(state.counts, stored.exemplarsAndMetadata);
      }
      outcome = outcomeOf(intake, stored);
      // A full ingester may have room later, so the sender should retry.
      const full = rejected.find(mayGetRoom);
      if (full !== undefined) {
        const [kind, status] = full.memory ? MEMORY_FULL : (["failed", 500] as const);
        outcome = { ...outcome, ...this.#refuse(kind, status, outcome.message, undefined) };
      }
    } catch (error) {
      outcome = this.#failed(error);
    }
    if (stored === undefined || intake.format === "1.0") return outcome;
    return { ...outcome, counts: countsOf(intake, stored) };
  }

  /** Returns the rejections of a failover group that remain. */
  async #fillGaps(
    intake: Appended,
    rejected: readonly RejectedSamples[],
  ): Promise<RejectedSamples[]> {
    const { rows: kept, left } = gapRows(rejected, intake.batch);
    const late = kept.length > 0 ? await this.#appendGroup(intake, { kept }) : [];
    return [...left.map((one) => ({ ...one, isFailover: true })), ...late];
  }

  #appendGroup(intake: Appended, group: RowGroup): Promise<readonly RejectedSamples[]> {
    return appendGroup(intake, group, this.#options, this.#groupDeps);
  }

  /** Nothing counts as stored: a 5xx, so that the sender retries, unless that cannot help. */
  #failed(error: unknown): PushOutcome {
    const response = answerFor(error);
    const message = `send data to ingesters: ${response.message}`;
    const code = error instanceof OpError ? error.code : "";
    if (FINAL_REFUSALS.has(code)) return invalid(message, response.status);
    // An ingester's instance limit is not logged push by push.
    const kind =
      code.startsWith("ingester-max-") || code === "memory-full" ? "instance-limit" : "failed";
    const status = Math.max(500, response.status);
    // No backoff: samples that stay away long after the ingesters are back resolve alerts.
    return { ...this.#refuse(kind, status, message, undefined), cause: error };
  }

  readonly #refuse: Refuse = (kind, status, message, retryAttempt) => {
    const seconds = retryAfterSeconds(retryAttempt, this.#deps.random);
    return { kind, status, message, retryAfterSeconds: seconds };
  };

  #count({ tenant, report }: DecodedPush, state: TenantState): void {
    const { samples, histograms, exemplars, decodedBytes, unknownToTable } = report.counts;
    countIntake(state.counts, report);
    const { clock } = this.#deps;
    const early = report.problems.find(({ code }) => code === "too-far-in-future");
    const newestMs = report.latestTimeMs ?? (early && Number(early.timestampMs));
    if (newestMs !== undefined) {
      state.senderClock.observe(newestMs - clock.nowMs(), clock.monotonicMs());
    }
    // Nothing would remove the series of a tenant that was dropped while its push waited.
    if (this.#tenants.all.has(tenant)) {
      this.#metrics.observeRequest(tenant, samples + histograms, exemplars, decodedBytes);
    }
    if (unknownToTable > 0) this.#metrics.seriesChecked.inc(unknownToTable);
  }

  #stateOf(tenant: string): TenantState {
    return this.#tenants.touch(tenant, this.#deps.clock.monotonicMs());
  }

  validTimesOf(tenant: string): ValidTimes {
    return validTimes(this.#deps.limits.forTenant(tenant), this.#deps.clock.nowMs());
  }

  requestRateShare(tenant: string): number {
    return this.#rateLimits.requestShare(tenant, this.#deps.limits.forTenant(tenant));
  }

  /** For what is counted outside a push. */
  countsOf(tenant: string): TenantState["counts"] {
    return this.#stateOf(tenant).counts;
  }

  /** By how much each tenant's clock is ahead of ours, where its timestamps tell. */
  senderClocks(): { readonly name: string; readonly offsetMs: number }[] {
    const nowMs = this.#deps.clock.monotonicMs();
    return [...this.#tenants.all].flatMap(([name, { senderClock }]) => {
      const offsetMs = senderClock.offsetMs(nowMs);
      return offsetMs === undefined ? [] : { name, offsetMs };
    });
  }

  status(): DistributorState {
    return {
      tenants: this.#tenants.all,
      inflightRequests: this.#inflight.requests,
      inflightBytes: this.#inflight.bytes,
      ingestionRate: this.#ingestionRate.perSecond,
      instanceLimits: this.#deps.instanceLimits(),
      replicationFactor: this.#options.replicationFactor,
      knownSeries: this.#decoder.kernel.knownSeries,
      kernelMemoryBytes: this.#decoder.kernel.memoryBytes,
    };
  }

  /** Starts housekeeping. Pushes work without it. */
  start(): void {
    this.#rateLimits.tick();
    this.#ticker ??= every(this.#deps.clock, TICK_MS, () => this.#tick());
  }

  stop(): void {
    this.#ticker?.cancel();
    this.#ticker = undefined;
  }

  /** Before a shutdown, while the ingesters can still be reached. */
  async drain(successor?: RowKeeper): Promise<void> {
    await this.#standbys?.drain(successor);
  }

  /** Takes the kept rows of a distributor that stops. */
  async keep(tenant: string, handed: HandedRows): Promise<boolean> {
    return this.#standbys?.adopt(tenant, this.#deps.limits.forTenant(tenant), handed) ?? false;
  }

  #tick(): void {
    this.#standbys?.tick();
    this.#rateLimits.tick();
    this.#ingestionRate.tick(TICK_MS);
    const parts = Math.max(1, Math.round(this.#options.knownSeriesIdleMs / TICK_MS));
    this.#decoder.kernel.sweep(this.#ticks % parts, parts);
    this.#ticks++;
    if (this.#ticks % TICKS_PER_CLEANUP === 0) this.#cleanUp();
  }

  #cleanUp(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    this.#tenants.dropIdle(nowMs, this.#options.tenantIdleMs);
    this.#haDedup.cleanUp(this.#tenants);
    this.#decoder.trim();
  }
}
