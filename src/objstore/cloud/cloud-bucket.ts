/** The rules of `Bucket` on top of Azure or GCS: retries, exact ranges, resumed downloads, complete listings. */
import { type ByteSource, memorySource } from "../../base/byte-source.ts";
import { errorMessage, OpError } from "../../base/errors.ts";
import { compareText } from "../../base/text-order.ts";
import { untilAborted } from "../../base/until-aborted.ts";
import type { Bucket, ListedObject, ListOptions, ObjectAttributes } from "../bucket.ts";
import { missing, refused, tooLarge, tooShort, unavailable } from "../errors.ts";
import { checkKey } from "../keys.ts";
import { pause, type Retrier, withRetries } from "../retry.ts";
import {
  type Download,
  type ObjectService,
  PART_BYTES,
  type Range,
  Refusal,
  type Send,
  type Signal,
} from "./service.ts";

const MESSAGE_MAX_CHARACTERS = 1000;

export class CloudBucket implements Bucket {
  readonly name: string;
  readonly #open: () => Promise<ObjectService>;
  readonly #retrier: Retrier;
  #service: Promise<ObjectService> | undefined;

  /** `open` loads the SDK, at the first request. */
  constructor(name: string, open: () => Promise<ObjectService>, retrier: Retrier) {
    this.name = name;
    this.#open = open;
    this.#retrier = retrier;
  }

  async close(): Promise<void> {
    (await this.#service?.catch(() => undefined))?.close();
  }

  async get(
    key: string,
    sizeMaxBytes: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array | undefined> {
    return await this.#read(key, undefined, signal, (found) => {
      const { sizeBytes } = found;
      if (sizeBytes > sizeMaxBytes) throw tooLarge(this.name, key, sizeBytes, sizeMaxBytes);
      return collect(found, sizeBytes);
    });
  }

  async getRange(
    key: string,
    offsetBytes: number,
    lengthBytes: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array | undefined> {
    if (lengthBytes > 0) {
      const range = { offsetBytes, lengthBytes };
      return await this.#read(key, range, signal, (found) => collect(found, lengthBytes));
    }
    const found = await this.attributes(key, signal);
    if (found !== undefined && offsetBytes > found.sizeBytes) {
      throw tooShort(key, offsetBytes, lengthBytes, found.sizeBytes);
    }
    return found && new Uint8Array();
  }

  async getStream(
    key: string,
    signal?: AbortSignal,
  ): Promise<AsyncIterable<Uint8Array> | undefined> {
    const first = await this.#read(key, undefined, signal, (found) => found);
    return first && this.#resumed(key, first, signal);
  }

  async *#resumed(key: string, first: Download, signal: Signal): AsyncGenerator<Uint8Array> {
    const { sizeBytes, etag } = first;
    let offsetBytes = 0;
    let failures = 0;
    for (let { body } = first; ;) {
      try {
        for await (const piece of body as AsyncIterable<Uint8Array>) {
          offsetBytes += piece.length;
          failures = 0;
          yield piece;
        }
        if (offsetBytes === sizeBytes) return;
        throw new Error(`the body has ${offsetBytes} bytes instead of ${sizeBytes}`);
      } catch (error) {
        signal?.throwIfAborted();
        if (offsetBytes === sizeBytes) return;
        if (++failures >= this.#retrier.options.attemptsMax || offsetBytes > sizeBytes) {
          throw this.#explained(`reading ${key}`, error);
        }
      }
      await pause(this.#retrier, failures, signal);
      const range = { offsetBytes, lengthBytes: sizeBytes - offsetBytes };
      const rest = await this.#read(key, range, signal, (found) => found).catch(
        (error: unknown) => {
          if (!(error instanceof OpError) || error.code !== "corruption") throw error;
        },
      );
      if (rest?.etag !== etag) {
        // Deleted or replaced: the rest would not belong to what has been read.
        rest?.body.destroy();
        throw missing(this.name, key);
      }
      body = rest.body;
    }
  }

  /** `use` is part of the attempt, and gets exactly the range that was asked for. */
  async #read<T>(
    key: string,
    range: Range | undefined,
    signal: Signal,
    use: (found: Download) => T | Promise<T>,
  ): Promise<T | undefined> {
    checkKey(key);
    return await this.#send(`reading ${key}`, signal, async (service) => {
      const found = await service.read(key, range, signal);
      if (found === undefined) return undefined;
      if (found === "out-of-range") {
        const stored = await service.head(key, signal);
        if (stored === undefined) return undefined;
        checkSize(key, range, stored.sizeBytes);
        throw new Error("the server refuses a range that the object has");
      }
      // The connection may break before anybody reads; the reader is told too.
      found.body.on("error", () => undefined);
      try {
        checkSize(key, range, found.sizeBytes);
        if (range !== undefined && !hasRange(found, range)) {
          throw new Error("the response does not contain the requested range");
        }
        return await use(found);
      } catch (error) {
        found.body.destroy();
        throw error;
      }
    });
  }

  async put(key: string, body: Uint8Array | ByteSource, signal?: AbortSignal): Promise<void> {
    checkKey(key);
    const doing = `writing ${key}`;
    const source = body instanceof Uint8Array ? memorySource(key, body) : body;
    if (source.sizeBytes > PART_BYTES) {
      const send: Send = (run) => this.#send(doing, signal, (_, attempt) => run(attempt));
      const service = await this.#send(doing, signal, async (opened) => opened);
      return await service.writeParts(key, source, send, signal);
    }
    const bytes =
      body instanceof Uint8Array ? body : await source.read(0, source.sizeBytes, signal);
    await this.#send(doing, signal, (service) => service.write(key, bytes, undefined, signal));
  }

  async putIf(key: string, body: Uint8Array, etag: string | undefined): Promise<boolean> {
    checkKey(key);
    const { random } = this.#retrier;
    const mark = `${random.uint32().toString(16)}-${random.uint32().toString(16)}`;
    return await this.#send(`writing ${key}`, undefined, async (service, attempt) => {
      if (await service.write(key, body, { etag, mark }, undefined)) return true;
      // An earlier attempt may have written it, and only its response was lost.
      return attempt > 1 && (await service.head(key, undefined))?.mark === mark;
    });
  }

  async attributes(key: string, signal?: AbortSignal): Promise<ObjectAttributes | undefined> {
    checkKey(key);
    const found = await this.#send(`checking ${key}`, signal, (service) =>
      service.head(key, signal),
    );
    return found && { sizeBytes: found.sizeBytes, modifiedMs: found.modifiedMs, etag: found.etag };
  }

  async *list(prefix: string, options: ListOptions = {}): AsyncGenerator<ListedObject> {
    const { delimiter, startAfter = "", signal } = options;
    const tokens = new Set<string | undefined>();
    let token: string | undefined;
    let last: string | undefined;
    do {
      const query = { prefix, delimiter, token };
      const page = await this.#send(`listing ${prefix || "it"}`, signal, async (service) => {
        const { entries, next } = await service.page(query, signal);
        if (next !== undefined && tokens.has(next))
          throw new Error("the server repeats a page token");
        const sorted = entries.toSorted((a, b) => compareText(a.key, b.key));
        // Only a folder may continue on the next page, as its first entry.
        if (sorted[0]?.attributes === undefined && sorted[0]?.key === last) sorted.shift();
        if (sorted.some(({ key }) => key === last)) throw new Error("the server repeats a page");
        return { sorted, next };
      });
      for (const entry of page.sorted) {
        if (compareText(entry.key, startAfter) > 0) yield entry;
      }
      last = page.sorted.at(-1)?.key ?? last;
      token = page.next;
      tokens.add(token);
    } while (token !== undefined);
  }

  async delete(key: string): Promise<void> {
    checkKey(key);
    await this.#send(`deleting ${key}`, undefined, (service) => service.remove(key));
  }

  /** Rejects with an OpError or the signal's reason. */
  async #send<T>(
    doing: string,
    signal: Signal,
    run: (service: ObjectService, attempt: number) => Promise<T>,
  ): Promise<T> {
    const isTransient = (error: unknown): boolean =>
      !(error instanceof OpError || error instanceof Refusal);
    const attemptOnce = async (attempt: number): Promise<T> =>
      await run(await this.#connect(), attempt);
    try {
      return await withRetries(
        this.#retrier,
        isTransient,
        // The SDKs do not pass the signal on to their token requests.
        (attempt) => untilAborted(attemptOnce(attempt), signal),
        signal,
      );
    } catch (error) {
      signal?.throwIfAborted();
      throw this.#explained(doing, error);
    }
  }

  /** The SDK's error is not kept as the cause, and URLs lose their query: both may hold credentials. */
  #explained(doing: string, error: unknown): OpError {
    if (error instanceof OpError) return error;
    const code = (error as { code?: unknown } | undefined)?.code;
    const text = (errorMessage(error) || String(code))
      .replace(/(https?:\/\/[^\s?]*)\?\S*/g, "$1")
      .replace(/\s+/g, " ")
      .slice(0, MESSAGE_MAX_CHARACTERS);
    return error instanceof Refusal
      ? refused(this.name, doing, text)
      : unavailable(this.name, doing, new Error(text));
  }

  #connect(): Promise<ObjectService> {
    this.#service ??= this.#open().catch((error: unknown) => {
      // A certificate that cannot be read now may be there the next time.
      this.#service = undefined;
      throw error;
    });
    return this.#service;
  }
}

function checkSize(key: string, range: Range | undefined, sizeBytes: number): void {
  if (!Number.isSafeInteger(sizeBytes))
    throw new Error("the response lacks the size of the object");
  if (range !== undefined && range.offsetBytes + range.lengthBytes > sizeBytes) {
    throw tooShort(key, range.offsetBytes, range.lengthBytes, sizeBytes);
  }
}

function hasRange(
  { contentRange, sizeBytes }: Download,
  { offsetBytes, lengthBytes }: Range,
): boolean {
  if (contentRange === undefined) return offsetBytes === 0 && lengthBytes === sizeBytes;
  return contentRange.startsWith(`bytes ${offsetBytes}-${offsetBytes + lengthBytes - 1}/`);
}

async function collect({ body }: Download, lengthBytes: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(lengthBytes);
  let length = 0;
  for await (const piece of body as AsyncIterable<Uint8Array>) {
    length += piece.length;
    if (length > lengthBytes) break;
    bytes.set(piece, length - piece.length);
  }
  if (length === lengthBytes) return bytes;
  throw new Error(`the body has ${length} bytes instead of ${lengthBytes}`);
}
