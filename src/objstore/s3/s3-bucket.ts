/** A bucket of Amazon S3, or of a server that speaks its protocol: https://docs.aws.amazon.com/AmazonS3/latest/API/ */
import type {
  GetObjectCommandOutput,
  ListObjectsV2CommandOutput,
  PutObjectCommandInput,
} from "@aws-sdk/client-s3";
import { type ByteSource, memorySource } from "../../base/byte-source.ts";
import type { Clock } from "../../base/clock.ts";
import type { Random } from "../../base/random.ts";
import { compareText } from "../../base/text-order.ts";
import { abortable } from "../abortable.ts";
import type { Bucket, ListedObject, ListOptions, ObjectAttributes } from "../bucket.ts";
import { missing, tooLarge, tooShort, unavailable } from "../errors.ts";
import { checkKey } from "../keys.ts";
import { pause, type RetryOptions } from "../retry.ts";
import { ConditionalWrites, type InputOf } from "./conditional-writes.ts";
import type { ConnectionDeps } from "./connection.ts";
import { type Checksum, checksumOf, endpointUrl, type S3Options } from "./options.ts";
import { NOT_A_LISTING, S3Failure, S3Requests } from "./requests.ts";
import { md5Of, partSizeOf, uploadInParts } from "./upload.ts";

export interface S3BucketDeps extends ConnectionDeps {
  readonly clock: Clock;
  readonly random: Random;
}

/** About 6 seconds in the mean. */
export const S3_RETRIES: RetryOptions = { attemptsMax: 7, delayMinMs: 100, delayMaxMs: 10_000 };

/** The default page size of a listing. */
const PAGE_KEYS = 1000;

/** Of a server that does not say how long a body is, or sends more than that. */
type Body = AsyncIterable<Uint8Array> & { destroy?: () => void; on?: (...args: unknown[]) => void };

export class S3Bucket implements Bucket {
  readonly name: string;
  readonly #options: S3Options;
  readonly #checksum: Checksum;
  readonly #requests: S3Requests;
  readonly #conditional: ConditionalWrites;
  readonly #clock: Clock;
  /** The server's time minus our monotonic time, so that setting our clock shows at once. */
  #serverEpochMs: number | undefined;

  constructor(options: S3Options, deps: S3BucketDeps, retries: RetryOptions = S3_RETRIES) {
    this.name = `s3 bucket "${options.bucketName}" at ${endpointUrl(options, deps.env)}`;
    this.#options = options;
    this.#checksum = checksumOf(options, deps.env);
    const retrier = { ...deps, options: retries };
    this.#clock = deps.clock;
    const onServerTime = (timeMs: number): void => {
      this.#serverEpochMs = timeMs - deps.clock.monotonicMs();
    };
    this.#requests = new S3Requests(this.name, options, { ...deps, onServerTime }, retrier);
    const inputOf: InputOf = (key, body) => this.#putInput(key, body);
    this.#conditional = new ConditionalWrites(this.name, inputOf, this.#requests, deps);
  }

  /** By how much the server's clock is ahead of ours; undefined before its first response. */
  get clockOffsetMs(): number | undefined {
    if (this.#serverEpochMs === undefined) return undefined;
    return this.#serverEpochMs + this.#clock.monotonicMs() - this.#clock.nowMs();
  }

  async close(): Promise<void> {
    await this.#requests.close();
  }

  async get(
    key: string,
    sizeMaxBytes: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array | undefined> {
    return await this.#read(key, signal, {}, async (output) => {
      const sizeBytes = output.ContentLength ?? 0;
      if (sizeBytes <= sizeMaxBytes) return await this.#collect(key, output, sizeBytes);
      bodyOf(output).destroy?.();
      throw tooLarge(this.name, key, sizeBytes, sizeMaxBytes);
    });
  }

  async getRange(
    key: string,
    offsetBytes: number,
    lengthBytes: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array | undefined> {
    if (lengthBytes === 0) {
      const found = await this.attributes(key, signal);
      if (found !== undefined && offsetBytes > found.sizeBytes) {
        throw tooShort(key, offsetBytes, lengthBytes, found.sizeBytes);
      }
      return found && new Uint8Array();
    }
    const last = offsetBytes + lengthBytes - 1;
    const Range = `bytes=${offsetBytes}-${last}`;
    try {
      return await this.#read(key, signal, { Range }, async (output) => {
        const range = /^bytes (\d+)-(\d+)\/(\d+|\*)$/.exec(output.ContentRange ?? "");
        if (Number(range?.[1]) === offsetBytes && Number(range?.[2]) === last) {
          return await this.#collect(key, output, lengthBytes);
        }
        bodyOf(output).destroy?.();
        const sizeBytes = Number(range?.[3] ?? output.ContentLength);
        if (sizeBytes <= last) throw tooShort(key, offsetBytes, lengthBytes, sizeBytes);
        throw unavailable(
          this.name,
          `reading ${key}`,
          "the response does not contain the requested range",
        );
      });
    } catch (error) {
      if (!(error instanceof S3Failure) || error.kind !== "out-of-range") throw error;
      const sizeBytes = (await this.attributes(key, signal))?.sizeBytes;
      if (sizeBytes === undefined) return undefined;
      throw tooShort(key, offsetBytes, lengthBytes, sizeBytes);
    }
  }

  async getStream(
    key: string,
    signal?: AbortSignal,
  ): Promise<AsyncIterable<Uint8Array> | undefined> {
    const output = await this.#read(key, signal, {}, async (found) => found);
    return output === undefined ? undefined : this.#resumed(key, output, signal);
  }

  /** Goes on behind the last byte that came, as long as the object is the same one. */
  async *#resumed(
    key: string,
    first: GetObjectCommandOutput,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Uint8Array> {
    const { retrier } = this.#requests;
    const sizeBytes = first.ContentLength ?? 0;
    let offset = 0;
    let failures = 0;
    for (let output = first; ;) {
      try {
        for await (const piece of bodyOf(output)) {
          offset += piece.length;
          failures = 0;
          yield piece;
        }
        if (offset === sizeBytes) return;
        throw new Error(`the body ended after ${offset} of ${sizeBytes} bytes`);
      } catch (error) {
        signal?.throwIfAborted();
        if (++failures >= retrier.options.attemptsMax || offset > sizeBytes) {
          throw unavailable(this.name, `reading ${key}`, error);
        }
      }
      // The connection broke between the last byte and the end.
      if (offset === sizeBytes) return;
      await pause(retrier, failures, signal);
      output = await this.#rest(key, offset, first.ETag, signal);
    }
  }

  async #rest(
    key: string,
    offset: number,
    etag: string | undefined,
    signal: AbortSignal | undefined,
  ): Promise<GetObjectCommandOutput> {
    const place = { Range: `bytes=${offset}-` };
    try {
      const output = await this.#read(key, signal, place, async (found) => found);
      if (output?.ETag === etag && output?.ContentRange?.startsWith(`bytes ${offset}-`) === true) {
        return output;
      }
      if (output !== undefined) bodyOf(output).destroy?.();
    } catch (error) {
      if (!(error instanceof S3Failure)) throw error;
    }
    // It was deleted or replaced: what has been read and what would follow do not belong together.
    throw missing(this.name, key);
  }

  async put(key: string, body: Uint8Array | ByteSource, signal?: AbortSignal): Promise<void> {
    checkKey(key);
    const { bucketName, partSizeBytes } = this.#options;
    const checksum = this.#checksum;
    const source = body instanceof Uint8Array ? memorySource(key, body) : body;
    const { sizeBytes } = source;
    const settings = this.#settings(key);
    if (sizeBytes > partSizeOf(sizeBytes, partSizeBytes)) {
      const upload = { bucket: bucketName, key, source, partSizeBytes, checksum, settings };
      return await uploadInParts(this.#requests, upload, signal);
    }
    const Body = body instanceof Uint8Array ? body : await source.read(0, sizeBytes, signal);
    await this.#requests.send(`writing ${key}`, signal, ({ sdk, client }) =>
      client.send(new sdk.PutObjectCommand(this.#putInput(key, Body)), abortable(signal)),
    );
  }

  async putIf(key: string, body: Uint8Array, etag: string | undefined): Promise<boolean> {
    checkKey(key);
    return await this.#conditional.put(this, key, body, etag);
  }

  #putInput(key: string, Body: Uint8Array): PutObjectCommandInput {
    const md5 = this.#checksum === "md5" ? { ContentMD5: md5Of(Body) } : {};
    return { Bucket: this.#options.bucketName, Key: key, Body, ...md5, ...this.#settings(key) };
  }

  #settings(key: string): Partial<PutObjectCommandInput> {
    const { storageClass, encryptionOf } = this.#options;
    const encryption = encryptionOf(key);
    return {
      ...(storageClass !== "" && {
        StorageClass: storageClass as NonNullable<PutObjectCommandInput["StorageClass"]>,
      }),
      ...(encryption?.type === "SSE-S3" && { ServerSideEncryption: "AES256" }),
      ...(encryption?.type === "SSE-KMS" && {
        ServerSideEncryption: "aws:kms",
        ...(encryption.kmsKeyId !== "" && { SSEKMSKeyId: encryption.kmsKeyId }),
        ...(encryption.kmsEncryptionContext !== "" && {
          SSEKMSEncryptionContext: Buffer.from(encryption.kmsEncryptionContext).toString("base64"),
        }),
      }),
    };
  }

  async attributes(key: string, signal?: AbortSignal): Promise<ObjectAttributes | undefined> {
    checkKey(key);
    const place = { Bucket: this.#options.bucketName, Key: key };
    return await this.#unlessMissing(async () => {
      const head = await this.#requests.send(`checking ${key}`, signal, ({ sdk, client }) =>
        client.send(new sdk.HeadObjectCommand(place), abortable(signal)),
      );
      return {
        sizeBytes: head.ContentLength ?? 0,
        modifiedMs: head.LastModified?.getTime() ?? 0,
        etag: head.ETag ?? "",
      };
    });
  }

  async *list(prefix: string, options: ListOptions = {}): AsyncGenerator<ListedObject> {
    const { delimiter, startAfter = "", signal } = options;
    const tokens = new Set<string>();
    let token: string | undefined;
    let lastEnds = "";
    do {
      const input = {
        Bucket: this.#options.bucketName,
        Prefix: prefix,
        ...(delimiter !== undefined && { Delimiter: delimiter }),
        ...(startAfter !== "" && { StartAfter: startAfter }),
        ...(token !== undefined && { ContinuationToken: token }),
      };
      const doing = `listing ${prefix || "it"}`;
      const sent = this.#requests.send(doing, signal, async ({ sdk, client }) => {
        const found = await client.send(new sdk.ListObjectsV2Command(input), abortable(signal));
        const [next, ends] = [nextToken(found, tokens), endsOf(found)];
        // Tokens are opaque: a server that ignores ours may give a new one each time, for ever.
        if (ends !== "" && ends === lastEnds) throw new Error("the server repeats a page");
        return { ...found, next, ends };
      });
      const page = await sent.catch((error: unknown) => {
        const isMissing = error instanceof S3Failure && error.kind === "missing";
        throw isMissing ? this.#requests.unlisted(doing, error) : error;
      });
      const objects = (page.Contents ?? []).map(({ Key = "", Size = 0, LastModified }) => ({
        key: Key,
        attributes: { sizeBytes: Size, modifiedMs: LastModified?.getTime() ?? 0 },
      }));
      const folders = (page.CommonPrefixes ?? []).map(({ Prefix = "" }) => ({ key: Prefix }));
      const entries: ListedObject[] = [...objects, ...folders];
      for (const entry of entries.toSorted((a, b) => compareText(a.key, b.key))) {
        // S3 compares with what is in a folder, not with its name.
        if (compareText(entry.key, startAfter) > 0) yield entry;
      }
      token = page.next;
      lastEnds = page.ends;
      if (token !== undefined) tokens.add(token);
    } while (token !== undefined);
  }

  async delete(key: string): Promise<void> {
    checkKey(key);
    const place = { Bucket: this.#options.bucketName, Key: key };
    await this.#unlessMissing(() =>
      this.#requests.send(`deleting ${key}`, undefined, ({ sdk, client }) =>
        client.send(new sdk.DeleteObjectCommand(place)),
      ),
    );
  }

  async #read<T>(
    key: string,
    signal: AbortSignal | undefined,
    how: { readonly Range?: string },
    use: (output: GetObjectCommandOutput) => Promise<T>,
  ): Promise<T | undefined> {
    checkKey(key);
    const input = { Bucket: this.#options.bucketName, Key: key, ...how };
    return await this.#unlessMissing(() =>
      this.#requests.send(`reading ${key}`, signal, async ({ sdk, client }) => {
        const output = await client.send(new sdk.GetObjectCommand(input), abortable(signal));
        // A connection may break before anybody reads from it; the one who reads is told too.
        bodyOf(output).on?.("error", () => undefined);
        return await use(output);
      }),
    );
  }

  async #collect(
    key: string,
    output: GetObjectCommandOutput,
    lengthBytes: number,
  ): Promise<Uint8Array> {
    const bytes = new Uint8Array(lengthBytes);
    let length = 0;
    for await (const piece of bodyOf(output)) {
      if (length + piece.length <= lengthBytes) bytes.set(piece, length);
      length += piece.length;
    }
    if (length === lengthBytes) return bytes;
    throw new Error(`the body of ${key} has ${length} bytes, and ${lengthBytes} were announced`);
  }

  async #unlessMissing<T>(run: () => Promise<T>): Promise<T | undefined> {
    try {
      return await run();
    } catch (error) {
      if (error instanceof S3Failure && error.kind === "missing") return undefined;
      throw error;
    }
  }
}

/** Undefined: the listing is complete. Throws if it cannot be completed, since a missing key would be taken for a deleted one. */
function nextToken(
  page: ListObjectsV2CommandOutput,
  used: ReadonlySet<string>,
): string | undefined {
  const { IsTruncated, NextContinuationToken: token = "" } = page;
  if (IsTruncated === false) return undefined;
  if (used.has(token)) throw new Error("the server repeats a continuation token");
  if (token !== "") return token;
  if (IsTruncated === true) {
    throw new Error(
      "the listing is truncated but has no continuation token; the server must support ListObjectsV2",
    );
  }
  // Without IsTruncated, only a page that is not full is known to be the last.
  const count = (page.Contents?.length ?? 0) + (page.CommonPrefixes?.length ?? 0);
  const isListing = count > 0 || page.Name !== undefined || page.KeyCount !== undefined;
  if (isListing && count < (page.MaxKeys || PAGE_KEYS)) return undefined;
  throw new Error(NOT_A_LISTING);
}

/** The first and last entries of a page; empty if it has none. */
function endsOf({ Contents = [], CommonPrefixes = [] }: ListObjectsV2CommandOutput): string {
  const keys = [Contents[0]?.Key, Contents.at(-1)?.Key];
  return [...keys, CommonPrefixes[0]?.Prefix, CommonPrefixes.at(-1)?.Prefix].join("");
}

function bodyOf({ Body }: GetObjectCommandOutput): Body {
  return (Body ?? []) as unknown as Body;
}
