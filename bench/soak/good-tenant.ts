/** A small tenant that behaves: each of its pushes and queries must succeed, with the right result. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { encodeLabels, samplesPush } from "./bodies.ts";
import { assertStored } from "./ledger.ts";
import { isSuccess, queryPath, type Target } from "./target.ts";

const TENANT = "good";
const SERIES = 1000;
/** So many are replaced in each round, as pods are. */
const NEW_SERIES = 2;
const PAUSE_MS = 250;

export class GoodTenant {
  slowestPushMs = 0;
  slowestQueryMs = 0;
  readonly #target: Target;
  #rounds = 0;

  constructor(target: Target) {
    this.#target = target;
  }

  /** Ends with a round that began after `end`. */
  async run(end: AbortSignal): Promise<void> {
    while (!end.aborted) {
      await this.round();
      await sleep(PAUSE_MS);
    }
    await this.round();
  }

  async round(): Promise<void> {
    const timeMs = Date.now();
    const first = this.#rounds++ * NEW_SERIES;
    const series = Array.from({ length: SERIES }, (_, i) => [
      encodeLabels({ __name__: "steady", job: `job-${(first + i) % 10}`, pod: `pod-${first + i}` }),
    ]);
    const push = await this.#target.call({ tenant: TENANT, ...samplesPush(series, timeMs) });
    assert.ok(isSuccess(push), `the good tenant's push got ${push.status}: ${push.text}`);
    this.slowestPushMs = Math.max(this.slowestPushMs, push.tookMs);

    const all = { tenant: TENANT, selector: "steady", sampleCount: this.#rounds * SERIES };
    const count = await assertStored(this.#target, all, timeMs);
    const end = Math.ceil(timeMs / 1000);
    const query = "sum by (job) (steady)";
    const path = queryPath("query_range", { query, start: end - 3600, end, step: 15 });
    const panel = await this.#target.call({ tenant: TENANT, path });
    assert.equal(panel.status, 200, `the good tenant's query got ${panel.status}: ${panel.text}`);
    this.slowestQueryMs = Math.max(this.slowestQueryMs, count.tookMs, panel.tookMs);
  }
}
