/** Decompresses and translates OTLP bodies. Large ones pause now and then, and only a few are in memory at a time. */
import { OpError } from "../../base/errors.ts";
import { freeBytes } from "../../base/free-bytes.ts";
import { QueryGate } from "../../base/query-gate.ts";
import type { ExtraLabels } from "../../kernel/host/extra-labels.ts";
import { jsonToProtobuf } from "../../wire/otlp/json.ts";
import { ProtoWriter } from "../../wire/otlp/proto-writer.ts";
import type { OtlpEncoding } from "../../wire/otlp/responses.ts";
import { AllowanceExceeded, FORM_SHARE } from "../push-memory.ts";
import { type Compression, decompress, SIZE_FLAG } from "./decompress.ts";
import { type Translation, type TranslationOptions, translate } from "./translate.ts";

export interface OtlpOptions {
  /** Of a body, before and after decompression. */
  readonly maxOtlpRequestSizeBytes: number;
  /** Of its translation. */
  readonly maxRecvMsgSizeBytes: number;
}

export interface OtlpBody {
  readonly tenant: string;
  readonly bytes: Buffer;
  readonly encoding: OtlpEncoding;
  readonly compression: Compression;
  readonly extraLabels?: ExtraLabels | undefined;
  /** Whether the client has hung up. */
  readonly isAbandoned: () => boolean;
}

export type Rules = Pick<TranslationOptions, "limits" | "validTimes" | "lists" | "zerosMs">;

/** Some milliseconds of work. A request that needs more is large. */
const SLICE_BYTES = 2 * 2 ** 20;
const AS_SERIES = "as Prometheus series";
const LARGE_AT_ONCE = 4;
const NEVER = new AbortController().signal;

export class OtlpReceiver {
  readonly #options: OtlpOptions;
  readonly #pause: () => Promise<void>;
  /** Those that wait are bounded by the distributor's limit of in-flight pushes. */
  readonly #large = new QueryGate({
    concurrentMax: LARGE_AT_ONCE,
    waitingPerTenantMax: Infinity,
    waitingMax: Infinity,
  });

  /** `pause` lets the event loop turn. */
  constructor(options: OtlpOptions, pause: () => Promise<void>) {
    this.#options = options;
    this.#pause = pause;
  }

  /** Throws AllowanceExceeded beyond `memoryBytes`. */
  async translate(body: OtlpBody, memoryBytes: number, rules: Rules): Promise<Translation> {
    const formBytes = Math.floor(memoryBytes * FORM_SHARE);
    let leave: (() => void) | undefined;
    const pause = async (): Promise<void> => {
      leave ??= await this.#large.enter(body.tenant, NEVER);
      await this.#pause();
      if (body.isAbandoned()) throw new OpError("body-incomplete", "the client has hung up");
    };
    try {
      const { bytesMax, tooLarge } = this.#bound("after decompression", formBytes);
      const bounds = { bytesMax, sliceBytes: SLICE_BYTES, pause };
      const plain = await decompress(body.bytes, body.compression, bounds);
      if (plain === undefined) throw tooLarge();
      const steps = this.#steps(plain, body.encoding, formBytes, rules);
      for (;;) {
        const step = steps.next();
        if (step.done === true) {
          if (plain !== body.bytes) free(plain);
          return step.value;
        }
        await pause();
      }
    } finally {
      leave?.();
    }
  }

  *#steps(
    plain: Buffer,
    encoding: OtlpEncoding,
    formBytes: number,
    rules: Rules,
  ): Generator<void, Translation> {
    let request = plain;
    if (encoding === "json") {
      const { bytesMax, tooLarge } = this.#bound("as protobuf", formBytes);
      const out = new ProtoWriter(Math.min(plain.length, SLICE_BYTES), bytesMax, tooLarge);
      yield* jsonToProtobuf(plain, out, SLICE_BYTES);
      request = out.written;
    }
    const translation = yield* translate(request, {
      ...rules,
      ...this.#bound(AS_SERIES, formBytes),
      objectBytesMax: formBytes,
      sliceBytes: SLICE_BYTES,
    });
    if (request !== plain) free(request);
    return translation;
  }

  /** The configured limit of one form of the request, or its share of the allowance if that is less. */
  #bound(form: string, formBytes: number): Pick<TranslationOptions, "bytesMax" | "tooLarge"> {
    const [bytesMax, flag] =
      form === AS_SERIES
        ? [this.#options.maxRecvMsgSizeBytes, "-distributor.max-recv-msg-size"]
        : [this.#options.maxOtlpRequestSizeBytes, SIZE_FLAG];
    return formBytes < bytesMax
      ? { bytesMax: formBytes, tooLarge: () => new AllowanceExceeded() }
      : { bytesMax, tooLarge: () => overLimit(form, bytesMax, flag) };
  }
}

/** zlib keeps its output alive until a major GC. Small buffers may share Node's pool. */
function free(bytes: Buffer): void {
  if (bytes.length > Buffer.poolSize) freeBytes([bytes]);
}

function overLimit(form: string, limitBytes: number, flag: string): OpError {
  return new OpError(
    "otlp-too-large",
    `${form} the request is larger than the limit of ${limitBytes} bytes (err-mimir-distributor-max-otlp-request-size); send smaller batches, or raise ${flag}`,
  );
}
