/** Remembers for each tenant since when this process has answered pushes with an error that senders retry. */
import type { FastifyRequest } from "fastify";
import { LRUCache } from "lru-cache";
import type { Clock } from "../base/clock.ts";
import type { Answered } from "../http/server.ts";
import type { PushFailures } from "../rpc/sender-progress.ts";

const TENANTS_MAX = 10_000;
/** A run of failures ends after this long without one. It equals the default lookback, within which a sender must push again. */
const KEPT_MS = 5 * 60_000;

export class FailedPushes {
  readonly #clock: Clock;
  /** The times are on the monotonic clock. */
  readonly #runs = new LRUCache<string, { firstMs: number; lastMs: number }>({ max: TENANTS_MAX });

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Status 499 means that the sender gave up waiting. */
  count(request: FastifyRequest, { status }: Answered): void {
    if (request.routeOptions.config.isPush === true && (status >= 499 || status === 429))
      this.note(request.tenant);
  }

  note(tenant: string): void {
    const lastMs = this.#clock.monotonicMs();
    this.#runs.set(tenant, { firstMs: lastMs - (this.of(tenant)?.firstAgoMs ?? 0), lastMs });
  }

  of(tenant: string): PushFailures | undefined {
    const [run, nowMs] = [this.#runs.peek(tenant), this.#clock.monotonicMs()];
    if (run === undefined || nowMs - run.lastMs > KEPT_MS) return undefined;
    return { firstAgoMs: nowMs - run.firstMs, lastAgoMs: nowMs - run.lastMs };
  }
}
