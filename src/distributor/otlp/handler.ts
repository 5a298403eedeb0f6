/** Stores an OTLP request that a client or another distributor has sent. */
import { OpError } from "../../base/errors.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { ExportResult, ForwardedExport } from "../../rpc/calls/otlp.ts";
import type { Admission } from "../admission.ts";
import type { Distributor } from "../distributor.ts";
import type { Allowance } from "../push-memory.ts";
import type { PushOutcome } from "../push-outcome.ts";
import { errorOf } from "../routes.ts";
import { expectedBytes } from "./decompress.ts";
import type { Converted, ConverterDependencies, DeltaConverter } from "./deltas/converter.ts";
import { lossOf } from "./loss.ts";
import type { NewCounters } from "./new-counters.ts";
import type { OtlpBody, OtlpOptions, OtlpReceiver } from "./receiver.ts";

export interface OtlpDependencies {
  readonly distributor: Distributor;
  readonly limits: LimitsSource;
  readonly converter: Pick<DeltaConverter, "convert">;
  readonly lastSamples?: ConverterDependencies["lastSamples"];
  /** Resolves to undefined if this distributor adds up the tenant's deltas. */
  readonly forward: (request: ForwardedExport) => Promise<ExportResult | undefined>;
  /** Lets the event loop turn. */
  readonly pause: () => Promise<void>;
  readonly noteGarbage?: ((bytes: number) => void) | undefined;
}

/** What a request lost, if the rest of it is stored. */
export interface PartialLoss {
  readonly points: number;
  readonly error: OpError;
}

interface Context {
  readonly admission: Admission;
  /** It comes from another distributor, and goes no further. */
  readonly isForwarded?: boolean;
}

/** Of a decompressed body's size: the allowance that it usually needs. */
const EXPANSION = { protobuf: 16, json: 5 } as const;
/** The least that is tried first, since a few histograms or deltas make far more series than that. */
const FIRST_BYTES = 8 * 2 ** 20;
/** Of a translation's size: itself, a kernel's copy of it, and its rows. */
const TRANSLATION_COPIES = 4;

export class OtlpHandler {
  readonly #options: OtlpOptions;
  readonly #deps: OtlpDependencies;
  #receiver: OtlpReceiver | undefined;
  #newCounters: NewCounters | undefined;

  constructor(options: OtlpOptions, deps: OtlpDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Throws if nothing is stored. */
  async store(body: OtlpBody, context: Context): Promise<PartialLoss | undefined> {
    const { distributor, lastSamples, pause } = this.#deps;
    if (this.#receiver === undefined) {
      const [code, counters] = await Promise.all([
        import("./receiver.ts"),
        import("./new-counters.ts"),
      ]);
      this.#receiver ??= new code.OtlpReceiver(this.#options, pause);
      this.#newCounters ??= lastSamples && new counters.NewCounters({ distributor, lastSamples });
    }
    const receiver = this.#receiver;
    const { memory } = distributor;
    const firstBytes = Math.max(
      EXPANSION[body.encoding] * expectedBytes(body.bytes, body.compression),
      Math.min(FIRST_BYTES, memory.quickBytesMax),
    );
    return await memory.run(body.tenant, firstBytes, (allowance) =>
      this.#store(receiver, body, context, allowance),
    );
  }

  /** It never waits for memory: a request that waits for its delta streams holds some. */
  async #store(
    receiver: OtlpReceiver,
    body: OtlpBody,
    { admission, isForwarded = false }: Context,
    allowance: Allowance,
  ): Promise<PartialLoss | undefined> {
    const { distributor, limits, converter, forward, noteGarbage } = this.#deps;
    const { tenant, bytes, extraLabels } = body;
    const translation = await receiver.translate(body, allowance.bytes, {
      limits: limits.forTenant(tenant),
      validTimes: distributor.validTimesOf(tenant),
    });
    const { deltas } = translation;
    const isSmall =
      translation.body.length <= distributor.memory.quickBytesMax / TRANSLATION_COPIES;
    if (isSmall && deltas === undefined)
      allowance.keep(TRANSLATION_COPIES * translation.body.length);
    noteGarbage?.(translation.body.buffer.byteLength);
    const push = async (all: Buffer, freeSamples = 0, summedBytes = 0): Promise<PushOutcome> => {
      admission.resize(bytes.length + all.length);
      const memoryBytes = allowance.bytes - all.length - (deltas?.heldBytes ?? 0);
      const context = {
        admission,
        freeSamples,
        memoryBytes,
        extraLabels,
        summedBytes,
        format: "1.0-uncompressed",
      } as const;
      const outcome = await distributor.push(tenant, all, context);
      return isForwarded ? withExamples(outcome) : outcome;
    };
    const forwarded = deltas && !isForwarded ? await forward(body) : undefined;
    if (forwarded !== undefined) return forwarded.loss && partialLoss(forwarded.loss);
    const series = (await this.#newCounters?.withStarts(body, translation)) ?? translation.body;
    const { outcome, omission, hasStoredBefore }: Converted = deltas
      ? await converter.convert(body, deltas, (totals, repeatedSamples) =>
          push(Buffer.concat([totals, series]), repeatedSamples, totals.length),
        )
      : { outcome: await push(series) };
    if (outcome.counts === undefined || outcome.status > 400) throw errorOf(outcome);
    this.#newCounters?.remember(body, translation);
    const omissions = [...translation.omissions, ...(omission ? [omission] : [])];
    const loss = lossOf(
      { ...translation, omissions },
      outcome,
      distributor.countsOf(tenant),
      hasStoredBefore,
    );
    if (loss?.isTotal === true) throw loss.error;
    return loss;
  }

  /** The distributor that forwarded it has applied the request rate limit. */
  async storeForwarded(request: ForwardedExport, signal?: AbortSignal): Promise<ExportResult> {
    const admission = this.#deps.distributor.admitForwarded(request.tenant, request.bytes.length);
    if ("status" in admission) throw errorOf(admission);
    try {
      const body = { ...request, isAbandoned: () => signal?.aborted === true };
      const loss = await this.store(body, { admission, isForwarded: true });
      if (loss === undefined) return {};
      const { message, data } = loss.error;
      return { loss: { points: loss.points, message, data: { ...data } } };
    } finally {
      admission.release();
    }
  }
}

function partialLoss({ points, message, data }: NonNullable<ExportResult["loss"]>): PartialLoss {
  return { points, error: new OpError("push-invalid", message, data) };
}

/** JSON has no place for an example that is a function. */
function withExamples(outcome: PushOutcome): PushOutcome {
  const refusals = outcome.refusals?.map(({ example, ...rest }) => ({
    ...rest,
    example: typeof example === "string" ? example : example(),
  }));
  return refusals ? { ...outcome, refusals } : outcome;
}
