/**
 * Members that all change to another bucket agree with each other, so only their disks can tell. Each remembers the buckets that
 * it has left, and opens a record of them in the current one (docs/formats/bucket-history.md).
 */
import * as z from "zod";
import type { Clock } from "../base/clock.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { Serial } from "../base/serial.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { type BucketIdentity, NO_ID } from "./bucket-identity.ts";
import type { EarlierBucket } from "./state.ts";
import { type BucketRecord, bucketKeyOf, recordText } from "./writer-record.ts";

/** The latest one covers the time of those before it. */
const EARLIER_MAX = 16;

const bucketId = z.string().regex(/^[0-9a-f]{16}$/);
const schema = z.object({
  version: z.literal(1),
  id: bucketId.or(z.literal(NO_ID)),
  default_dir: z.boolean(),
  all_local: z.boolean(),
  earlier: z.array(
    z.object({
      id: bucketId,
      until_ms: z.int().nonnegative(),
      recorded: z.boolean(),
      removed_since: z.boolean(),
    }),
  ),
});

type History = z.infer<typeof schema>;

export interface BucketHistoryDependencies {
  readonly tsdbDirectory: string;
  readonly isSingleProcess: boolean;
  /** The bucket is the default one, inside the data directory. */
  readonly isDefaultDirectory: boolean;
  readonly hasDefaultBlocks: () => Promise<boolean>;
  readonly identity: Pick<BucketIdentity, "watchId" | "isUnanimous">;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class BucketHistory {
  readonly #deps: BucketHistoryDependencies;
  readonly #path: string;
  readonly #serial = new Serial();
  #history: History = { version: 1, id: NO_ID, default_dir: false, all_local: false, earlier: [] };
  #written = JSON.stringify(this.#history);
  #isStopped = false;
  /** The default directory, which it has just left, still has blocks. */
  #hasLeftBlocks = false;

  constructor(deps: BucketHistoryDependencies) {
    this.#deps = deps;
    this.#path = `${deps.tsdbDirectory}/~buckets`;
  }

  /** Before any block is removed. */
  async load(): Promise<void> {
    const bytes = await unlessMissing(this.#deps.files.readFile(this.#path));
    if (bytes === undefined) return;
    this.#written = new TextDecoder().decode(bytes);
    try {
      this.#history = schema.parse(JSON.parse(this.#written));
    } catch (err) {
      const message = "the history of buckets is corrupt: the current bucket is taken as found";
      this.#deps.logger.error({ err, path: this.#path }, message);
    }
    if (this.#history.default_dir && !this.#deps.isDefaultDirectory)
      this.#hasLeftBlocks = await this.#deps.hasDefaultBlocks();
  }

  /** `onChange`: the records must be listed again. */
  async start(onChange: () => void): Promise<void> {
    this.#deps.identity.watchId((id) => {
      const [before, leftId] = [this.earlier, this.#history.id];
      void this.#update({ ...this.#changeTo(id), id, default_dir: this.#deps.isDefaultDirectory });
      if (this.earlier?.id === leftId) {
        this.#deps.logger.warn(
          { record: bucketKeyOf(leftId) },
          "the bucket was emptied or exchanged: queries of earlier times warn; check blocks_storage",
        );
      }
      if (before ?? this.earlier) onChange();
    });
    await this.#serial.idle;
  }

  async stop(): Promise<void> {
    void this.#update({});
    this.#isStopped = true;
    await this.#serial.idle;
  }

  /** The last bucket that this disk has left. */
  get earlier(): EarlierBucket | undefined {
    return this.earlierOn(this.#history.id);
  }

  /** The same once it runs on the bucket `id`. Changes nothing, so it may be called before `start`. */
  earlierOn(id: string): EarlierBucket | undefined {
    const last = (this.#changeTo(id).earlier ?? this.#history.earlier).at(-1);
    return last && { id: last.id, untilMs: last.until_ms };
  }

  /** Before a local block expires, or when one is lost: no other bucket can get it from this disk any more. */
  noteRemoval(): Promise<void> {
    const earlier = this.#history.earlier.map((one) => ({ ...one, removed_since: true }));
    return this.#update({ all_local: false, earlier });
  }

  /** Forgets the earlier buckets if an operator has ended the record. Returns the latest one that queries must warn of. */
  async check(listed: readonly BucketRecord[]): Promise<EarlierBucket | undefined> {
    const last = this.#history.earlier.at(-1);
    const hasEnded = last?.recorded && listed.some(({ id, isOpen }) => id === last.id && !isOpen);
    await this.#update(hasEnded ? { earlier: [] } : {});
    return [
      ...listed.filter(({ id, isOpen }) => isOpen && id !== this.#history.id),
      ...(this.earlier ? [this.earlier] : []),
    ].sort((left, right) => right.untilMs - left.untilMs)[0];
  }

  /** A record that is gone is written again, since buckets without an ID cannot be told apart. */
  async record(
    bucket: Bucket,
    listed: readonly BucketRecord[],
    signal: AbortSignal,
  ): Promise<void> {
    const last = this.#history.earlier.at(-1);
    if (last === undefined || (last.recorded && listed.some(({ id }) => id === last.id))) return;
    const body = new TextEncoder().encode(recordText(last.id, last.until_ms, {}));
    await bucket.put(bucketKeyOf(last.id), body, signal);
    const earlier = this.#history.earlier.map((one) =>
      one.id === last.id ? { ...one, recorded: true } : one,
    );
    await this.#update({ earlier });
  }

  #changeTo(id: string): Partial<History> {
    const { isSingleProcess, isDefaultDirectory, clock } = this.#deps;
    const last = this.#history;
    if (id === last.id) return id === NO_ID ? { all_local: true } : {};
    const returnAt = last.earlier.findIndex((one) => one.id === id);
    if (last.id === NO_ID && returnAt < 0) return {};
    // The shipper uploads the blocks of the meantime again.
    if (last.earlier[returnAt]?.removed_since === false) {
      return { all_local: false, earlier: last.earlier.slice(0, returnAt) };
    }
    const earlier = last.earlier
      .filter((one) => one.id !== id)
      .map((one) => ({ ...one, recorded: false }));
    // A new member, or a process that returns to its default directory, brings all its blocks along.
    const isCorrected =
      (!isSingleProcess || (isDefaultDirectory && !last.default_dir)) &&
      last.all_local &&
      id !== NO_ID;
    // Queries warn for as long as that directory has blocks (`localBlocks`). An empty bucket has not got them.
    const isStillVisible =
      last.default_dir && !isDefaultDirectory && (this.#hasLeftBlocks || id !== NO_ID);
    if (last.id !== NO_ID && !isCorrected && !isStillVisible) {
      earlier.push({
        id: last.id,
        until_ms: Math.ceil(clock.nowMs()),
        recorded: false,
        removed_since: false,
      });
    }
    return { all_local: id === NO_ID, earlier: earlier.slice(-EARLIER_MAX) };
  }

  /** Never rejects: removing blocks is how a full disk recovers, and the next listing tries again. */
  #update(changes: Partial<History>): Promise<void> {
    if (this.#isStopped) return this.#serial.idle;
    this.#history = { ...this.#history, ...changes };
    // Once the whole cluster has this bucket, leaving it is no correction of a new member.
    if (this.#deps.identity.isUnanimous(this.#history.id)) this.#history.all_local = false;
    return this.#serial.run(async () => {
      const text = JSON.stringify(this.#history);
      if (text === this.#written) return;
      try {
        await this.#deps.files.writeFileAtomic(this.#path, new TextEncoder().encode(text));
        this.#written = text;
      } catch (err) {
        this.#deps.logger.warn({ err, path: this.#path }, "failed to store the history of buckets");
      }
    });
  }
}
