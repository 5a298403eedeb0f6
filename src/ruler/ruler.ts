/** Keeps a runner for each group that this ruler owns, as groups, limits and the ring change. */
import type { Registry } from "prom-client";
import { every, type Timer } from "../base/clock.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { LimitsSource } from "../model/limits.ts";
import type { Alertmanagers } from "../query/rules-service.ts";
import type {
  GroupProgress,
  RulerClient,
  RuleScope,
  StatusRequest,
  StatusResponse,
} from "../rpc/ruler.ts";
import { Catalog, type CatalogDependencies } from "./catalog.ts";
import { type CorrectionDependencies, Corrector } from "./corrections/corrector.ts";
import { GroupEvaluator } from "./eval/group-evaluator.ts";
import { paced } from "./eval/pace.ts";
import { GroupRunner, type RunnerDependencies, type RunnerOptions } from "./group-runner.ts";
import { takeAlerts } from "./group-state.ts";
import { Assignment, Inputs, type InputsDependencies, type PlannedRule } from "./inputs.ts";
import { registerRulerMetrics } from "./metrics.ts";
import type { Notifier } from "./notify/types.ts";
import { PauseWatch } from "./pause-watch.ts";
import { type GroupPlan, planGroup } from "./plan.ts";
import { ownersOf } from "./ruler-ring.ts";
import { Senders, type SendersDependencies } from "./senders.ts";
import { StaleSeries } from "./stale-series.ts";
import { groupStatus, isSelected, unreadWarning } from "./status.ts";
import { nameIdOf, type StoredGroup } from "./store/source.ts";
import type { Progress } from "./store/state-format.ts";

/** How long a request for the status waits for the stored alerts of all its groups. */
const STORED_STATUS_MS = 5_000;

export interface RulerOptions extends RunnerOptions {
  readonly id: string;
  readonly evaluationIntervalMs: number;
  readonly lookbackMs?: number;
  readonly pollIntervalMs: number;
  readonly enabledTenants: readonly string[];
  readonly disabledTenants: readonly string[];
}

export interface RulerDependencies
  extends Pick<
      RunnerDependencies,
      "io" | "state" | "outages" | "clock" | "memory" | "logger" | "metrics"
    >,
    Pick<InputsDependencies, "progressOf">,
    Pick<SendersDependencies, "senderProgress" | "pushFailures">,
    Pick<CatalogDependencies, "source" | "deletedTenants"> {
  /** Without these, past results are not corrected. */
  readonly corrections?: CorrectionDependencies | undefined;
  readonly notifier: Notifier;
  readonly limits: LimitsSource;
  readonly registry: Registry;
  /** The ids of the rulers that share the work. */
  readonly liveRulers: () => readonly string[];
  /** Returns those of the tenants that lack a write quorum, according to the ring and gossip. */
  readonly refusedAmong: (tenants: readonly string[]) => readonly string[];
  /** Becomes ACTIVE in the ring. Called once the rules are loaded, so that a ruler without them owns none. */
  readonly join: () => Promise<void>;
}

const CHECK_PERIOD_MS = 500;
const JUST_CREATED_MS = 2_000;
const STATE_RETRY_PERIOD_MS = 15_000;
const CLEANUP_PERIOD_MS = 3_600_000;
/** For so long after the start, the API waits for the rules instead of failing. */
const FIRST_LOAD_WAIT_MS = 2_000;

export class Ruler implements RulerClient {
  readonly #options: RulerOptions;
  readonly #deps: RulerDependencies;
  readonly #catalog: Catalog;
  /** By tenant and group id. */
  readonly #runners = new Map<string, Map<string, GroupRunner>>();
  /** By tenant. */
  readonly #assignments = new Map<string, Assignment>();
  /** What each tenant's runners were last planned from, compared by identity. An unchanged group keeps its object. */
  readonly #settled = new Map<string, readonly unknown[]>();
  readonly #plans = new WeakMap<StoredGroup, GroupPlan>();
  readonly #runnerDeps: RunnerDependencies;
  readonly #corrector: Corrector | undefined;
  /** Runners that were kept for an owner which lacked their group. That owner now runs it. */
  readonly #superseded = new WeakSet<GroupRunner>();
  readonly #ending = new Set<Promise<unknown>>();
  readonly #timers = new Set<Timer>();
  readonly #stopped = new AbortController();
  #firstLoad: Promise<void> | undefined;
  #joining: Promise<void> | undefined;
  #hasJoined = false;
  #joinFailure: string | undefined;
  /** The rulers and limits by which groups were last assigned. */
  #basis = "";
  /** When the process started, on the monotonic clock, until the cursors have shown how long no ruler ran. */
  #startedMs: number | undefined;

  constructor(options: RulerOptions, deps: RulerDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#catalog = new Catalog(options.pollIntervalMs, {
      ...deps,
      onChange: (tenant) => this.#onRules(tenant),
      onTenantDeleted: (tenant) => deps.state.removeTenant(tenant, this.#stopped.signal),
    });
    const assignmentOf = (tenant: string) => this.#assignments.get(tenant);
    const inputs = new Inputs(options.id, {
      ...deps,
      assignmentOf,
      ownProgress: (tenant, id) => this.#runners.get(tenant)?.get(id)?.progress(),
    });
    this.#corrector =
      deps.corrections &&
      new Corrector({
        ...deps,
        ...deps.corrections,
        writersOf: (tenant, name) => this.writersOf(tenant, name),
        circleOf: ({ stored }) => assignmentOf(stored.tenant)?.circleOf(stored.id),
        idsOf: (tenant) => assignmentOf(tenant)?.ids ?? [],
        rulesSinceMs: (tenant) => assignmentOf(tenant)?.sinceMs ?? 0,
        doneMs: (tenant, id) => {
          const runner = this.#runners.get(tenant)?.get(id);
          const owedMs = runner?.progress()?.owedMs;
          return runner && owedMs && owedMs - 1 - runner.evaluator.plan.offsetMs;
        },
      });
    this.#runnerDeps = {
      ...deps,
      ...(this.#corrector && { history: this.#corrector }),
      pauses: new PauseWatch(deps.clock, (lengthMs) => {
        deps.outages.notePause(lengthMs);
        deps.state.forgetRead();
        this.#catalog.reloadAfterAbsence();
      }),
      inputs,
      senders: new Senders(deps),
      staleSeries: new StaleSeries({
        ...deps,
        inputs,
        assignmentOf,
        onDone: (tenant) => this.#forgetIfIdle(tenant),
      }),
      recentProgress: () => this.#noteDowntime(deps.state.recentProgress(this.#stopped.signal)),
      areRulesOutdated: () => this.#catalog.isOutdated,
    };
    registerRulerMetrics(deps.registry, {
      groups: () => this.groups,
      corrections: (plan) => this.#corrector?.status(plan),
      reloads: () => this.#catalog.reloadedMs,
      tenants: () =>
        Array.from(this.#catalog.tenants, ([tenant, { problems }]) => [
          tenant,
          problems.length === 0,
        ]),
    });
  }

  /** The groups that this ruler evaluates. */
  get groups(): GroupRunner[] {
    return [...this.#runners.values()].flatMap((runners) => [...runners.values()]);
  }

  /** The groups of all tenants, whichever ruler evaluates them. */
  get storedGroups(): StoredGroup[] {
    return [...this.#catalog.tenants.values()].flatMap(({ groups }) => groups);
  }

  /** All tenants with rules, whoever evaluates them. Undefined until they are loaded. */
  get tenants(): { tenant: string; groups: number; problems: number }[] | undefined {
    if (!this.#catalog.isLoaded) return undefined;
    return Array.from(this.#catalog.tenants, ([tenant, { problems }]) => ({
      tenant,
      groups: this.#groupsOf(tenant).length,
      problems: problems.length,
    }));
  }

  /** Returns the tenant's rules that write this metric name, or all its rules, whoever evaluates them. */
  writersOf(tenant: string, name: string | undefined): readonly PlannedRule[] {
    return this.#assignments.get(tenant)?.writersOf(name) ?? [];
  }

  /** Problems with the rules, for the status page. */
  get notices(): string[] {
    const { failure, isLoaded, tenants } = this.#catalog;
    const bad = [...tenants.values()].reduce((sum, { problems }) => sum + problems.length, 0);
    const effect = isLoaded ? "the loaded rules still run" : "this ruler evaluates no rules";
    return [
      ...(failure === undefined ? [] : [`rule storage cannot be read, ${effect}: ${failure}`]),
      ...(bad === 0 ? [] : [`${bad} rule files or groups cannot be loaded; the log says why`]),
      ...(this.#joinFailure === undefined ? [] : [`the ruler is off: ${this.#joinFailure}`]),
    ];
  }

  /** Starts loading the rules in the background, because rule storage must not hold up pushes and queries. */
  start(): void {
    const { clock, state } = this.#deps;
    this.#startedMs = clock.monotonicMs();
    const waited = Promise.withResolvers<void>();
    const timer = clock.after(FIRST_LOAD_WAIT_MS, waited.resolve);
    this.#timers.add(timer);
    const loaded = this.#catalog.start().finally(() => timer.cancel());
    this.#firstLoad = Promise.race([loaded, waited.promise]);
    this.#timers.add(every(clock, CHECK_PERIOD_MS, () => this.#check()));
    this.#timers.add(every(clock, STATE_RETRY_PERIOD_MS, () => state.retry(this.#stopped.signal)));
    this.#timers.add(every(clock, CLEANUP_PERIOD_MS, () => this.#cleanUp()));
  }

  /** Stops all groups, and then stores their progress for the rulers that take over. */
  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#catalog.stop();
    this.#runnerDeps.staleSeries.stop();
    for (const timer of this.#timers) timer.cancel();
    await Promise.all([
      this.#joining,
      this.#corrector?.stop(),
      ...this.groups.map((runner) => runner.shutDown()),
      ...this.#ending,
    ]);
    this.#runners.clear();
    await this.#deps.state.flush();
  }

  reload(): void {
    this.#catalog.reloadOnRequest();
  }

  sync(tenant: string, changed?: RuleScope): Promise<void> {
    return this.#catalog.refresh(tenant, changed);
  }

  alertmanagers(tenant: string): Promise<Alertmanagers> {
    return this.#deps.notifier.alertmanagers(tenant);
  }

  async progress(tenant: string): Promise<readonly GroupProgress[]> {
    return [...(this.#runners.get(tenant)?.values() ?? [])].flatMap((one) => one.progress() ?? []);
  }

  async status(
    tenant: string,
    { filter, known }: StatusRequest,
    signal: AbortSignal,
  ): Promise<StatusResponse> {
    await this.#firstLoad;
    const { isLoaded, failure, tenants } = this.#catalog;
    if (!isLoaded) {
      const cause = failure === undefined ? "" : `: ${failure}`;
      throw new OpError("ruler-unavailable", `the ruler has not loaded the rules yet${cause}`);
    }
    const selected = this.#groupsOf(tenant).filter((stored) => isSelected(stored, filter));
    const skipped = new Set(known);
    const deadlineMs = this.#deps.clock.monotonicMs() + STORED_STATUS_MS;
    let unread = 0;
    const { clock } = this.#deps;
    const groups = await mapConcurrently(selected, 16, async (stored) => {
      const { id } = stored;
      const runner = this.#runners.get(tenant)?.get(id);
      if (skipped.has(id)) return [];
      if (runner?.isRestored === true) {
        const work = groupStatus(
          runner.shown,
          runner,
          filter,
          this.#corrector?.status(runner.plan),
        );
        return [{ id, status: await paced(work, clock, signal) }];
      }
      if (known === undefined) return [];
      const { evaluator, isRead } = await this.#readStored(stored, deadlineMs, signal);
      if (!isRead) unread++;
      return [
        { id, status: await paced(groupStatus(evaluator, undefined, filter), clock, signal) },
      ];
    });
    const problems = (tenants.get(tenant)?.problems ?? []).map(({ message }) => message);
    if (unread > 0) problems.push(unreadWarning(unread));
    return { groups: groups.flat(), ids: selected.map(({ id }) => id), problems };
  }

  /** Reads the definition and stored alerts of a group that no ruler reports, for the API. */
  async #readStored(
    stored: StoredGroup,
    deadlineMs: number,
    signal: AbortSignal,
  ): Promise<{ evaluator: GroupEvaluator; isRead: boolean }> {
    const { clock, state } = this.#deps;
    const deps = { ...this.#deps, options: this.#options, onRule: (): void => undefined };
    const evaluator = new GroupEvaluator(this.#planOf(stored), deps);
    const { rules } = evaluator;
    if (rules.every(({ rule }) => rule.kind !== "alert")) return { evaluator, isRead: true };
    const leftMs = deadlineMs - clock.monotonicMs();
    const read = leftMs > 0 ? await state.readAlerts(stored.id, signal, leftMs) : undefined;
    takeAlerts(rules, read?.state, 0);
    return { evaluator, isRead: read !== undefined && !read.lacksMemory };
  }

  #groupsOf(tenant: string): readonly StoredGroup[] {
    const { enabledTenants, disabledTenants } = this.#options;
    const isEnabled = enabledTenants.length === 0 || enabledTenants.includes(tenant);
    if (!isEnabled || disabledTenants.includes(tenant)) return [];
    return this.#catalog.tenants.get(tenant)?.groups ?? [];
  }

  #planOf(stored: StoredGroup): GroupPlan {
    const limits = this.#deps.limits.forTenant(stored.tenant);
    const known = this.#plans.get(stored);
    if (known?.limits === limits) return known;
    const { evaluationIntervalMs, lookbackMs } = this.#options;
    const plan = planGroup(stored, limits, evaluationIntervalMs, lookbackMs);
    this.#plans.set(stored, plan);
    return plan;
  }

  #onRules(tenant: string | undefined): void {
    if (this.#stopped.signal.aborted || !this.#catalog.isLoaded) return;
    this.#joining ??= this.#deps.join().then(
      () => {
        this.#hasJoined = true;
        this.#check();
      },
      (err: unknown) => {
        this.#joinFailure = errorMessage(err);
        this.#deps.logger.warn({ err }, "the ruler is off: it cannot join its ring");
      },
    );
    this.#assign(tenant);
  }

  #check(): void {
    const rulers = this.#deps.liveRulers();
    const basis = JSON.stringify([rulers, this.#deps.limits.version, this.#evaluation()]);
    if (this.#stopped.signal.aborted) return;
    this.#runnerDeps.pauses.check();
    this.#deps.outages.noteRefused(this.#deps.refusedAmong([...this.#assignments.keys()]));
    if (rulers.length === 0 && this.#hasJoined) this.#deps.metrics.ringCheckErrors.inc();
    if (basis === this.#basis) return;
    this.#basis = basis;
    // Owners may change, and the last one may have applied a change that this ruler has missed.
    this.#catalog.reloadMissed();
    this.#assign(undefined);
  }

  /** Returns undefined while nothing is corrected. Rulers of release 0.5.0 know no circles, and all must agree on the owners. */
  #evaluation(): CorrectionDependencies["evaluation"] | undefined {
    const { corrections } = this.#deps;
    return corrections?.hasOldMembers() === false ? corrections.evaluation : undefined;
  }

  /** Derives the downtime from the stored cursors. Ingesters may have been down as long, as when they share the process. */
  async #noteDowntime(reading: Promise<Progress | undefined>): Promise<Progress | undefined> {
    const { clock, outages } = this.#deps;
    const progress = await reading;
    if (progress === undefined || this.#startedMs === undefined) return progress;
    const agoMs = clock.monotonicMs() - this.#startedMs;
    const lastMs = progress.values().reduce((most, { timeMs }) => Math.max(most, timeMs), 0);
    const downMs = clock.nowMs() - agoMs - lastMs;
    if (progress.size > 0 && downMs > 0) outages.noteAbsence(downMs, agoMs);
    this.#startedMs = undefined;
    return progress;
  }

  /** Stops the kept runners whose groups `owner` now runs. */
  async #release(tenant: string, owner: string, kept: readonly GroupRunner[]): Promise<void> {
    const running = await this.#deps.progressOf(owner, tenant).catch(() => []);
    const ids = new Set(running.map(({ id }) => id));
    const released = kept.filter(({ plan }) => ids.has(plan.stored.id));
    if (released.length === 0 || this.#stopped.signal.aborted) return;
    for (const runner of released) this.#superseded.add(runner);
    this.#assign(tenant);
  }

  /** Starts, updates and stops runners: of one tenant, or of all. */
  #assign(only: string | undefined): void {
    const { limits, state, liveRulers, clock } = this.#deps;
    this.#runnerDeps.pauses.check();
    const rulers = liveRulers();
    const [ring, evaluation] = [JSON.stringify(rulers), this.#evaluation()];
    const all = (): Set<string> =>
      new Set([...this.#catalog.tenants.keys(), ...this.#assignments.keys()]);
    let progress: Promise<Progress | undefined> | undefined;
    for (const tenant of only === undefined ? all() : [only]) {
      const own = limits.forTenant(tenant);
      const basis = [ring, evaluation, own, ...this.#groupsOf(tenant)];
      const known = this.#settled.get(tenant);
      // Planning every group again at each poll would stall pushes.
      if (known?.length === basis.length && known.every((one, at) => one === basis[at])) continue;
      const rulerOf = ownersOf(rulers, tenant, own.rulerTenantShardSize);
      const groups = new Map(this.#groupsOf(tenant).map((stored) => [stored.id, stored]));
      const plans = () => Array.from(groups.values(), (one) => this.#planOf(one));
      for (const id of this.#assignments.get(tenant)?.ids ?? []) {
        if (!groups.has(id)) state.removeProgress(id);
      }
      const ids = [...groups.keys()];
      const assignment = new Assignment(ids, rulerOf, plans, clock.nowMs(), evaluation);
      if (ids.length > 0) this.#assignments.set(tenant, assignment);
      else this.#assignments.delete(tenant);
      const before = this.#runners.get(tenant) ?? new Map<string, GroupRunner>();
      const runners = new Map<string, GroupRunner>();
      let isUpdated = false;
      let isDeferred = false;
      const unreadable = new Set(
        this.#catalog.tenants.get(tenant)?.problems.map(({ namespace }) => namespace),
      );
      const kept = new Map<string, GroupRunner[]>();
      for (const [id, stored] of groups) {
        let runner = before.get(id);
        if (runner !== undefined && this.#superseded.has(runner)) runner = undefined;
        const owner = assignment.ownerOf(id);
        if (owner !== this.#options.id) {
          // An owner that started after a file went bad has no good version of it.
          const mayBeUnknown = unreadable.has(stored.namespace) || unreadable.has("");
          if (!mayBeUnknown || runner === undefined || owner === undefined) continue;
          if (!kept.has(owner)) kept.set(owner, []);
          kept.get(owner)?.push(runner);
        }
        // An outdated rule could start or resolve alerts.
        if (runner === undefined && this.#catalog.isOutdated) {
          isDeferred = true;
          continue;
        }
        isUpdated ||= runner?.plan.stored !== stored;
        if (runner === undefined) {
          // No other ruler has run a group that was just created, so an earlier read will do.
          const ageMs = this.#deps.clock.nowMs() - (stored.createdAtMs ?? -Infinity);
          const read =
            only !== undefined && Math.abs(ageMs) < JUST_CREATED_MS
              ? this.#runnerDeps.recentProgress()
              : (progress ??= this.#noteDowntime(state.readProgress(this.#stopped.signal)));
          runner = new GroupRunner(this.#planOf(stored), read, this.#options, this.#runnerDeps);
        } else if (runner.plan.stored !== stored || runner.plan.limits !== own) {
          runner.update(this.#planOf(stored));
        }
        runners.set(id, runner);
      }
      if (runners.size > 0) this.#runners.set(tenant, runners);
      else this.#runners.delete(tenant);
      if (ids.length > 0 && kept.size === 0 && !isDeferred) this.#settled.set(tenant, basis);
      else this.#settled.delete(tenant);
      for (const [owner, some] of kept) void this.#release(tenant, owner, some);
      const ended = [...before]
        .filter(([id, runner]) => runners.get(id) !== runner)
        .map(async ([id, runner]) => {
          this.#corrector?.forget(runner.plan);
          if (!groups.has(id)) return await this.#remove(runner);
          await (rulerOf(id) === undefined ? runner.stop() : runner.handOver());
        });
      if (isUpdated || ended.length > 0) this.#deps.metrics.configUpdates.inc({ user: tenant });
      if (ended.length > 0) this.#track(Promise.all(ended).then(() => this.#forgetIfIdle(tenant)));
    }
  }

  /** Cleans up after a deleted group. Its firing alerts expire in Alertmanager, as in Prometheus. */
  async #remove(runner: GroupRunner): Promise<void> {
    const { state } = this.#deps;
    const { signal } = this.#stopped;
    const { stored } = runner.plan;
    // The last edit may not have applied yet.
    const rules = runner.plan.rules.concat(runner.evaluator.plan.rules);
    await runner.stop();
    this.#runnerDeps.staleSeries.onGroupRemoved(runner.evaluator.plan, runner.evaluator.rules);
    state.removeProgress(stored.id);
    if (rules.some(({ kind }) => kind === "alert")) await state.removeAlerts(stored.id, signal);
  }

  #forgetIfIdle(tenant: string): void {
    if (this.#runners.has(tenant)) return;
    this.#deps.metrics.removeTenant(tenant);
    void this.#deps.notifier.removeTenant(tenant);
  }

  #track(work: Promise<unknown>): void {
    const tracked = work.finally(() => this.#ending.delete(tracked));
    this.#ending.add(tracked);
  }

  async #cleanUp(): Promise<void> {
    const { tenants } = this.#catalog;
    if (tenants.size === 0 || this.#deps.liveRulers()[0] !== this.#options.id) return;
    const ids = new Set(this.storedGroups.flatMap(({ id }) => [id, nameIdOf(id)]));
    await this.#deps.state.removeOrphans((id) => ids.has(id), this.#stopped.signal);
  }
}
