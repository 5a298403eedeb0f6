/** One comparison with some peers: tenant by tenant and block range by block range, it copies what they have and this ingester lacks. */

import type { Clock } from "../../base/clock.ts";
import { CorruptionError, OpError } from "../../base/errors.ts";
import { compareText } from "../../ring/instance.ts";
import {
  type ExemplarPageRequest,
  PAGE_SERIES_MAX,
  type RepairCursor,
  type RepairPeer,
  type RepairPlan,
  type RepairTask,
} from "../../rpc/repair.ts";
import { frameSizeBytes } from "../../storage/series-set-frame.ts";
import type { ExemplarOwners } from "./exemplar-owners.ts";
import type { ExemplarStore, LocalData } from "./local-data.ts";
import type { RepairMetrics } from "./metrics.ts";
import type { MissingSamples } from "./missing-samples.ts";
import type { RepairOptions } from "./options.ts";
import { OwnSamples } from "./own-samples.ts";
import type { RepairStateFile } from "./repair-state.ts";
import type { DeletionsBefore, RepairedSampleStore, RepairedSamples } from "./repaired-samples.ts";

/** Pages are sized to about this, which is a millisecond or two of work on each side. */
const PAGE_BYTES = 64 * 1024;
const FIRST_PAGE_SERIES = 32;
/** A routine comparison leaves out samples that may still be on their way here. */
const IN_FLIGHT_MS = 60_000;

export interface RoundDependencies {
  readonly local: LocalData;
  readonly exemplars?: ExemplarStore | undefined;
  readonly exemplarOwners: ExemplarOwners;
  readonly clock: Clock;
  readonly metrics: RepairMetrics;
  readonly state: RepairStateFile;
  readonly store: RepairedSampleStore;
  readonly missing: MissingSamples;
  readonly keyRanges: (tenant: string) => readonly number[];
  readonly signal: AbortSignal;
}

export interface RoundResult {
  /** This ingester has what these peers had when the round began. */
  readonly caughtUp: readonly string[];
  /** It may lack samples of these peers, because a tenant was postponed. */
  readonly unsure: readonly string[];
  readonly failures: readonly unknown[];
}

interface Source {
  readonly id: string;
  readonly peer: RepairPeer;
  readonly sinceMs: number;
  /** What `comparedUntilMs` becomes. */
  readonly untilMs: number;
  readonly isResumed: boolean;
  readonly exemplarTenants: readonly string[];
}

/** One block range of one tenant. */
interface Step {
  readonly tenant: string;
  readonly startMs: number;
  readonly tasks: { readonly source: Source; readonly task: RepairTask }[];
}

export class RepairRound {
  readonly #options: RepairOptions;
  readonly #deps: RoundDependencies;
  readonly #isRoutine: boolean;
  readonly #sources: Source[] = [];
  readonly #failures = new Map<string, unknown>();
  /** Of the tenant of the current step. */
  #deletions: DeletionsBefore | undefined;
  /** Unlike a peer that has failed, these are still copied from. */
  readonly #unsure = new Map<string, OpError>();
  #repaired: RepairedSamples[] = [];
  #copiedBytes = 0;
  #series = { done: 0, total: 0 };
  #workingSinceMs: number;

  constructor(options: RepairOptions, deps: RoundDependencies, kind: "catch-up" | "routine") {
    this.#options = options;
    this.#deps = deps;
    this.#isRoutine = kind === "routine";
    this.#workingSinceMs = deps.clock.monotonicMs();
  }

  /** From 0 to 1. */
  get progress(): number {
    return Math.min(1, this.#series.done / Math.max(1, this.#series.total));
  }

  /** A peer that fails is left out from then on. A failure here, or the signal, rejects. */
  async run(peers: ReadonlyMap<string, RepairPeer>): Promise<RoundResult> {
    const { state, signal } = this.#deps;
    for (const step of await this.#plan(peers)) {
      const sources = step.tasks.map(({ source }) => source);
      await this.#step(step).catch((error: unknown) => this.#postponeTenant(error, sources));
    }
    for (const source of this.#sources) {
      for (const tenant of source.exemplarTenants) {
        await this.#copyExemplars(source, tenant).catch((error: unknown) =>
          this.#postponeTenant(error, [source]),
        );
      }
    }
    signal.throwIfAborted();
    const finished = this.#unfailed();
    for (const { id, untilMs } of finished) state.comparedUntilMs.set(id, untilMs);
    // Also if a tenant was postponed: those before the resume point would be skipped for as long as it waits.
    if (this.#sources.some(({ id }) => !this.#failures.has(id))) state.resume = undefined;
    await state.save();
    const caughtUp = finished.filter(({ isResumed }) => !isResumed).map(({ id }) => id);
    const failures = [...this.#failures.values(), ...this.#unsure.values()];
    return { caughtUp, unsure: [...this.#unsure.keys()], failures };
  }

  /** One tenant's corrupt object or unsettled deletion must not hold up the others. Rethrows any other error. */
  #postponeTenant(error: unknown, sources: readonly Source[]): void {
    const mustWait = error instanceof OpError && error.code === "unavailable";
    if (!mustWait && !(error instanceof CorruptionError)) throw error;
    this.#repaired = [];
    this.#copiedBytes = 0;
    for (const { id } of sources) this.#unsure.set(id, error);
  }

  async #plan(peers: ReadonlyMap<string, RepairPeer>): Promise<Step[]> {
    const { state, clock } = this.#deps;
    const { rangeMs } = this.#options;
    const { resume } = state;
    const steps = new Map<string, Step>();
    for (const [id, peer] of peers) {
      const plan = await this.#ask(id, () => this.#planOf(id, peer));
      if (plan === undefined) continue;
      const resumedMs = resume?.peers.get(id);
      // A peer whose clock is ahead may step back.
      const untilMs = resumedMs ?? Math.min(plan.nowMs, clock.nowMs());
      const { sinceMs, exemplarTenants = [] } = plan;
      const isResumed = resumedMs !== undefined;
      const source = { id, peer, sinceMs, untilMs, isResumed, exemplarTenants };
      this.#sources.push(source);
      const newestMs = this.#isRoutine ? plan.nowMs - IN_FLIGHT_MS : Infinity;
      for (const task of plan.tasks.filter(({ minTimeMs }) => minTimeMs <= newestMs)) {
        const { tenant, seriesCount } = task;
        const startMs = Math.floor(task.minTimeMs / rangeMs) * rangeMs;
        const step = steps.get(`${startMs} ${tenant}`) ?? { tenant, startMs, tasks: [] };
        this.#series.total += seriesCount;
        if (resume !== undefined && source.isResumed && compareSteps(step, resume) <= 0) {
          this.#series.done += seriesCount;
          continue;
        }
        const maxTimeMs = Math.min(task.maxTimeMs, newestMs);
        step.tasks.push({ source, task: { ...task, maxTimeMs } });
        steps.set(`${startMs} ${tenant}`, step);
      }
    }
    this.#workingSinceMs = this.#deps.clock.monotonicMs();
    return [...steps.values()].sort(compareSteps);
  }

  async #planOf(id: string, peer: RepairPeer): Promise<RepairPlan & { readonly sinceMs: number }> {
    const { state, signal } = this.#deps;
    const sinceMs = state.comparedUntilMs.get(id) ?? 0;
    const plan = await peer.plan({ sinceMs, rangeMs: this.#options.rangeMs }, signal);
    // If its clock has stepped back, what it took since looks older than the last comparison.
    const isOutdated = plan.nowMs < sinceMs && state.comparedUntilMs.delete(id);
    return isOutdated ? await this.#planOf(id, peer) : { ...plan, sinceMs };
  }

  async #step({ tenant, startMs, tasks }: Step): Promise<void> {
    const { state, signal } = this.#deps;
    this.#deletions = undefined;
    const own = new OwnSamples(this.#deps.missing.codec, () => this.#pause());
    let hasCopied = false;
    for (const { source, task } of tasks) {
      const doneAfter = this.#series.done + task.seriesCount;
      if (!this.#failures.has(source.id) && (await this.#task(source, task, own))) hasCopied = true;
      this.#series.done = doneAfter;
    }
    await this.#store(tenant);
    signal.throwIfAborted();
    if (!hasCopied || this.#isRoutine) return;
    const peers = new Map(this.#unfailed().map(({ id, untilMs }) => [id, untilMs]));
    state.resume = { tenant, startMs, peers };
    await state.save();
  }

  /** Resolves to whether anything was missing. */
  async #task(source: Source, task: RepairTask, own: OwnSamples): Promise<boolean> {
    const { id, peer, sinceMs } = source;
    const { local, missing, metrics, store, signal } = this.#deps;
    const { tenant: name, minTimeMs, maxTimeMs } = task;
    const keyRanges = this.#deps.keyRanges(name);
    if (keyRanges.length === 0) {
      // Working out the shards of thousands of tenants takes seconds.
      await this.#pause();
      return false;
    }
    let hasCopied = false;
    let seriesMax = FIRST_PAGE_SERIES;
    let cursor: RepairCursor | undefined;
    for (;;) {
      const request = { sinceMs, minTimeMs, maxTimeMs, keyRanges, seriesMax, cursor };
      const page = await this.#ask(id, () => peer.page(name, request, signal));
      if (page === undefined) break;
      const sizeBytes = frameSizeBytes(page.set);
      metrics.receivedBytes.inc(sizeBytes);
      const tenant = local.tenants.getLive(name);
      const ours = tenant === undefined ? [] : await own.of(tenant, page.set, task);
      const set = missing.of(page.set, ours, task);
      if (set !== undefined && this.#deletions === undefined) {
        // Read only now, because most steps copy nothing. The page may be older than a deletion that has just finished.
        this.#deletions = await store.readDeletions(name);
        if (this.#deletions.finishedIds.length > 0) continue;
      }
      if (set !== undefined) {
        hasCopied = true;
        this.#repaired.push({ set, createdAtMs: page.createdAtMs });
        this.#copiedBytes += frameSizeBytes(set);
      }
      this.#series.done += page.scannedSeries;
      await this.#pause(sizeBytes);
      if (this.#copiedBytes >= this.#options.blockBytes) await this.#store(name);
      const fitting = Math.ceil((seriesMax * PAGE_BYTES) / sizeBytes);
      seriesMax = Math.min(fitting, 2 * seriesMax, PAGE_SERIES_MAX);
      if (page.next === undefined) break;
      cursor = page.next;
    }
    return hasCopied;
  }

  async #copyExemplars({ id, peer, sinceMs }: Source, tenant: string): Promise<void> {
    const { exemplars, exemplarOwners, metrics, signal } = this.#deps;
    if (exemplars === undefined || this.#failures.has(id)) return;
    const keyRanges = this.#deps.keyRanges(tenant);
    if (keyRanges.length === 0) return await this.#pause();
    let next: ExemplarPageRequest | undefined = { afterMs: sinceMs - 2 * IN_FLIGHT_MS };
    while (next !== undefined) {
      const request: ExemplarPageRequest = next;
      const page = await this.#ask(id, () => peer.exemplarPage(tenant, request, signal));
      if (page === undefined) return;
      const sizeBytes = page.records.reduce((sum, { batch }) => sum + batch.length, 0);
      metrics.receivedBytes.inc(sizeBytes);
      await exemplars.restore(tenant, page, exemplarOwners.of(tenant, keyRanges));
      await this.#pause(sizeBytes);
      next = page.next;
    }
  }

  async #store(tenant: string): Promise<void> {
    const repaired = this.#repaired;
    if (repaired.length === 0 || this.#deletions === undefined) return;
    this.#repaired = [];
    this.#copiedBytes = 0;
    await this.#deps.store.store(tenant, repaired, this.#deletions, () => this.#pause());
    this.#workingSinceMs = this.#deps.clock.monotonicMs();
  }

  async #ask<Result>(id: string, call: () => Promise<Result>): Promise<Result | undefined> {
    try {
      return await call();
    } catch (error) {
      this.#deps.signal.throwIfAborted();
      this.#failures.set(id, error);
      return undefined;
    }
  }

  #unfailed(): Source[] {
    return this.#sources.filter(({ id }) => !this.#failures.has(id) && !this.#unsure.has(id));
  }

  /** Rests twice as long as the last piece of work took, so repair slows down when either machine is busy, and keeps the byte rate. */
  async #pause(receivedBytes = 0): Promise<void> {
    const { clock, signal } = this.#deps;
    const workedMs = clock.monotonicMs() - this.#workingSinceMs;
    const dueMs = (1000 * receivedBytes) / (this.#options.bytesPerSecondMax || Infinity);
    signal.throwIfAborted();
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = clock.after(Math.max(Math.min(2 * workedMs, 1000), dueMs - workedMs), resolve);
    const wake = (): void => resolve();
    signal.addEventListener("abort", wake);
    await promise;
    timer.cancel();
    signal.removeEventListener("abort", wake);
    signal.throwIfAborted();
    this.#workingSinceMs = clock.monotonicMs();
  }
}

type Place = Pick<Step, "tenant" | "startMs">;

function compareSteps(left: Place, right: Place): number {
  return compareText(left.tenant, right.tenant) || left.startMs - right.startMs;
}
