import { OpError } from "../../base/errors.ts";
import type { RpcServerOptions } from "./options.ts";

const SIZE_FLAG = "-server.rpc-max-recv-msg-size";

/** Limits the bodies of calls that are being read or handled. */
export class BodyLimiter {
  readonly #options: RpcServerOptions;
  #usedBytes = 0;

  constructor(options: RpcServerOptions) {
    this.#options = options;
  }

  /** False if a limit would be exceeded; `limitError` says which. */
  readonly tryAcquire = (sizeBytes: number): boolean => {
    const { bodySizeMaxBytes, bodiesSizeMaxBytes } = this.#options;
    if (sizeBytes > bodySizeMaxBytes || this.#usedBytes + sizeBytes > bodiesSizeMaxBytes)
      return false;
    this.#usedBytes += sizeBytes;
    return true;
  };

  readonly release = (sizeBytes: number): void => {
    this.#usedBytes -= sizeBytes;
  };

  readonly limitError = (sizeBytes: number): OpError => {
    const { bodySizeMaxBytes, bodiesSizeMaxBytes } = this.#options;
    if (sizeBytes > bodySizeMaxBytes) {
      return new OpError(
        "body-too-large",
        `the request body of ${sizeBytes} bytes is larger than the limit of ${bodySizeMaxBytes} bytes; the limit is set by ${SIZE_FLAG}`,
      );
    }
    return new OpError(
      "rpc-overloaded",
      `in-flight calls use ${this.#usedBytes} bytes on this instance, and the limit is ${bodiesSizeMaxBytes} bytes: try again`,
    );
  };
}
