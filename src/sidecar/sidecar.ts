/**
 * Lives beside a Prometheus and brings its blocks to the bucket, as blocks of one tenant. Prometheus need not know of it, and its
 * configuration stays as it is:
 *
 *     Prometheus ──── blocks ────► disk ──► Shipper ──► bucket: TENANT/ULID
 *         └─ external labels, by HTTP ────────┘          the labels stand in meta.json; whoever reads the block adds them
 *
 * Queriers read what is not in their blocks yet from Prometheus, through `reads`. They find the sidecar in its ring.
 *
 * The list of uploaded blocks is that of Thanos, in the directory of Prometheus, so a sidecar of Thanos can be replaced by this one and the
 * other way round.
 */

import type { Registry } from "prom-client";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import { randomId } from "../base/random.ts";
import { TimeSlicer } from "../base/time-slicer.ts";
import { isPartialCut } from "../blocks/block-source.ts";
import { Shipper } from "../blocks/shipper.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { ExemplarMetadataReads } from "../rpc/exemplars-metadata.ts";
import {
  type LabelRecord,
  labelSetId,
  type SidecarReads,
  type SidecarSource,
  shortHash,
  sidecarId,
} from "../rpc/sidecar.ts";
import type { SeriesStore } from "../storage/external-labels.ts";
import type { HttpByteClient, HttpClient } from "../sys/http-client.ts";
import type { BlockMeta } from "../tsdb/block/block-meta.ts";
import { claimLabels, type Standing } from "./label-claim.ts";
import { LabelHistory } from "./label-history.ts";
import { type SidecarMetrics, sidecarMetrics } from "./metrics.ts";
import type { SidecarOptions } from "./options.ts";
import { Prometheus } from "./prometheus.ts";
import { readExemplars, readMetadata } from "./prometheus-exemplars-metadata.ts";
import type { RingEntry } from "./ring-entry.ts";
import { type SourceIdDependencies, sourceIdOf } from "./source-id.ts";

export interface SidecarDependencies extends SourceIdDependencies {
  readonly bucket: Bucket;
  readonly httpClient: HttpClient & HttpByteClient;
  readonly entry: Pick<RingEntry, "publish" | "leave">;
  readonly clock: Clock;
  readonly slicer?: TimeSlicer | undefined;
  readonly registry: Registry;
}

const PROMETHEUS_TIMEOUT_MS = 10_000;
/** Until Prometheus has answered once. */
const RETRY_MS = 1_000;
/** This is less than remote write's batch delay and the rules' offset, so a new series is not seen later than a pushed one. */
const NAMES_POLL_MS = 2_000;
/** Queries do not wait longer for a bucket that is slow to confirm the labels. */
const CLAIM_WAIT_MS = 5_000;
const LEASE_INTERVALS = 4;
const LEASE_MS_MIN = 30_000;

const NO_LABELS =
  "Prometheus has no external labels, so its series cannot be distinguished from those of any other source of the tenant: set global.external_labels";

/** Prometheus under the labels that it last had. */
interface Labelled {
  readonly labels: LabelRecord;
  readonly labelSet: string;
  /** That of the directory, until another process is found to use it too. */
  sourceId: string;
  hasHeld: boolean;
  readonly shipper: Shipper;
  readonly history: LabelHistory;
  /** As Prometheus last said. Until then any name may be shared. */
  sharedNames: readonly string[];
  /** As the bucket last said; undefined: it has not answered yet. */
  standing: Standing | undefined;
  /** The request to the bucket that is under way. */
  claiming: Promise<void> | undefined;
}

export class Sidecar {
  readonly tenant: string;
  readonly #options: SidecarOptions;
  readonly #deps: SidecarDependencies;
  readonly #metrics: SidecarMetrics;
  readonly #prometheus: Prometheus;
  readonly #slicer: TimeSlicer;
  readonly #stopped = new AbortController();
  readonly #timers: Timer[] = [];
  readonly #run: string;
  #sourceId: string | undefined;
  #labelled: Labelled | undefined;
  /** As it is in the ring. */
  #source: SidecarSource | undefined;
  #refreshing: Promise<Labelled> | undefined;
  #running: Promise<void> = Promise.resolve();
  #hasEntered = false;
  #isUploading = false;

  constructor(options: SidecarOptions, deps: SidecarDependencies) {
    this.tenant = options.tenant;
    this.#options = options;
    this.#deps = deps;
    this.#run = randomId(deps.random);
    this.#slicer = deps.slicer ?? new TimeSlicer(deps.clock);
    this.#metrics = sidecarMetrics(deps.registry);
    const prometheus = { url: options.prometheusUrl, timeoutMs: PROMETHEUS_TIMEOUT_MS };
    this.#prometheus = new Prometheus(prometheus, deps.httpClient);
  }

  /** In the ring; undefined until Prometheus has answered. */
  get instanceId(): string | undefined {
    return this.#source && sidecarId(this.#source);
  }

  /** Why its blocks are not uploaded and its samples not read. */
  get refusal(): string | undefined {
    const standing = this.#labelled?.standing;
    return standing?.kind === "refused" ? `the sidecar is refused: ${standing.reason}` : undefined;
  }

  /** For the status page. */
  get notices(): readonly string[] {
    const isUnlabelled = this.#labelled && Object.keys(this.#labelled.labels).length === 0;
    return [
      ...(isUnlabelled ? [NO_LABELS] : []),
      ...(this.refusal === undefined ? [] : [this.refusal]),
    ];
  }

  readonly reads: SidecarReads = (instanceId) => {
    const slicer = this.#slicer;
    const store = (tenant: string): SeriesStore =>
      this.#prometheus.under(this.#labelsFor(instanceId, tenant));
    return {
      select: (tenant, request) =>
        slicer.within(tenant, request, async (own) => await store(tenant).select(own)),
      series: (tenant, request) =>
        slicer.within(tenant, request, async (own) => await store(tenant).series(own)),
      labelNames: (tenant, request) =>
        slicer.within(tenant, request, async (own) => await store(tenant).labelNames(own)),
      labelValues: (tenant, name, request) =>
        slicer.within(tenant, request, async (own) => await store(tenant).labelValues(name, own)),
    };
  };

  readonly exemplarsAndMetadata = (instanceId: string): ExemplarMetadataReads => ({
    exemplars: async (tenant, request) => {
      const labels = this.#labelsFor(instanceId, tenant);
      return await this.#slicer.within(tenant, request, (own) =>
        readExemplars(this.#prometheus, labels, own),
      );
    },
    metadata: async (tenant, request) => {
      this.#labelsFor(instanceId, tenant);
      return await readMetadata(this.#prometheus, request);
    },
  });

  /** Throws if the caller means another sidecar. */
  #labelsFor(instanceId: string, tenant: string): LabelRecord {
    const source = this.#source;
    const isMeant = source?.tenant === tenant && this.instanceId === instanceId;
    if (!isMeant || source.isRefused) {
      throw new OpError(
        "sidecar-unavailable",
        "the sidecar at its address is starting, or now has different labels or a different Prometheus",
      );
    }
    return source.labels;
  }

  /** Resolves when it is in the ring; rejects if Prometheus has never answered and does not now. */
  async entered(): Promise<void> {
    if (!this.#hasEntered) await this.#refresh();
  }

  /** Enters the ring if Prometheus answers, which may start later. Nobody waits for uploads. */
  async start(): Promise<void> {
    const { clock, logger } = this.#deps;
    const ship = (): Promise<void> =>
      this.ship().catch((err: unknown) => {
        if (this.#stopped.signal.aborted) return;
        logger.error({ err }, "cannot upload Prometheus blocks yet, trying again later");
      });
    // The next `ship` meets the same failure, and logs it.
    const quietly = (work: Promise<unknown>): Promise<void> => work.then(ignore, ignore);
    const retry = every(clock, RETRY_MS, () => quietly(this.entered().then(() => retry.cancel())));
    const renew = every(clock, this.#options.shipIntervalMs, async () => {
      if (this.#isUploading) await quietly(this.#refresh());
    });
    const names = every(clock, NAMES_POLL_MS, () => quietly(this.#watchNames()));
    this.#timers.push(retry, renew, names, every(clock, this.#options.shipIntervalMs, ship));
    const entering = quietly(this.entered());
    void ship();
    await entering;
  }

  /** An upload under way ends; the next start goes on with it. */
  async stop(): Promise<void> {
    for (const timer of this.#timers) timer.cancel();
    this.#stopped.abort(new OpError("stopping", "the sidecar is shutting down"));
    await this.#refreshing?.catch(ignore);
    await this.#deps.entry.leave();
    await this.#running;
  }

  /** Uploads what is new. Rejects with the first failure. */
  async ship(): Promise<void> {
    const done = this.#running.then(() => this.#shipNow());
    this.#running = done.catch(ignore);
    await done;
  }

  async #shipNow(): Promise<void> {
    const { signal } = this.#stopped;
    signal.throwIfAborted();
    this.#metrics.syncs.inc();
    try {
      const labelled = await this.#refresh();
      this.#checkNotRefused(labelled.standing);
      this.#isUploading = true;
      const { uploaded } = await labelled.shipper.ship(signal);
      if (uploaded > 0) await this.#refresh();
    } catch (error) {
      this.#metrics.syncFailures.inc();
      throw error;
    } finally {
      this.#isUploading = false;
    }
  }

  #checkNotRefused(standing: Standing | undefined): void {
    if (standing?.kind === "refused") throw new OpError("sidecar-duplicate", standing.reason);
  }

  /** Reads the labels, renews the claim to them, and brings the ring up to date. Callers meanwhile share the work. */
  #refresh(): Promise<Labelled> {
    this.#refreshing ??= this.#refreshNow().finally(() => {
      this.#refreshing = undefined;
    });
    return this.#refreshing;
  }

  async #refreshNow(): Promise<Labelled> {
    const labelled = await this.#readLabels();
    await Promise.all([this.#renew(labelled), this.#readSharedNames(labelled)]);
    const shippedUntilMs = await labelled.shipper.shippedUntilMs().catch(() => 0);
    this.#stopped.signal.throwIfAborted();
    const { labels, labelSet, sharedNames, sourceId, standing, history } = labelled;
    const held = standing?.kind === "held" ? standing : undefined;
    const source: SidecarSource = {
      tenant: this.tenant,
      sourceId,
      labelSet,
      labels,
      ...(sharedNames.length > 0 && { sharedNames }),
      claimedAtMs: held?.claimedAtMs ?? 0,
      isRefused: standing?.kind === "refused",
      dataSinceMs: held?.dataSinceMs ?? 0,
      shippedUntilMs: Math.max(shippedUntilMs, held?.shippedUntilMs ?? 0),
      earlier: history.earlierThan(labelSet, held?.dataSinceMs ?? 0),
    };
    this.#metrics.refused.set(Number(source.isRefused));
    this.#source = source;
    await this.#deps.entry.publish(source);
    this.#hasEntered = true;
    return labelled;
  }

  /** Queriers skip this sidecar by an external label only while no series has a value of its own for it. */
  async #readSharedNames(labelled: Labelled): Promise<void> {
    const always = { matcherSets: [], minTimeMs: 0, maxTimeMs: Infinity, limit: 0 };
    // `#readLabels` logs an outage, during which the last answer holds.
    const stored = await this.#prometheus.labelNames(always).catch(() => undefined);
    if (stored === undefined) return;
    const names = Object.keys(labelled.labels);
    // Before its first scrape, a Prometheus cannot say which names its series have.
    labelled.sharedNames =
      stored.length === 0 ? names : names.filter((name) => stored.includes(name));
  }

  /** Brings the ring up to date as soon as a recent series has a label with the name of an external one. */
  async #watchNames(): Promise<void> {
    const { labels = {}, sharedNames = [] } = this.#source ?? {};
    const unshared = Object.keys(labels).filter((name) => !sharedNames.includes(name));
    if (unshared.length === 0) return;
    const minTimeMs = this.#deps.clock.nowMs() - this.#options.shipIntervalMs;
    const recent = { matcherSets: [], minTimeMs, maxTimeMs: Infinity, limit: 0 };
    const stored = await this.#prometheus.labelNames(recent);
    if (unshared.some((name) => stored.includes(name))) await this.#refresh();
  }

  /** Without an answer the last standing holds for queries. An upload asks again, and needs one. */
  async #renew(labelled: Labelled): Promise<void> {
    const { clock, logger } = this.#deps;
    labelled.claiming ??= this.#claim(labelled, 0)
      .then(ignore, (err: unknown) =>
        logger.warn({ err }, "failed to renew the claim to the external labels"),
      )
      .finally(() => {
        labelled.claiming = undefined;
      });
    await within(clock, CLAIM_WAIT_MS, labelled.claiming);
  }

  async #claim(labelled: Labelled, uploadsUntilMs: number): Promise<Standing> {
    const { labels, sourceId, hasHeld, shipper } = labelled;
    const claimant = {
      tenant: this.tenant,
      labels,
      sourceId,
      run: this.#run,
      hasHeld,
      host: this.#deps.hostName,
      leaseMs: Math.max(LEASE_MS_MIN, LEASE_INTERVALS * this.#options.shipIntervalMs),
      shippedUntilMs: () => shipper.shippedUntilMs(),
      hasSamplesBefore: async (timeMs: number): Promise<boolean> => {
        const before = { matcherSets: [], minTimeMs: 0, maxTimeMs: timeMs - 1, limit: 1 };
        return (await this.#prometheus.labelNames(before)).length > 0;
      },
    };
    const standing = await claimLabels(claimant, uploadsUntilMs, this.#deps);
    labelled.standing = standing;
    if (standing.kind === "held") labelled.hasHeld = true;
    // As another source it has a ring entry of its own, which makes queries warn.
    else if (standing.isCopy) labelled.sourceId = shortHash([sourceId, this.#run]);
    return standing;
  }

  async #beforeUpload(labelled: Labelled, block: BlockMeta): Promise<void> {
    // A block of stale series ends with the head's current range, which has no samples after now.
    const maxTimeMs = Math.min(block.maxTimeMs, this.#deps.clock.nowMs());
    const meta = isPartialCut(block) ? { ...block, maxTimeMs } : block;
    const standing = await this.#claim(labelled, meta.maxTimeMs);
    this.#checkNotRefused(standing);
    if (labelled !== this.#labelled) throw new Error("the external labels have just changed");
    if (standing.kind !== "held") return;
    await labelled.history.noteUpload(labelled.labelSet, standing.dataSinceMs, meta);
  }

  /** Labels last until Prometheus says others: what it has written can be uploaded while it is down. */
  async #readLabels(): Promise<Labelled> {
    const { logger } = this.#deps;
    const known = this.#labelled;
    let labels: LabelRecord;
    try {
      labels = await this.#prometheus.externalLabels();
      this.#metrics.prometheusUp.set(1);
    } catch (error) {
      this.#metrics.prometheusUp.set(0);
      if (known === undefined) throw error;
      logger.warn({}, `${errorMessage(error)}; using its last known external labels`);
      return known;
    }
    const labelSet = labelSetId(labels);
    if (known?.labelSet === labelSet) return known;
    const { tenant, tsdbDirectory: directory } = this.#options;
    const sourceId = (this.#sourceId ??= await sourceIdOf(directory, this.#deps));
    const history = known?.history ?? (await LabelHistory.open(directory, this.#deps));
    logger.info({ tenant, directory, labels }, "uploading the blocks of a Prometheus");
    if (Object.keys(labels).length === 0) logger.warn({ tenant }, NO_LABELS);
    const shipper = new Shipper(
      { tenant, directory, labels, source: "sidecar", levelMax: Infinity, isInTimeOrder: true },
      {
        ...this.#deps,
        metrics: this.#metrics,
        beforeUpload: (_tenant, _ulid, meta) => this.#beforeUpload(labelled, meta),
      },
    );
    const unasked = { sharedNames: Object.keys(labels), standing: undefined, claiming: undefined };
    const labelled: Labelled = {
      labels,
      labelSet,
      sourceId,
      hasHeld: false,
      shipper,
      history,
      ...unasked,
    };
    this.#labelled = labelled;
    return labelled;
  }
}

function ignore(): void {}
