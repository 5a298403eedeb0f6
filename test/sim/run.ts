/** One run: a cluster comes up, suffers what its plan says under load, is left in peace, and is then held to its promises. */

import { setImmediate } from "node:timers/promises";
import { OpError } from "../../src/base/errors.ts";
import type { Logger } from "../../src/base/logger.ts";
import { restartSafety } from "../../src/replication/restart-safety.ts";
import { stateOf } from "../../src/replication/state.ts";
import { readTokenFile, writeTokenFile } from "../../src/replication/token-file.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { BucketWatch } from "./bucket-watch.ts";
import { convergenceFaults, isConverged } from "./convergence.ts";
import { planDeletionRun, runDeletion } from "./deletion-run.ts";
import type { Operation, SingleStart } from "./operation-plan.ts";
import { Operator } from "./operations.ts";
import { losesDisk, mayLoseAllCopies, planRun, type RunPlan } from "./plan.ts";
import { Acknowledged, MISSING, type Missing } from "./record.ts";
import { RuleLoad } from "./rule-load.ts";
import { HEARTBEAT_TIMEOUT_MS, SimCluster, type SimNode, TOKENS_FILE } from "./sim-cluster.ts";
import { strike } from "./strike.ts";
import { haPushOf, type Push, pushOf, TENANT } from "./workload.ts";

export interface RunReport {
  readonly plan: RunPlan;
  readonly faults: readonly string[];
  readonly acknowledged: number;
  readonly failedPushes: number;
  readonly reads: number;
  readonly failedReads: number;
  /** Of `reads`: answered with a warning, and so not held against the record. */
  readonly warnedReads: number;
  readonly virtualMs: number;
}

const PUSH_EVERY_MS = 200;
const READ_EVERY_MS = 1_500;
/** Attempts of a push, as a sender's queue would make them. */
const ATTEMPTS_MAX = 8;
const HA_EVERY_MS = 1_000;
/** An operator forgets a machine that is gone if the ring has not done so by then. */
const FORGET_AFTER_MS = 30_000;
const OPERATE_MS_MAX = 600_000;
const SETTLE_MS_MAX = 120_000;

/** One seed in so many also has a run with a series deletion. It shares no factor with the number of hazards. */
const DELETION_EVERY = 3;

export async function run(seed: number, logger: Logger): Promise<RunReport> {
  const report = await runPlan(planRun(seed), logger);
  if (seed % DELETION_EVERY !== 0) return report;
  const plan = planDeletionRun(seed);
  const faults = (await runDeletion(plan, logger)).map(
    (one) => `deletion (${plan.hazard}): ${one}`,
  );
  return { ...report, faults: [...report.faults, ...faults] };
}

export async function runPlan(plan: RunPlan, logger: Logger): Promise<RunReport> {
  // Virtual time advances by turns of the event loop, so a run must always start in the same phase of it.
  await setImmediate();
  return await new Simulation(plan, logger).run();
}

class Simulation {
  readonly #plan: RunPlan;
  readonly #cluster: SimCluster;
  readonly #bucketWatch: BucketWatch;
  readonly #logger: Logger;
  readonly #acknowledged = new Acknowledged();
  readonly #faults: string[] = [];
  readonly #failedPushes = { count: 0 };
  readonly #pending = new Set<Promise<void>>();
  #reads = 0;
  #failedReads = 0;
  #warnedReads = 0;
  #round = 0;
  #isOver = false;
  /** Faults that still run their course. */
  #striking = 0;
  /** What results without a warning lacked. At the end it shows whether any disk has it. */
  readonly #misses: { readonly who: string; readonly missing: readonly Missing[] }[] = [];
  /** By replica of the HA pair: its newest sample that may have been stored. */
  readonly #haNewestMs = new Map<string, number>();

  constructor(plan: RunPlan, logger: Logger) {
    this.#plan = plan;
    this.#logger = logger;
    this.#cluster = new SimCluster(plan, logger);
    this.#bucketWatch = new BucketWatch(this.#cluster);
  }

  async run(): Promise<RunReport> {
    const { clock, nodes } = this.#cluster;
    const { single, operations = [] } = this.#plan;
    if (single !== undefined) await clock.during(this.#runAlone(single));
    else if (this.#plan.isAged === true) await clock.during(this.#cluster.age());
    await clock.during(Promise.all(nodes.map((node) => this.#cluster.start(node))));
    const rules = this.#plan.rulers === true ? new RuleLoad(this.#cluster) : undefined;
    if (rules !== undefined) {
      this.#faults.push(...(await clock.during(rules.begin())));
      this.#background(rules.feed());
    }
    for (const fault of this.#plan.faults) {
      clock.after(fault.atMs, () => {
        this.#striking++;
        this.#log(`fault ${JSON.stringify(fault)}`);
        this.#background(strike(this.#cluster, fault).finally(() => this.#striking--));
      });
    }
    this.#everyMs(PUSH_EVERY_MS, () => this.#background(this.#push()));
    this.#everyMs(READ_EVERY_MS, () => this.#background(this.#read()));
    const { haFailoverAtMs } = this.#plan;
    if (haFailoverAtMs !== undefined) {
      this.#background(this.#pushAsReplica("a", "b", clock.monotonicMs() + haFailoverAtMs));
      clock.after(1_300, () => this.#background(this.#pushAsReplica("b", "a", Infinity)));
    }
    let isOperating = true;
    this.#background(this.#operate(operations).finally(() => (isOperating = false)));
    await clock.advance(this.#plan.chaosMs);
    while (isOperating && clock.monotonicMs() < OPERATE_MS_MAX) await clock.advance(1_000);
    if (isOperating) this.#faults.push("the planned changes did not come to an end");
    await this.#settle();
    this.#isOver = true;
    await clock.advance(5_000);
    // A probe that a fault has delayed may raise one more suspicion, which its victim refutes.
    if (!isConverged(this.#cluster)) await this.#settle();
    if (rules !== undefined) this.#faults.push(...(await clock.during(rules.faults())));
    await this.#checkEnd();
    this.#faults.push(...this.#cluster.lateStarts, ...this.#bucketWatch.faults);
    return {
      plan: this.#plan,
      faults: this.#faults,
      acknowledged: this.#acknowledged.count,
      failedPushes: this.#failedPushes.count,
      reads: this.#reads,
      failedReads: this.#failedReads,
      warnedReads: this.#warnedReads,
      virtualMs: clock.monotonicMs(),
    };
  }

  #background(work: Promise<void>): void {
    const done = work.catch((error: unknown) => {
      this.#faults.push(`BUG: ${error instanceof Error ? error.stack : String(error)}`);
    });
    this.#pending.add(done);
    void done.finally(() => this.#pending.delete(done));
  }

  #everyMs(periodMs: number, work: () => void): void {
    this.#cluster.clock.after(periodMs, () => {
      if (this.#isOver) return;
      work();
      this.#everyMs(periodMs, work);
    });
  }

  #log(text: string): void {
    this.#logger.info({ atMs: Math.round(this.#cluster.clock.monotonicMs()) }, text);
  }

  // ---------------------------------------------------------------------------------- planned changes

  async #runAlone({ isFlushed, isOldRelease, joinsLast }: SingleStart): Promise<void> {
    const cluster = this.#cluster;
    const node = cluster.node(0);
    await cluster.start(node, true);
    for (let round = 0; round < 8; round++) {
      await this.#push();
      if (isFlushed && round === 4) await node.process?.ingester?.flush();
      await cluster.sleep(PUSH_EVERY_MS);
    }
    await cluster.stop(node);
    const kept = await readTokenFile(node.disk, TOKENS_FILE);
    if (isOldRelease && kept !== undefined) {
      await writeTokenFile(node.disk, TOKENS_FILE, { ...kept, quorums: undefined });
    }
    if (!joinsLast) return;
    await Promise.all(cluster.nodes.slice(1).map((other) => cluster.start(other)));
    await this.#read();
  }

  async #operate(operations: readonly Operation[]): Promise<void> {
    const cluster = this.#cluster;
    const operator = new Operator(cluster);
    const querier = cluster.nodes.find(({ role }) => role === "querier") as SimNode;
    for (const operation of operations) {
      await cluster.sleep(operation.pauseMs);
      this.#log(`operation ${JSON.stringify(operation)}`);
      const work = operator.perform(operation);
      if (operation.cutsQuerier === true) {
        const others = cluster.live.filter((node) => node !== querier).map(({ host }) => host);
        cluster.network.partition([querier.host], others);
        // Shorter than the heartbeat timeout, after which the querier knows that it is cut off.
        await Promise.race([work, cluster.sleep(HEARTBEAT_TIMEOUT_MS - 2_500)]);
        await cluster.sleep(1_000);
        cluster.network.heal();
        this.#background(this.#read());
      }
      await work;
      this.#background(this.#read());
    }
  }

  // ------------------------------------------------------------------------------------------- load

  async #push(): Promise<void> {
    const { clock } = this.#cluster;
    const push = pushOf(this.#round, clock.nowMs());
    const turn = this.#round++;
    for (let attempt = 0; attempt < ATTEMPTS_MAX && !this.#isOver; attempt++) {
      if ((await this.#pushOnce(push, turn + attempt)) === 200) return this.#acknowledge(push);
      this.#failedPushes.count++;
      await new Promise<void>((resolve) => void clock.after(300 * (attempt + 1), resolve));
    }
  }

  /** In order, as one shard of a remote write queue. */
  async #pushAsReplica(replica: string, other: string, untilMs: number): Promise<void> {
    const cluster = this.#cluster;
    let timeMs = cluster.clock.nowMs();
    const isNew = (): boolean => timeMs > (this.#haNewestMs.get(other) ?? 0);
    for (let turn = 0; !this.#isOver && cluster.clock.monotonicMs() < untilMs; turn++) {
      const push = haPushOf(replica, timeMs);
      const before = this.#haNewestMs.get(replica) ?? 0;
      this.#haNewestMs.set(replica, timeMs);
      const status = await this.#pushOnce(push, turn, () => !isNew());
      if (status === 202) this.#haNewestMs.set(replica, before);
      if (status === 200 && isNew()) this.#acknowledge(push);
      if (status < 500) timeMs += HA_EVERY_MS;
      await cluster.sleep(Math.max(300, timeMs - cluster.clock.nowMs()));
    }
  }

  #acknowledge({ samples }: Push): void {
    const atMs = this.#cluster.clock.monotonicMs();
    for (const { series, timeMs } of samples) this.#acknowledged.acknowledge(series, timeMs, atMs);
  }

  /** The status; 503 if no distributor responds. `isBehind`: an HA replica sends a time that the other has passed. */
  async #pushOnce(push: Push, turn: number, isBehind = () => false): Promise<number> {
    const up = this.#cluster.live.filter(
      ({ state, process }) => state === "up" && process?.distributor !== undefined,
    );
    const node = up[turn % Math.max(1, up.length)];
    const distributor = node?.process?.distributor;
    if (node === undefined || distributor === undefined) return 503;
    const watch = this.#bucketWatch.push();
    const outcome = await this.#orNever(node, distributor.push(TENANT, push.body));
    watch(outcome?.status);
    if (outcome === undefined) return 503;
    if (outcome.status >= 300 && outcome.status < 500 && !isBehind()) {
      this.#faults.push(`a valid push was answered with ${JSON.stringify(outcome)}`);
    }
    return outcome.status;
  }

  /** The answer of a process, unless it dies first. */
  #orNever<T>(node: SimNode, work: Promise<T>): Promise<T | undefined> {
    return node.process?.unlessKilled(work) ?? work;
  }

  async #read(): Promise<void> {
    for (const node of this.#cluster.up("querier")) {
      const { clock } = this.#cluster;
      const beganMs = clock.monotonicMs();
      const answer = await this.#select(node);
      if (answer === undefined) continue;
      this.#reads++;
      if (answer.warnings !== undefined) {
        this.#warnedReads++;
        this.#log(`a query warned: ${answer.warnings.join("; ")}`);
      }
      // An answer that says that it may be incomplete may be.
      if (answer.warnings !== undefined) continue;
      this.#report(this.#acknowledged.faultsOf(readSeriesSet(answer), beganMs), "a query");
    }
  }

  /** undefined: it failed, and said so. */
  async #select(node: SimNode): Promise<EncodedSeriesSet | undefined> {
    const queryable = node.process?.queryable;
    if (queryable === undefined) return undefined;
    try {
      return await this.#orNever(node, queryable.select(TENANT, this.#everything));
    } catch (error) {
      if (!(error instanceof OpError)) throw error;
      this.#failedReads++;
      this.#log(`a query failed: ${error.code}: ${error.message}`);
      return undefined;
    }
  }

  get #everything() {
    const nowMs = this.#cluster.clock.nowMs();
    return {
      matchers: [{ type: "=~", name: "__name__", value: ".+" }] as const,
      minTimeMs: nowMs - 3_600_000,
      maxTimeMs: nowMs + 3_600_000,
      limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
    };
  }

  #report(missing: readonly Missing[], who: string): void {
    const atMs = Math.round(this.#cluster.clock.monotonicMs());
    if (missing.length > 0) this.#misses.push({ who: `${who} at ${atMs} ms`, missing });
  }

  // ----------------------------------------------------------------------------------------- the end

  /** All comes back that can; then time passes until the cluster has found itself. */
  async #settle(): Promise<void> {
    const { clock, network, rpc, nodes } = this.#cluster;
    network.heal();
    network.options = { ...network.options, lossRate: 0, duplicateRate: 0 };
    rpc.slowMs.clear();
    for (const node of nodes) node.process?.clock.thaw();
    const untilMs = clock.monotonicMs() + SETTLE_MS_MAX;
    const forgetAtMs = clock.monotonicMs() + FORGET_AFTER_MS;
    while (clock.monotonicMs() < untilMs) {
      await clock.advance(2_000);
      if (clock.monotonicMs() > forgetAtMs) this.#forgetGone();
      for (const node of nodes)
        if (node.state === "down") this.#background(this.#cluster.start(node));
      if (this.#striking === 0 && isConverged(this.#cluster)) return;
    }
    this.#faults.push(...convergenceFaults(this.#cluster));
  }

  /** The ring keeps a dead ingester while a crash or a loss of another has yet to be repaired from it. */
  #forgetGone(): void {
    const { nodes, ingesters } = this.#cluster;
    const ring = ingesters[0]?.process?.rings.ingester;
    const hasGap =
      ring?.view.members.some(({ instance }) => stateOf(instance).unverifiedMs) ||
      ring?.view.losses.some(({ isRepaired }) => !isRepaired);
    if (hasGap !== true) return;
    const names = new Set(nodes.filter(({ state }) => state !== "gone").map(({ name }) => name));
    for (const { instance } of ring?.view.members ?? []) {
      if (!names.has(instance.id)) ring?.forget(instance.id);
    }
  }

  async #checkEnd(): Promise<void> {
    const { clock } = this.#cluster;
    this.#faults.push(...convergenceFaults(this.#cluster));
    const isRepaired = this.#plan.repairs === true && (await this.#untilSafe());
    // A loss warns until it is repaired, and for good if samples may be gone.
    const mayBeGone = mayLoseAllCopies(this.#plan) || this.#cluster.hasRestoredCopy;
    const mayWarn = losesDisk(this.#plan) && (!isRepaired || mayBeGone);
    const last = await clock.during(this.#lastQuery("the last query", mayWarn));
    const held = await clock.during(this.#union(last));
    if (isRepaired) {
      const { ingesters } = this.#cluster;
      this.#cluster.kill(ingesters[this.#plan.seed % ingesters.length] as SimNode);
      const warned = last?.warnings !== undefined;
      await clock.during(this.#lastQuery('a query after "safe" and a kill', warned));
    }
    // The only excuse for a missing sample: the faults may have destroyed all its copies, and they have.
    const isGone = ({ series, timeMs, problem }: Missing): boolean =>
      problem === MISSING &&
      mayLoseAllCopies(this.#plan) &&
      !held[series]?.some(([heldMs]) => heldMs === timeMs);
    for (const { who, missing } of this.#misses) {
      const [first, ...more] = missing.filter((one) => !isGone(one));
      if (first === undefined) continue;
      const { series, timeMs, problem } = first;
      this.#faults.push(`${who}: ${series} at ${timeMs} ${problem} (and ${more.length} more)`);
    }
    if (this.#acknowledged.count === 0) this.#faults.push("nothing was ever acknowledged");
  }

  /** False if the ring is too small ever to be safe. */
  async #untilSafe(): Promise<boolean> {
    const { clock } = this.#cluster;
    const ring = this.#cluster.up("querier")[0]?.process?.rings.ingester;
    const untilMs = clock.monotonicMs() + SETTLE_MS_MAX;
    while (ring !== undefined) {
      const { verdict, reasons } = restartSafety(ring, new Set());
      if (verdict !== "wait") return verdict === "safe";
      if (clock.monotonicMs() > untilMs) {
        this.#faults.push(`a restart never became safe: ${reasons.join("; ")}`);
        break;
      }
      await clock.advance(1_000);
    }
    return false;
  }

  /** Must succeed, and have every sample even if it warns. */
  async #lastQuery(who: string, mayWarn: boolean): Promise<EncodedSeriesSet | undefined> {
    const nowMs = this.#cluster.clock.monotonicMs();
    const [querier] = this.#cluster.up("querier");
    const set = querier === undefined ? undefined : await this.#select(querier);
    if (set === undefined) return void this.#faults.push(`${who} failed`);
    if (set.warnings !== undefined && !mayWarn) {
      this.#faults.push(`${who} warned: ${set.warnings.join()}`);
    }
    this.#report(this.#acknowledged.faultsOf(readSeriesSet(set), nowMs), who);
    return set;
  }

  /** What the ingesters hold together, and a result that includes the bucket. */
  async #union(result: EncodedSeriesSet | undefined): Promise<Record<string, [number, string][]>> {
    const all: Record<string, Map<number, string>> = {};
    const sets = [result];
    for (const { process } of this.#cluster.up("ingester")) {
      sets.push(await process?.ingester?.select(TENANT, this.#everything));
    }
    for (const set of sets) {
      for (const [series, samples] of Object.entries(set === undefined ? {} : readSeriesSet(set))) {
        all[series] ??= new Map();
        for (const [timeMs, value] of samples) all[series].set(timeMs, value);
      }
    }
    return Object.fromEntries(Object.entries(all).map(([series, found]) => [series, [...found]]));
  }
}
