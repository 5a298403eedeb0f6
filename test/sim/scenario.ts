/** A simulated cluster of three ingesters that a test takes through its steps by hand. */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { restartSafety } from "../../src/replication/restart-safety.ts";
import { SILENT } from "../testkit/loggers.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import type { RunPlan } from "./plan.ts";
import { SimCluster, type SimNode } from "./sim-cluster.ts";
import { pushOf, TENANT } from "./workload.ts";

export const PEACE: RunPlan = {
  seed: 1,
  ingesters: 3,
  distributors: 1,
  zones: 1,
  shardSize: 0,
  walSync: "commit",
  network: { lossRate: 0, duplicateRate: 0, delayMsMin: 0.2, delayMsMax: 2 },
  skewsMs: [0, 0, 0, 0, 0],
  chaosMs: 20_000,
  faults: [],
};

const SAMPLES_PER_PUSH = pushOf(0, 0).samples.length;
const GOSSIP_MS = 2_000;
const WAIT_SECONDS_MAX = 120;
const DAY_MS = 86_400_000;

export class Scenario {
  readonly cluster: SimCluster;
  readonly ingesters: readonly [SimNode, SimNode, SimNode];
  #round = 0;

  private constructor(cluster: SimCluster) {
    this.cluster = cluster;
    this.ingesters = [cluster.node(0), cluster.node(1), cluster.node(2)];
  }

  /** Runs the steps on virtual time, once every member is ready. The ingesters are two days old. */
  static async run(
    changes: Partial<RunPlan>,
    steps: (scenario: Scenario) => Promise<void>,
  ): Promise<void> {
    // Virtual time advances by turns of the event loop, so a run must always start in the same phase of it.
    await setImmediate();
    const cluster = new SimCluster({ ...PEACE, ...changes }, SILENT);
    const scenario = new Scenario(cluster);
    await cluster.clock.during(cluster.age());
    await cluster.clock.during(scenario.start(...cluster.nodes).then(() => steps(scenario)));
  }

  async start(...nodes: SimNode[]): Promise<void> {
    await Promise.all(nodes.map((node) => this.cluster.start(node)));
    await this.cluster.sleep(GOSSIP_MS);
  }

  async stop(...nodes: SimNode[]): Promise<void> {
    await Promise.all(nodes.map((node) => this.cluster.stop(node)));
  }

  async push(): Promise<void> {
    const { body } = pushOf(this.#round++, this.cluster.clock.nowMs());
    const [node] = this.cluster.up("distributor");
    const outcome = await node?.process?.distributor?.push(TENANT, body);
    assert.equal(outcome?.status, 200, JSON.stringify(outcome));
  }

  /** Says how many pushes a query returns, and what it warns of. */
  async read(): Promise<{ pushes: number; warning: string }> {
    const nowMs = this.cluster.clock.nowMs();
    const set = await this.#querier.queryable?.select(TENANT, {
      matchers: [{ type: "=~", name: "__name__", value: ".+" }],
      minTimeMs: nowMs - 3 * DAY_MS,
      maxTimeMs: nowMs,
      limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
    });
    assert.ok(set !== undefined);
    const samples = Object.values(readSeriesSet(set)).flat().length;
    return { pushes: samples / SAMPLES_PER_PUSH, warning: set.warnings?.join("; ") ?? "" };
  }

  async untilSafe(): Promise<void> {
    for (let second = 0; second < WAIT_SECONDS_MAX; second++) {
      if (restartSafety(this.#querier.rings.ingester, new Set()).verdict === "safe") return;
      await this.cluster.sleep(1_000);
    }
    assert.fail("a restart never became safe");
  }

  get #querier() {
    return this.cluster.up("querier")[0]?.process ?? assert.fail("no querier runs");
  }
}
