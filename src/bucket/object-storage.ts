/**
 * The bucket of this process: opened as the configuration says, checked at start, and handed to each component with counters of its own.
 *
 * A bucket that refuses (credentials, rights, no such bucket) ends the start, because only an operator can help. One that does not answer
 * does not: samples are taken and served without it, blocks wait on disk, and the log, /ready and the status page say what is missing.
 */
import { type Clock, every, type Timer } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import type { Config } from "../config/config.ts";
import type { Overrides } from "../config/overrides.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { type BucketGuard, guarded } from "../objstore/guarded.ts";
import { instrumented } from "../objstore/instrumented.ts";
import type { BucketMetrics } from "../objstore/metrics.ts";
import type { Machine } from "../process/machine.ts";
import { type OpenBucket, openBlocksBucket } from "./open-bucket.ts";

/** Of a process without a gate. */
const CHECK_PERIOD_MS = 5 * 60_000;
/** How long a start waits for the first answer. */
const START_WAIT_MS = 5_000;
/** Requests are billed, so an open status page causes no more than one check in this time. */
const FRESH_MS = 10_000;
const PAGE_WAIT_MS = 2_000;

type Storage = Config["storage"];

export class ObjectStorage {
  /** Set before the start. It takes over the periodic check. */
  gate: (BucketGuard & { recheck(): Promise<void> }) | undefined;
  readonly #storage: Storage;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #metrics: BucketMetrics;
  readonly #bucket: Bucket;
  readonly #opened: OpenBucket;
  readonly #ended = new AbortController();
  #timer: Timer | undefined;
  #notice: string | undefined;
  /** On the monotonic clock. */
  #checkedAtMs = Number.NEGATIVE_INFINITY;
  #askedAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    config: Pick<Config, "storage" | "rulerStorage" | "dataDir">,
    limits: Pick<Overrides, "forTenant">,
    machine: Machine,
    metrics: BucketMetrics,
  ) {
    this.#storage = config.storage;
    this.#clock = machine.clock;
    this.#logger = machine.logger.child({ component: "object-storage" });
    this.#metrics = metrics;
    const opened = openBlocksBucket(config, limits, {
      ...machine,
      logger: this.#logger,
      dataDir: config.dataDir,
    });
    this.#bucket = opened.bucket;
    this.#opened = opened;
  }

  /** The same bucket for all; `component` is the label of its metrics: "store-gateway". */
  bucketFor(component: string): Bucket {
    return this.gated(this.ungated(component));
  }

  /** For finding out whose bucket it is. */
  ungated(component: string): Bucket {
    return this.instrumented(this.#bucket, component);
  }

  /** For another client of the same bucket. */
  gated(bucket: Bucket): Bucket {
    return guarded(bucket, () => this.gate);
  }

  /** Counts the operations of another bucket in the same metrics. */
  instrumented(bucket: Bucket, component: string): Bucket {
    return instrumented(bucket, component, this.#metrics, this.#clock);
  }

  /** What an operator should know, if anything. */
  get notice(): string | undefined {
    return this.#notice;
  }

  /** Brings `notice` up to date, because an idle process checks only every few minutes. Returns the age of the last check. */
  async refresh(): Promise<number> {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - Math.max(this.#checkedAtMs, this.#askedAtMs) >= FRESH_MS) {
      this.#askedAtMs = nowMs;
      await within(this.#clock, PAGE_WAIT_MS, this.gate?.recheck() ?? this.#check());
    }
    return this.#clock.monotonicMs() - this.#checkedAtMs;
  }

  /** By how much the clock of S3 is ahead of ours; the periodic check keeps it current. */
  get clockOffsetMs(): number | undefined {
    return this.#opened.clockOffsetMs?.();
  }

  /** Changes when a volume is mounted at the bucket's directory; "" at first. */
  get changes(): string {
    const mounts = this.#opened.mount?.mounts ?? 0;
    return mounts === 0 ? "" : `mount ${mounts}`;
  }

  /** Rejects if the bucket refuses. */
  async start(): Promise<void> {
    if (this.#storage.backend === "filesystem") return;
    const first = await within(this.#clock, START_WAIT_MS, this.#check(true));
    if (first === undefined) this.noteHealth("it has not responded yet");
    else if (isRefusal(first)) throw first;
    if (this.gate !== undefined) return;
    this.#timer = every(this.#clock, CHECK_PERIOD_MS, async () => {
      await this.#check();
    });
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#ended.abort();
    await this.#opened.close();
  }

  /** Never rejects; gives true or what went wrong. */
  async #check(isFirst = false): Promise<unknown> {
    const { signal } = this.#ended;
    try {
      for await (const _ of this.#bucket.list("", { delimiter: "/", signal })) break;
      this.noteHealth(undefined);
      return true;
    } catch (error) {
      // A refusal ends the start.
      if (!signal.aborted && !(isFirst && isRefusal(error))) this.noteHealth(errorMessage(error));
      return error;
    }
  }

  get #suspects(): string {
    const { backend } = this.#storage;
    if (backend === "filesystem") return "the volume and blocks_storage.filesystem.dir";
    return `the service and blocks_storage.${backend}${backend === "azure" ? "" : ".endpoint"}`;
  }

  /** For /ready, while a part of the start waits for the bucket. */
  get progress(): string {
    return (
      this.#notice ?? `waiting for ${this.#bucket.name}; if this lasts, check ${this.#suspects}`
    );
  }

  /** A change is logged once. */
  noteHealth(problem: string | undefined): void {
    this.#checkedAtMs = this.#clock.monotonicMs();
    const cause = problem?.replace(`${this.#bucket.name} is unavailable: `, "");
    const notice =
      problem === undefined
        ? undefined
        : `object storage (${this.#bucket.name}) cannot be used: ${cause}. Ingesters keep new samples on their disks until it recovers. If this lasts, check ${this.#suspects}`;
    if (notice === this.#notice) return;
    this.#notice = notice;
    if (notice === undefined) this.#logger.info({}, `${this.#bucket.name} can be used again`);
    else this.#logger.warn({}, notice);
  }
}

function isRefusal(error: unknown): error is OpError {
  return error instanceof OpError && error.code === "object-storage-refused";
}
