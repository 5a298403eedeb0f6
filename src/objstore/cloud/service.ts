/**
 * What `CloudBucket` needs of a vendor's SDK. Each call is one attempt. It rejects with a `Refusal` if an
 * operator has to act, and with any other error if another attempt may help.
 */

import { createHash } from "node:crypto";
import type { Readable } from "node:stream";
import type { ByteSource } from "../../base/byte-source.ts";
import type { Clock } from "../../base/clock.ts";
import { within } from "../../base/deadline.ts";
import { errorMessage } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import type { Random } from "../../base/random.ts";
import { type Agent, timedAgent } from "../../sys/http-agent.ts";
import type { ListedObject, ObjectAttributes } from "../bucket.ts";
import { type Environment, type HttpOptions, tlsOptions } from "../http-options.ts";
import { proxyEnvironment } from "../proxy.ts";

export type Signal = AbortSignal | undefined;

/** `undefined` means that the bucket exists and the object does not. */
export interface ObjectService {
  head(key: string, signal: Signal): Promise<StoredObject | undefined>;
  read(
    key: string,
    range: Range | undefined,
    signal: Signal,
  ): Promise<Download | "out-of-range" | undefined>;
  /** False only if the condition does not hold. */
  write(
    key: string,
    body: Uint8Array,
    condition: Condition | undefined,
    signal: Signal,
  ): Promise<boolean>;
  /** The exception to "one attempt": it makes each of its requests through `send`. */
  writeParts(key: string, source: ByteSource, send: Send, signal: Signal): Promise<void>;
  page(query: PageQuery, signal: Signal): Promise<Page>;
  remove(key: string): Promise<void>;
  close(): void;
}

export interface StoredObject extends ObjectAttributes {
  /** Of the conditional write that made it. */
  readonly mark: string | undefined;
}

export interface Range {
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

export interface Download {
  readonly body: Readable;
  /** Of the whole object. */
  readonly sizeBytes: number;
  readonly etag: string;
  readonly contentRange: string | undefined;
}

export interface Condition {
  /** Undefined: the object must not exist. */
  readonly etag: string | undefined;
  /** Stored in the object's metadata under `MARK`. */
  readonly mark: string;
}

export interface PageQuery {
  readonly prefix: string;
  readonly delimiter: "/" | undefined;
  readonly token: string | undefined;
}

export interface Page {
  readonly entries: readonly ListedObject[];
  /** Undefined on the last page. */
  readonly next: string | undefined;
}

/** Runs a request with retries. `attempt` counts from 1. */
export type Send = <T>(run: (attempt: number) => Promise<T>) => Promise<T>;

export interface CloudDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly files: Pick<FileSystem, "readFile">;
  readonly env: Environment;
}

/** The message says what is wrong and which setting to check. */
export class Refusal extends Error {}

/** Azure wants metadata names to be identifiers. */
export const MARK = "muninnwrite";

/** Larger objects are uploaded in parts of this size. GCS needs a multiple of 256 KiB. */
export const PART_BYTES: number = 16 << 20;

export function md5(bytes: Uint8Array): Buffer {
  return createHash("md5").update(bytes).digest();
}

/** Sizes and times decide about deletions, so a response without them is an error. */
export function attributesOf(
  sizeBytes: number | undefined,
  modifiedMs: number | undefined,
): Omit<ObjectAttributes, "etag"> {
  if (!Number.isSafeInteger(sizeBytes) || !Number.isSafeInteger(modifiedMs)) {
    throw new Error("the response lacks the size or modification time of an object");
  }
  return { sizeBytes: sizeBytes as number, modifiedMs: modifiedMs as number };
}

/** `keys` is the section of the settings: "blocks_storage.azure". */
export async function openAgent(
  url: string,
  http: HttpOptions,
  keys: string,
  { files, env }: CloudDeps,
): Promise<Agent> {
  const endpoint = new URL(url);
  try {
    const options = {
      keepAlive: true,
      maxSockets: http.connectionsMax || Number.POSITIVE_INFINITY,
      timeout: http.idleTimeoutMs,
      proxyEnv: proxyEnvironment(env, endpoint),
      ...(await tlsOptions(http, files)),
    };
    return timedAgent(endpoint, options, http);
  } catch (error) {
    throw new Refusal(
      `${errorMessage(error)}; check the proxy variables and the paths in ${keys}.http`,
    );
  }
}

/** For a request that got no response. */
export function connectionFailure(error: unknown, keys: string): unknown {
  const code = String((error as { code?: unknown } | undefined)?.code);
  if (/CERT|^ERR_TLS|^DEPTH_ZERO|^UNABLE_TO/.test(code)) {
    return new Refusal(
      `the server's certificate is not accepted (${code}); check ${keys}.http.tls_ca_path`,
    );
  }
  if (code !== "EPROTO") return error;
  return new Refusal(`the server does not speak TLS on that port; check the endpoint in ${keys}`);
}

/** The SDKs would wait for a token server for ever. */
export async function inTime<T>(clock: Clock, timeoutMs: number, token: Promise<T>): Promise<T> {
  const arrived = await within(
    clock,
    timeoutMs,
    token.then((value) => ({ value })),
  );
  if (arrived === undefined) throw new Error("the token request timed out");
  return arrived.value;
}

export const CLOCK_SKEW: string =
  "the clock of this machine differs too much from the server's; synchronize it with NTP";
