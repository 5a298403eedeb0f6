/** The rule groups of all tenants, kept current. Every ruler has all of them, so a takeover reads none. */
import { type Clock, every, type Timer } from "../base/clock.ts";
import { errorMessage } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { Serial } from "../base/serial.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import type { RuleScope } from "../rpc/ruler.ts";
import type { TenantMetrics } from "./metrics.ts";
import { isInScope, type RuleProblem, type RuleSource, type TenantRules } from "./store/source.ts";

export interface CatalogDependencies {
  readonly source: RuleSource;
  readonly deletedTenants: Pick<
    DeletedTenants,
    "isDeleting" | "isSuspended" | "tryIsErasing" | "onRefresh"
  >;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: TenantMetrics;
  /** `tenant`: the only one whose groups may have changed. */
  readonly onChange: (tenant?: string) => void;
  readonly onTenantDeleted: (tenant: string) => Promise<void>;
}

/** Until a failed read is repeated, groups are missing or outdated. */
const RETRY_MS = 5_000;
/** Groups must not wait for ever, neither for rule storage nor on a machine that keeps stalling. */
const OUTDATED_MAX_MS = 9_000;
const ABSENCES_MAX = 3;
/** For each tenant and read. The rules API has them all. */
const LOGGED_PROBLEMS_MAX = 100;

export class Catalog {
  readonly #pollIntervalMs: number;
  readonly #deps: CatalogDependencies;
  /** One read at a time, so that an older listing never replaces a newer one. */
  readonly #reads = new Serial();
  readonly #waiting = new Map<string, Promise<void>>();
  readonly #stopped = new AbortController();
  readonly #tenants = new Map<string, TenantRules>();
  /** Deleted tenants whose rules are kept for a restore. */
  readonly #suspended = new Set<string>();
  readonly #reloadedMs = new Map<string, number>();
  #isReloadWaiting = false;
  #isRequestWaiting = false;
  #pollsBegun = 0;
  #outdated:
    | { readonly absences: number; readonly untilPoll: number; readonly timer: Timer }
    | undefined;
  #retry: Timer | undefined;
  #isLoaded = false;
  #failure: string | undefined;
  #timer: Timer | undefined;

  constructor(pollIntervalMs: number, deps: CatalogDependencies) {
    this.#pollIntervalMs = pollIntervalMs;
    this.#deps = deps;
  }

  get tenants(): ReadonlyMap<string, TenantRules> {
    return this.#tenants;
  }

  /** By tenant, when its rules last changed and had no problem. */
  get reloadedMs(): ReadonlyMap<string, number> {
    return this.#reloadedMs;
  }

  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  /** Other rulers may have applied changes that this one has yet to read. */
  get isOutdated(): boolean {
    return this.#outdated !== undefined;
  }

  /** Why the last listing failed. */
  get failure(): string | undefined {
    return this.#failure;
  }

  /** Resolves after the first attempt. */
  async start(): Promise<void> {
    const { clock, deletedTenants } = this.#deps;
    deletedTenants.onRefresh(async () => void this.#followDeletions());
    await this.#poll("initial");
    if (this.#stopped.signal.aborted) return;
    this.#timer = every(clock, this.#pollIntervalMs, () => this.#poll("periodic"));
  }

  stop(): void {
    this.#timer?.cancel();
    this.#retry?.cancel();
    this.#stopped.abort();
    this.#endOutdated();
  }

  /** Reads one tenant's groups now, or those of a scope. Never rejects. Calls that are waiting share one read. */
  refresh(tenant: string, scope?: RuleScope): Promise<void> {
    const { source, onChange } = this.#deps;
    const key = JSON.stringify([tenant, scope?.namespace, scope?.name]);
    const read =
      this.#waiting.get(key) ??
      this.#read("api-change", async (signal) => {
        this.#waiting.delete(key);
        const known = this.#tenants.get(tenant);
        const rules =
          known === undefined || scope === undefined
            ? await source.load(tenant, signal)
            : replaced(known, scope, await source.load(tenant, signal, scope));
        await this.#apply(tenant, rules);
        onChange(tenant);
      });
    this.#waiting.set(key, read);
    return read;
  }

  /** Reads all groups now. A changed file applies at its second poll. */
  reloadOnRequest(): void {
    if (this.#isRequestWaiting) return;
    this.#isRequestWaiting = true;
    const { source } = this.#deps;
    void this.#reads.run(async () => {
      this.#isRequestWaiting = false;
      source.readFullyNext?.();
    });
    void this.#poll("periodic");
    if (source.writer === undefined) void this.#poll("periodic");
  }

  /** Like `reloadAfterAbsence`, for changes through the API, whose announcement may not have reached this ruler. */
  reloadMissed(): void {
    if (this.#deps.source.writer !== undefined) this.reloadAfterAbsence();
  }

  /** The catalog is outdated until it has what changed during an absence. */
  reloadAfterAbsence(): void {
    const { clock, source, onChange } = this.#deps;
    const absences = (this.#outdated?.absences ?? 0) + 1;
    if (this.#isLoaded && absences <= ABSENCES_MAX && !this.#stopped.signal.aborted) {
      this.#outdated?.timer.cancel();
      // A changed file applies only at its second periodic poll.
      const untilPoll = this.#pollsBegun + (source.writer === undefined ? 2 : 1);
      const timer = clock.after(OUTDATED_MAX_MS, () => {
        this.#endOutdated();
        onChange();
      });
      this.#outdated = { absences, untilPoll, timer };
    }
    if (!this.#isLoaded || source.writer === undefined || this.#isReloadWaiting) return;
    this.#isReloadWaiting = true;
    void this.#poll("ring-change");
  }

  #endOutdated(): void {
    this.#outdated?.timer.cancel();
    this.#outdated = undefined;
  }

  #poll(reason: "initial" | "periodic" | "ring-change"): Promise<void> {
    const { source, onChange } = this.#deps;
    return this.#read(reason, async (signal) => {
      if (reason === "ring-change") this.#isReloadWaiting = false;
      const poll = ++this.#pollsBegun;
      const loaded = await source.loadAll(signal);
      for (const tenant of new Set([...this.#tenants.keys(), ...loaded.keys()])) {
        await this.#apply(tenant, loaded.get(tenant));
      }
      this.#isLoaded = true;
      this.#failure = undefined;
      if (poll >= (this.#outdated?.untilPoll ?? Infinity)) this.#endOutdated();
      onChange();
    });
  }

  async #apply(tenant: string, rules: TenantRules | undefined): Promise<void> {
    const before = this.#tenants.get(tenant);
    await this.#take(tenant, rules);
    const after = this.#tenants.get(tenant);
    if (after === undefined) return void this.#reloadedMs.delete(tenant);
    const isSame =
      before?.problems.length === 0 &&
      before.groups.length === after.groups.length &&
      after.groups.every((one, at) => one === before.groups[at]);
    if (after.problems.length === 0 && !isSame)
      this.#reloadedMs.set(tenant, this.#deps.clock.nowMs());
  }

  async #followDeletions(): Promise<void> {
    for (const tenant of this.#tenants.keys()) {
      if (await this.#isDeleting(tenant)) await this.refresh(tenant);
    }
    for (const tenant of [...this.#suspended]) {
      const isErasing = await this.#deps.deletedTenants.tryIsErasing(tenant);
      if (isErasing || !(await this.#isDeleting(tenant))) await this.refresh(tenant);
    }
  }

  /** If the bucket cannot tell, what was known last holds. */
  #isDeleting(tenant: string): Promise<boolean> {
    const { deletedTenants } = this.#deps;
    const wasDeleting = this.#suspended.has(tenant) || deletedTenants.isSuspended(tenant);
    return deletedTenants.isDeleting(tenant).catch(() => wasDeleting);
  }

  async #take(tenant: string, rules: TenantRules | undefined): Promise<void> {
    const { logger, onTenantDeleted } = this.#deps;
    const before = this.#tenants.get(tenant);
    if (rules === undefined || rules.groups.length + rules.problems.length === 0) {
      this.#tenants.delete(tenant);
      this.#suspended.delete(tenant);
    } else if (await this.#isDeleting(tenant)) {
      this.#tenants.delete(tenant);
      if (!(await this.#deps.deletedTenants.tryIsErasing(tenant)))
        return void this.#suspended.add(tenant);
      const wasKnown = this.#suspended.delete(tenant) || before !== undefined;
      const groups = await this.#remove(tenant).catch((err: unknown) => {
        // Rule storage may be read-only, which must not fail the load of other tenants.
        logger.warn(
          { tenant, err },
          "cannot delete the rules of a deleted tenant; they do not run",
        );
        return undefined;
      });
      if (groups !== undefined)
        logger.info({ tenant, groups }, "rules of a deleted tenant deleted");
      if (groups !== undefined || wasKnown) await onTenantDeleted(tenant);
    } else {
      this.#tenants.set(tenant, rules);
      this.#suspended.delete(tenant);
      // A refusal for lack of memory has other figures at each poll.
      const keyOf = ({ namespace, name, message }: RuleProblem): string =>
        JSON.stringify([namespace, name, message.replaceAll(/\d+ MiB/g, "")]);
      const known = new Set(before?.problems.map(keyOf));
      const added = rules.problems.filter((one) => !known.has(keyOf(one)));
      for (const { message } of added.slice(0, LOGGED_PROBLEMS_MAX)) {
        logger.warn(
          { tenant, problem: message },
          "cannot load rules; their last good version stays, if there is one",
        );
      }
    }
  }

  async #remove(tenant: string): Promise<number | undefined> {
    return await this.#deps.source.writer?.remove(tenant);
  }

  #read(reason: string, read: (signal: AbortSignal) => Promise<void>): Promise<void> {
    const { clock, logger, metrics } = this.#deps;
    const { signal } = this.#stopped;
    return this.#reads.run(async () => {
      if (signal.aborted) return;
      const startMs = clock.monotonicMs();
      metrics.syncs.inc({ reason });
      try {
        await read(signal);
      } catch (err) {
        if (signal.aborted) return;
        metrics.failedSyncs.inc();
        if (this.#failure === undefined) logger.warn({ err }, "cannot read rule storage");
        this.#failure = errorMessage(err);
      }
      const tookMs = clock.monotonicMs() - startMs;
      metrics.syncDuration.observe(tookMs / 1000);
      this.#retryIfFailed(tookMs);
    });
  }

  #retryIfFailed(tookMs: number): void {
    const hasFailed =
      this.#failure !== undefined ||
      this.#tenants.values().some(({ problems }) => problems.some((one) => one.isTransient));
    if (!hasFailed || this.#pollIntervalMs <= RETRY_MS || this.#stopped.signal.aborted) return;
    const reason = this.#isLoaded ? "periodic" : "initial";
    // Other tenants' changes wait while one slow object is read.
    const delayMs = Math.max(RETRY_MS, this.#failure === undefined ? 4 * tookMs : 0);
    this.#retry ??= this.#deps.clock.after(delayMs, () => {
      this.#retry = undefined;
      void this.#poll(reason);
    });
  }
}

function replaced(known: TenantRules, scope: RuleScope, read: TenantRules): TenantRules {
  return {
    groups: known.groups.filter((one) => !isInScope(one, scope)).concat(read.groups),
    problems: known.problems.filter((one) => !isInScope(one, scope)).concat(read.problems),
  };
}
