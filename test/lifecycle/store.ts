/** The bucket on true time, what may never happen to it, and each process's connection to it, which can fail. */
import type { ByteSource } from "../../src/base/byte-source.ts";
import type { Bucket, ListOptions } from "../../src/objstore/bucket.ts";
import { unavailable } from "../../src/objstore/errors.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { DELETION_DELAY_MS, SKEW_MS } from "./model.ts";
import { EXCLUDED_TENANT, type Interruption, TENANT, Violation } from "./steps.ts";
import type { Time } from "./time.ts";

const ULID = /[0-7][0-9A-HJKMNP-TV-Z]{25}/;
const BLOCK_FILE = /\/(?:meta\.json|index|chunks\/\d+)$/;
const OBJECT_BYTES_MAX = 2 ** 24;
/** Of one process in one step. More mean a loop. */
const CALLS_MAX = 20_000;

export const TENANT_MARK = `${TENANT}/markers/tenant-deletion-mark.json`;

export function ulidIn(key: string): string | undefined {
  return ULID.exec(key)?.[0];
}

function isBlockFile(key: string): boolean {
  return BLOCK_FILE.test(key);
}

export class Store {
  /** For the operator and other programs. Processes use a Connection. */
  readonly bucket: MemoryBucket;
  /** Every block file that was ever written, by key. */
  readonly backup = new Map<string, Uint8Array>();
  /** No process may write or delete a key that contains one of these. */
  readonly foreign = new Set<string>();
  /** Writes and deletions of blocks and marks. */
  changeCount = 0;
  /** The first one. Throwing it at the process would only make it retry. */
  violation: Violation | undefined;
  /** Gets a line for each write of a process. */
  trace: ((line: string) => void) | undefined;
  readonly #time: Time;
  readonly #markedAtMs = new Map<string, number>();
  #backdatedMs = 0;

  constructor(time: Time) {
    this.#time = time;
    this.bucket = new MemoryBucket({ nowMs: () => time.nowMs() - this.#backdatedMs });
  }

  async put(key: string, bytes: Uint8Array | string, { ageMs = 0 } = {}): Promise<void> {
    this.#backdatedMs = ageMs;
    await this.bucket.put(key, typeof bytes === "string" ? new TextEncoder().encode(bytes) : bytes);
    this.#backdatedMs = 0;
    await this.written(key, this.#time.nowMs());
  }

  async delete(key: string): Promise<void> {
    await this.bucket.delete(key);
    await this.deleted(key);
  }

  get(key: string): Promise<Uint8Array | undefined> {
    return this.bucket.get(key, OBJECT_BYTES_MAX);
  }

  async has(key: string): Promise<boolean> {
    return (await this.bucket.attributes(key)) !== undefined;
  }

  async keys(prefix = `${TENANT}/`): Promise<string[]> {
    return (await Array.fromAsync(this.bucket.list(prefix))).map(({ key }) => key);
  }

  /** Block files in folders without meta.json. */
  async partialFiles(): Promise<string[]> {
    const keys = await this.keys();
    const metaOf = (key: string): string => key.replace(/(?:index|chunks\/\d+)$/, "meta.json");
    return keys.filter((key) => isBlockFile(key) && !keys.includes(metaOf(key)));
  }

  /** ULIDs with a deletion mark, or the tenant, and since when. */
  get marked(): ReadonlyMap<string, number> {
    return this.#markedAtMs;
  }

  async written(key: string, atMs: number): Promise<void> {
    const ulid = key === TENANT_MARK ? TENANT : ulidIn(key);
    if (ulid === undefined) return;
    if (key.endsWith("deletion-mark.json")) {
      this.#markedAtMs.set(ulid, Math.min(atMs, this.#markedAtMs.get(ulid) ?? atMs));
    }
    if (isBlockFile(key) && !this.backup.has(key)) {
      this.backup.set(key, (await this.get(key)) as Uint8Array);
    }
  }

  async deleted(key: string): Promise<void> {
    if (key === TENANT_MARK) this.#markedAtMs.delete(TENANT);
    const ulid = ulidIn(key);
    if (ulid === undefined || !key.endsWith("deletion-mark.json")) return;
    for (const mark of markKeys(ulid, "deletion-mark.json")) if (await this.has(mark)) return;
    this.#markedAtMs.delete(ulid);
  }

  /** Before a process writes or deletes. */
  async inspect(operation: "put" | "delete", key: string): Promise<void> {
    if (operation === "delete" && !(await this.has(key))) return;
    this.trace?.(`${operation} ${key}`);
    const ulid = ulidIn(key);
    if (ulid !== undefined) this.changeCount++;
    const violate = (kind: string, details = ""): void => {
      this.violation ??= new Violation(kind, `${operation} ${key}${details}`);
    };
    if (key.startsWith(`${EXCLUDED_TENANT}/`)) {
      violate("an excluded tenant was touched");
    } else if ([...this.foreign].some((part) => key.includes(part))) {
      violate("another program's object was touched");
    } else if (operation === "delete" && ulid !== undefined && isBlockFile(key)) {
      const marksMs = [ulid, TENANT].map((name) => this.#markedAtMs.get(name) ?? Infinity);
      const markedMs = this.#time.nowMs() - Math.min(...marksMs);
      if (markedMs === -Infinity) violate("deleted without a mark");
      else if (markedMs < DELETION_DELAY_MS - 2 * SKEW_MS - 1000) {
        violate("deleted before the delay", `, ${markedMs / 1000} s after its mark`);
      }
    }
  }
}

export function markKeys(ulid: string, file: string): string[] {
  return [TENANT, `${TENANT}/downsampled`].flatMap((folder) => [
    `${folder}/${ulid}/${file}`,
    `${folder}/markers/${ulid}-${file}`,
  ]);
}

interface Armed {
  readonly interruption: Interruption;
  readonly struck: PromiseWithResolvers<void>;
  readonly resumed: PromiseWithResolvers<void>;
  calls: number;
  writes: number;
}

export class Connection implements Bucket {
  readonly name = "the bucket";
  isDown = false;
  /** When the work under way was planned. A mark that is written after a pause counts from then. */
  plannedAtMs = 0;
  callCount = 0;
  readonly #store: Store;
  #armed: Armed | undefined;
  #isCut = false;

  constructor(store: Store) {
    this.#store = store;
  }

  /** `struck` resolves at a crash or a pause. */
  arm(interruption: Interruption): { struck: Promise<void>; resume(): void; disarm(): void } {
    const [struck, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    this.#armed = { interruption, struck, resumed, calls: 0, writes: 0 };
    return {
      struck: struck.promise,
      resume: resumed.resolve,
      disarm: () => void (this.#armed = undefined),
    };
  }

  /** No call ever returns. */
  cut(): void {
    this.#isCut = true;
  }

  async get(key: string, sizeMaxBytes: number) {
    await this.#enter(key);
    return await this.#store.bucket.get(key, sizeMaxBytes);
  }

  async getRange(key: string, offsetBytes: number, lengthBytes: number) {
    await this.#enter(key);
    return await this.#store.bucket.getRange(key, offsetBytes, lengthBytes);
  }

  async getStream(key: string) {
    await this.#enter(key);
    return await this.#store.bucket.getStream(key);
  }

  async attributes(key: string) {
    await this.#enter(key);
    return await this.#store.bucket.attributes(key);
  }

  async *list(prefix: string, options?: ListOptions) {
    await this.#enter(prefix);
    yield* this.#store.bucket.list(prefix, options);
  }

  put(key: string, body: Uint8Array | ByteSource): Promise<void> {
    return this.#write("put", key, () => this.#store.bucket.put(key, body));
  }

  putIf(key: string, body: Uint8Array, etag: string | undefined): Promise<boolean> {
    return this.#write("put", key, () => this.#store.bucket.putIf(key, body, etag));
  }

  delete(key: string): Promise<void> {
    return this.#write("delete", key, () => this.#store.bucket.delete(key));
  }

  async close(): Promise<void> {}

  async #enter(key: string): Promise<void> {
    if (++this.callCount > CALLS_MAX) {
      this.#store.violation ??= new Violation("no rest", `${CALLS_MAX} calls, the last for ${key}`);
      this.isDown = true;
    }
    if (this.#isCut) await new Promise(() => undefined);
    if (this.isDown) throw this.#error(key);
    const armed = this.#armed;
    if (armed?.interruption.by !== "errors") return;
    const since = armed.calls++ - armed.interruption.atCall;
    if (since >= 0 && since < armed.interruption.count) throw this.#error(key);
  }

  async #write<Result>(
    operation: "put" | "delete",
    key: string,
    write: () => Promise<Result>,
  ): Promise<Result> {
    const { plannedAtMs } = this;
    await this.#enter(key);
    const armed = this.#armed;
    const isNow =
      armed !== undefined &&
      armed.interruption.by !== "errors" &&
      armed.writes++ === armed.interruption.atWrite;
    if (isNow && armed.interruption.by !== "lost response") {
      if (armed.interruption.by === "crash") this.cut();
      armed.struck.resolve();
      await armed.resumed.promise;
    }
    await this.#store.inspect(operation, key);
    const result = await write();
    if (operation === "put") await this.#store.written(key, plannedAtMs);
    else await this.#store.deleted(key);
    if (isNow && armed.interruption.by === "lost response") throw this.#error(key);
    return result;
  }

  #error(key: string): Error {
    return unavailable(this.name, key, new Error("connection reset"));
  }
}
