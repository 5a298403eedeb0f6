/** The alerts that one Alertmanager has not accepted yet, oldest first. */

export interface QueuedAlert {
  /** Labels and start time. A later state of the same alert replaces an earlier one. */
  readonly key: string;
  readonly json: string;
  readonly isFiring: boolean;
  readonly endsAtMs: number;
  /** On the monotonic clock. */
  readonly expiresAtMs: number;
  readonly withdrawn?: AbortSignal | undefined;
}

export type DropReason =
  "queue-full" | "expired" | "rejected" | "no-alertmanager" | "no-memory" | "shutdown";

/** Characters of JSON. The queues of one tenant share their strings. */
const QUEUE_SIZE_MAX = 32 << 20;
const ENTRY_BYTES = 200;

/** With the comma or bracket after it. */
export function bytesInBody({ json }: QueuedAlert): number {
  return Buffer.byteLength(json) + 1;
}

export class AlertQueue {
  readonly #alerts = new Map<string, QueuedAlert>();
  readonly #capacity: number;
  readonly #onDrop: (reason: DropReason, count: number) => void;
  #size = 0;

  constructor(capacity: number, onDrop: (reason: DropReason, count: number) => void) {
    this.#capacity = capacity;
    this.#onDrop = onDrop;
  }

  get length(): number {
    return this.#alerts.size;
  }

  /** An alert has its JSON, and a key that repeats most of it. */
  get memoryBytes(): number {
    return 2 * this.#size + ENTRY_BYTES * this.length;
  }

  /** `isDraining`: only their size limits them. Or the same alerts would be dropped from each repeat of a large group. */
  add(alerts: readonly QueuedAlert[], isDraining = false): void {
    for (const alert of alerts) {
      this.#size += alert.json.length - (this.#alerts.get(alert.key)?.json.length ?? 0);
      this.#alerts.set(alert.key, alert);
    }
    this.trim(isDraining);
  }

  trim(isDraining = false): void {
    const lengthBefore = this.length;
    for (const oldest of this.#alerts.values()) {
      if ((isDraining || this.length <= this.#capacity) && this.#size <= QUEUE_SIZE_MAX) break;
      this.#delete(oldest);
    }
    this.#onDrop("queue-full", lengthBefore - this.length);
  }

  /** They stay queued until `remove`, so that a failed request cannot reorder states. Only a single alert can exceed `bytesMax`. */
  nextBatch(countMax: number, bytesMax: number, nowMs: number): QueuedAlert[] {
    const batch: QueuedAlert[] = [];
    let expired = 0;
    let bytes = 1;
    for (const alert of this.#alerts.values()) {
      if (batch.length >= countMax) break;
      if (alert.withdrawn?.aborted === true) this.#delete(alert);
      else if (alert.expiresAtMs <= nowMs) {
        this.#delete(alert);
        expired++;
      } else {
        bytes += bytesInBody(alert);
        if (bytes > bytesMax && batch.length > 0) break;
        batch.push(alert);
      }
    }
    this.#onDrop("expired", expired);
    return batch;
  }

  /**
   * Leaves those that were replaced in the meantime. A repeat goes to the back, or a slow Alertmanager would get only the first
   * batch. A resolution stays before the next alert with its labels.
   */
  remove(alerts: readonly QueuedAlert[]): void {
    for (const { key, json } of alerts) {
      const latest = this.#alerts.get(key);
      if (latest?.json === json) this.#delete(latest);
      else if (latest?.isFiring) {
        this.#alerts.delete(key);
        this.#alerts.set(key, latest);
      }
    }
  }

  takeAll(): QueuedAlert[] {
    const all = [...this.#alerts.values()];
    this.#alerts.clear();
    this.#size = 0;
    return all;
  }

  #delete(alert: QueuedAlert): void {
    this.#alerts.delete(alert.key);
    this.#size -= alert.json.length;
  }
}
