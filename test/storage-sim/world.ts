/** An installation, the samples that it has acknowledged, and the deadlines of its ordinary operations. */
import { OpError } from "../../src/base/errors.ts";
import type { Logger } from "../../src/base/logger.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { Process } from "./process.ts";
import { bodyOf, newSample, type Sample } from "./samples.ts";
import {
  DAY_MS,
  type FaultKind,
  type History,
  MINUTE_MS,
  type Tenant,
  Violation,
} from "./steps.ts";
import { Store } from "./store.ts";
import { Time } from "./time.ts";

const START_MS_MAX = 11_000;
const PUSH_MS_MAX = 1_000;
/** Then a service manager kills the process, and an operator gives up on a flush. */
const PATIENCE_MS = 30_000;
/** Below the hour after which a process takes itself to have been away. */
const LEAP_MS = 50 * MINUTE_MS;
/** Each leap costs a round of the compactor. To the process, this one is a long pause. */
const LONG_LEAP_MS = 150 * MINUTE_MS;

export class World {
  readonly time: Time;
  readonly startMs: number;
  /** 0: unlimited. */
  readonly retentionMs: number;
  readonly logger: Logger;
  /** The bucket in use. */
  store: Store;
  disk = new MemoryFileSystem();
  process!: Process;
  /** Acknowledged, and not given up by the operator. */
  samples: Sample[] = [];
  /** The samples that the fault has left neither on the disk nor in the bucket in use. */
  unreachable: ReadonlySet<Sample> = new Set();
  fault: FaultKind | undefined;
  recoveredAtMs = 0;
  /** On the monotonic clock: when the process must have noticed that its bucket changed under it. */
  noticesAtMs = 0;
  readonly tally = { starts: 0, pushes: 0, queries: 0, refusedQueries: 0, faults: 0, commands: 0 };
  readonly #random: SeededRandom;
  readonly #downsamples: boolean;

  constructor({ seed, retentionDays = 0, downsamples = false }: History, logger: Logger) {
    this.#random = new SeededRandom(seed);
    this.startMs = Date.UTC(2026, 0, 10) + (seed % 97) * 15 * MINUTE_MS;
    this.time = new Time(this.startMs);
    this.store = new Store(this.time);
    this.retentionMs = retentionDays * DAY_MS;
    this.logger = logger;
    this.#downsamples = downsamples;
  }

  get isBucketUnavailable(): boolean {
    return this.fault === "errors" || this.fault === "silence" || this.fault === "foreign";
  }

  /** The samples that retention keeps. */
  get retained(): Sample[] {
    const sinceMs = this.retentionMs > 0 ? this.time.nowMs() - this.retentionMs : 0;
    return this.samples.filter(({ timeMs }) => timeMs > sinceMs);
  }

  /** Ready, or it throws. */
  async newProcess(disk: MemoryFileSystem, store: Store, logger: Logger): Promise<Process> {
    const { time, retentionMs } = this;
    const seed = this.#random.uint32();
    const process = new Process({
      seed,
      time,
      disk,
      store,
      logger,
      retentionMs,
      downsamples: this.#downsamples,
    });
    await time.within(START_MS_MAX, process.app.start());
    const { isReady, reasons } = process.app.readiness();
    if (!isReady) throw new Violation("a start is late", reasons[0] ?? "");
    this.tally.starts++;
    return process;
  }

  async start(): Promise<void> {
    this.process = await this.newProcess(this.disk, this.store, this.logger);
    this.noticesAtMs = 0;
  }

  async stop(): Promise<void> {
    const hasStopped = await this.time.within(PATIENCE_MS, this.process.app.stop());
    const stopping = this.process.app.services().find(({ state }) => state === "stopping");
    if (!hasStopped && this.fault !== "silence")
      throw new Violation("a stop hangs", stopping?.name ?? "");
    this.kill();
  }

  kill(): void {
    this.process.kill();
    this.disk = this.disk.copy();
  }

  async push(tenant: Tenant): Promise<void> {
    this.samples.push(await this.pushTo(this.process, tenant));
  }

  async pushTo({ parts }: Process, tenant: Tenant): Promise<Sample> {
    // No two samples have the same time.
    await this.time.leap(1);
    const sample = newSample(this.tally.pushes++, tenant, this.time.nowMs());
    const pushed = parts.distributor.push(tenant, bodyOf(sample));
    if (!(await this.time.within(PUSH_MS_MAX, pushed))) throw new Violation("a push is late", "");
    const outcome = await pushed;
    if (outcome.status !== 200) throw new Violation("a push is refused", JSON.stringify(outcome));
    return sample;
  }

  /** It may fail only while the bucket is unavailable. */
  async flush({ parts }: Process = this.process): Promise<void> {
    try {
      const isDone = await this.time.within(PATIENCE_MS, parts.ingester.lifecycler.flush());
      if (!isDone && this.fault !== "silence") throw new Violation("a flush hangs", "");
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      if (!this.isBucketUnavailable) throw new Violation("a flush fails", error.message);
    }
  }

  async run(forMs: number, { isIdle = false } = {}): Promise<void> {
    for (let leftMs = forMs; leftMs > 0;) {
      if (!isIdle) await this.push("busy");
      const leapMs = leftMs > 2 * LONG_LEAP_MS ? LONG_LEAP_MS : LEAP_MS;
      await this.time.leap(leapMs);
      leftMs -= leapMs;
    }
  }
}
