/** What this process has done in the last minutes: its counters now, less earlier readings of them. */
import type { FastifyRequest } from "fastify";
import type { Registry } from "prom-client";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import type { Refusal } from "../distributor/refusals.ts";
import { answerFor } from "../http/errors.ts";
import type { Answered } from "../http/server.ts";
import type { TrafficMeter } from "../metering/traffic-meter.ts";
import { SWEEP_PERIOD_MS, tenantLabels } from "../query/tenant-labels.ts";
import type { TrafficCounts, TrafficWindow } from "../ui/views.ts";
import { RejectionLines } from "./rejection-lines.ts";
import { RejectionLog } from "./rejection-log.ts";

const READING_PERIOD_MS = 10_000;
const READINGS_MAX = 31;

/** The counts that components keep anyway. */
const METRICS = {
  samplesReceived: "cortex_distributor_received_samples_total",
  samplesStored: "cortex_ingester_ingested_samples_total",
  samplesRefusedByIngester: "cortex_ingester_ingested_samples_failures_total",
  pushesRefusedByIngester: "cortex_ingester_instance_rejected_requests_total",
  walBytes: "muninn_wal_written_bytes_total",
  walFailures: "cortex_ingester_tsdb_wal_writes_failed_total",
  bucketOperations: "thanos_objstore_bucket_operations_total",
  bucketFailures: "thanos_objstore_bucket_operation_failures_total",
} as const;

type Counts = { -readonly [Name in keyof TrafficCounts]: number };

export type RejectionMeter = Pick<TrafficMeter, "addRejection">;

interface Reading {
  readonly atMs: number;
  readonly counts: TrafficCounts;
}

export class Traffic {
  readonly rejections: RejectionLog;
  readonly #clock: Clock;
  readonly #registry: Registry;
  readonly #lines: RejectionLines;
  readonly #meter: RejectionMeter | undefined;
  readonly #answers = {
    pushes: 0,
    pushesRejected: 0,
    pushesFailed: 0,
    queries: 0,
    queriesFailed: 0,
  };
  readonly #readings: Reading[] = [];
  #timer: Timer | undefined;
  #labelSweep: Timer | undefined;

  constructor(clock: Clock, registry: Registry, logger: Logger, meter?: RejectionMeter) {
    this.#meter = meter;
    this.#clock = clock;
    this.#registry = registry;
    this.rejections = new RejectionLog(clock);
    this.#lines = new RejectionLines(clock, logger);
  }

  async start(): Promise<void> {
    const keepReading = async (): Promise<void> => {
      if (this.#readings.push(await this.#read()) > READINGS_MAX) this.#readings.shift();
    };
    await keepReading();
    this.#timer = every(this.#clock, READING_PERIOD_MS, keepReading);
    const labels = tenantLabels(this.#registry);
    this.#labelSweep = every(this.#clock, SWEEP_PERIOD_MS, () => labels.sweep());
  }

  stop(): void {
    this.#timer?.cancel();
    this.#labelSweep?.cancel();
    this.#lines.stop();
  }

  /** Sees every answer, so also the pushes that never reach the distributor. */
  count(request: FastifyRequest, { access, status }: Answered): void {
    const answers = this.#answers;
    if (access === "read") {
      answers.queries++;
      if (status >= 500) answers.queriesFailed++;
    }
    if (request.routeOptions.config.isPush !== true) return;
    answers.pushes++;
    // A partial success of OTLP has status 200.
    if (status < 300 && request.failure === undefined) return;
    const error = request.failure?.error;
    const data = error instanceof OpError ? error.data : {};
    answers.pushesRejected++;
    if (isOurFault(status, error)) answers.pushesFailed++;
    const refusals = data["refusals"] as readonly Refusal[] | undefined;
    const counted = this.rejections.add(request.tenant, refusals ?? [wholeRefusal(error)]);
    const path = request.routeOptions.url ?? "";
    const push = { status, path, caller: request.caller?.name };
    for (const { entry, samples } of counted) {
      const { tenant, reason, series, message: detail } = entry;
      this.#meter?.addRejection(tenant, reason, samples);
      this.#lines.add({ tenant, reason, pushes: 1, samples, ...push, series, detail });
    }
  }

  /** About the last `lengthMs`, or since the start if that is shorter. */
  async window(lengthMs: number): Promise<TrafficWindow> {
    const now = await this.#read();
    const from = this.#readings.findLastIndex(({ atMs }) => now.atMs - atMs >= lengthMs);
    const readings = [...this.#readings.slice(Math.max(from, 0)), now];
    const counts: Counts = { ...now.counts };
    for (const name of Object.keys(counts) as (keyof Counts)[]) {
      // Step by step, since a sum over tenants falls when one of them is closed.
      counts[name] = readings.reduce(
        (sum, reading, at) =>
          sum + Math.max(0, reading.counts[name] - (readings[at - 1] ?? reading).counts[name]),
        0,
      );
    }
    return { ...counts, lengthMs: now.atMs - (readings[0] ?? now).atMs };
  }

  async #read(): Promise<Reading> {
    const counts = { ...this.#answers } as Counts;
    for (const name of Object.keys(METRICS) as (keyof typeof METRICS)[]) {
      const metric = await this.#registry.getSingleMetric(METRICS[name])?.get();
      counts[name] = metric?.values.reduce((sum, { value }) => sum + value, 0) ?? 0;
    }
    return { atMs: this.#clock.monotonicMs(), counts };
  }
}

/** The other 4xx are about a sender's data or credential or a tenant's limits, and say nothing of this process. */
function isOurFault(status: number, error: unknown): boolean {
  const isOutOfMemory = error instanceof OpError && error.code === "memory-exhausted";
  // 499: the sender gave up waiting.
  return status >= 499 || isOutOfMemory;
}

/** Of a push whose samples were never counted. `error` is undefined if the sender hung up. */
function wholeRefusal(error: unknown): Refusal {
  const whole = { samples: 0, example: "" };
  if (error === undefined) {
    return {
      ...whole,
      id: "sender-gave-up",
      text: "the client disconnected before the response was sent",
    };
  }
  const text = answerFor(error).message;
  const code = error instanceof OpError ? error.code : "internal";
  // Only the distributor's own texts are searched: others may quote a header.
  const isOwn = code.startsWith("push-") || code === "memory-full";
  const id = isOwn ? /\(err-mimir-([a-z-]+)\)/.exec(text)?.[1] : undefined;
  return { ...whole, id: id ?? code, text };
}
