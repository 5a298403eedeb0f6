/** Rulers on virtual time, with one bucket in memory, scripted query results and a record of all they send. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { Registry } from "prom-client";
import { must } from "../../src/base/assert.ts";
import { OpError } from "../../src/base/errors.ts";
import type { ProcessMemory } from "../../src/base/process-memory.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { SenderPushes } from "../../src/ingester/sender-pushes.ts";
import { formatLabels, type Labels, labelValue } from "../../src/model/labels.ts";
import type { Limits } from "../../src/model/limits.ts";
import type { Sample } from "../../src/promql/engine/result-vector.ts";
import type { GroupStatus, RuleFilter } from "../../src/query/rules-service.ts";
import type { RejectedSamples } from "../../src/rpc/ingester.ts";
import { AllRulers } from "../../src/ruler/all-rulers.ts";
import { PROBE_QUERY } from "../../src/ruler/eval/group-evaluator.ts";
import { labelsOfRecord } from "../../src/ruler/eval/label-sets.ts";
import { LiveIo, type LiveIoDependencies } from "../../src/ruler/eval/rule-io.ts";
import { TenantMetrics } from "../../src/ruler/metrics.ts";
import type { Notification, Notifier } from "../../src/ruler/notify/types.ts";
import { Outages } from "../../src/ruler/outages.ts";
import { Ruler, type RulerOptions } from "../../src/ruler/ruler.ts";
import { parseRuleGroup } from "../../src/ruler/rules/parse.ts";
import type { RuleGroup } from "../../src/ruler/rules/types.ts";
import { BucketRules } from "../../src/ruler/store/bucket-rules.ts";
import type { RuleSource } from "../../src/ruler/store/source.ts";
import { StateStore } from "../../src/ruler/store/state-store.ts";
import { FailedPushes } from "../../src/status/failed-pushes.ts";
import type { TypedSeries } from "../../src/write/series.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";

/** A multiple of all intervals in these tests. */
export const START_MS = 1_700_000_400_000;
export const ALL: RuleFilter = { type: "", files: [], groups: [], rules: [], excludeAlerts: false };
export const UNAVAILABLE: OpError = new OpError("unavailable", "too many unhealthy instances");
export const MERGED_WARNING: string =
  "series that differ only in a label that external labels replace (site) were merged";

type Value = TypedSeries["samples"][number]["value"];
/** `second`: the query's time, from the start. `tenant`: several are joined by `|`. */
type Script = (
  second: number,
  tenant: string,
  lookbackMs?: number,
) => readonly Sample[] | Promise<readonly Sample[]>;

export function sample(labels: Record<string, string>, value = 1): Sample {
  return { labels: labelsOfRecord(labels), value };
}

export function groupOf(definition: object): RuleGroup {
  const parsed = parseRuleGroup(JSON.stringify(definition));
  assert.ok(parsed.ok, JSON.stringify(parsed));
  return parsed.value;
}

export const secondOf = (timeMs: number): number => (timeMs - START_MS) / 1000;

interface Process {
  readonly ruler: Ruler;
  readonly registry: Registry;
  readonly outages: Outages;
  isKilled: boolean;
}

export class World {
  readonly clock: TestClock = new TestClock(START_MS);
  readonly bucket: MemoryBucket = new MemoryBucket(this.clock);
  readonly logger: MemoryLogger = new MemoryLogger();
  readonly rules: BucketRules = new BucketRules(this.bucket, this.clock, 300);
  readonly deletedTenants: DeletedTenants = new DeletedTenants(this);
  /** By expression. Others return nothing, except the ruler's own reads of what rules have written. */
  readonly scripts = new Map<string, Script>();
  readonly queries: { tenant: string; query: string; second: number; by: string }[] = [];
  /** By series and second. The first write wins, as in a head. */
  readonly written = new Map<string, Map<number, Value>>();
  readonly sent: (Notification & { readonly second: number })[] = [];
  /** The ring, as all rulers see it. */
  readonly live = new Set<string>();
  /** Rulers that see another ring. */
  readonly views = new Map<string, readonly string[]>();
  readonly processes = new Map<string, Process>();
  /** In place of `scripts` and `written`. */
  storage: Pick<LiveIoDependencies, "queries" | "appender"> | undefined;
  progressCalls = 0;
  readonly #head = { newestSentMs: -Infinity };
  /** What the ingesters know of the senders of every tenant. */
  readonly #senders = new SenderPushes(this.clock, this.#head);
  /** What a distributor in another process knows. */
  readonly failedPushes: FailedPushes = new FailedPushes(this.clock);
  /** Of ingesters, by the ring. */
  hasQuorum = true;
  /** Those whose shard alone lacks it. */
  readonly refusedTenants = new Set<string>();
  /** Fails every query of this ruler, the probe included. */
  isUnreadable = (_id: string): boolean => false;
  writeFault: OpError | undefined;
  /** Rulers whose writes alone fail. */
  readonly unwritable = new Set<string>();
  readonly unwritableTenants = new Set<string>();
  /** A write is stored at once, and acknowledged this much later. */
  writeDelayMs = 0;
  /** Refuses samples that are older than the last of their series, or would change it, as a head does. */
  dropsOutOfOrder = false;
  /** Refuses older samples, as a head does whose senders are up to date. */
  ageMsMax = Infinity;
  /** Refuses older samples only if their series has a later one, as a head with an out-of-order window does. */
  outOfOrderMsMax = Infinity;
  /** The last write wins, as it may within the out-of-order window, unless it is a stale marker. */
  overwrites = false;
  /** Selectors of ALERTS_FOR_STATE need no script. */
  readsForState = false;
  isIncomplete = (): boolean => false;
  /** What storage says while `isIncomplete`. */
  warning = "samples may be missing";
  #limits: Limits = { ...defaultConfig().limits, rulerEvaluationDelayDurationMs: 0 };
  #version = 1;
  readonly #labels = new Map<string, Labels>();
  readonly #heldTimers = new Map<string, (() => void)[]>();

  setLimits(changes: Partial<Limits>): void {
    this.#limits = { ...this.#limits, ...changes };
    this.#version++;
  }

  /** Every 10 s, on the multiples of 10 s. */
  async put(rules: readonly object[], more: object = {}, tenant = "t"): Promise<void> {
    const usual = { name: "g", interval: "10s", align_evaluation_time_on_interval: true };
    await this.rules.put(tenant, "ns", groupOf({ ...usual, rules, ...more }));
    await this.all.sync(tenant);
  }

  get all(): AllRulers {
    const down = {
      status: () => Promise.reject(UNAVAILABLE),
      sync: () => Promise.reject(UNAVAILABLE),
      progress: () => Promise.reject(UNAVAILABLE),
      alertmanagers: () => Promise.reject(UNAVAILABLE),
    };
    const clientOf = (id: string) => {
      const { isKilled, ruler } = must(this.processes.get(id), "it was started");
      return [id, isKilled ? down : ruler] as const;
    };
    return new AllRulers({
      clients: () => new Map([...this.live].map(clientOf)),
      hasRulers: () => true,
    });
  }

  async status(tenant = "t"): Promise<readonly GroupStatus[]> {
    return (await this.all.groups(tenant, ALL, new AbortController().signal)).groups;
  }

  /** Lets time pass until this second from the start. */
  until(second: number): Promise<void> {
    return this.clock.advance(START_MS + second * 1000 - this.clock.nowMs());
  }

  samples(series: string): [second: number, value: Value][] {
    return [...(this.written.get(series) ?? [])].sort(([a], [b]) => a - b);
  }

  /** A sender's samples with the value 1. */
  push(labels: Record<string, string>, seconds: readonly number[]): void {
    const samples = seconds.map((second) => ({ timestampMs: START_MS + second * 1000, value: 1 }));
    void this.#append([{ labels: labelsOfRecord(labels), samples }]);
  }

  /** The ingesters store a sender's push, whose newest sample is of this second. */
  storePush(second: number = secondOf(this.clock.nowMs())): void {
    this.#head.newestSentMs = Math.max(this.#head.newestSentMs, START_MS + second * 1000);
    this.#senders.note(START_MS + second * 1000);
  }

  /** Every query fails between these seconds. */
  failReads(from: number, to: number): void {
    const now = () => secondOf(this.clock.nowMs());
    this.isUnreadable = () => now() > from && now() < to;
  }

  /** Senders' pushes to this ruler's process fail every 5 s, from now until this second. */
  async failPushes(id: string, second: number, tenant = "t"): Promise<void> {
    const { outages } = must(this.processes.get(id), "it was started");
    for (let at = secondOf(this.clock.nowMs()); at < second; at += 5) {
      await this.until(at);
      outages.onFailed(tenant, UNAVAILABLE);
    }
    await this.until(second);
  }

  /** Calls for the rulers' state below `prefix` fail while `isDown`. */
  failState(isDown: () => boolean, prefix = ""): void {
    const { bucket } = this;
    for (const method of ["get", "put", "delete"] as const) {
      const call: (key: string, ...rest: never[]) => Promise<unknown> = bucket[method].bind(bucket);
      const failing: typeof call = (key, ...rest) =>
        key.includes(`/muninn-ruler/${prefix}`) && isDown()
          ? Promise.reject(UNAVAILABLE)
          : call(key, ...rest);
      Object.assign(bucket, { [method]: failing });
    }
  }

  /** Answers the queries by which a new owner continues the alerts of a rule without stored state. */
  scriptForState(alertname: string, series: readonly Record<string, string>[] = [{}]): void {
    const read =
      (isFiring: boolean): Script =>
      (at, _, lookbackMs = 0) => {
        const valueOf = (labels: Record<string, string>): number | undefined => {
          const samples = this.samples(formatLabels(labelsOfRecord({ ...labels, alertname })));
          const [second = -Infinity, value] = samples.findLast(([one]) => one <= at) ?? [];
          return at - second < lookbackMs / 1000 && typeof value === "number" ? value : undefined;
        };
        return series.flatMap((labels) => {
          const value = valueOf({ ...labels, __name__: "ALERTS_FOR_STATE" });
          const firing = valueOf({ ...labels, __name__: "ALERTS", alertstate: "firing" });
          const isFound = value !== undefined && (!isFiring || firing !== undefined);
          return isFound ? sample({ ...labels, alertname }, value) : [];
        });
      };
    const all = `ALERTS_FOR_STATE{alertname="${alertname}"}`;
    const firing = `ALERTS{alertname="${alertname}", alertstate="firing"}`;
    this.scripts.set(all, read(false));
    this.scripts.set(`${all} and ignoring (alertstate) ${firing}`, read(true));
  }

  /** Its timers never run again, and nothing is flushed. It stays in the ring. */
  kill(id: string): void {
    must(this.processes.get(id), "it was started").isKilled = true;
  }

  /** Its timers wait until the returned function is called. */
  pause(id: string): () => void {
    const held: (() => void)[] = [];
    this.#heldTimers.set(id, held);
    return () => {
      this.#heldTimers.delete(id);
      for (const run of held) this.clock.after(0, run);
    };
  }

  async stop(id: string): Promise<void> {
    await this.processes.get(id)?.ruler.stop();
    this.live.delete(id);
  }

  async start(
    id: string,
    options: Partial<RulerOptions> & {
      maxConcurrent?: number;
      skewMs?: number;
      notifier?: Notifier;
      source?: RuleSource;
      memory?: ProcessMemory;
    } = {},
  ): Promise<Process> {
    const { bucket, logger, deletedTenants } = this;
    const { memory } = options;
    const registry = new Registry();
    const metrics = new TenantMetrics(registry);
    const clock = {
      nowMs: () => this.clock.nowMs() + (options.skewMs ?? 0),
      monotonicMs: () => this.clock.monotonicMs(),
      after: (delayMs: number, run: () => void) =>
        this.clock.after(delayMs, () => {
          const held = this.#heldTimers.get(id);
          if (held !== undefined) held.push(run);
          else if (!process.isKilled) run();
        }),
    };
    const version = (): number => this.#version;
    const limits = {
      forTenant: () => this.#limits,
      get version() {
        return version();
      },
    };
    const settings = { ...defaultConfig().ruler, ...options };
    const outages = new Outages(clock, settings);
    const io = new LiveIo(
      { maxConcurrent: options.maxConcurrent ?? 4, federationEnabled: true, writeEnabled: true },
      {
        queries: {
          vector: async (tenant, { query, timeMs, lookbackMs }) => {
            if (this.isUnreadable(id)) throw UNAVAILABLE;
            if (query !== PROBE_QUERY)
              this.queries.push({ tenant, query, second: secondOf(timeMs), by: id });
            const script = this.scripts.get(query) ?? this.#selector(query);
            const samples = await script(secondOf(timeMs), tenant, lookbackMs);
            if (process.isKilled) await new Promise(() => undefined);
            return {
              samples,
              warnings: this.isIncomplete() ? [this.warning] : [],
              mayLackSamples: this.isIncomplete(),
            };
          },
        },
        appender: {
          append: async (tenant, series) => {
            try {
              if (this.unwritable.has(id) || this.unwritableTenants.has(tenant)) throw UNAVAILABLE;
              const refused = await this.#append(series);
              outages.onStored(tenant);
              return refused;
            } catch (error) {
              outages.onFailed(tenant, error);
              throw error;
            }
          },
        },
        ...this.storage,
        limits,
        clock,
        metrics,
      },
    );
    const send = (_tenant: string, alerts: readonly Notification[]): void => {
      for (const alert of alerts) this.sent.push({ ...alert, second: secondOf(clock.nowMs()) });
    };
    const ruler = new Ruler(
      { ...defaultConfig().ruler, id, linkTo: (_plan, expr) => expr, ...options },
      {
        io,
        outages,
        state: new StateStore(id, 7_200_000, {
          bucket,
          clock,
          memory,
          logger,
          onFailure: () => undefined,
        }),
        notifier: options.notifier ?? {
          send,
          alertmanagers: async () => ({ urls: [], warnings: [] }),
          removeTenant: async () => undefined,
          stop: async () => undefined,
        },
        source: options.source ?? new BucketRules(bucket, clock, 300, memory),
        memory,
        deletedTenants,
        limits,
        clock,
        logger,
        metrics,
        registry,
        liveRulers: () => this.views.get(id) ?? [...this.live].sort(),
        progressOf: async (peer, tenant) => {
          this.progressCalls++;
          const other = this.processes.get(peer);
          if (other === undefined || other.isKilled) throw UNAVAILABLE;
          return await other.ruler.progress(tenant);
        },
        pushFailures: (tenant) => [Promise.resolve(this.failedPushes.of(tenant))],
        senderProgress: () => [Promise.resolve(this.#senders.progress)],
        join: async () => void this.live.add(id),
        refusedAmong: (tenants) =>
          tenants.filter((one) => !this.hasQuorum || this.refusedTenants.has(one)),
      },
    );
    const process: Process = { ruler, registry, outages, isKilled: false };
    this.processes.set(id, process);
    ruler.start();
    await this.clock.advance(0);
    return process;
  }

  /** Reads what rules have written. */
  #selector(query: string): Script {
    const [, selector, rangeMs] = /^last_over_time\((\{.*\})\[(\d+)ms\]\)$/.exec(query) ?? [];
    if (selector !== undefined) {
      const matchers = [...selector.matchAll(/(\w+)="([\w:]*)"/g)];
      return (at) =>
        [...this.#labels].flatMap(([series, labels]) => {
          const [second = -Infinity, value] =
            this.samples(series).findLast(([one, last]) => one <= at && last !== "stale") ?? [];
          const isFound =
            Math.round((at - second) * 1000) < Number(rangeMs) &&
            matchers.every(([, name = "", text]) => labelValue(labels, name) === text);
          return isFound && typeof value === "number" ? { labels, value } : [];
        });
    }
    const ended = /^(?:max|last)_over_time\(.*\) unless (?:ignoring \(.*?\) )?(.*)$/.exec(
      query,
    )?.[1];
    const inner = ended ?? /^timestamp\((.*)\)$/.exec(query)?.[1];
    const [, metric, text] = /^(ALERTS_FOR_STATE)?\{(.*)\}$/.exec(inner ?? query) ?? [];
    if (text === undefined || (metric !== undefined && inner === undefined && !this.readsForState))
      return () => [];
    const all = metric === undefined ? text : `__name__="${metric}",${text}`;
    const matchers = [...all.matchAll(/(\w+)="(\w*)"/g)];
    return (at, _, lookbackMs = 0) => {
      const found = [...this.#labels].flatMap(([series, labels]) => {
        if (matchers.some(([, name = "", value]) => labelValue(labels, name) !== value)) return [];
        const samples = this.samples(series).filter(([one]) => one <= at);
        if (ended !== undefined && samples.at(-1)?.[1] !== "stale") return [];
        const [second = -Infinity, value] =
          samples.findLast(([, one]) => ended === undefined || one !== "stale") ?? [];
        // In whole milliseconds, or rounding would decide at the edge of the lookback.
        const isFound = Math.round((at - second) * 1000) < lookbackMs && typeof value === "number";
        return isFound ? { labels, value, second } : [];
      });
      if (inner === undefined || query.startsWith("last_over_time")) return found;
      return found.map(({ labels, second }) => ({
        labels: labels.filter(({ name }) => !["__name__", "__type__", "__unit__"].includes(name)),
        value: START_MS / 1000 + second,
      }));
    };
  }

  #append(series: readonly TypedSeries[]): RejectedSamples[] | Promise<RejectedSamples[]> {
    if (this.writeFault !== undefined) throw this.writeFault;
    const refused: RejectedSamples[] = [];
    for (const [seriesIndex, { labels, samples }] of series.entries()) {
      this.#labels.set(formatLabels(labels), labels);
      const stored = this.written.get(formatLabels(labels)) ?? new Map<number, Value>();
      this.written.set(formatLabels(labels), stored);
      for (const { timestampMs, value } of samples) {
        const second = secondOf(timestampMs);
        const last = this.dropsOutOfOrder ? [...stored.keys()].at(-1) : undefined;
        const refusal = { count: 1, seriesIndex, timestampMs };
        const ageMs = this.clock.nowMs() - timestampMs;
        const isOutside = ageMs > this.outOfOrderMsMax && stored.keys().some((one) => one > second);
        if (ageMs > this.ageMsMax || isOutside)
          refused.push({ ...refusal, reason: "sample-timestamp-too-old" });
        else if (this.dropsOutOfOrder && second < (last ?? 0))
          refused.push({ ...refusal, reason: "sample-out-of-order" });
        else if (second === last && !isDeepStrictEqual(value, stored.get(last)))
          refused.push({ ...refusal, reason: "sample-duplicate-timestamp" });
        else if ((this.overwrites && value !== "stale") || !stored.has(second))
          stored.set(second, value);
      }
    }
    if (this.writeDelayMs === 0) return refused;
    return new Promise((done) => this.clock.after(this.writeDelayMs, () => done(refused)));
  }
}

/** `from`, `from + 10`, … `to`. */
export function everyTen(from: number, to: number): number[] {
  return Array.from({ length: (to - from) / 10 + 1 }, (_, at) => from + 10 * at);
}
