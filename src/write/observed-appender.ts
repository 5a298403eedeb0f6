/** Reports how the writes of all producers in this process fare. */
import type { Limits } from "../model/limits.ts";
import type { RejectedSamples } from "../rpc/ingester.ts";
import type { Appender } from "./appender.ts";
import type { WriteBatch } from "./batch.ts";

export interface WriteObserver {
  onStored(tenant: string): void;
  onFailed(tenant: string, error: unknown): void;
}

export class ObservedAppender implements Appender {
  observer: WriteObserver | undefined;
  readonly #inner: Appender;

  constructor(inner: Appender) {
    this.#inner = inner;
  }

  append(batch: WriteBatch, limits: Limits): Promise<readonly RejectedSamples[]> {
    const { observer } = this;
    const { tenant, seriesCount } = batch;
    const appended = this.#inner.append(batch, limits);
    // An empty batch says nothing about the ingesters.
    if (observer !== undefined && seriesCount > 0) {
      appended.then(
        () => observer.onStored(tenant),
        (error: unknown) => observer.onFailed(tenant, error),
      );
    }
    return appended;
  }
}
