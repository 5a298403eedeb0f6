/**
 * A bucket's deletions apply to data outside it, on an ingester's disk or in rule storage, only if that data is registered there.
 * It registers in another bucket only while no deletion there would remove any of it (docs/formats/registration.md).
 */
import { createHash } from "node:crypto";
import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Random } from "../base/random.ts";
import { newUlid } from "../base/ulid.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { holdText } from "./absent-writers.ts";
import { BucketTask } from "./bucket-task.ts";
import { namesText } from "./state.ts";
import { PREFIX as WRITERS_PREFIX } from "./writer-record.ts";

/** Backups leave out the writer records, so a bucket that is made from one has no registrations. */
const PREFIX = `${WRITERS_PREFIX}registered/`;
/** An operator's object. It is no registration, which would leave the name valid in both buckets. */
const APPLY_SUFFIX = ".apply";
const RETRY_MS = 10_000;
/** Rule storage may be read-only for good. */
const STORE_RETRY_MS = 60_000;
const CHECKS_MAX = 8;

/** Where the data keeps its name. Any bytes are one, so it cannot be corrupt. */
export interface NameStore {
  /** Undefined if it has never registered. */
  load(signal: AbortSignal): Promise<Uint8Array | undefined>;
  save(name: Uint8Array, signal: AbortSignal): Promise<void>;
  /** For data without a name: whether it is known not to come from another bucket. */
  isOwn(signal: AbortSignal): Promise<boolean>;
}

export interface HeldData {
  tenants(signal: AbortSignal): Promise<readonly string[]>;
  /** Reads the deletions in the bucket. The result tells whether one would remove data of a tenant. */
  reachedBy(signal: AbortSignal): Promise<(tenant: string) => Promise<boolean>>;
}

export interface RegistrationDependencies {
  /** For messages, such as "this data directory". */
  readonly subject: string;
  readonly names: NameStore;
  readonly bucket: Bucket;
  /** Whether anything else suggests that this is the wrong bucket. */
  readonly isSuspect: () => Promise<boolean>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

type State =
  | { readonly kind: "unknown" | "registered" }
  /** The deletions apply, but that is not stored yet. */
  | { readonly kind: "accepted"; readonly isFirst: boolean; readonly name: Uint8Array }
  /** Without `tenants` until the data has been checked. */
  | { readonly kind: "foreign"; readonly key: string; readonly tenants?: readonly string[] };

export class Registration {
  readonly #deps: RegistrationDependencies;
  readonly #stopped = new AbortController();
  readonly #task: BucketTask;
  #state: State = { kind: "unknown" };
  #data: HeldData | undefined;
  #checking: Promise<void> | undefined;
  #hasFailed = false;
  /** Its first name is stored. */
  #isSaved = false;

  constructor(deps: RegistrationDependencies) {
    this.#deps = deps;
    this.#task = new BucketTask(deps.clock, () => this.#run());
  }

  /** Call it once the data is loaded. Later calls do nothing. */
  async start(data: HeldData, waitMs: number): Promise<void> {
    if (this.#data !== undefined) return;
    this.#data = data;
    await this.#task.run(waitMs);
  }

  stop(): void {
    this.#task.stop();
    this.#stopped.abort();
  }

  /** Those whose data the bucket's deletions would remove, if they applied. */
  get heldTenants(): readonly string[] {
    return (this.#state.kind === "foreign" && this.#state.tenants) || [];
  }

  /** Whether it knows that the bucket's deletions apply. */
  get isAccepted(): boolean {
    return this.#state.kind === "registered" || this.#state.kind === "accepted";
  }

  /** Why they do not, as of the last check. Any tenant may see it. */
  get doubt(): string | undefined {
    return this.#state.kind === "foreign" ? holdText(this.#deps.subject) : undefined;
  }

  /** The same for operators. */
  get notice(): string | undefined {
    if (this.#state.kind !== "foreign" || this.#state.tenants === undefined) return undefined;
    const { key, tenants } = this.#state;
    return `${this.#deps.subject} may have been last used with another bucket, and deletions in this one would remove its data of ${namesText(tenants)}; correct blocks_storage if it is wrong, or else remove those deletions from the bucket to keep the data, or create the empty object ${key}${APPLY_SUFFIX} to apply them`;
  }

  /**
   * Call it before applying a deletion, or exposing data to one. With `tenant`, a hold of other tenants does not count.
   * Rejects too if the bucket fails before the first check.
   */
  async mustApply(tenant?: string): Promise<void> {
    if (this.#state.kind === "unknown") await this.#check();
    const state = this.#state;
    if (state.kind !== "foreign" || (tenant && state.tenants?.includes(tenant) === false)) return;
    throw new OpError("unavailable", `deletions wait while ${this.doubt}`);
  }

  async #run(): Promise<number> {
    const { subject, logger } = this.#deps;
    try {
      // A check that is in flight may have begun before the data was loaded.
      await this.#checking;
      await this.#check();
      await this.#store();
      this.#hasFailed = false;
    } catch (err) {
      if (!this.#hasFailed && !this.#stopped.signal.aborted)
        logger.warn({ err }, `failed to register ${subject} in the bucket`);
      this.#hasFailed = true;
    }
    if (this.#state.kind === "registered") this.#task.stop();
    return this.#hasFailed && this.isAccepted && !this.#isSaved ? STORE_RETRY_MS : RETRY_MS;
  }

  #check(): Promise<void> {
    this.#checking ??= this.#decide().finally(() => {
      this.#checking = undefined;
    });
    return this.#checking;
  }

  async #decide(): Promise<void> {
    const { names, bucket, logger } = this.#deps;
    const { signal } = this.#stopped;
    if (this.isAccepted) return;
    const stored = await names.load(signal);
    const isFirst = stored === undefined;
    if (isFirst && (await names.isOwn(signal))) return this.#accept(true);
    const name = stored ?? this.#newName();
    const key = keyOf(name);
    if ((await bucket.attributes(key, signal)) !== undefined) {
      this.#state = { kind: "registered" };
      return;
    }
    const { heldTenants: before, notice } = this;
    this.#state = { kind: "foreign", key, ...(before.length > 0 && { tenants: before }) };
    if (await bucket.attributes(key + APPLY_SUFFIX, signal)) return this.#accept(false);
    if (this.#data === undefined) return;
    const isReached = await this.#data.reachedBy(signal);
    const reachedOf = async (all: readonly string[]): Promise<string[]> => {
      const reached = await mapConcurrently(all, CHECKS_MAX, (user) =>
        // Deletions that cannot be read may be any, and must not hold up the other tenants.
        isReached(user).catch((err: unknown) => {
          signal.throwIfAborted();
          if (!before.includes(user)) logger.warn({ err, user }, "cannot read the deletions");
          return true;
        }),
      );
      return all.filter((_, index) => reached[index]);
    };
    // While any of these is left, the other tenants cost no requests.
    let tenants = await reachedOf(before);
    if (tenants.length === 0) tenants = await reachedOf(await this.#data.tenants(signal));
    if (tenants.length === 0) return this.#accept(isFirst);
    // A name that no bucket has keeps the hold, which the other tenants' uploads would end.
    if (isFirst) await names.save(name, signal);
    this.#state = { kind: "foreign", key, tenants };
    if (this.notice !== notice) logger.warn({}, `deletions wait while ${this.notice}`);
  }

  /** Under a new name, so that a return to the earlier bucket is checked too. */
  #accept(isFirst: boolean): void {
    this.#state = { kind: "accepted", isFirst, name: this.#newName() };
  }

  #newName(): Uint8Array {
    const { clock, random } = this.#deps;
    return new TextEncoder().encode(`${newUlid(clock.nowMs(), random)}\n`);
  }

  async #store(): Promise<void> {
    const { names, bucket, isSuspect } = this.#deps;
    const { signal } = this.#stopped;
    if (this.#state.kind !== "accepted") return;
    const { name, isFirst } = this.#state;
    // Even while the bucket is down, or the next one would pass for the first.
    if (isFirst && !this.#isSaved) await names.save(name, signal);
    this.#isSaved = isFirst;
    // A return from a wrong bucket must find the registration in the right one.
    if (!isFirst && (await isSuspect())) return;
    await bucket.put(keyOf(name), new Uint8Array(0), signal);
    if (!isFirst) await names.save(name, signal);
    this.#state = { kind: "registered" };
  }
}

function keyOf(name: Uint8Array): string {
  return PREFIX + createHash("sha256").update(name).digest("hex").slice(0, 16);
}
