/** Requests of one bucket: sent, tried again where that helps, and what is left of failures turned into errors of a bucket. */
import type { S3Client } from "@aws-sdk/client-s3";
import { OpError } from "../../base/errors.ts";
import { refused, unavailable } from "../errors.ts";
import { type Retrier, withRetries } from "../retry.ts";
import { type ConnectionDeps, connect, type S3Connection } from "./connection.ts";
import { type Failure, failureOf, failureText, regionNamedIn } from "./failures.ts";
import { bucketInEndpoint, inRegion, isPathStyle, regionOf, type S3Options } from "./options.ts";

export const NOT_A_LISTING: string = "the response does not say whether the listing is complete";

export interface Attempt {
  readonly sdk: S3Connection["sdk"];
  readonly client: S3Client;
  /** From 1. */
  readonly attempt: number;
}

/** A failure that is an answer: the caller knows what to make of it. */
export class S3Failure extends Error {
  readonly kind: Exclude<Failure["kind"], "transient" | "refused">;

  constructor(kind: S3Failure["kind"], cause: unknown) {
    super(`S3 says ${kind}`, { cause });
    this.kind = kind;
  }
}

export class S3Requests {
  readonly #bucket: string;
  readonly #options: S3Options;
  readonly #deps: ConnectionDeps;
  readonly retrier: Retrier;
  #connection: Promise<S3Connection> | undefined;
  /** Of the connection that is made next. */
  #located: S3Options;
  /** The connection before the region was found; requests may still be under way on it. */
  #replaced: Promise<S3Connection> | undefined;

  constructor(bucket: string, options: S3Options, deps: ConnectionDeps, retrier: Retrier) {
    this.#bucket = bucket;
    this.#options = options;
    this.#located = options;
    this.#deps = deps;
    this.retrier = retrier;
  }

  /** `doing` is for messages: "reading KEY". Rejects with an S3Failure, an OpError, or the signal's reason. */
  async send<T>(
    doing: string,
    signal: AbortSignal | undefined,
    run: (attempt: Attempt) => Promise<T>,
  ): Promise<T> {
    const isTransient = (error: unknown) =>
      isForeign(error) && failureOf(error).kind === "transient";
    try {
      return await withRetries(
        this.retrier,
        isTransient,
        (attempt) => this.#inRightRegion(async () => run({ ...(await this.#connect()), attempt })),
        signal,
      );
    } catch (error) {
      if (signal?.aborted === true) throw error;
      throw this.explained(doing, error);
    }
  }

  /** Unless a region is configured, a request that is refused for its region goes again to the one that the server names. */
  async #inRightRegion<T>(run: () => Promise<T>): Promise<T> {
    const { env, logger } = this.#deps;
    const tried = regionOf(this.#located, env);
    try {
      return await run();
    } catch (error) {
      const region = this.#options.region === "" ? regionNamedIn(error) : undefined;
      if (region === undefined || region === tried) throw error;
      if (region !== regionOf(this.#located, env)) {
        logger.info({ region }, `${this.#bucket} is not in region ${tried}`);
        void destroy(this.#replaced);
        this.#replaced = this.#connection;
        this.#connection = undefined;
        this.#located = inRegion(this.#options, region);
      }
      return await run();
    }
  }

  explained(doing: string, error: unknown): unknown {
    if (!isForeign(error)) return error;
    const failure = failureOf(error);
    const text = failureText(error);
    if (failure.kind === "refused") {
      const isOfAddress = /does not exist|certificate|access is denied/.test(failure.reason);
      return refused(this.#bucket, doing, this.#advised(failure.reason, isOfAddress), error);
    }
    if (failure.kind === "transient") {
      const isOfAddress = text.includes("ENOTFOUND")
        ? !isPathStyle(this.#options)
        : text.includes(NOT_A_LISTING);
      const cause = new Error(this.#advised(text, isOfAddress), { cause: error });
      return unavailable(this.#bucket, doing, cause);
    }
    return new S3Failure(failure.kind, error);
  }

  /** A listing has no 404 of its own: the server took it for the read of an object, or is no S3 server. */
  unlisted(doing: string, failure: S3Failure): OpError {
    const text = failureText(failure.cause);
    // A proxy whose backend is away may answer 404 too, and that must not stop a start.
    if (!text.includes("NoSuchKey")) {
      const reason = `${text}; no S3 service answers at blocks_storage.s3.endpoint`;
      return unavailable(this.#bucket, doing, this.#advised(reason, true));
    }
    const cure =
      bucketInEndpoint(this.#options) ?? "blocks_storage.s3.endpoint must not include a bucket";
    const { bucketName: folder } = this.#options;
    const keep = /^[a-z0-9]+$/.test(folder)
      ? ", or keep them there with blocks_storage.storage_prefix"
      : "";
    const reason = `the server takes the bucket's name for that of an object (NoSuchKey); ${cure}. Objects written with this endpoint are in the folder ${folder}/: move them up${keep}`;
    return refused(this.#bucket, doing, this.#advised(reason, false), failure.cause);
  }

  /** With the keys of this bucket's section. `isOfAddress`: a bucket in the endpoint would fail like this. */
  #advised(reason: string, isOfAddress: boolean): string {
    const { section = "blocks_storage" } = this.#options;
    const advice = isOfAddress ? bucketInEndpoint(this.#options) : undefined;
    const text = advice === undefined ? reason : `${reason}; ${advice}`;
    return text.replaceAll("blocks_storage.", `${section}.`);
  }

  /** For answers that make no sense where they come: an upload that the server has forgotten. */
  unexpected(doing: string, failure: S3Failure): OpError {
    return unavailable(this.#bucket, doing, new Error(failureText(failure.cause)));
  }

  async close(): Promise<void> {
    await Promise.all([destroy(this.#connection), destroy(this.#replaced)]);
  }

  #connect(): Promise<S3Connection> {
    this.#connection ??= connect(this.#located, this.#deps);
    // A certificate that cannot be read now may be there the next time.
    this.#connection.catch(() => {
      this.#connection = undefined;
    });
    return this.#connection;
  }
}

async function destroy(connection: Promise<S3Connection> | undefined): Promise<void> {
  (await connection?.catch(() => undefined))?.client.destroy();
}

/** Not ours: from the SDK, or from the network below it. */
function isForeign(error: unknown): boolean {
  return !(error instanceof OpError) && !(error instanceof S3Failure);
}
