/** Delivers one tenant's alerts to one Alertmanager, one request at a time, with retries. */
import type { Timer } from "../../base/clock.ts";
import { errorMessage } from "../../base/errors.ts";
import type { PostResponse } from "../../sys/http-poster.ts";
import type { AlertmanagerClient } from "./client.ts";
import type { NotifierMetrics } from "./metrics.ts";
import { withEnd } from "./payload.ts";
import { AlertQueue, bytesInBody, type DropReason, type QueuedAlert } from "./queue.ts";
import { RemoteClock } from "./remote-clock.ts";
import type { NotifierDependencies, NotifierOptions } from "./types.ts";

export interface SenderContext extends Pick<NotifierDependencies, "clock" | "random" | "logger"> {
  readonly tenant: string;
  readonly options: NotifierOptions;
  readonly metrics: NotifierMetrics;
  readonly client: () => AlertmanagerClient;
  readonly onDrop: (reason: DropReason, count: number) => void;
  readonly onProgress: () => void;
}

const BACKOFF_MIN_MS = 250;
const BACKOFF_MAX_MS = 10_000;
/** nginx's default limit. */
const BODY_BYTES_MAX = 1 << 20;
/** A proxy's lower limit is tried again after this time, since it may have been raised. */
const LIMIT_KEPT_MS = 3_600_000;
const BODY_SHOWN_MAX = 300;
/** These are about the alerts. Other statuses can change: a restart, a corrected password. */
const REJECTED = new Set([400, 413, 422]);

export class Sender {
  readonly #url: string;
  readonly #credentials: string | undefined;
  readonly #context: SenderContext;
  readonly #queue: AlertQueue;
  readonly #remote: RemoteClock;
  readonly #labels: { readonly user: string; readonly alertmanager: string };
  /** At most one of the two is set. */
  #request: AbortController | undefined;
  #timer: Timer | undefined;
  #failures = 0;
  /** The last batch is sent again for its ends. Only once, since a load balancer may show several clocks. */
  #isCorrecting = false;
  #hasResponded = false;
  #hasWarned = false;
  /** Half of the last body that was too large. */
  #limit = { bytes: BODY_BYTES_MAX, untilMs: 0 };
  #isClosed = false;

  constructor(url: string, credentials: string | undefined, context: SenderContext) {
    this.#url = url;
    this.#credentials = credentials;
    this.#context = context;
    this.#queue = new AlertQueue(context.options.queueCapacity, context.onDrop);
    this.#remote = new RemoteClock(context.clock);
    this.#labels = { user: context.tenant, alertmanager: url };
    context.metrics.sent.inc(this.#labels, 0);
    context.metrics.errors.inc(this.#labels, 0);
  }

  get length(): number {
    return this.#queue.length;
  }

  get memoryBytes(): number {
    return this.#queue.memoryBytes;
  }

  add(alerts: readonly QueuedAlert[]): void {
    this.#queue.add(alerts, this.#failures === 0);
    if (this.#timer === undefined) this.sendNow();
  }

  /** Ends a backoff. */
  sendNow(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#request !== undefined) return;
    const nowMs = this.#context.clock.monotonicMs();
    const bytesMax = nowMs < this.#limit.untilMs ? this.#limit.bytes : BODY_BYTES_MAX;
    const batch = this.#queue.nextBatch(this.#context.options.maxBatchSize, bytesMax, nowMs);
    if (batch.length > 0) void this.#deliver(batch);
  }

  /** Returns the alerts that were not delivered. */
  close(): QueuedAlert[] {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#request?.abort(new Error("the request was cancelled"));
    this.#context.metrics.sent.remove(this.#labels);
    this.#context.metrics.errors.remove(this.#labels);
    return this.#queue.takeAll();
  }

  async #deliver(batch: readonly QueuedAlert[]): Promise<void> {
    const { clock, metrics, tenant, logger, onDrop, onProgress } = this.#context;
    const startMs = clock.monotonicMs();
    const { status, body, isMisdated } = await this.#post(batch);
    this.#request = undefined;
    if (this.#isClosed) return;
    metrics.latencySeconds.observe({ user: tenant }, (clock.monotonicMs() - startMs) / 1000);
    metrics.sent.inc(this.#labels, batch.length);
    const isAccepted = status >= 200 && status < 300;
    if (!isAccepted) metrics.errors.inc(this.#labels, batch.length);
    const shown = body.slice(0, BODY_SHOWN_MAX).trim();
    const reason = status === 0 ? shown : `status ${status}: ${shown}`;
    const fields = { alertmanager: this.#url, alerts: batch.length, reason };
    if (isAccepted) {
      if (this.#failures > 0)
        logger.info({ alertmanager: this.#url }, "Alertmanager accepts alerts again");
      this.#failures = 0;
      this.#isCorrecting = !this.#isCorrecting && isMisdated === true;
      if (!this.#isCorrecting) this.#queue.remove(batch);
    } else if (status === 413 && batch.length > 1) {
      const bytes = batch.reduce((sum, alert) => sum + bytesInBody(alert), 0) / 2 + 1;
      this.#limit = { bytes, untilMs: clock.monotonicMs() + LIMIT_KEPT_MS };
    } else if (REJECTED.has(status)) {
      logger.warn(fields, "Alertmanager rejected alerts");
      this.#queue.remove(batch);
      onDrop("rejected", batch.length);
    } else {
      if (this.#failures % 20 === 0) logger.warn(fields, "cannot send alerts; retrying");
      this.#backOff();
      this.#queue.trim();
    }
    if (this.#timer === undefined) this.sendNow();
    onProgress();
  }

  #backOff(): void {
    const { clock, random, onProgress } = this.#context;
    const delayMs = Math.min(BACKOFF_MIN_MS * 2 ** this.#failures++, BACKOFF_MAX_MS);
    this.#timer = clock.after(delayMs * (0.5 + random.float() / 2), () => {
      this.sendNow();
      onProgress();
    });
  }

  /** Status 0: no response came, and the body says why. `isMisdated`: by the clock that the response shows. */
  async #post(batch: readonly QueuedAlert[]): Promise<PostResponse & { isMisdated?: boolean }> {
    const request = new AbortController();
    this.#request = request;
    const isMisdated = (alert: QueuedAlert): boolean => this.#remote.isMisdated(alert);
    try {
      // A first batch that arrived as resolved would use up its groups' first notification.
      if (!this.#hasResponded) await this.#send([], request);
      if (batch.some(isMisdated)) this.#warnOfClock();
      const sent = batch.map((alert) => withEnd(alert, this.#remote.correctedEndMs(alert)));
      const response = await this.#send(sent, request);
      return { ...response, isMisdated: sent.some(isMisdated) };
    } catch (error) {
      return { status: 0, body: errorMessage(error) };
    }
  }

  async #send(alerts: readonly QueuedAlert[], request: AbortController): Promise<PostResponse> {
    const { clock, options, tenant, client } = this.#context;
    const sentMs = clock.monotonicMs();
    const timeout = clock.after(options.timeoutMs, () =>
      request.abort(new Error(`no response within notification_timeout (${options.timeoutMs} ms)`)),
    );
    try {
      const response = await client().post({
        url: this.#url,
        credentials: this.#credentials,
        tenant,
        body: `[${alerts.map(({ json }) => json).join(",")}]`,
        signal: request.signal,
      });
      // A server error may come from a proxy.
      if (response.status < 500) {
        this.#hasResponded = true;
        this.#remote.note(response.dateMs, sentMs);
      }
      return response;
    } finally {
      timeout.cancel();
    }
  }

  #warnOfClock(): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const message = "a ruler's clock differs from Alertmanager's: correcting the ends of alerts";
    this.#context.logger.warn({ alertmanager: this.#url }, message);
  }
}
