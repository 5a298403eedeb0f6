/**
 * Keeps the acknowledged pushes of HA standbys until another replica has passed their time, and stores what it has missed
 * (docs/internals/decisions/0010-ha-pairs.md). Each distributor settles its own part by asking the ingesters.
 */
import type { Clock } from "../../base/clock.ts";
import { within } from "../../base/deadline.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { type Holding, ProcessMemory } from "../../base/process-memory.ts";
import type { HaPair } from "../../kernel/host/ha-pairs.ts";
import type { Limits } from "../../model/limits.ts";
import type { HandedRows, RowKeeper } from "../../rpc/calls/kept-rows.ts";
import type { WritersSource } from "../../rpc/writers.ts";
import { sizeBytesOf, type WriteBatch } from "../../write/batch.ts";
import type { PushSize } from "../../write/pieces.ts";
import type { TenantCounts } from "../metrics.ts";
import type { DecodedPush, Intake } from "../push-result.ts";
import type { HaTracker } from "./ha-tracker.ts";
import { batchOfHanded, checkRows, detached, handedOf } from "./kept-rows.ts";
import { replicaHash } from "./row-fates.ts";

export interface StandbyPush extends Pick<DecodedPush, "tenant" | "limits" | "batch" | "budget"> {
  readonly report: { readonly counts: PushSize };
}

export interface StandbyPushesDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tracker: HaTracker;
  readonly writers: WritersSource;
  readonly memory: ProcessMemory | undefined;
  readonly countsOf: (tenant: string) => TenantCounts;
  /** Appends with the failover flag, so that ingesters leave out what they have covered. Rejects if it should be repeated. */
  readonly store: (push: StandbyPush, hash: number) => Promise<void>;
}

interface Kept {
  push: StandbyPush;
  /** Those that are not settled. */
  rows: Uint32Array;
  /** Monotonic, like `dueMs`. */
  readonly arrivedMs: number;
  dueMs: number;
  readonly holding: Holding;
}

interface Standby {
  readonly tenant: string;
  readonly pair: HaPair;
  /** In the order of arrival. */
  readonly kept: Set<Kept>;
  /** Its newest sample time. */
  reachedMs: number;
  /** The last pass over `kept`, until it has ended. Passes run one after the other. */
  pass: Promise<void> | undefined;
  takeOver: TakeOver | undefined;
}

interface TakeOver {
  readonly startedMs: number;
  /** Resolves at the end of its pass, or at the deadline. */
  readonly done: Promise<unknown>;
  isOver: boolean;
}

type Occasion = "due" | "take-over" | "stop" | "last";

/** Of the process's memory, for all standbys. */
const MEMORY_SHARE = 1 / 8;
/** The objects of a push. */
const PUSH_BYTES = 4096;
/** A push that finds no memory is refused until its samples are this old. A retry needs none once another replica has passed them. */
const REFUSAL_MS_MAX = 2 * 60_000;
/** Longer than any series stays open. */
const KEPT_MS_MAX = 20 * 60_000;
/** A push waits this long for earlier ones, which are stored as late samples after that. It also spaces long passes. */
const TAKE_OVER_MS_MAX = 2000;
/** Passing rows to another distributor gets half of this. */
const DRAIN_MS_MAX = 10_000;
const LOOKUPS_AT_ONCE = 16;
/** When at most this share of a push's rows is left, they are copied, and the rest is freed. */
const COPIED_SHARE = 1 / 8;

export class StandbyPushes {
  readonly #deps: StandbyPushesDependencies;
  readonly #memory: ProcessMemory;
  readonly #standbys = new Map<string, Standby>();
  #isStopped = false;

  constructor(deps: StandbyPushesDependencies) {
    this.#deps = deps;
    this.#memory = deps.memory ?? new ProcessMemory();
  }

  /** False: there is no room, and the sender should retry. */
  keep(intake: Intake, bodyBytes: number): boolean {
    const { tenant, limits, batch, report, budget, uncovered = [] } = intake;
    const { clock } = this.#deps;
    const latestMs = report.latestTimeMs ?? 0;
    for (const [pair, rows] of uncovered) {
      const push = { tenant, limits, batch, report: { counts: report.counts }, budget: undefined };
      const [arrivedMs, holding] = [
        clock.monotonicMs(),
        this.#memory.hold("standby-pushes", tenant),
      ];
      const kept = { push, rows, arrivedMs, dueMs: nextCheckMs(push, arrivedMs), holding };
      // A large body's rows are views of a whole kernel.
      const isCopied = budget !== undefined || rows.length <= COPIED_SHARE * batch.seriesCount;
      if (isCopied && !copyOut(kept)) return false;
      if (this.#reserve(holding, bytesOf(kept) + (isCopied ? 0 : bodyBytes))) {
        const standby = this.#standbyOf(tenant, pair);
        standby.kept.add(kept);
        standby.reachedMs = Math.max(standby.reachedMs, latestMs);
        continue;
      }
      // A retry would also hold up the rows that were stored.
      if (intake.samples === 0 && Math.abs(clock.nowMs() - latestMs) < REFUSAL_MS_MAX) return false;
      this.#giveUp(kept);
    }
    return true;
  }

  /** The replica continues series that another one wrote. Undefined if nothing of it is kept. */
  takeOver({ tenant, report }: DecodedPush, pair: HaPair): Promise<unknown> | undefined {
    const standby = this.#standbys.get(keyOf(tenant, pair));
    if (standby === undefined) return undefined;
    const { clock } = this.#deps;
    standby.reachedMs = Math.max(standby.reachedMs, report.latestTimeMs ?? 0);
    const startedMs = clock.monotonicMs();
    const last = standby.takeOver;
    if (last?.isOver === false) return last.done;
    const isRecent = last !== undefined && startedMs - last.startedMs < TAKE_OVER_MS_MAX;
    if (isRecent && standby.kept.size > LOOKUPS_AT_ONCE) return undefined;
    const pass = this.#settle(standby, "take-over").then(() => void (next.isOver = true));
    const next: TakeOver = {
      startedMs,
      done: within(clock, TAKE_OVER_MS_MAX, pass),
      isOver: false,
    };
    standby.takeOver = next;
    return next.done;
  }

  /** Once a second. */
  tick(): void {
    for (const standby of this.#standbys.values())
      if (standby.pass === undefined) void this.#settle(standby, "due");
  }

  /** Takes the rows of a distributor that stops. Returns false if there is no room. */
  adopt(tenant: string, limits: Limits, handed: HandedRows): boolean {
    if (this.#isStopped) throw new OpError("stopping", "the distributor is stopping");
    const batch = batchOfHanded(tenant, handed);
    const push = { tenant, limits, batch, report: { counts: sizeOf(batch) }, budget: undefined };
    const arrivedMs = this.#deps.clock.monotonicMs() - handed.ageMs;
    const [rows, dueMs] = [batch.tokens.map((_, row) => row), nextCheckMs(push, arrivedMs)];
    const holding = this.#memory.hold("standby-pushes", tenant);
    const kept = { push, rows, arrivedMs, dueMs, holding };
    if (!this.#reserve(holding, bytesOf(kept))) return false;
    this.#standbyOf(tenant, handed.pair).kept.add(kept);
    return true;
  }

  /** Stores what has been missed so far, passes the open rows on, and keeps nothing from now on. */
  async drain(successor: RowKeeper | undefined): Promise<void> {
    const { clock } = this.#deps;
    this.#isStopped = true;
    const untilMs = clock.monotonicMs() + DRAIN_MS_MAX / 2;
    const passes = Array.from(this.#standbys.values(), async (one) => {
      await this.#settle(one, "stop");
      if (successor !== undefined) await this.#handOver(one, successor, untilMs);
      await this.#settle(one, "last");
    });
    await within(clock, DRAIN_MS_MAX, Promise.all(passes));
  }

  async #handOver(standby: Standby, successor: RowKeeper, untilMs: number): Promise<void> {
    const { clock, logger } = this.#deps;
    const { tenant, pair } = standby;
    const pass = async (kept: Kept): Promise<boolean> => {
      try {
        const rows = handedOf(detached(kept.push.batch, kept.rows));
        const ageMs = clock.monotonicMs() - kept.arrivedMs;
        if (!(await successor.keep(tenant, { pair, ageMs, ...rows }))) return false;
      } catch (error) {
        const fields = { tenant, error: errorMessage(error) };
        logger.info(fields, "could not pass the kept samples of an HA standby on");
        return false;
      }
      this.#advance(standby, kept, new Uint32Array(0));
      return true;
    };
    const all = [...standby.kept];
    for (let at = 0; at < all.length && clock.monotonicMs() < untilMs; at += LOOKUPS_AT_ONCE) {
      const taken = await Promise.all(all.slice(at, at + LOOKUPS_AT_ONCE).map(pass));
      if (!taken.includes(true)) return;
    }
  }

  #reserve(holding: Holding, bytes: number): boolean {
    const memory = this.#memory;
    const fits = memory.bytesOf("standby-pushes") + bytes <= MEMORY_SHARE * memory.limitBytes;
    return !this.#isStopped && fits && holding.trySet(bytes);
  }

  #standbyOf(tenant: string, pair: HaPair): Standby {
    return this.#standbys.getOrInsertComputed(keyOf(tenant, pair), () => {
      const idle = { pass: undefined, takeOver: undefined };
      return { tenant, pair, kept: new Set(), reachedMs: -Infinity, ...idle };
    });
  }

  #settle(standby: Standby, occasion: Occasion): Promise<void> {
    const pass = Promise.resolve(standby.pass)
      .then(() => this.#pass(standby, occasion))
      .finally(() => {
        if (standby.pass !== pass) return;
        standby.pass = undefined;
        if (standby.kept.size === 0) this.#standbys.delete(keyOf(standby.tenant, standby.pair));
      });
    standby.pass = pass;
    return pass;
  }

  async #pass(standby: Standby, occasion: Occasion): Promise<void> {
    const { clock, tracker, writers } = this.#deps;
    const { tenant, pair } = standby;
    const isElected = tracker.electionOf(tenant, pair.cluster).replica === pair.replica;
    const nowMs = clock.monotonicMs();
    const isAll = isElected || occasion !== "due";
    const due = [...standby.kept].filter(({ dueMs }) => isAll || dueMs <= nowMs);
    const hash = replicaHash(pair.replica);
    const sorted = async ({ push, rows, arrivedMs }: Kept): ReturnType<typeof checkRows> => {
      const check = {
        hash,
        failoverTimeoutMs: push.limits.haTrackerFailoverTimeoutMs,
        ageMs: nowMs - arrivedMs,
        reachedMs: isElected ? Infinity : occasion === "due" ? -Infinity : standby.reachedMs,
        isLast: occasion === "last",
      };
      return await checkRows(push.batch, rows, check, writers);
    };
    for (let from = 0; from < due.length; from += LOOKUPS_AT_ONCE) {
      const some = due.slice(from, from + LOOKUPS_AT_ONCE);
      const found = await Promise.allSettled(some.map(sorted));
      for (const [at, kept] of some.entries()) {
        const one = found[at];
        const isDone =
          one?.status === "fulfilled" && (await this.#store(kept, one.value.missed, hash));
        this.#advance(standby, kept, isDone ? one.value.open : kept.rows);
      }
    }
  }

  /** False if it has to be repeated. */
  async #store({ push }: Kept, rows: Uint32Array, hash: number): Promise<boolean> {
    if (rows.length === 0) return true;
    try {
      const copy = copyOf(push, rows);
      await this.#deps.store(copy, hash);
      this.#deps.countsOf(push.tenant).appliedStandbySamples += copy.batch.values.length;
      return true;
    } catch (error) {
      const fields = { tenant: push.tenant, error: errorMessage(error) };
      const level = error instanceof OpError ? "debug" : "error";
      this.#deps.logger[level](fields, "could not store the kept samples of an HA standby yet");
      return false;
    }
  }

  #advance(standby: Standby, kept: Kept, open: Uint32Array): void {
    const nowMs = this.#deps.clock.monotonicMs();
    kept.rows = open;
    kept.dueMs = nextCheckMs(kept.push, nowMs);
    if (open.length === 0 || nowMs - kept.arrivedMs >= KEPT_MS_MAX) {
      standby.kept.delete(kept);
      this.#giveUp(kept);
    } else if (open.length <= COPIED_SHARE * kept.push.batch.seriesCount && copyOut(kept))
      kept.holding.set(bytesOf(kept));
  }

  #giveUp({ push: { tenant, batch }, rows, holding }: Kept): void {
    holding.set(0);
    if (rows.length > 0) this.#deps.countsOf(tenant).unkeptStandbySamples += samplesIn(batch, rows);
  }
}

function keyOf(tenant: string, { cluster, replica }: HaPair): string {
  return `${tenant}/${cluster.length}/${cluster}${replica}`;
}

function nextCheckMs({ limits }: StandbyPush, nowMs: number): number {
  return nowMs + limits.haTrackerFailoverTimeoutMs;
}

function bytesOf({ push: { batch } }: Kept): number {
  // The row numbers, and those of the pairs, take 4 bytes each.
  return PUSH_BYTES + sizeBytesOf(batch) + 8 * batch.seriesCount;
}

function samplesIn({ sampleOffsets }: WriteBatch, rows: Uint32Array): number {
  return rows.reduce(
    (sum, row) => sum + (sampleOffsets[row + 1] ?? 0) - (sampleOffsets[row] ?? 0),
    0,
  );
}

/** Throws an OpError if the labels cannot be decoded now. */
function copyOf(push: StandbyPush, rows: Uint32Array): StandbyPush {
  const batch = detached(push.batch, rows);
  return { ...push, batch, report: { counts: sizeOf(batch) } };
}

/** The batch is detached. */
function sizeOf({ seriesCount, labels, histograms }: WriteBatch): PushSize {
  const labelBytes = labels?.bytes.length ?? 0;
  const [floats, others] = histograms === undefined ? [seriesCount, 0] : [0, seriesCount];
  return { decodedBytes: 0, labelBytes, series: seriesCount, samples: floats, histograms: others };
}

/** False if that is not possible now. */
function copyOut(kept: Kept): boolean {
  try {
    kept.push = copyOf(kept.push, kept.rows);
  } catch (error) {
    if (error instanceof OpError) return false;
    throw error;
  }
  kept.rows = kept.push.batch.tokens.map((_, row) => row);
  return true;
}
