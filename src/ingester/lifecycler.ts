/**
 * The lifecycle of an ingester in its ring. It joins before the WAL is replayed, so that others expect it, and becomes ACTIVE
 * afterwards. It leaves in an order in which no write fails and every acknowledged sample stays readable.
 */

import type { Clock } from "../base/clock.ts";
import { OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { admissionText } from "../replication/admission.ts";
import type { Coverage } from "../replication/coverage.ts";
import type { DiskRecords } from "../replication/disk-records.ts";
import type { RingMember } from "../replication/ring-member.ts";
import type { ReplicaStatePublisher } from "../replication/state-publisher.ts";
import { discardFile } from "../tsdb/data-remover.ts";
import type { Ingester } from "./ingester.ts";

export interface LifecyclerOptions {
  /** Whether a stop takes the instance out of the ring; can be switched while it runs. */
  readonly unregisterOnShutdown: boolean;
  /** Exists while a shutdown is prepared, also over a restart. */
  readonly preparedFile: string;
  /** From ACTIVE to ready. */
  readonly minReadyDurationMs: number;
  /** Queriers read the bucket that this ingester uploads to. */
  readonly sharesBucket?: boolean;
  readonly flushOnShutdown?: boolean;
}

export interface LifecyclerDependencies {
  readonly ingester: Pick<Ingester, "flush" | "stop" | "status"> &
    Partial<Pick<Ingester, "localData">>;
  readonly member: RingMember;
  readonly publisher?: ReplicaStatePublisher;
  readonly records?: DiskRecords;
  readonly coverage?: Coverage;
  /** False while running members upload to different buckets. */
  readonly isBucketAgreed?: () => boolean;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly logger: Logger;
}

const FAILED_SHUTDOWN =
  "the ingester has left the ring, but its last upload failed: keep its data directory, and restart it; see its log";

export class Lifecycler {
  readonly #options: LifecyclerOptions;
  readonly #deps: LifecyclerDependencies;
  #isPrepared = false;
  #unregister: boolean;
  /** Also after a failure, which a preStop hook ignores. */
  #wasShutdownRequested = false;
  #isShutDown = false;
  /** The departure that a shutdown request has begun. */
  #shuttingDown: Promise<void> | undefined;
  #isDraining = false;
  #hasFlushed = false;
  #hasFailedFlush = false;

  constructor(options: LifecyclerOptions, deps: LifecyclerDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#unregister = options.unregisterOnShutdown;
  }

  /** Before the WAL is replayed. `address`: host:port where the members of the cluster reach this one. */
  async enter(address: string): Promise<void> {
    const { files, member, logger } = this.#deps;
    this.#isPrepared = await exists(files, this.#options.preparedFile);
    if (this.#isPrepared) {
      logger.warn(
        { file: this.#options.preparedFile },
        "prepared for shutdown: this ingester will unregister when it stops; undo with DELETE /ingester/prepare-shutdown",
      );
    }
    await member.enter(address);
  }

  /** After the replay. Resolves when the instance is ACTIVE and the others are notified. */
  async ready(): Promise<void> {
    const { member, publisher, records, clock } = this.#deps;
    await Promise.all([publisher?.start(), records?.start()]);
    await this.#deps.coverage?.start();
    await member.ready();
    member.onActive = () => this.#deps.ingester.localData?.shipping?.deletions.doubt();
    void records?.refresh();
    const { minReadyDurationMs } = this.#options;
    if (minReadyDurationMs === 0) return;
    await new Promise<void>((resolve) => void clock.after(minReadyDurationMs, resolve));
  }

  /** To be called before each push is stored; its response waits for the result. Throws if the push must not be stored. */
  admitPush(tenant: string): Promise<unknown> | undefined {
    if (this.#isDraining) {
      throw new OpError(
        "stopping",
        "the ingester is leaving the ring; retry, another ingester will handle the request",
      );
    }
    const { member, publisher, records } = this.#deps;
    const started = member.noteWrite();
    const [published, recorded] = [publisher?.notePush(tenant), records?.notePush()];
    if (started === undefined && recorded === undefined) return published;
    return Promise.all([started, published, recorded]);
  }

  /** Pushes and queries are still served while the others are notified. */
  async leave(): Promise<void> {
    const { member, publisher, records, ingester, files } = this.#deps;
    await this.#shuttingDown?.catch(() => undefined);
    publisher?.stop();
    const isFlushed = this.#isPrepared && !this.#isShutDown && (await this.#flushBeforeLeaving());
    // Before the final heartbeat, which says whether the disk is still needed.
    const isRemoved = this.#unregister && member.instance?.readOnly === true;
    const mustFlush = this.#options.flushOnShutdown === true || isRemoved;
    const drains = isFlushed || (mustFlush && !this.#isPrepared);
    const drain = drains ? () => this.#drain() : undefined;
    await member.leave({ unregister: this.willUnregister, drain });
    await records?.stop();
    if (!this.#isPrepared) return;
    await ingester.stop({ flush: true });
    // It is done: the same machine may come back as a new instance.
    if (isFlushed || (this.#isShutDown && !this.#hasFailedFlush))
      await discardFile(files, this.#options.preparedFile);
  }

  /** Flushes what came since the first flush. True if queriers find all samples in the bucket then. */
  async #drain(): Promise<boolean> {
    this.#isDraining = true;
    const isFlushed = await this.#flushBeforeLeaving();
    // The others read the record when this ingester has left, and would warn of a disk that is not flushed.
    if (isFlushed) await this.#deps.records?.refresh();
    if (!isFlushed || this.#options.sharesBucket !== true) return false;
    return this.#deps.isBucketAgreed?.() ?? true;
  }

  /** While the ring still sends queries here: later only the bucket has the samples. */
  async #flushBeforeLeaving(): Promise<boolean> {
    try {
      await this.#deps.ingester.flush();
      this.#hasFlushed = true;
      return true;
    } catch (err) {
      this.#hasFailedFlush = true;
      this.#deps.logger.error(
        { err },
        "failed to upload all blocks before the shutdown: restart with the same data directory",
      );
      return false;
    }
  }

  /** The registration epoch; undefined before `enter`. Every call names it (rpc/epoch.ts). */
  get epochMs(): number | undefined {
    return this.#deps.member.instance?.registeredAtMs;
  }

  /** Whether the ingester must flush when it stops. A second attempt would only outlast the grace period. */
  get needsFlush(): boolean {
    return this.#options.flushOnShutdown === true && !this.#hasFailedFlush;
  }

  /** After any stop, even during the start. Whoever has asked for a flush and sees a clean exit may delete the disk. */
  async checkFlush(): Promise<void> {
    if (this.#hasFlushed && !this.#hasFailedFlush) return;
    const { flushOnShutdown = false, preparedFile } = this.#options;
    const isWanted =
      this.#wasShutdownRequested ||
      this.#hasFailedFlush ||
      flushOnShutdown ||
      (await exists(this.#deps.files, preparedFile));
    if (!isWanted) return;
    const message = "the flush on shutdown is not complete: keep the data directory";
    this.#deps.logger.error({}, message);
    throw new OpError("unavailable", message);
  }

  /** What `ready` is waiting for. */
  get progress(): string {
    const { instance } = this.#deps.member;
    return (instance && admissionText(instance)) ?? "joining the ring";
  }

  /** Why the process is not ready though all of it runs. */
  get unready(): string | undefined {
    if (!this.#isShutDown) return undefined;
    return this.#hasFailedFlush
      ? FAILED_SHUTDOWN
      : "the ingester was shut down by POST /ingester/shutdown";
  }

  get willUnregister(): boolean {
    return this.#unregister || this.#isPrepared;
  }

  // ------------------------------------------------------------------------------- operator requests

  get isPrepared(): boolean {
    this.#mustRun();
    return this.#isPrepared;
  }

  async prepareShutdown(): Promise<void> {
    this.#mustRun();
    await this.#deps.files.writeFileAtomic(this.#options.preparedFile, new Uint8Array());
    this.#isPrepared = true;
    this.#deps.logger.info(
      {},
      "prepared for shutdown: this ingester will unregister when it stops",
    );
  }

  async undoPrepareShutdown(): Promise<void> {
    this.#mustRun();
    await discardFile(this.#deps.files, this.#options.preparedFile);
    this.#isPrepared = false;
    this.#deps.logger.info({}, "shutdown preparation canceled");
  }

  /** undefined: as configured. */
  set unregisterOnShutdown(unregister: boolean | undefined) {
    this.#mustRun();
    this.#unregister = unregister ?? this.#options.unregisterOnShutdown;
  }

  get unregisterOnShutdown(): boolean {
    return this.#unregister;
  }

  /** Unix seconds since when it is read-only; 0: it is not. */
  get readOnlySinceSeconds(): number {
    this.#mustRun();
    const instance = this.#deps.member.instance;
    return instance?.readOnly === true ? Math.trunc(instance.readOnlyUpdatedAtMs / 1000) : 0;
  }

  setReadOnly(readOnly: boolean): void {
    this.#mustRun();
    this.#deps.member.setReadOnly(readOnly);
    this.#deps.logger.info({ readOnly }, "ingester mode changed");
  }

  /** Uploads all samples of these tenants, or of all if none is given. */
  async flush(tenants: readonly string[] = []): Promise<void> {
    this.#mustRun();
    const { ingester, records } = this.#deps;
    if (tenants.length === 0) await ingester.flush();
    for (const tenant of tenants) await ingester.flush(tenant);
    await records?.refresh();
    // A tool that has asked for the flush reads the missing ranges from the record.
    if (await this.#deps.coverage?.refresh()) await records?.refresh();
  }

  /** Flushes, leaves the ring for good and stops the ingester; the process stays, and is not ready any more. */
  async shutdown(): Promise<void> {
    this.#mustRun();
    const { ingester, member } = this.#deps;
    this.#wasShutdownRequested = true;
    await ingester.flush();
    // A concurrent request may have shut it down.
    this.#mustRun();
    this.#isShutDown = true;
    this.#shuttingDown = member.leave({ unregister: true, drain: () => this.#drain() });
    await this.#shuttingDown;
    await this.#deps.records?.stop();
    await ingester.stop({ flush: true });
    if (this.#hasFailedFlush) throw new OpError("unavailable", FAILED_SHUTDOWN);
    this.#deps.logger.warn(
      {},
      "the ingester was shut down on request; the process is waiting to be terminated",
    );
  }

  #mustRun(): void {
    if (this.#isShutDown && this.#hasFailedFlush) throw new OpError("stopping", FAILED_SHUTDOWN);
    if (this.#isShutDown) throw new OpError("stopping", "the ingester was shut down on request");
    const { state } = this.#deps.ingester.status;
    if (state !== "running") {
      throw new OpError("starting", `the ingester is not running (${state}); retry in a moment`);
    }
  }
}

async function exists(files: FileSystem, path: string): Promise<boolean> {
  try {
    await files.stat(path);
    return true;
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") return false;
    throw error;
  }
}
