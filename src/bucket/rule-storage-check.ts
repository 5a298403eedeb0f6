/** A ruler that does not share the others' rule storage does not start (docs/internals/decisions/0035-shared-bucket.md). */

import { resolve } from "node:path";
import { every, sleep, type Timer } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { OpError } from "../base/errors.ts";
import { newUlid } from "../base/ulid.ts";
import { createBucketId, readBucketId } from "../blocks/ingested.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Rings } from "../cluster/rings.ts";
import { bucketPlace } from "../config/bucket-settings.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { Context } from "../process/context.ts";
import { type BucketGate, idOf } from "../replication/bucket-gate.ts";
import { POLL_MS } from "../replication/bucket-task.ts";
import type { RingMember } from "../replication/ring-member.ts";
import { namesText } from "../replication/state.ts";
import type { Instance } from "../ring/instance.ts";
import { ruleBucketOptions, type Storage } from "./open-bucket.ts";
import { LOOK_MS, READ_MS, SETTLE_MS } from "./shared-bucket.ts";

/** What a ruler publishes if its rules are in the bucket of the blocks, whose ID only ingesters may create. */
const WITH_BLOCKS = "blocks";

interface CheckParts {
  readonly bucketGate: BucketGate;
  readonly cluster: Cluster;
  readonly rings: Rings;
  readonly rulerRing: { readonly member: RingMember };
}

/** Publishes the ID of a ruler's rule storage in its ring entry, unless the other rulers have another. */
export class RuleStorageCheck {
  readonly #context: Context;
  readonly #parts: CheckParts;
  /** Undefined if the rules are in the bucket of the blocks. */
  readonly #bucket: Bucket | undefined;
  #timer: Timer | undefined;

  /** `bucket`: the rule storage. */
  constructor(context: Context, parts: CheckParts, bucket: Bucket) {
    this.#context = context;
    this.#parts = parts;
    const isOwn = placeOf(ruleBucketOptions(context.config)) !== placeOf(context.config.storage);
    this.#bucket = isOwn ? bucket : undefined;
  }

  async start(): Promise<void> {
    const { member } = this.#parts.rulerRing;
    if (this.#parts.cluster.isSingleProcess) return;
    const { clock } = this.#context.machine;
    const established = this.#peers().filter(
      (one) => one.state === "ACTIVE" && idOf(one) !== undefined,
    );
    // An ID of its own would keep a copy of the others' from being added.
    const found = await within(clock, READ_MS, this.#read(established.length === 0));
    const isKnown = found !== undefined && established.length > 0;
    if (isKnown && !established.some((one) => idOf(one) === found.id)) throw notShared(established);
    await member.publishState({ bucketId: found?.id });
    if (found !== undefined && established.length === 0) await this.#mustOutlastOthers(found.id);
    if (this.#bucket === undefined) return;
    // Otherwise no ruler could restart after the ID was deleted.
    this.#timer = every(clock, POLL_MS, async () => {
      const again = await this.#read(true);
      if (again !== undefined) await member.publishState({ bucketId: again.id });
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Of rulers that start together, those that are outnumbered give up, and the others wait for that. */
  async #mustOutlastOthers(ownId: string | undefined): Promise<void> {
    const { clock } = this.#context.machine;
    const untilMs = clock.monotonicMs() + SETTLE_MS;
    for (;;) {
      // An active ruler without an ID will publish none soon: it reads local files, or its storage is down.
      const told = this.#peers().filter((one) => idOf(one) !== undefined || one.state === "ACTIVE");
      const isSettled = told.length === this.#respondingIds().size;
      const ours = 1 + told.filter((one) => idOf(one) === ownId).length;
      const rivals = told.filter((one) => (idOf(one) ?? ownId) !== ownId);
      const isLate = clock.monotonicMs() >= untilMs;
      if (rivals.length === 0 && (isSettled || isLate)) return;
      const isOutnumbered = Map.groupBy(rivals, idOf)
        .values()
        .some(({ length }) => length >= ours);
      if (isLate || (isSettled && isOutnumbered)) throw notShared(rivals);
      await sleep(clock, LOOK_MS);
    }
  }

  /** Gossip names the other rulers before they enter the ring. */
  #respondingIds(): Set<string> {
    const { cluster, rulerRing } = this.#parts;
    const ids = cluster.rulerReachability?.responding() ?? new Set();
    ids.delete(rulerRing.member.instance?.id ?? "");
    return ids;
  }

  #peers(): Instance[] {
    const ids = this.#respondingIds();
    const { members } = this.#parts.rings.ruler.view;
    return members.map(({ instance }) => instance).filter(({ id }) => ids.has(id));
  }

  /** Undefined if the storage is unavailable. */
  async #read(mayCreate: boolean): Promise<{ readonly id: string | undefined } | undefined> {
    const bucket = this.#bucket;
    if (bucket === undefined) return { id: WITH_BLOCKS };
    const { clock, random } = this.#context.machine;
    try {
      let id = await readBucketId(bucket, undefined);
      if (mayCreate) id ??= await createBucketId(bucket, newUlid(clock.nowMs(), random));
      const isOfBlocks = id !== undefined && id === this.#parts.bucketGate.found?.id;
      return { id: isOfBlocks ? WITH_BLOCKS : id };
    } catch {
      return undefined;
    }
  }
}

function notShared(rivals: readonly Instance[]): OpError {
  return new OpError(
    "bucket-not-shared",
    `the rule storage of this ruler is not that of ${namesText(rivals.map(({ id }) => id).toSorted())}, so rule groups would go unevaluated. Give all rulers the same ruler_storage, which they all mount if it is a directory. To move it, copy everything, __mimir_cluster/ included`,
  );
}

function placeOf(storage: Storage): string {
  const { backend, filesystem, storagePrefix } = storage;
  if (backend === "filesystem") return resolve(filesystem.dir, storagePrefix);
  return JSON.stringify([backend, bucketPlace(storage, true), storagePrefix]);
}
