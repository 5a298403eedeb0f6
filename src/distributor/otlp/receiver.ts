/** Decompresses and translates OTLP bodies. Large ones pause now and then, and only a few are in memory at a time. */
import { OpError } from "../../base/errors.ts";
import { freeBytes } from "../../base/free-bytes.ts";
import { QueryGate } from "../../base/query-gate.ts";
import { jsonToProtobuf } from "../../wire/otlp/json.ts";
import { ProtoWriter } from "../../wire/otlp/proto-writer.ts";
import type { OtlpEncoding } from "../../wire/otlp/responses.ts";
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
  /** Whether the client has hung up. */
  readonly isAbandoned: () => boolean;
}

type Rules = Pick<TranslationOptions, "limits" | "validTimes">;

/** Some milliseconds of work. A request that needs more is large. */
const SLICE_BYTES = 2 * 2 ** 20;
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

  async translate(body: OtlpBody, rules: Rules): Promise<Translation> {
    let leave: (() => void) | undefined;
    const pause = async (): Promise<void> => {
      leave ??= await this.#large.enter(body.tenant, NEVER);
      await this.#pause();
      if (body.isAbandoned()) throw new OpError("body-incomplete", "the client has hung up");
    };
    try {
      const bytesMax = this.#options.maxOtlpRequestSizeBytes;
      const bounds = { bytesMax, sliceBytes: SLICE_BYTES, pause };
      const plain = await decompress(body.bytes, body.compression, bounds);
      if (plain === undefined) throw tooLarge("after decompression", bytesMax, SIZE_FLAG);
      const steps = this.#steps(plain, body.encoding, rules);
      for (;;) {
        const step = steps.next();
        if (step.done === true) {
          if (plain !== body.bytes && step.value.deltas === undefined) free(plain);
          return step.value;
        }
        await pause();
      }
    } finally {
      leave?.();
    }
  }

  *#steps(plain: Buffer, encoding: OtlpEncoding, rules: Rules): Generator<void, Translation> {
    const { maxOtlpRequestSizeBytes, maxRecvMsgSizeBytes: bytesMax } = this.#options;
    let request = plain;
    if (encoding === "json") {
      const out = new ProtoWriter(
        Math.min(plain.length, SLICE_BYTES),
        maxOtlpRequestSizeBytes,
        () => tooLarge("as protobuf", maxOtlpRequestSizeBytes, SIZE_FLAG),
      );
      yield* jsonToProtobuf(plain, out, SLICE_BYTES);
      request = out.written;
    }
    const translation = yield* translate(request, {
      ...rules,
      bytesMax,
      sliceBytes: SLICE_BYTES,
      tooLarge: () => tooLarge("as Prometheus series", bytesMax, "-distributor.max-recv-msg-size"),
    });
    if (request !== plain && translation.deltas === undefined) free(request);
    return translation;
  }
}

/** zlib keeps its output alive until a major GC. Small buffers may share Node's pool. */
function free(bytes: Buffer): void {
  if (bytes.length > Buffer.poolSize) freeBytes([bytes]);
}

function tooLarge(form: string, limitBytes: number, flag: string): OpError {
  return new OpError(
    "otlp-too-large",
    `${form} the request is larger than the limit of ${limitBytes} bytes (err-mimir-distributor-max-otlp-request-size); send smaller batches, or raise ${flag}`,
  );
}
