import type { LocalIngester, PushResponse, RejectedSamples, SeriesBatch } from "../rpc/ingester.ts";
import { type Appender, type RemoteTimeout, withinTimeout } from "./appender.ts";
import { resendUnknown, type WriteBatch } from "./batch.ts";
import type { AppenderMetrics } from "./metrics.ts";

export interface LocalAppenderDependencies extends RemoteTimeout {
  readonly ingester: Pick<LocalIngester, "push">;
  readonly metrics: Pick<AppenderMetrics, "seriesResent">;
}

/** Single-process mode: the batch goes to the process's own ingester, without a frame. */
export class LocalAppender implements Appender {
  readonly #deps: LocalAppenderDependencies;

  constructor(deps: LocalAppenderDependencies) {
    this.#deps = deps;
  }

  async append(batch: WriteBatch): Promise<readonly RejectedSamples[]> {
    const { ingester, metrics } = this.#deps;
    const send = (rows: SeriesBatch): Promise<PushResponse> =>
      withinTimeout(this.#deps, ingester.push(batch.tenant, rows));
    const response = await send(batch);
    if (response.unknownSeries.length === 0) return response.rejected;
    metrics.seriesResent.inc(response.unknownSeries.length);
    return await resendUnknown(batch, undefined, { ingester: "the ingester", response }, send);
  }
}
