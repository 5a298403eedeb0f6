/** Tenants that send or ask too much. The server may refuse them, but must keep what it acknowledges. */
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../../src/base/random.ts";
import { scaled } from "../programs/program.ts";
import { encodeLabels, expandingPushes, samplesPush } from "./bodies.ts";
import type { Entry } from "./ledger.ts";
import { type Answer, type Call, isSuccess, queryPath, type Target } from "./target.ts";

/** One round of it. What has not been answered when `signal` aborts is abandoned, except pushes. */
type Abuse = (signal: AbortSignal) => Promise<unknown>;

const READER = "reader";
const ALERTING = "alerting";
const ALERTS = 50_000;
/** For each 512 MiB. */
const READ_SERIES = 750;
const PUSH_SERIES = 5000;
const LONG_VALUE_BYTES = 1000;
/** Before a refused tenant tries again. */
const BACKOFF_MS = 100;
/** Together they have more series than the distributor's table holds in 512 MiB. */
const CROWDING_PUSHES = 100;

export class Abusers {
  readonly acknowledged: Entry[] = [];
  /** By tenant kind and status. */
  readonly answers = new Map<string, number>();
  /** The first text of each of those with status 500. */
  readonly failures = new Map<string, string>();
  readonly abuses: Readonly<Record<string, Abuse>> = {
    "many tenants": () => times(16, () => this.#push(`tenant-${this.#serial++}`, "m", [[]])),
    "many names": (signal) =>
      times(16, () =>
        this.#call({
          tenant: `nobody-${this.#serial++}`,
          path: queryPath("query", { query: "m" }),
          signal,
        }),
      ),
    "long labels": () => this.#push("long-labels", "m", this.#longSeries()),
    "many series": () => this.#push(`series-${this.#random.uint32() % 2}`, "m", this.#ordinary),
    "huge queries": (signal) => times(2, () => this.#call(this.#read("m", 11_000, signal))),
    "expanding bodies": (signal) => this.#expand(signal),
    "unread answers": (signal) => times(2, () => this.#leaveUnread(signal)),
    "slow queries": (signal) =>
      times(2, () =>
        this.#call(this.#read("sum(quantile_over_time(0.9, m[4m:100ms]))", 1000, signal)),
      ),
    "a large alert": (signal) => this.#alert(signal),
    "many rule groups": () =>
      this.#storeGroup("groups", `group-${this.#serial++}`, { record: "r", expr: "vector(1)" }),
  };
  readonly #target: Target;
  readonly #random: Random;
  readonly #scale: number;
  readonly #ordinary: Uint8Array[][];
  readonly #expanding = expandingPushes();
  #serial = 0;
  #readFromMs = 0;

  constructor(target: Target, random: Random, scale: number) {
    this.#target = target;
    this.#random = random;
    this.#scale = scale;
    this.#ordinary = Array.from({ length: scaled(PUSH_SERIES, scale, 100) }, (_, i) => [
      ordinaryLabels(i),
    ]);
  }

  /** Stores the series that queries and the alert read, while there is room. */
  async prepare(limitMib: number): Promise<void> {
    const readCount = scaled((READ_SERIES * limitMib) / 512, this.#scale, 10);
    const pushes = [await this.#push(READER, "m", this.#ordinary.slice(0, readCount))];
    this.#readFromMs = Date.now();
    for (let i = 0; i < ALERTS / PUSH_SERIES; i++) {
      pushes.push(await this.#push(ALERTING, "errors", this.#ordinary));
    }
    const refused = pushes.find((answer) => !isSuccess(answer));
    if (refused !== undefined) throw new Error(`an empty server refused a push: ${refused.text}`);
  }

  /** Stores long series until memory is short. On a slow machine the turns of the abuses end before that. */
  async fill(): Promise<void> {
    await this.#untilRefused(() => this.#push("long-labels", "m", this.#longSeries()));
  }

  /** New tenants take the rest, and then the large ones go on sending new series. */
  async crowd(): Promise<void> {
    const newTenant = (): Promise<Answer> => this.#push(`tenant-${this.#serial++}`, "m", [[]]);
    await times(4, () => this.#untilRefused(newTenant));
    for (let i = 0; i < CROWDING_PUSHES; i++) await this.#push("long-labels", "m", this.#ordinary);
  }

  async #untilRefused(push: () => Promise<Answer>): Promise<void> {
    for (let answer = await push(); !answer.text.includes("no memory for"); answer = await push()) {
      // A slow machine gives 500.
      if (!isSuccess(answer) && answer.status !== 500) throw new Error(answer.text);
    }
  }

  async #call(call: Call): Promise<Answer> {
    const answer = await this.#target.call(call);
    const key = `${call.tenant?.replace(/-\d+$/, "")} ${answer.status}`;
    this.answers.set(key, (this.answers.get(key) ?? 0) + 1);
    if (answer.status === 500) this.failures.getOrInsert(key, answer.text);
    if (!isSuccess(answer)) await sleep(BACKOFF_MS);
    return answer;
  }

  /** Each push has a value of `wave` of its own, so all its series are new. */
  async #push(tenant: string, metric: string, series: readonly Uint8Array[][]): Promise<Answer> {
    const wave = String(this.#serial++);
    const [first, last] = [encodeLabels({ __name__: metric }), encodeLabels({ wave })];
    const whole = series.map((runs) => [first, ...runs, last]);
    const answer = await this.#call({ tenant, ...samplesPush(whole, Date.now()) });
    if (isSuccess(answer)) {
      // With the name, because an alert's series have the labels of its input.
      const selector = `${metric}{wave="${wave}"}`;
      this.acknowledged.push({ tenant, selector, sampleCount: series.length });
    }
    return answer;
  }

  #longSeries(): Uint8Array[][] {
    return Array.from({ length: this.#ordinary.length / 5 }, () => [
      encodeLabels({ text: `${this.#serial++}-`.padEnd(LONG_VALUE_BYTES, "x") }),
    ]);
  }

  /** All steps lie in the look-back of the reader's samples. */
  #read(query: string, steps: number, signal: AbortSignal): Call {
    const start = Math.ceil(this.#readFromMs / 1000);
    const range = { query, start, end: start + (steps - 1) * 0.02, step: 0.02 };
    const headers = { "cache-control": "no-store" };
    return { tenant: READER, path: queryPath("query_range", range), headers, signal };
  }

  async #expand(signal: AbortSignal): Promise<void> {
    const push = this.#expanding[this.#random.uint32() % this.#expanding.length];
    if (push !== undefined) await times(8, () => this.#call({ ...push, tenant: "bodies", signal }));
  }

  async #leaveUnread(signal: AbortSignal): Promise<void> {
    const response = await this.#target.open(this.#read("m", 1500, signal)).catch(() => undefined);
    response?.body.on("error", () => undefined);
    await untilAborted(signal);
  }

  async #alert(signal: AbortSignal): Promise<void> {
    const annotations = { summary: "{{ $labels.pod }} has {{ $value }} errors" };
    await this.#storeGroup(ALERTING, "large", { alert: "Errors", expr: "errors > 0", annotations });
    await untilAborted(signal);
  }

  #storeGroup(tenant: string, name: string, rule: object): Promise<Answer> {
    const group = { name, interval: "10s", query_offset: "0s", rules: [rule] };
    return this.#call({
      tenant,
      path: "/prometheus/config/v1/rules/soak",
      body: JSON.stringify(group),
    });
  }
}

function ordinaryLabels(index: number): Uint8Array {
  const pod = Math.floor(index / 50);
  return encodeLabels({
    cluster: "production-eu-1",
    code: String(200 + (index % 5)),
    container: `app-${pod % 7}`,
    handler: `/api/v1/resource-${Math.floor(index / 5) % 10}`,
    instance: `10.0.${pod}.1:8080`,
    job: `service-${pod % 7}`,
    namespace: `team-${pod % 3}`,
    node: `node-${pod % 20}`,
    pod: `app-${pod % 7}-6d4cf56db6-${pod}`,
  });
}

function times(count: number, work: () => Promise<unknown>): Promise<unknown> {
  return Promise.all(Array.from({ length: count }, work));
}

async function untilAborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, "abort");
}
