/**
 * Ends the series of rules that were removed, alone or with their group.
 *
 * The invariant: a series gets a stale marker only if every rule that may write or replace it has been
 * evaluated as it is now defined, and none has the series. A rule that has it will end it. So a marker never
 * replaces or precedes a moved rule's sample. In doubt there is none, and the lookback ends the series.
 */
import type { Clock } from "../base/clock.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Labels } from "../model/labels.ts";
import { hashText } from "../ring/hash-text.ts";
import type { GroupOutput } from "../rpc/ruler.ts";
import { labelsKey } from "./eval/label-sets.ts";
import { type Pace, pacer } from "./eval/pace.ts";
import { mayWrite } from "./eval/recorded-series.ts";
import type { Removed } from "./eval/removed.ts";
import { isTransient, type Point, type RuleIo } from "./eval/rule-io.ts";
import { ruleKey } from "./eval/rule-state.ts";
import type { Assignment } from "./input-watch.ts";
import type { Rule } from "./rules/types.ts";
import { versionOf } from "./store/source.ts";

export interface RetirementDependencies {
  readonly io: Pick<RuleIo, "write">;
  readonly clock: Clock;
  readonly assignmentOf: (tenant: string) => Assignment | undefined;
  /** Asks any ruler, this one included. */
  readonly outputsOf: (
    ruler: string,
    tenant: string,
    names: readonly string[],
  ) => Promise<readonly GroupOutput[]>;
  /** The tenant has no more series to end. */
  readonly onIdle: (tenant: string) => void;
}

interface Pending {
  readonly groupId: string;
  readonly lastSampleMs: number;
  readonly markerMs: number;
  /** On the monotonic clock. */
  readonly dueMs: number;
  series: readonly Series[];
}

interface Series {
  /** As it was last defined. */
  readonly rule: Rule;
  readonly labels: Labels;
  readonly hash: number;
}

interface Writer {
  readonly rule: Rule;
  readonly groupId: string;
}

/** What the present rules of certain names write. */
interface Writers {
  /** By hash, the latest sample time of the series that they have. A collision only costs a marker. */
  readonly lastMs: ReadonlyMap<number, number>;
  /** By name, those of which that is not known yet. */
  readonly unknown: ReadonlyMap<string, readonly Writer[]>;
}

/** The markers of a group that has ended wait this long for a renamed one, as in Prometheus. */
const WAIT_INTERVALS = 2;
/** With a longer interval, the lookback ends a series long before its stale marker would. */
const INTERVAL_MS_MAX = 30 * 60_000;
/** A rule or storage that stays behind must not keep series in memory. */
const WAIT_MS_MAX = 60 * 60_000;
const SERIES_MAX = 1_000_000;
const PAUSE_MS = 1_000;
const CALLS_MAX = 8;

export class Retirement {
  readonly #deps: RetirementDependencies;
  /** By tenant. One loop serves all of a tenant's, so that its cost does not grow with their number. */
  readonly #pending = new Map<string, Set<Pending>>();
  readonly #stopped = new AbortController();
  readonly #rounds = new Set<Promise<void>>();
  #series = 0;

  constructor(deps: RetirementDependencies) {
    this.#deps = deps;
  }

  retireNow(removed: Removed): void {
    this.#add(removed, 0);
  }

  /** For a group that this ruler no longer runs. */
  retireLater(removed: Removed): void {
    const { intervalMs } = removed.plan;
    if (intervalMs <= INTERVAL_MS_MAX) this.#add(removed, WAIT_INTERVALS * intervalMs);
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await Promise.all(this.#rounds);
  }

  #add({ plan, rules, lastSampleMs, markerMs }: Removed, delayMs: number): void {
    const { tenant } = plan.stored;
    const series = rules.flatMap(({ rule, series: all }) =>
      all.map((labels) => ({ rule, labels, hash: hashText(labelsKey(labels)) })),
    );
    if (series.length === 0 || lastSampleMs === -Infinity || this.#series > SERIES_MAX) return;
    this.#series += series.length;
    const dueMs = this.#deps.clock.monotonicMs() + delayMs;
    const pending = this.#pending.get(tenant) ?? new Set<Pending>();
    pending.add({ groupId: plan.stored.id, lastSampleMs, markerMs, dueMs, series });
    if (this.#pending.has(tenant)) return;
    this.#pending.set(tenant, pending);
    this.#loop(tenant, pending);
  }

  #loop(tenant: string, pending: Set<Pending>): void {
    const { clock, onIdle } = this.#deps;
    const { signal } = this.#stopped;
    if (signal.aborted) return;
    const startMs = clock.monotonicMs();
    const round = this.#round(tenant, pending)
      .catch((error: unknown) => {
        if (!signal.aborted) throw error;
      })
      .finally(() => {
        this.#rounds.delete(round);
        const pauseMs = Math.max(PAUSE_MS, clock.monotonicMs() - startMs);
        if (pending.size > 0) return void clock.after(pauseMs, () => this.#loop(tenant, pending));
        this.#pending.delete(tenant);
        onIdle(tenant);
      });
    this.#rounds.add(round);
  }

  async #round(tenant: string, pending: Set<Pending>): Promise<void> {
    const { io, clock } = this.#deps;
    const pace = pacer(clock, this.#stopped.signal);
    const all = [...pending];
    const names = new Set(
      all.values().flatMap(({ series }) => series.map(({ rule }) => rule.name)),
    );
    const writers = await this.#writersOf(tenant, names, pace);
    let isWritable = true;
    await mapConcurrently(all, CALLS_MAX, async (one) => {
      const lateMs = clock.monotonicMs() - one.dueMs;
      const { ended, open } = await sorted(one, writers, pace);
      let isMarked = false;
      if (lateMs >= 0 && isWritable && ended.length > 0) {
        const points = ended.map(({ labels }): Point => ({ labels, value: "stale" }));
        isMarked = await io.write(tenant, points, one.markerMs).then(
          () => true,
          (error: unknown) => !isTransient(error),
        );
        isWritable &&= isMarked;
      }
      const left = lateMs > WAIT_MS_MAX ? [] : open.concat(isMarked ? [] : ended);
      this.#series -= one.series.length - left.length;
      one.series = left;
      if (left.length === 0) pending.delete(one);
    });
  }

  async #writersOf(tenant: string, names: ReadonlySet<string>, pace: Pace): Promise<Writers> {
    const assignment = this.#deps.assignmentOf(tenant);
    const plans = assignment
      ?.plans()
      .filter(({ rules }) => rules.some((one) => names.has(one.name)));
    const byOwner = Map.groupBy(plans ?? [], ({ stored }) => assignment?.ownerOf(stored.id) ?? "");
    const lastMs = new Map<number, number>();
    const unknown: Writer[] = [];
    await mapConcurrently([...byOwner], CALLS_MAX, async ([owner, own]) => {
      // The call's metrics count a failure.
      const outputs = await this.#deps.outputsOf(owner, tenant, [...names]).catch(() => []);
      const byId = new Map(outputs.map((output) => [output.id, output]));
      for (const { stored, rules } of own) {
        await pace();
        const output = byId.get(stored.id);
        // Either ruler may poll a change later than the other.
        const reported = output?.version === versionOf(stored) ? output.rules : [];
        for (const [at, rule] of rules.filter(({ name }) => names.has(name)).entries()) {
          const { lastSampleMs = 0, series = [] } = reported[at] ?? {};
          if (lastSampleMs === 0) unknown.push({ rule, groupId: stored.id });
          for (const hash of series)
            lastMs.set(hash, Math.max(lastMs.get(hash) ?? 0, lastSampleMs));
        }
      }
    });
    return { lastMs, unknown: Map.groupBy(unknown, ({ rule }) => rule.name) };
  }
}

/** Leaves out the series that another rule has continued. */
async function sorted(
  { groupId, series, lastSampleMs }: Pending,
  { lastMs, unknown }: Writers,
  pace: Pace,
): Promise<{ ended: Series[]; open: Series[] }> {
  const ended: Series[] = [];
  const open: Series[] = [];
  for (const [at, one] of series.entries()) {
    if (at % 256 === 0) await pace();
    const writtenMs = lastMs.get(one.hash);
    // Until its rule has come so far, the marker of that rule would not end the series.
    if (writtenMs !== undefined && writtenMs >= lastSampleMs) continue;
    // In its own group, a rule may have got other labels since, and still end the series earlier.
    const isAwaited = ({ rule, groupId: id }: Writer): boolean =>
      (id === groupId && rule.kind === "record") ||
      mayWrite(rule, one.labels) ||
      ruleKey(rule) === ruleKey(one.rule);
    const mayGoOn = writtenMs !== undefined || unknown.get(one.rule.name)?.some(isAwaited);
    (mayGoOn === true ? open : ended).push(one);
  }
  return { ended, open };
}
