/** Takes the steps of a life, and checks the invariants after each. */
import { errorMessage } from "../../src/base/errors.ts";
import type { Logger } from "../../src/base/logger.ts";
import { SILENT } from "../testkit/loggers.ts";
import { Backups } from "./backups.ts";
import { checkQueries } from "./check.ts";
import { CHANGE_DELAY_MS, SKEW_MS } from "./model.ts";
import { oneThread } from "./one-thread.ts";
import { Operator } from "./operator.ts";
import type { Process } from "./process.ts";
import {
  DAY_MS,
  HOUR_MS,
  type Interruption,
  type Life,
  MINUTE_MS,
  type RunStep,
  type Settings,
  type Step,
  TENANT,
  Violation,
} from "./steps.ts";
import { TENANT_MARK, ulidIn } from "./store.ts";
import { type Tally, World } from "./world.ts";
import { Writers } from "./writers.ts";

/** Longer than it takes every process to learn of a deletion. */
const TICK_MS = 20_000;
const ROUNDS_MAX = 8;

export interface Report {
  readonly tally: Tally;
  /** `step` counts from 0. The number of steps stands for the end of the life. */
  readonly failure?: { readonly kind: string; readonly message: string; readonly step: number };
}

/** `logger` also gets each step and each write to the bucket. */
export async function runLife(life: Life, logger: Logger = SILENT): Promise<Report> {
  using _ = oneThread();
  const world = new World(life, logger);
  if (logger !== SILENT) world.store.trace = (line) => logger.info({}, line);
  const run = new Run(world, logger);
  const { tally } = world;
  try {
    await world.restartServer();
    for (const step of life.steps) {
      await run.take(step);
      tally.steps++;
    }
    await run.end();
    const metas = [...world.store.backup].filter(([key]) => key.endsWith("/meta.json"));
    tally.merged = metas.filter(([, json]) => Buffer.from(json).includes('"members"')).length;
    return { tally };
  } catch (thrown) {
    const error = world.store.violation ?? thrown;
    const isViolation = error instanceof Violation;
    const kind = isViolation ? error.kind : "error";
    const message = isViolation ? error.message : ((error as Error).stack ?? errorMessage(error));
    return { tally, failure: { kind, message, step: tally.steps } };
  }
}

class Run {
  readonly #world: World;
  readonly #logger: Logger;
  readonly #writers: Writers;
  readonly #operator: Operator;
  readonly #backups: Backups;
  readonly #earlierSettings: Settings[] = [];
  #paused: { readonly on: number; readonly cleans: boolean } | undefined;

  constructor(world: World, logger: Logger) {
    this.#world = world;
    this.#logger = logger;
    this.#writers = new Writers(world);
    this.#operator = new Operator(world, this.#writers);
    this.#backups = new Backups(world);
  }

  async take(step: Step): Promise<void> {
    const world = this.#world;
    this.#note(JSON.stringify(step));
    for (const { options } of world.processes) options.connection.callCount = 0;
    await this.#perform(step);
    // These hold at once.
    if (step.do !== "delete series" && step.do !== "push") await world.wait(TICK_MS);
    await this.#check(step.do === "rest");
  }

  /** After the longest delays, all that was to be deleted is gone, and all else is still there. */
  async end(): Promise<void> {
    const { store, model, time } = this.#world;
    await this.take({ do: "rest" });
    for (const forMs of [CHANGE_DELAY_MS + DAY_MS, CHANGE_DELAY_MS + DAY_MS, DAY_MS]) {
      this.#note(`${forMs / DAY_MS} days later`);
      await this.#world.wait(forMs);
      await this.#settle();
    }
    await this.#checkNoJobs();
    await this.#check(false);
    const keys = await store.keys();
    const isOverdue = (key: string): boolean =>
      (store.marked.get(ulidIn(key) ?? "") ?? Infinity) < time.nowMs() - CHANGE_DELAY_MS - HOUR_MS;
    const left = [
      ...keys.filter((key) => key === TENANT_MARK || isOverdue(key)),
      ...(await store.partialFiles()),
      ...model.pendingDeletions.map(({ selector }) => `the request to delete ${selector}`),
    ];
    if (left.length > 0) throw new Violation("a deletion never ends", left.join(", "));
  }

  #note(text: string): void {
    this.#logger.info({}, `== ${new Date(this.#world.time.nowMs()).toISOString()} ${text}`);
  }

  async #check(isAtRest: boolean): Promise<void> {
    const world = this.#world;
    if (world.store.violation) throw world.store.violation;
    await this.#operator.noteDoubtfulFolders();
    await world.sync();
    await checkQueries(world, { isAtRest });
  }

  async #perform(step: Step): Promise<void> {
    const world = this.#world;
    switch (step.do) {
      case "push":
        return await this.#writers.push(step.keys, step.hoursAgo);
      case "block":
        // An upload ends with a cleanup, which would wait for the paused one.
        if (step.via === "upload" && this.#paused?.on === 0) return;
        await this.#writers.addBlock(step);
        return await this.#operator.noteFinishedDeletions();
      case "finish copy":
        return await this.#writers.finishCopy();
      case "copy again":
        return this.#operator.hasDamage ? undefined : await this.#writers.copyAgain(step.pick);
      case "plant":
        return await this.#writers.plant(step.what);
      case "flush":
        return await this.#flush(step.interruption);
      case "compact":
      case "clean":
      case "round":
        return await this.#runCompactor(step);
      case "wait":
        return await world.wait(step.minutes * MINUTE_MS);
      case "settings":
        this.#earlierSettings.push(world.model.settings);
        return await world.change({ ...world.model.settings, ...step.change });
      case "undo settings":
        return await world.change(this.#earlierSettings.pop() ?? world.model.settings);
      case "delete series":
        return await this.#operator.deleteSeries(step.selector, step.hoursAgo ?? [9999, 0]);
      case "abandon deletions":
        return await this.#operator.abandonDeletions();
      case "delete tenant": {
        await this.#deleteTenant(step.on);
        return;
      }
      case "delete and restore tenant":
        return await this.#deleteAndRestoreTenant(step.meanwhile);
      case "unmark":
        return await this.#operator.unmark();
      case "damage":
        return await this.#operator.damage(step.what, step.pick);
      case "damage deletions":
        return await this.#operator.damageDeletions();
      case "damage bucket index":
        return await this.#operator.damageIndex();
      case "lose successor":
        return await this.#operator.loseSuccessor(step.pick);
      case "restore sources":
        return await this.#operator.restoreSources(step.pick);
      case "back up":
        if (step.afterRest) await this.take({ do: "rest" });
        return this.#operator.hasDamage ? undefined : await this.#backups.take(step.afterRest);
      case "restore backup":
        if (this.#operator.hasDamage) return;
        return await this.#backups.restore(step.pick, step.resolutions);
      case "tombstones":
        await this.take({ do: "rest" });
        await this.#operator.putTombstones();
        return await this.#rest();
      case "repair":
        return await this.#operator.repair();
      case "meddle":
        await this.#operator.meddle(step.how, step.pick);
        return await this.#publish();
      case "put back":
        await this.#operator.putBack();
        return await this.#publish();
      case "lag":
        return await world.lag(step.reader);
      case "catch up":
        return world.catchUp(step.reader);
      case "new panel":
        world.panel++;
        return;
      case "outage":
        return await this.#outage(step.minutes);
      case "restart server":
        return await world.restartServer();
      case "restart compactor":
        await world.restartCompactor(step.on ?? 0, { hasLimits: !step.emptyRuntimeFile });
        return;
      case "clock":
        (await world.compactor(step.on)).clock.aheadMs = step.aheadMinutes * MINUTE_MS;
        return;
      case "server clock":
        return world.setServerClock(step.aheadMinutes * MINUTE_MS);
      case "rest":
        return await this.#rest();
    }
  }

  async #deleteTenant(on = 0): Promise<() => Promise<void>> {
    this.#writers.forgetBlocks();
    this.#backups.forget();
    return await this.#operator.deleteTenant(on);
  }

  async #deleteAndRestoreTenant(meanwhile: readonly Step[]): Promise<void> {
    if (await this.#world.store.has(TENANT_MARK)) return;
    await this.take({ do: "repair" });
    await this.take({ do: "flush" });
    const restore = await this.#deleteTenant();
    await this.#world.wait(TICK_MS);
    for (const step of meanwhile) await this.take(step);
    await restore();
  }

  async #publish(): Promise<void> {
    const { server, time } = this.#world;
    await this.#runCompactor({ do: "clean" });
    await time.during(server.parts.bucketIndexes.reload(TENANT));
  }

  async #flush(interruption?: Interruption): Promise<void> {
    const { server } = this.#world;
    const flush = async (): Promise<void> => {
      const flushed = server.parts.ingester.ingester.flush();
      await (interruption ? flushed.catch(() => undefined) : flushed);
    };
    if (await this.#interrupted(server, interruption, flush)) await this.#world.restartServer();
  }

  async #outage(minutes: number): Promise<void> {
    const { model, server } = this.#world;
    model.beginFault();
    server.options.connection.isDown = true;
    await this.#world.wait(minutes * MINUTE_MS);
    await this.#check(false);
    server.options.connection.isDown = false;
    if (!this.#operator.hasDamage) model.endFaults();
    // A failed load of the index is retried after a minute.
    await this.#world.wait(MINUTE_MS);
  }

  async #runCompactor({ on = 0, afterHours = 0, interruption, ...step }: RunStep): Promise<void> {
    const world = this.#world;
    const { model, time } = world;
    await world.wait(afterHours * HOUR_MS);
    await this.#operator.noteDoubtfulFolders();
    const process = await world.compactor(on);
    const { compactor } = process.parts.compactor;
    // A process runs one compaction and one cleanup at a time.
    const other = this.#paused?.on === on ? this.#paused : undefined;
    const cleans = other ? !other.cleans : step.do !== "compact";
    const compacts = other ? other.cleans : step.do !== "clean";
    const isSkewed = Math.abs(process.clock.aheadMs) > SKEW_MS;
    const isPaused = isSkewed || !process.hasLimits;
    const isUndisturbed = !interruption && !this.#paused && !this.#operator.hasDamage;
    process.options.connection.plannedAtMs = time.nowMs();
    model.compactorRuns({ cleans, isPaused });
    if (cleans && isSkewed) model.misdated();
    const work = async (): Promise<void> => {
      if (compacts) await compactor.compact();
      if (cleans) await compactor.clean();
    };
    let pausedAtMs: number | undefined;
    const hasCrashed = await this.#interrupted(process, interruption, work, async (meanwhile) => {
      pausedAtMs = time.nowMs();
      const { plannedAtMs } = process.options.connection;
      this.#paused = { on, cleans: step.do === "clean" };
      await this.take(meanwhile);
      this.#paused = undefined;
      this.#note("the paused compactor goes on");
      process.options.connection.plannedAtMs = plannedAtMs;
      model.compactorRuns({ cleans, isPaused: isSkewed || !process.hasLimits });
    });
    if (hasCrashed) await world.restartCompactor(on, { hasLimits: process.hasLimits });
    if (cleans && isUndisturbed && !isPaused) model.indexed();
    await this.#operator.noteFinishedDeletions(pausedAtMs);
  }

  /** True: the process has crashed. */
  async #interrupted(
    { options: { connection } }: Process,
    interruption: Interruption | undefined,
    work: () => Promise<void>,
    whilePaused = (step: Step) => this.take(step),
  ): Promise<boolean> {
    const { time } = this.#world;
    const armed = interruption && connection.arm(interruption);
    const done = work();
    const struck = armed ? [armed.struck.then(() => true)] : [];
    const isStruck = await time.during(Promise.race([done.then(() => false), ...struck]));
    armed?.disarm();
    if (!isStruck || interruption?.by !== "pause") return isStruck;
    await whilePaused(interruption.meanwhile);
    armed?.resume();
    await time.during(done);
    return false;
  }

  async #rest(): Promise<void> {
    const world = this.#world;
    world.catchUp();
    world.setServerClock(0);
    await this.#operator.repair();
    for (const compactor of world.compactors) {
      compactor.clock.aheadMs = 0;
      if (!compactor.hasLimits) await compactor.load(world.model.settings);
    }
    await this.#flush();
    await world.wait(TICK_MS);
    await this.#settle();
    // New blocks become old enough to be merged, failed jobs are due again, and the ingester drops what it has uploaded.
    await world.wait(2 * HOUR_MS + 10 * MINUTE_MS);
    const beganAtMs = world.time.nowMs();
    await this.#settle();
    await this.#checkNoJobs();
    // Marks take effect, and readers load the index.
    await world.wait(HOUR_MS + 25 * MINUTE_MS);
    world.model.rested(beganAtMs);
  }

  /** Rounds until one changes nothing. */
  async #settle(): Promise<void> {
    const { store } = this.#world;
    for (let round = 0, before = -1; before !== store.changeCount; round++) {
      if (round === ROUNDS_MAX) throw new Violation("no rest", `${round} rounds changed blocks`);
      before = store.changeCount;
      await this.#runCompactor({ do: "round" });
    }
  }

  async #checkNoJobs(): Promise<void> {
    const { store, time } = this.#world;
    if (await store.has(TENANT_MARK)) return;
    const { compactor } = (await this.#world.compactor()).parts.compactor;
    const { jobs } = await time.during(compactor.plannedJobs(TENANT));
    if (jobs.length > 0) throw new Violation("no rest", JSON.stringify(jobs));
  }
}
