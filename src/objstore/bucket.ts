/**
 * Object storage, as little of it as blocks need. Keys are paths with "/" between their parts, without one in front. An object is
 * there as a whole or not at all, and once `put` has resolved everybody sees it.
 *
 * Implementations, one conformance suite for all (test/objstore): a directory, S3, Azure, GCS, memory; `prefixed` gives a part of a bucket as a bucket.
 * What is missing is a value (`undefined`); everything else that goes wrong rejects with an OpError: "object-storage-unavailable" (worth
 * another try; the implementation has tried several times), "object-storage-refused" (credentials, rights, no such bucket: an operator has to act).
 */
import type { ByteSource } from "../base/byte-source.ts";

export interface Bucket {
  /** For messages: `s3 bucket "metrics" at https://…`, `directory /var/lib/…`. */
  readonly name: string;

  /** The whole object, into memory: for objects that are small by their nature. Over `sizeMaxBytes`: rejects unread. */
  get(key: string, sizeMaxBytes: number, signal?: AbortSignal): Promise<Uint8Array | undefined>;

  /** Exactly these bytes of it. Rejects with a CorruptionError where the object is shorter. */
  getRange(
    key: string,
    offsetBytes: number,
    lengthBytes: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array | undefined>;

  /** From front to back, in pieces, for downloads of any size. A broken connection is resumed where it broke. */
  getStream(key: string, signal?: AbortSignal): Promise<AsyncIterable<Uint8Array> | undefined>;

  /** Replaces what is there. A source is read in parts, and again where a part has to be sent again. */
  put(key: string, body: Uint8Array | ByteSource, signal?: AbortSignal): Promise<void>;

  /**
   * Only if the object is as it was when `attributes` gave this `etag`, or (undefined) if there is none. False: the object is somebody
   * else's. It may have been ours in between, if a response was lost, so a change that is repeated must be idempotent.
   */
  putIf(key: string, body: Uint8Array, etag: string | undefined): Promise<boolean>;

  attributes(key: string, signal?: AbortSignal): Promise<ObjectAttributes | undefined>;

  /**
   * In byte order of the keys. With `delimiter` "/" what lies deeper is one entry for each folder, whose key ends with "/" and
   * which has no attributes. `startAfter`: only keys behind this one. On Azure, a dot that ends a part sorts after ASCII.
   */
  list(prefix: string, options?: ListOptions): AsyncIterable<ListedObject>;

  /** A missing object is fine. */
  delete(key: string): Promise<void>;
}

export interface ObjectAttributes {
  readonly sizeBytes: number;
  readonly modifiedMs: number;
  /** Changes with the content. */
  readonly etag: string;
}

export interface ListOptions {
  readonly delimiter?: "/";
  readonly startAfter?: string;
  /** A directory bucket lists a broken symbolic link, where it would otherwise reject or, with `delimiter`, list a folder. */
  readonly withBrokenLinks?: boolean;
  readonly signal?: AbortSignal;
}

export interface ListedObject {
  readonly key: string;
  /** Absent for folders and broken links. */
  readonly attributes?: Omit<ObjectAttributes, "etag">;
  /** Of a broken link: what reading it rejects with. */
  readonly error?: Error;
}
