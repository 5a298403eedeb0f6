/**
 * A cache on a server, shared by the processes of a cluster. Whatever is wrong with it costs a read at most `timeoutMs`, and after some
 * failures in a row nothing: it is then left alone for a while, and one call after that says whether it is back.
 */
import type { Clock } from "../base/clock.ts";
import { errorMessage } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import type { Cache } from "./cache.ts";
import type { CacheClient } from "./cache-client.ts";
import { decodeEntry, encodeEntry } from "./entry-frame.ts";
import type { CacheMetrics } from "./metrics.ts";

export interface RemoteCacheOptions {
  /** For metrics and the log: "index-cache". */
  readonly name: string;
  readonly timeoutMs: number;
  readonly itemMaxBytes: number;
  /** Values that wait to be written; more are dropped. */
  readonly writesMaxBytes: number;
  /** After so many failures in a row it is left alone for `cooldownMs`. */
  readonly failuresMax: number;
  readonly cooldownMs: number;
}

export const REMOTE_CACHE_DEFAULTS = {
  timeoutMs: 200,
  itemMaxBytes: 16 * 1024 * 1024,
  writesMaxBytes: 32 * 1024 * 1024,
  failuresMax: 3,
  cooldownMs: 10_000,
} as const;

export interface RemoteCacheDependencies {
  readonly client: CacheClient;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: CacheMetrics;
}

type Operation = "get" | "set";

const LATE = Symbol("late");

export class RemoteCache implements Cache {
  readonly #options: RemoteCacheOptions;
  readonly #deps: RemoteCacheDependencies;
  #failures = 0;
  /** Until then it is left alone. */
  #restsUntilMs = 0;
  #writingBytes = 0;

  constructor(options: RemoteCacheOptions, deps: RemoteCacheDependencies) {
    this.#options = options;
    this.#deps = deps;
    deps.client.onError((error) => this.#note("get", error));
  }

  async get(keys: readonly string[]): Promise<(Uint8Array | undefined)[]> {
    const values = new Array<Uint8Array | undefined>(keys.length).fill(undefined);
    if (keys.length === 0 || this.#isResting("get")) return values;
    const { client, clock } = this.#deps;
    const startMs = clock.monotonicMs();
    const all = Promise.all(
      keys.map(async (key, i) => {
        const bytes = await client.get(key);
        if (bytes !== null) values[i] = this.#decoded(key, bytes);
      }),
    );
    const outcome = await this.#inTime(all);
    this.#observe("get", startMs);
    if (outcome === undefined) this.#failures = 0;
    else this.#note("get", outcome);
    // What comes later must not change the answer.
    return values.slice();
  }

  set(key: string, value: Uint8Array, ttlMs: number): void {
    const { itemMaxBytes, writesMaxBytes } = this.#options;
    if (value.length > itemMaxBytes || this.#isResting("set")) return;
    if (this.#writingBytes + value.length > writesMaxBytes) {
      this.#fail("set", "queue-full");
      return;
    }
    void this.#write(key, value, ttlMs);
  }

  async close(): Promise<void> {
    this.#deps.client.close();
  }

  async #write(key: string, value: Uint8Array, ttlMs: number): Promise<void> {
    const startMs = this.#deps.clock.monotonicMs();
    this.#writingBytes += value.length;
    try {
      await this.#deps.client.set(key, encodeEntry(key, value), ttlMs);
      this.#failures = 0;
    } catch (error) {
      this.#note("set", error);
    } finally {
      this.#writingBytes -= value.length;
      this.#observe("set", startMs);
    }
  }

  #decoded(key: string, bytes: Uint8Array): Uint8Array | undefined {
    const value = decodeEntry(key, bytes);
    if (value === undefined) this.#fail("get", "damaged");
    return value;
  }

  /** Undefined: it went well; otherwise the error, or LATE. */
  async #inTime(work: Promise<unknown>): Promise<unknown> {
    const { promise, resolve } = Promise.withResolvers<unknown>();
    const timer = this.#deps.clock.after(this.#options.timeoutMs, () => resolve(LATE));
    work.then(() => resolve(undefined), resolve);
    const outcome = await promise;
    timer.cancel();
    return outcome;
  }

  #isResting(operation: Operation): boolean {
    if (this.#failures < this.#options.failuresMax) return false;
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs < this.#restsUntilMs) {
      this.#fail(operation, "circuit-open");
      return true;
    }
    // This call is the one that tries; the others wait for what comes of it.
    this.#restsUntilMs = nowMs + this.#options.cooldownMs;
    return false;
  }

  #note(operation: Operation, error: unknown): void {
    this.#fail(operation, reasonOf(error));
    this.#failures++;
    if (this.#failures !== this.#options.failuresMax) return;
    const { clock, logger } = this.#deps;
    this.#restsUntilMs = clock.monotonicMs() + this.#options.cooldownMs;
    const reason = error === LATE ? "the request timed out" : errorMessage(error);
    logger.warn(
      { cache: this.#options.name, reason },
      "cache server is failing; circuit breaker opened",
    );
  }

  #fail(operation: Operation, reason: string): void {
    this.#deps.metrics.failures.inc({ name: this.#options.name, operation, reason });
  }

  #observe(operation: Operation, startMs: number): void {
    const { clock, metrics } = this.#deps;
    const { name } = this.#options;
    metrics.operations.inc({ name, operation });
    metrics.durationSeconds.observe({ name, operation }, (clock.monotonicMs() - startMs) / 1000);
  }
}

function reasonOf(error: unknown): string {
  if (error === LATE) return "timeout";
  const message = errorMessage(error);
  if (/timed out|timeout|ETIMEDOUT/.test(message)) return "timeout";
  if (/^(?:SERVER_|CLIENT_)?ERROR/.test(message)) return "server-error";
  return error instanceof Error && error.name === "ReplyError" ? "server-error" : "network";
}
