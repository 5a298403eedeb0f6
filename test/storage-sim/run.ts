/** Runs a history, and checks what must hold after it. */
import { setImmediate } from "node:timers/promises";
import type { Logger } from "../../src/base/logger.ts";
import { oneThread } from "../lifecycle/one-thread.ts";
import { SILENT } from "../testkit/loggers.ts";
import { Faults } from "./faults.ts";
import { LOCAL_RETENTION_MS } from "./process.ts";
import { checkQueries } from "./queries.ts";
import { describe } from "./samples.ts";
import { DAY_MS, type History, HOUR_MS, MINUTE_MS, type Step, Violation } from "./steps.ts";
import { watchThreadPool } from "./thread-pool.ts";
import { World } from "./world.ts";

const IDLE_MINUTES = 10;
/** Finds a loop that a fault has left running. */
const IDLE_REQUESTS_PER_MINUTE_MAX = 40;

export interface Report {
  /** `step`: its index, or the number of steps for the final checks. */
  readonly failure?: { readonly kind: string; readonly message: string; readonly step: number };
  readonly tally: World["tally"];
  readonly days: number;
}

export async function runHistory(history: History, logger: Logger = SILENT): Promise<Report> {
  // A run must always start in the same phase of the event loop.
  await setImmediate();
  using _thread = oneThread();
  using _pool = watchThreadPool();
  const world = new World(history, logger);
  const faults = new Faults(world);
  const summary = () => ({
    tally: world.tally,
    days: (world.time.nowMs() - world.startMs) / DAY_MS,
  });
  let step = 0;
  try {
    await world.start();
    for (const one of history.steps) {
      logger.info({ at: new Date(world.time.nowMs()) }, `STEP ${JSON.stringify(one)}`);
      await perform(world, faults, one);
      step++;
    }
    logger.info({ at: new Date(world.time.nowMs()) }, "END");
    await faults.recover(undefined);
    await checkEnd(world);
    return summary();
  } catch (error) {
    const { kind, message } =
      error instanceof Violation ? error : new Violation("a bug", String((error as Error).stack));
    return { ...summary(), failure: { kind, message, step } };
  }
}

async function perform(world: World, faults: Faults, step: Step): Promise<void> {
  switch (step.do) {
    case "push":
      return await world.push(step.tenant);
    case "run":
      await world.run(step.hours * HOUR_MS, step);
      return await checkLocalBlocks(world);
    case "flush":
      return await world.flush();
    case "restart":
    case "kill":
      if (step.do === "kill") world.kill();
      else await world.stop();
      world.time.sleep((step.downHours ?? 0) * HOUR_MS);
      return await world.start();
    case "sleep":
      return world.time.sleep(step.hours * HOUR_MS);
    case "empty-disk":
      return await faults.emptyDisk();
    case "copy-bucket":
      return await faults.copyBucket();
    case "snapshot-disk":
      return faults.snapshotDisk();
    case "query": {
      await checkQueries(world, step);
      return;
    }
    case "recover":
      return await faults.recover(step.by);
    default:
      return await faults.begin(step);
  }
}

/** A local block goes once it has been in the bucket for the local retention, by the wall clock. */
async function checkLocalBlocks(world: World): Promise<void> {
  if (world.fault !== undefined) return;
  for (const ulid of await world.process.localBlocks()) {
    const uploadedAtMs = world.store.uploadedAtMs.get(ulid) ?? Infinity;
    const ageMs = world.time.nowMs() - Math.max(uploadedAtMs, world.recoveredAtMs);
    if (ageMs <= LOCAL_RETENTION_MS + 3 * HOUR_MS) continue;
    throw new Violation("a local block stays", `${ulid}, for ${Math.round(ageMs / HOUR_MS)} h`);
  }
}

/** Without a flush, everything reaches the bucket and leaves the disk, and nothing is paused. */
async function checkEnd(world: World): Promise<void> {
  const { time, store, process } = world;
  await checkQueries(world);
  for (const forMs of [4 * HOUR_MS, LOCAL_RETENTION_MS]) {
    await time.leap(forMs);
    await time.pass(HOUR_MS, 30 * MINUTE_MS);
  }
  const stored = await store.sampleIds();
  const lost = world.retained.filter(({ id }) => !stored.has(id));
  if (lost.length > 0) throw new Violation("a sample does not reach the bucket", describe(lost));
  const [local] = await process.localBlocks();
  if (local !== undefined) throw new Violation("a local block stays", local);
  // A block spans up to a day.
  const expiredMs = world.retentionMs > 0 ? time.nowMs() - world.retentionMs - 2 * DAY_MS : 0;
  const kept = world.samples.filter(({ id, timeMs }) => timeMs < expiredMs && stored.has(id));
  if (kept.length > 0) throw new Violation("retention is paused", describe(kept));
  await checkQueries(world);
  const notices = process.app.notices();
  if (notices.length > 0) throw new Violation("a notice stays", notices.join("; "));
  const before = store.requests;
  await time.pass(IDLE_MINUTES * MINUTE_MS, 30_000);
  const perMinute = (store.requests - before) / IDLE_MINUTES;
  if (perMinute > IDLE_REQUESTS_PER_MINUTE_MAX) {
    throw new Violation("an idle process makes too many requests", `${perMinute} a minute`);
  }
}
