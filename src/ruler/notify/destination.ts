/** One entry of a tenant's `alertmanager_url`: a sender for each Alertmanager that it resolves to. */
import type { Timer } from "../../base/clock.ts";
import { errorMessage } from "../../base/errors.ts";
import type { Target } from "./config.ts";
import { type Discovery, urlOf } from "./discovery.ts";
import { AlertQueue, type QueuedAlert } from "./queue.ts";
import { Sender, type SenderContext } from "./sender.ts";

/** Between lookups while no Alertmanager is known. */
const RETRY_MS = 5_000;

export class Destination {
  readonly #target: Target;
  readonly #discovery: Discovery;
  readonly #context: SenderContext;
  readonly #senders = new Map<string, Sender>();
  /** Holds the alerts until the first lookup succeeds. */
  readonly #waiting: AlertQueue;
  #timer: Timer | undefined;
  #isFailing = false;
  #isClosed = false;

  constructor(target: Target, discovery: Discovery, context: SenderContext) {
    this.#target = target;
    this.#discovery = discovery;
    this.#context = context;
    this.#waiting = new AlertQueue(context.options.queueCapacity, context.onDrop);
    if (target.lookup === undefined) this.#setUrls([urlOf(target, target)]);
    else void this.#refresh(Math.min(RETRY_MS, context.options.refreshIntervalMs));
  }

  get alertmanagers(): number {
    return this.#senders.size;
  }

  /** Of the longest queue. */
  get length(): number {
    let length = this.#waiting.length;
    for (const sender of this.#senders.values()) length = Math.max(length, sender.length);
    return length;
  }

  /** Of the largest queue, since they share their alerts. */
  get memoryBytes(): number {
    let bytes = this.#waiting.memoryBytes;
    for (const sender of this.#senders.values()) bytes = Math.max(bytes, sender.memoryBytes);
    return bytes;
  }

  add(alerts: readonly QueuedAlert[]): void {
    if (this.#senders.size === 0) this.#waiting.add(alerts);
    for (const sender of this.#senders.values()) sender.add(alerts);
  }

  sendNow(): void {
    for (const sender of this.#senders.values()) sender.sendNow();
  }

  /** Returns the alerts that some Alertmanager has not got. */
  close(): QueuedAlert[] {
    this.#isClosed = true;
    this.#timer?.cancel();
    return this.#setUrls([]);
  }

  async #refresh(intervalMs: number): Promise<void> {
    const { clock, logger, options, onDrop, onProgress } = this.#context;
    try {
      const urls = await this.#discovery.urls(this.#target, intervalMs / 2);
      if (this.#isClosed) return;
      this.#isFailing = false;
      onDrop("no-alertmanager", this.#setUrls(urls).length);
    } catch (error) {
      if (this.#isClosed) return;
      const fields = {
        name: this.#target.host,
        known: this.#senders.size,
        reason: errorMessage(error),
      };
      if (!this.#isFailing) logger.warn(fields, "cannot resolve the Alertmanagers; retrying");
      this.#isFailing = true;
    }
    const { refreshIntervalMs } = options;
    const delayMs =
      this.#senders.size > 0 ? refreshIntervalMs : Math.min(RETRY_MS, refreshIntervalMs);
    this.#timer = clock.after(delayMs, () => void this.#refresh(delayMs));
    onProgress();
  }

  /** New Alertmanagers take over the alerts of those that are gone. Returns them if none is new. */
  #setUrls(urls: readonly string[]): QueuedAlert[] {
    const left = [this.#waiting.takeAll()];
    for (const [url, sender] of this.#senders) {
      if (urls.includes(url)) continue;
      left.push(sender.close());
      this.#senders.delete(url);
    }
    const alerts = distinct(left.flat());
    const added = urls.filter((url) => !this.#senders.has(url));
    for (const url of added) {
      const sender = new Sender(url, this.#target.credentials, this.#context);
      this.#senders.set(url, sender);
      sender.add(alerts);
    }
    return added.length === 0 ? alerts : [];
  }
}

/** Queues hold only the latest state of an alert, so entries with the same key are the same. */
export function distinct(alerts: readonly QueuedAlert[]): QueuedAlert[] {
  return [...new Map(alerts.map((alert) => [alert.key, alert])).values()];
}
