/** Gives the rulers of a run their rules and input, and holds what they wrote and sent against the model. */
import { must } from "../../src/base/assert.ts";
import { labelValue } from "../../src/model/labels.ts";
import type { GroupRunner } from "../../src/ruler/group-runner.ts";
import { evaluationTimeMs } from "../../src/ruler/plan.ts";
import { BucketRules } from "../../src/ruler/store/bucket-rules.ts";
import { groupOf } from "../ruler/fixture.ts";
import { readSeriesSet } from "../testkit/read-series-set.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import {
  definitionOf,
  GROUPS,
  groupFaults,
  INPUT_EVERY_MS,
  INTERVAL_MS,
  inputAt,
  OFFSET_MS,
} from "./rule-model.ts";
import type { SimCluster } from "./sim-cluster.ts";
import type { SimRuler } from "./sim-ruler.ts";

const TENANT = "ruled";
const WAIT_MS_MAX = 180_000;

export class RuleLoad {
  readonly #cluster: SimCluster;
  /** By group: its first evaluation time. */
  readonly #firstMs = new Map<string, number>();
  #inputMs: number;
  #isOver = false;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
    this.#inputMs = 1000 * inputAt(cluster.clock.nowMs() - 2 * OFFSET_MS);
  }

  /** Before the faults, so that each group has one first owner and a known first evaluation. */
  async begin(): Promise<string[]> {
    const { bucket, clock } = this.#cluster;
    const isOneRing = () =>
      this.#rulers.every(({ ring }, _, all) => ring.live.length === all.length);
    if (!(await this.#until(isOneRing))) return ["the rulers never saw each other"];
    if (!(await this.#until(() => this.#push()))) return ["the input of rules was never accepted"];
    // Alerting rules read no time before their group's creation.
    const earlier = {
      nowMs: () => clock.nowMs() - 2 * OFFSET_MS,
      monotonicMs: () => clock.monotonicMs(),
      after: (delayMs: number, run: () => void) => clock.after(delayMs, run),
    };
    const rules = new BucketRules(bucket, earlier, 300);
    for (const group of GROUPS) await rules.put(TENANT, "sim", groupOf(definitionOf(group)));
    await Promise.all(this.#rulers.map(({ ruler }) => ruler.sync(TENANT)));
    for (const { ruler, clock: own } of this.#rulers) {
      for (const { plan } of ruler.groups) {
        this.#firstMs.set(plan.stored.name, evaluationTimeMs(plan, own.nowMs()) + INTERVAL_MS);
      }
    }
    // A group is known to have begun once its first progress is stored.
    await this.#cluster.sleep(600);
    return [];
  }

  /** As a sender's queue: in order, and again until it is accepted. */
  async feed(): Promise<void> {
    while (!this.#isOver) {
      await this.#cluster.sleep(INPUT_EVERY_MS);
      await this.#push();
    }
  }

  /** After the cluster has settled. */
  async faults(): Promise<string[]> {
    const { clock, notifications } = this.#cluster;
    const dueMs = Math.min(...this.#rulers.map((one) => one.clock.nowMs())) - INTERVAL_MS;
    const isDone = ({ counts, evaluator, wait }: GroupRunner): boolean =>
      (counts.last?.timeMs ?? 0) >= dueMs &&
      wait === undefined &&
      evaluator.rules.every(({ last }) => !last?.error);
    const onTime = new Set<GroupRunner>();
    const isCaughtUp = await this.#until(() => {
      const runners = this.#rulers.flatMap(({ ruler }) => ruler.groups);
      // A group sends changes only once it has reached the present. Their phases differ, so all may never be there at one instant.
      for (const { ruler, clock: own } of this.#rulers) {
        for (const runner of ruler.groups) {
          if (own.nowMs() - (runner.counts.last?.timeMs ?? 0) < INTERVAL_MS) onTime.add(runner);
        }
      }
      return (
        runners.length === GROUPS.length && runners.every((one) => isDone(one) && onTime.has(one))
      );
    });
    // Alerts are sent once they are stored.
    await this.#cluster.sleep(INTERVAL_MS);
    this.#isOver = true;
    if (!isCaughtUp) return ["the rule groups did not come to one owner each that is up to date"];
    const queryable = must(this.#cluster.up("querier")[0]?.process?.queryable, "it has settled");
    const set = await queryable.select(TENANT, {
      matchers: [{ type: "=~", name: "group", value: ".+" }],
      minTimeMs: clock.nowMs() - 3_600_000,
      maxTimeMs: clock.nowMs() + 3_600_000,
      limits: { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 },
    });
    const series = readSeriesSet(set);
    return GROUPS.flatMap((group) =>
      groupFaults({
        group,
        firstMs: must(this.#firstMs.get(group), "every group had an owner"),
        dueMs,
        sent: notifications.filter(({ labels }) => labelValue(labels, "group") === group),
        samples: (name, alertName) => {
          const key = `__name__=${name},${alertName ? `alertname=${alertName},` : ""}group=${group}`;
          return new Map(series[key]?.map(([timeMs, value]) => [timeMs + OFFSET_MS, value]));
        },
      }),
    );
  }

  get #rulers(): SimRuler[] {
    return this.#cluster.up("ingester").flatMap(({ process }) => process?.ruler ?? []);
  }

  async #until(isMet: () => boolean | Promise<boolean>): Promise<boolean> {
    const { clock } = this.#cluster;
    const untilMs = clock.monotonicMs() + WAIT_MS_MAX;
    while (!(await isMet())) {
      if (clock.monotonicMs() > untilMs) return false;
      await this.#cluster.sleep(500);
    }
    return true;
  }

  async #push(): Promise<boolean> {
    const { process } = this.#cluster.up("distributor")[0] ?? {};
    if (process?.distributor === undefined) return false;
    const samples: [number, number][] = [];
    let timeMs = this.#inputMs;
    for (; timeMs <= this.#cluster.clock.nowMs(); timeMs += INPUT_EVERY_MS) {
      samples.push([timeMs, inputAt(timeMs)]);
    }
    const body = writeBody(namedSeries("input", {}, samples));
    const outcome = await process.unlessKilled(process.distributor.push(TENANT, body));
    // 400: an earlier attempt was stored after all.
    if (outcome === undefined || outcome.status >= 500) return false;
    this.#inputMs = timeMs;
    return true;
  }
}
