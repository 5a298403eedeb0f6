/** A server (ingester, store-gateway, querier, frontend) and two compactors that each own everything, on one bucket, and the model. */
import { deletionConfirmations } from "../../src/app/deletion-confirmations.ts";
import type { Logger } from "../../src/base/logger.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { Model, type Slot } from "./model.ts";
import { Process, type ProcessOptions } from "./process.ts";
import {
  DAY_MS,
  HOUR_MS,
  KEEP_ALL,
  type Life,
  MINUTE_MS,
  type Reader,
  type Settings,
  type Step,
  TENANT,
} from "./steps.ts";
import { Connection, Store } from "./store.ts";
import { Time } from "./time.ts";

const FIRST_DAY_MS = Date.UTC(2026, 0, 10);
/** After a push, until the ingester has uploaded and dropped it. */
const INGESTER_HOLDS_MS = 18 * HOUR_MS;

export function newTally() {
  return { steps: 0, queries: 0, refused: 0, merged: 0, must: 0, may: 0, "must not": 0 };
}

export type Tally = ReturnType<typeof newTally>;

export class World {
  readonly life: Life;
  readonly time: Time;
  readonly store: Store;
  readonly model: Model;
  readonly random: SeededRandom;
  readonly tally = newTally();
  server!: Process;
  hasHadRawRetention = false;
  /** Part of each query, so that a new one is not cached yet. */
  panel = 0;
  /** Each is started when a step needs it. */
  readonly #compactors = new Map<number, Process>();
  readonly #logger: Logger;
  readonly #oldestDayMs: number;
  #newestMs: number;
  #pushedAtMs = 0;

  constructor(life: Life, logger: Logger) {
    this.life = life;
    this.time = new Time(FIRST_DAY_MS + (life.hour ?? 12) * HOUR_MS);
    this.store = new Store(this.time);
    this.model = new Model({ ...KEEP_ALL, ...life.settings }, this.time.nowMs);
    this.random = new SeededRandom(life.seed);
    this.hasHadRawRetention = this.model.settings.raw > 0;
    this.#logger = logger;
    this.#newestMs = this.time.nowMs();
    const oldestMs = this.#newestMs - Math.max(6, ...life.steps.map(reachHours)) * HOUR_MS;
    this.#oldestDayMs = Math.floor(oldestMs / DAY_MS) * DAY_MS;
  }

  /** The start of the present hour. */
  get hourMs(): number {
    return Math.floor(this.time.nowMs() / HOUR_MS) * HOUR_MS;
  }

  get queriedRange(): { startMs: number; endMs: number } {
    const endMs = Math.min(this.hourMs, this.#newestMs + DAY_MS);
    return { startMs: this.#oldestDayMs, endMs };
  }

  get compactors(): Process[] {
    return [...this.#compactors.values()];
  }

  get processes(): Process[] {
    return [this.server, ...this.compactors];
  }

  async compactor(on = 0): Promise<Process> {
    return this.#compactors.get(on) ?? (await this.restartCompactor(on));
  }

  async restartServer(): Promise<void> {
    const old = this.server as Process | undefined;
    old?.kill();
    this.server = await this.#start("server", "server", old, this.model.settings);
  }

  setServerClock(aheadMs: number): void {
    this.server.clock.aheadMs = this.model.readerAheadMs = aheadMs;
  }

  async restartCompactor(on: number, { hasLimits = true } = {}): Promise<Process> {
    const old = this.#compactors.get(on);
    old?.kill();
    const settings = hasLimits ? this.model.settings : undefined;
    const compactor = await this.#start("compactor", `compactor-${on}`, old, settings);
    this.#compactors.set(on, compactor);
    return compactor;
  }

  async change(settings: Settings): Promise<void> {
    this.model.change(settings);
    this.hasHadRawRetention ||= settings.raw > 0;
    for (const process of this.processes) await process.load(settings);
  }

  wrote(slots: readonly Slot[], how: { isPushed?: boolean; endMs?: number }): void {
    this.model.write(slots, how);
    for (const { hourMs } of slots) this.#newestMs = Math.max(this.#newestMs, hourMs);
    if (how.isPushed) this.#pushedAtMs = this.time.nowMs();
  }

  async wait(forMs: number): Promise<void> {
    const untilMs = this.time.nowMs() + forMs;
    while (this.time.nowMs() < untilMs) {
      const leftMs = untilMs - this.time.nowMs();
      const isAwake = this.life.isAwake && this.time.nowMs() < this.#pushedAtMs + INGESTER_HOLDS_MS;
      const strideMs = isAwake ? Math.min(leftMs, 55 * MINUTE_MS) : leftMs;
      if (strideMs > 55 * MINUTE_MS) this.model.mayApplyDeletions();
      await this.time.leap(strideMs);
    }
  }

  /** As a dashboard that keeps asking: the first query after `sync_interval` only starts the refresh. */
  async sync(): Promise<void> {
    await this.time.during(this.server.parts.bucketIndexes.get(TENANT).catch(() => undefined));
    if (!this.server.options.connection.isDown) this.model.synced();
  }

  async lag(reader: Reader): Promise<void> {
    const index = this.server.indexes.get(reader);
    if (index) index.held = await this.time.during(index.getSoon(TENANT));
  }

  /** Without a reader, all do. */
  catchUp(reader?: Reader): void {
    for (const [name, index] of this.server.indexes) {
      if (name === (reader ?? name)) index.held = undefined;
    }
  }

  get isLagging(): boolean {
    return this.server.indexes.values().some(({ held }) => held !== undefined);
  }

  async #start(
    role: ProcessOptions["role"],
    name: string,
    old: Process | undefined,
    settings: Settings | undefined,
  ): Promise<Process> {
    const process = new Process({
      role,
      seed: this.random.uint32(),
      time: this.time,
      disk: old?.options.disk.copy() ?? new MemoryFileSystem(),
      connection: new Connection(this.store),
      logger: this.#logger.child({ process: name }),
      hasEnabledList: this.life.hasEnabledList ?? false,
      aheadMs: old?.clock.aheadMs ?? 0,
      mayLag: this.life.steps.some((step) => step.do === "lag"),
      awaitedIngesters: (...call) =>
        deletionConfirmations(this.server.parts, this.server.clock).awaited(...call),
    });
    await process.start(settings);
    return process;
  }
}

/** How far back the step's samples may lie. */
function reachHours(step: Step): number {
  if (step.do === "block") return step.endsHoursAgo + step.hours + 1;
  const interruption = "interruption" in step ? step.interruption : undefined;
  return interruption?.by === "pause" ? reachHours(interruption.meanwhile) : 0;
}
