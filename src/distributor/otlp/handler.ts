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
import type { List } from "./listing.ts";
import { lossOf } from "./loss.ts";
import type { NewCounters } from "./new-counters.ts";
import type { OtlpBody, OtlpOptions, OtlpReceiver, Rules } from "./receiver.ts";
import type { Renames, RenamesDependencies } from "./renames.ts";
import type { StoredSamplesDependencies } from "./stored-samples.ts";
import type { Translation } from "./translate.ts";

export interface OtlpDependencies extends Pick<RenamesDependencies, "tellEnded"> {
  readonly distributor: Distributor;
  readonly limits: LimitsSource;
  readonly lastSamples: StoredSamplesDependencies["lastSamples"];
  readonly select: RenamesDependencies["select"];
  readonly appender: RenamesDependencies["appender"];
  /** Passes the request to a distributor of release 0.5.0. Resolves to undefined if none runs. */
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
  /** It comes from another distributor, which gets the result as JSON. */
  readonly isForwarded?: boolean;
}

/** They are loaded at the first request. */
interface Stages {
  readonly receiver: OtlpReceiver;
  readonly newCounters: NewCounters;
  readonly renames: Renames;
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
  #stages: Promise<Stages> | undefined;

  constructor(options: OtlpOptions, deps: OtlpDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Throws if nothing is stored. */
  async store(body: OtlpBody, context: Context): Promise<PartialLoss | undefined> {
    const { distributor, forward } = this.#deps;
    // Release 0.5.0 would not set the extra labels.
    const forwarded = body.extraLabels === undefined ? await forward(body) : undefined;
    if (forwarded !== undefined) {
      (await this.#stages)?.renames.forget();
      return forwarded.loss && partialLoss(forwarded.loss);
    }
    const stages = await (this.#stages ??= this.#load());
    const { memory } = distributor;
    const firstBytes = Math.max(
      EXPANSION[body.encoding] * expectedBytes(body.bytes, body.compression),
      Math.min(FIRST_BYTES, memory.quickBytesMax),
    );
    return await memory.run(body.tenant, firstBytes, (allowance) =>
      this.#store(stages, body, context, allowance),
    );
  }

  /** Another distributor has ended the series of these names. */
  async noteEnded(names: readonly string[]): Promise<void> {
    (await this.#stages)?.renames.noteEnded(names);
  }

  async #load(): Promise<Stages> {
    const [{ OtlpReceiver }, { NewCounters }, { Renames }] = await Promise.all([
      import("./receiver.ts"),
      import("./new-counters.ts"),
      import("./renames.ts"),
    ]);
    return {
      receiver: new OtlpReceiver(this.#options, this.#deps.pause),
      newCounters: new NewCounters(this.#deps),
      renames: new Renames(this.#deps),
    };
  }

  /** Translates the request again where stored samples decide about its zeros, which is rare. */
  async #translate(
    { receiver, newCounters, renames }: Stages,
    body: OtlpBody,
    allowance: Allowance,
  ): Promise<Translation> {
    const { distributor, limits, noteGarbage } = this.#deps;
    const { tenant } = body;
    const rules = {
      limits: limits.forTenant(tenant),
      validTimes: distributor.validTimesOf(tenant),
    };
    const translate = async (more: Partial<Rules>): Promise<Translation> => {
      const translation = await receiver.translate(body, allowance.bytes, { ...rules, ...more });
      noteGarbage?.(translation.body.buffer.byteLength);
      return translation;
    };
    const list: List = async (lists) => (await translate({ lists })).listed;
    const first = await translate({});
    const zerosMs = await newCounters.zerosMs(body, first.exports, list);
    const { continued, warnings } = await renames.follow(body, first.exports, list);
    for (const point of continued) zerosMs.set(point, 0);
    const translation = zerosMs.size === 0 ? first : await translate({ zerosMs });
    if (warnings.length === 0) return translation;
    return { ...translation, omissions: [...translation.omissions, ...warnings] };
  }

  async #store(
    stages: Stages,
    body: OtlpBody,
    { admission, isForwarded = false }: Context,
    allowance: Allowance,
  ): Promise<PartialLoss | undefined> {
    const { distributor } = this.#deps;
    const { tenant, bytes, extraLabels } = body;
    const translation = await this.#translate(stages, body, allowance);
    const series = translation.body;
    if (series.length <= distributor.memory.quickBytesMax / TRANSLATION_COPIES)
      allowance.keep(TRANSLATION_COPIES * series.length);
    admission.resize(bytes.length + series.length);
    const pushed = await distributor.push(tenant, series, {
      admission,
      memoryBytes: allowance.bytes - series.length,
      extraLabels,
      hasOtlpParts: true,
      format: "1.0-uncompressed",
    });
    const outcome = isForwarded ? withExamples(pushed) : pushed;
    if (outcome.counts === undefined || outcome.status > 400) throw errorOf(outcome);
    stages.newCounters.remember(body, translation.exports);
    const loss = lossOf(translation, outcome, distributor.countsOf(tenant));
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
