/**
 * A run with a series deletion and a compactor. A deleted sample never returns, the others and a later backfill stay, and the
 * request ends once the faults do.
 */
import { setImmediate } from "node:timers/promises";
import { OpError } from "../../src/base/errors.ts";
import type { Logger } from "../../src/base/logger.ts";
import {
  changeDeletions,
  finalizeDeletions,
  readDeletions,
} from "../../src/blocks/deletions/deletions-store.ts";
import { openRemoteBlock } from "../../src/blocks/remote-block.ts";
import { restartSafety } from "../../src/replication/restart-safety.ts";
import type { Queryable } from "../../src/storage/queryable.ts";
import { oneThread } from "../lifecycle/one-thread.ts";
import type { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { Dice } from "./dice.ts";
import type { Fault, RunPlan } from "./plan.ts";
import { Acknowledged } from "./record.ts";
import { SimCluster, type SimNode } from "./sim-cluster.ts";
import { strike } from "./strike.ts";
import { labelKey, type Push, pushOf, TENANT } from "./workload.ts";

const HAZARDS = [
  "fault",
  "repair-between-answers",
  "upload-during-call",
  "restored-disk",
  "evicted-disk",
] as const;

export interface DeletionPlan extends RunPlan {
  readonly hazard: (typeof HAZARDS)[number];
  /** The operator gives up the undo at once. */
  readonly endsEarly: boolean;
  /** How many ingesters have uploaded before the request. The others have the samples in their heads only. */
  readonly flushed: number;
}

const ID = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
const JOB = "job-1";
/** Each series gets a sample in four rounds. */
const ROUNDS = 12;
const ROUND_MS = 100;
const END_MS_MAX = 120_000;
const DAY_MS = 86_400_000;

export function planDeletionRun(seed: number): DeletionPlan {
  const dice = new Dice(seed ^ 0xde1e);
  const ingesters = dice.between(3, 4);
  const hazard = HAZARDS[seed % HAZARDS.length]!;
  // The compactor is the last node, after the distributor, the querier and the store-gateway.
  const node = dice.chance(0.25) ? ingesters + 3 : dice.between(0, ingesters - 1);
  const [atMs, forMs] = [dice.between(0, 12_000), dice.between(500, 8_000)];
  const fault = dice.oneOf<Fault>([
    { atMs, node, kind: "kill", backAfterMs: forMs },
    { atMs, node, kind: "power-cut", backAfterMs: forMs },
    { atMs, node, kind: "lost-disk", backAfterMs: forMs },
    { atMs, node, kind: "restart", backAfterMs: forMs },
    { atMs, node, kind: "freeze", forMs },
    { atMs, node, kind: "bucket-errors", forMs },
    { atMs, nodes: [node], kind: "partition", oneWay: false, forMs },
  ]);
  return {
    seed,
    ingesters,
    distributors: 1,
    zones: 1,
    shardSize: 0,
    walSync: "commit",
    repairs: true,
    deletions: { localRetentionMs: dice.oneOf([0, 13 * 3_600_000]) },
    network: { lossRate: 0, duplicateRate: 0, delayMsMin: 0.2, delayMsMax: dice.between(1, 30) },
    skewsMs: Array.from({ length: ingesters + 4 }, () => dice.between(-200, 200)),
    chaosMs: 0,
    faults: hazard === "fault" ? [fault] : [],
    hazard,
    endsEarly: dice.chance(0.5),
    flushed: dice.oneOf([0, 0, 1, hazard === "upload-during-call" ? 2 : ingesters]),
  };
}

/** Resolves to what went wrong. */
export async function runDeletion(plan: DeletionPlan, logger: Logger): Promise<string[]> {
  await setImmediate();
  using _ = oneThread();
  const run = new DeletionRun(plan, logger);
  await run.cluster.clock.during(run.run());
  return [...run.faults];
}

class DeletionRun {
  readonly cluster: SimCluster;
  readonly faults = new Set<string>();
  readonly #plan: DeletionPlan;
  readonly #compactor: SimNode;
  readonly #kept = new Acknowledged();
  /** "SERIES TIME" */
  readonly #deleted = new Set<string>();
  #upload: Promise<void> | undefined;
  #hasEnded = false;
  #isOver = false;

  constructor(plan: DeletionPlan, logger: Logger) {
    this.#plan = plan;
    this.cluster = new SimCluster(plan, logger);
    this.#compactor = this.cluster.add("compactor", 0);
  }

  async run(): Promise<void> {
    const { cluster } = this;
    const { clock, bucket } = cluster;
    await Promise.all(cluster.nodes.map((node) => cluster.start(node)));
    await this.#untilSafe();
    const firstMs = clock.nowMs();
    // The middle third, so that each series also has samples to keep.
    const minTimeMs = firstMs + 4 * ROUND_MS;
    const maxTimeMs = firstMs + 8 * ROUND_MS - 1;
    for (let round = 0; round < ROUNDS; round++) {
      const push = pushOf(round, firstMs + round * ROUND_MS);
      await this.#push(push, ({ series, timeMs }) => {
        return labelKey(series).endsWith(JOB) && minTimeMs <= timeMs && timeMs <= maxTimeMs;
      });
      await cluster.sleep(ROUND_MS);
    }
    for (const { process } of cluster.ingesters.toReversed().slice(0, this.#plan.flushed))
      await process?.ingester?.flush();
    if (this.#plan.hazard === "upload-during-call") await this.#startSlowUpload();
    const hazard = this.#hazard();
    const selectors = [`{job="${JOB}"}`];
    const request = { id: ID, selectors, minTimeMs, maxTimeMs, requestedAtMs: clock.nowMs() };
    await changeDeletions(bucket, TENANT, () => [request]);
    if (this.#plan.endsEarly) await finalizeDeletions(bucket, TENANT, [ID]);
    const reading = this.#keepReading();
    const ended = this.#until("the request did not end", async () => {
      this.#hasEnded = (await readDeletions(bucket, TENANT)).length === 0;
      return this.#hasEnded;
    });
    // The backfill comes at once, while a hazard may still be under way.
    if (await ended) {
      for (let round = 4; round < 8; round++)
        await this.#push(pushOf(round, firstMs + round * ROUND_MS + 1));
    }
    await hazard;
    await this.#checkBucket();
    await this.#untilSafe();
    // A start must not apply the request to the backfill.
    for (const node of cluster.ingesters.slice(0, 2)) {
      await cluster.stop(node);
      await cluster.start(node);
    }
    await this.#checkIngesters();
    for (const { process } of cluster.ingesters) await process?.ingester?.flush();
    await cluster.sleep(3_000);
    this.#isOver = true;
    await reading;
    await this.#checkBucket();
    if (!(await this.#query())) this.faults.add("the last query failed or warned");
  }

  async #hazard(): Promise<void> {
    const { cluster } = this;
    const [first, second] = cluster.ingesters as [SimNode, SimNode];
    const isDone = () => this.#hasEnded;
    switch (this.#plan.hazard) {
      case "fault":
        for (const fault of this.#plan.faults) {
          await cluster.sleep(fault.atMs);
          await strike(cluster, fault);
        }
        return;
      case "repair-between-answers": {
        // One ingester confirms, and then compares everything with one that the compactor cannot reach yet.
        cluster.rpc.beforeConfirmation = ({ id }) => {
          if (id === second.name) throw new OpError("ingester-unreachable", "cut off");
        };
        const deletions = () => first.process?.ingester?.localData.shipping?.deletions;
        await this.#until("nobody confirmed", () => deletions()?.hasApplied(TENANT, ID) === true);
        await cluster.stop(first);
        await first.disk.remove("data/tsdb/~repair/state.json");
        await cluster.start(first);
        await this.#untilSafe();
        if (this.#hasEnded) this.faults.add("the request ended without an ingester");
        cluster.rpc.beforeConfirmation = undefined;
        return;
      }
      case "upload-during-call":
        return await this.#upload;
      case "restored-disk": {
        const snapshot = this.#snapshotOf(first);
        await this.#until("the request did not end", isDone);
        await cluster.sleep(2_000);
        cluster.loseDisk(first, snapshot);
        return await this.#startOnce(first);
      }
      case "evicted-disk": {
        cluster.kill(first);
        first.disk = this.#snapshotOf(first);
        await cluster.sleep(8_000);
        if (this.#hasEnded) this.faults.add("the request ended without an ingester");
        second.process?.rings.ingester.forget(first.name);
        // Three ingesters repair a departure only when there is a third again.
        const successor = cluster.add("ingester", 0);
        await cluster.start(successor);
        await this.#until("the request did not end", isDone);
        await cluster.sleep(1_000);
        return await this.#startOnce(first);
      }
    }
  }

  /** The upload reads the list and the block before the request is made, and writes meta.json seconds after the compactor's call. */
  async #startSlowUpload(): Promise<void> {
    const { cluster } = this;
    const { name, process } = cluster.ingesters[0]!;
    const [uploading, called] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const { bucket, ingester } = process!;
    const put = bucket.put.bind(bucket);
    bucket.put = async (key, ...rest) => {
      if (key.endsWith("/meta.json") && !this.#hasEnded) {
        uploading.resolve();
        await Promise.race([called.promise, cluster.sleep(END_MS_MAX)]);
        await cluster.sleep(10_000);
      }
      return await put(key, ...rest);
    };
    cluster.rpc.beforeConfirmation = ({ id }) => {
      if (id === name) called.resolve();
    };
    this.#upload = ingester!.flush();
    await Promise.race([uploading.promise, this.#upload]);
  }

  /** A disk in memory has no modification times, so the copy gets that of now. */
  #snapshotOf({ disk, process }: SimNode): MemoryFileSystem {
    const [copy, modifiedMs] = [disk.copy(), (process?.clock ?? this.cluster.clock).nowMs()];
    const stat = copy.stat.bind(copy);
    copy.stat = async (path) => ({ ...(await stat(path)), modifiedMs });
    return copy;
  }

  /** The start writes to the WAL, so the time of the snapshot holds only for it. */
  async #startOnce(node: SimNode): Promise<void> {
    await this.cluster.start(node);
    Reflect.deleteProperty(node.disk, "stat");
  }

  async #push(push: Push, isDeleted?: (sample: Push["samples"][number]) => boolean): Promise<void> {
    const { distributor } = this.cluster.up("distributor")[0]!.process!;
    const isStored = async () => (await distributor!.push(TENANT, push.body)).status === 200;
    if (!(await this.#until("a push was never accepted", isStored))) return;
    for (const one of push.samples) {
      if (isDeleted?.(one)) this.#deleted.add(`${labelKey(one.series)} ${one.timeMs}`);
      else this.#kept.acknowledge(one.series, one.timeMs, this.cluster.clock.monotonicMs());
    }
  }

  async #keepReading(): Promise<void> {
    // Until then the querier may not know of the request.
    await this.cluster.sleep(1_000);
    while (!this.#isOver) {
      await this.#query();
      await this.cluster.sleep(700);
    }
  }

  /** False if the query failed or warned. A warning of missing samples excuses no deleted one. */
  async #query(): Promise<boolean> {
    const beganMs = this.cluster.clock.monotonicMs();
    const set = await this.#select(this.cluster.up("querier")[0]!.process!.queryable!);
    if (set === undefined) return false;
    this.#checkDeleted("a query", readSeriesSet(set));
    if (set.warnings !== undefined) return false;
    const [lost] = this.#kept.faultsOf(readSeriesSet(set), beganMs);
    if (lost) this.faults.add(`a query: ${lost.series} at ${lost.timeMs} ${lost.problem}`);
    return true;
  }

  /** A quorum would hide what one ingester has kept or lost. */
  async #checkIngesters(): Promise<void> {
    const { ingesters, clock } = this.cluster;
    for (const { name, process } of ingesters) {
      const held = readSeriesSet((await this.#select(process!.ingester!))!);
      this.#checkDeleted(name, held);
      // With more ingesters than replicas, each has only some series.
      const [lost] = ingesters.length > 3 ? [] : this.#kept.faultsOf(held, clock.monotonicMs());
      if (lost) this.faults.add(`${name}: ${lost.series} at ${lost.timeMs} ${lost.problem}`);
    }
  }

  /** A query would hide what is in a block that it does not read yet. */
  async #checkBucket(): Promise<void> {
    const { bucket } = this.cluster;
    for (const { key } of await Array.fromAsync(bucket.list(`${TENANT}/`))) {
      const [, ulid = "", file] = key.split("/");
      if (file !== "meta.json") continue;
      const block = await openRemoteBlock(bucket, TENANT, ulid, { hidesDeleted: true });
      const set = await this.#select({ select: (_, request) => block.select(request) });
      this.#checkDeleted("the bucket", readSeriesSet(set!));
    }
  }

  #checkDeleted(who: string, found: Record<string, [number, string][]>): void {
    const all = Object.entries(found).flatMap(([key, samples]) =>
      samples.map(([ms]) => `${key} ${ms}`),
    );
    const back = all.find((sample) => this.#deleted.has(sample));
    if (back !== undefined) this.faults.add(`${who} has the deleted sample ${back}`);
  }

  async #select(source: Pick<Queryable, "select">) {
    const nowMs = this.cluster.clock.nowMs();
    return await source
      .select(TENANT, {
        matchers: [{ type: "=~", name: "__name__", value: ".+" }],
        minTimeMs: nowMs - 2 * DAY_MS,
        maxTimeMs: nowMs + DAY_MS,
        limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
      })
      .catch((error: unknown) => {
        if (!(error instanceof OpError)) throw error;
        return undefined;
      });
  }

  async #untilSafe(): Promise<void> {
    const { rings, cluster } = this.cluster.up("querier")[0]!.process!;
    // As on the ring page: a member that was just cut off still shows its earlier repair state.
    const unreachable = () => new Set(cluster.reachability?.failing().keys());
    await this.cluster.sleep(1_000);
    await this.#until(
      "repair did not end",
      () => restartSafety(rings.ingester, unreachable()).verdict === "safe",
    );
  }

  async #until(fault: string, holds: () => boolean | Promise<boolean>): Promise<boolean> {
    const { clock } = this.cluster;
    for (const untilMs = clock.monotonicMs() + END_MS_MAX; clock.monotonicMs() < untilMs;) {
      if (await holds()) return true;
      await this.cluster.sleep(200);
    }
    const reports = this.#compactor.process?.compactor?.status.deletions ?? [];
    this.faults.add(`${fault}: ${JSON.stringify(reports)}`);
    return false;
  }
}
