/** A tenant's limits on requests and samples per second, of which each distributor that uses them enforces a share. */
import type { Clock } from "../base/clock.ts";
import type { Limits } from "../model/limits.ts";
import { ingestionRateText, requestRateText } from "./messages.ts";
import { addTo } from "./metrics.ts";
import { invalid, type PushOutcome, type Refuse } from "./push-outcome.ts";
import { type Intake, rowText } from "./push-result.ts";
import { CatchUp, ingestionBurst, requestBurst } from "./rate-limiter.ts";
import { RateShares, type SharedUse } from "./rate-shares.ts";
import type { TenantState } from "./tenants.ts";

export interface RateLimitsDependencies {
  readonly clock: Clock;
  /** Distributors that share the tenants' rate limits, this one included; 1 when absent. */
  readonly healthyDistributors?: () => number;
  /** Absent: all of them get equal shares. */
  readonly sharedUse?: SharedUse | undefined;
}

/** Each check returns the refusal, or undefined if the push may go on. */
export class RateLimits {
  readonly #deps: RateLimitsDependencies;
  readonly #refuse: Refuse;
  readonly #catchUp: CatchUp;
  readonly #tickMs: number;
  readonly #shares: RateShares | undefined;

  constructor(deps: RateLimitsDependencies, refuse: Refuse, tickMs: number) {
    this.#deps = deps;
    this.#refuse = refuse;
    this.#catchUp = new CatchUp(tickMs);
    this.#tickMs = tickMs;
    this.#shares = deps.sharedUse && new RateShares(deps.sharedUse);
  }

  tick(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    this.#catchUp.tick(nowMs);
    this.#shares?.tick(this.#tickMs, nowMs);
  }

  /** This distributor's part of the request rate limit. */
  requestShare(tenant: string, { requestRate }: Limits): number {
    return requestRate / (this.#shares?.users(requestsOf(tenant)) ?? this.#distributors());
  }

  checkRequest(
    tenant: string,
    state: TenantState,
    limits: Limits,
    retryAttempt?: string,
  ): PushOutcome | undefined {
    const nowMs = this.#deps.clock.monotonicMs();
    const users = this.#users(requestsOf(tenant), 1, limits.requestRate, nowMs);
    const ratePerSecond = limits.requestRate / users;
    const rate = { ratePerSecond, burst: requestBurst(limits) };
    if (state.requestLimiter.tryTake(1, rate, nowMs, this.#catchUp.leftMs(nowMs))) return undefined;
    addTo(state.counts.discardedRequests, "rate_limited", 1);
    return this.#limited(limits, requestRateText(limits, users), retryAttempt);
  }

  /** Accepts all of the push or none. */
  checkSamples(intake: Intake, state: TenantState, retryAttempt?: string): PushOutcome | undefined {
    const { tenant, limits, samples, exemplarsAndMetadata } = intake;
    const [exemplars, metadata] = [
      exemplarsAndMetadata?.exemplars.length ?? 0,
      exemplarsAndMetadata?.metadata.length ?? 0,
    ];
    const items = samples + exemplars + metadata;
    const hasRate = limits.ingestionRate >= 0;
    const nowMs = this.#deps.clock.monotonicMs();
    const users = hasRate ? this.#users(tenant, items, limits.ingestionRate, nowMs) : 1;
    const burst = ingestionBurst(limits, users);
    const rate = { ratePerSecond: limits.ingestionRate / users, burst };
    const fits = hasRate
      ? state.ingestionLimiter.tryTake(items, rate, nowMs, this.#catchUp.leftMs(nowMs))
      : items <= burst;
    if (fits) return undefined;
    addTo(state.counts.discardedSamples, "rate_limited", samples);
    if (exemplars > 0) addTo(state.counts.discardedExemplars, "rate_limited", exemplars);
    if (metadata > 0) addTo(state.counts.discardedMetadata, "rate_limited", metadata);
    const text = ingestionRateText(limits, { burst, items, users });
    // No wait makes this push fit. A sender that retried it would hold up all its other samples.
    const isHopeless = burst > 0 && items > burst;
    const outcome = isHopeless ? invalid(text) : this.#limited(limits, text, retryAttempt);
    const example = (): string => (samples === 0 ? "" : rowText(intake, 0));
    return { ...outcome, refusals: [{ id: "tenant-max-ingestion-rate", samples, text, example }] };
  }

  #users(name: string, count: number, limit: number, nowMs: number): number {
    const all = this.#distributors();
    return this.#shares?.demand(name, count, limit / all, nowMs) ?? all;
  }

  #distributors(): number {
    return Math.max(1, this.#deps.healthyDistributors?.() ?? 1);
  }

  #limited(limits: Limits, message: string, retryAttempt: string | undefined): PushOutcome {
    const status = limits.serviceOverloadStatusCodeOnRateLimitEnabled ? 529 : 429;
    return this.#refuse("rate-limited", status, message, retryAttempt);
  }
}

/** No tenant has a slash in its name. */
function requestsOf(tenant: string): string {
  return `${tenant}/requests`;
}
