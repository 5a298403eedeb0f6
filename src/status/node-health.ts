/** What the status page says about this process. */

import type { ProcessMemory } from "../base/process-memory.ts";
import { withTtlCache } from "../base/ttl-cache.ts";
import type { ObjectStorage } from "../bucket/object-storage.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { instanceId } from "../cluster/ring-names.ts";
import type { Rings } from "../cluster/rings.ts";
import type { Rpc } from "../cluster/rpc.ts";
import type { Overrides } from "../config/overrides.ts";
import type { Distributor } from "../distributor/distributor.ts";
import type { HttpServer } from "../http/server.ts";
import type { Ingester } from "../ingester/ingester.ts";
import type { Context } from "../process/context.ts";
import type { InstanceStatus } from "../ring/status.ts";
import { type MemberStatus, STATUS_CALLS } from "../rpc/calls/status.ts";
import { routesOf } from "../rpc/http/call.ts";
import type { RpcClient } from "../rpc/http/rpc-client.ts";
import { poolOf, type RpcPool } from "../rpc/http/rpc-pool.ts";
import type { ClockOffset, DiskView, HealthSource, HealthView, MemoryView } from "../ui/views.ts";
import { clusterRejections, ownRejections, type RejectionSources } from "./cluster-rejections.ts";
import type { FailedPushes } from "./failed-pushes.ts";
import { memberClocks } from "./member-clocks.ts";
import { type RejectionMeter, Traffic } from "./traffic.ts";

/** A disk that hangs must not take the page with it. */
const DISK_WAIT_MS = 2_000;
/** The page refreshes itself more often than members need to be asked. */
const CLOCKS_FRESH_MS = 15_000;

export interface HealthParts {
  readonly http: HttpServer;
  readonly failedPushes: FailedPushes;
  readonly limits: Overrides;
  readonly cluster: Pick<Cluster, "fileVersions">;
  readonly rings: Pick<Rings, "distributor" | "all">;
  readonly rpc: Rpc;
  readonly metering: { readonly meter: RejectionMeter };
  readonly distributor?: Distributor;
  readonly bucket?: ObjectStorage;
  readonly bucketGate?: { readonly problem: string | undefined };
  readonly ingester?: { readonly ingester: Ingester };
}

type DiskState = Pick<HealthView, "disks"> & { readonly walSizeBytes: number | undefined };

export class NodeHealth implements HealthSource {
  readonly node: string;
  readonly #traffic: Traffic;
  readonly #pool: RpcPool<RpcClient<MemberStatus>>;
  readonly #rejectionSources: RejectionSources;
  readonly #memberClocks: (key: "") => Promise<ClockOffset[]>;
  readonly #context: Context;
  readonly #parts: HealthParts;
  readonly #startedMs: number;
  #readingDisks: Promise<DiskState> | undefined;

  constructor(context: Context, parts: HealthParts) {
    const { config, machine, registry } = context;
    this.#context = context;
    this.#parts = parts;
    this.#startedMs = machine.clock.monotonicMs();
    this.node = instanceId("ingester", config, machine.hostName);
    this.#traffic = new Traffic(machine.clock, registry, machine.logger, parts.metering.meter);
    parts.http.onAnswer((request, answered) => this.#traffic.count(request, answered));
    this.#pool = poolOf(STATUS_CALLS, "member", parts.rpc.clientOptions, { clock: machine.clock });
    const distributorId = instanceId("distributor", config, machine.hostName);
    this.#rejectionSources = {
      clock: machine.clock,
      node: distributorId,
      own: this.rejections,
      others: () => {
        this.#closeDeparted();
        const { instances } = parts.rings.distributor.status();
        const others = instances.filter(({ id }) => id !== distributorId || !parts.distributor);
        return others.length > 0 && parts.rpc.address === undefined ? undefined : others;
      },
      pool: this.#pool,
    };
    parts.rpc.serve(
      routesOf(STATUS_CALLS, {
        time: async () => ({ nowMs: machine.clock.nowMs(), processId: parts.rpc.processId }),
        rejections: async (tenant) => ({
          ...ownRejections(this.#rejectionSources, tenant),
          failures: tenant === undefined ? undefined : parts.failedPushes.of(tenant),
        }),
      }),
    );
    this.#memberClocks = withTtlCache(machine.clock, {
      ttlMs: CLOCKS_FRESH_MS,
      entriesMax: 1,
      load: () => {
        this.#closeDeparted();
        const others = this.#instances().filter(({ id, isAlive }) => isAlive && id !== this.node);
        return memberClocks(others, this.#pool, machine.clock);
      },
    });
  }

  start(): Promise<void> {
    return this.#traffic.start();
  }

  async stop(): Promise<void> {
    this.#traffic.stop();
    await this.#pool.close();
  }

  forgetRejections(isErased: (tenant: string) => boolean): void {
    this.#traffic.rejections.forget(isErased);
  }

  readonly nowMs: HealthSource["nowMs"] = () => this.#context.machine.clock.nowMs();

  readonly rejections: HealthSource["rejections"] = () => this.#traffic.rejections.recent();

  readonly clusterRejections: HealthSource["clusterRejections"] = (tenant) =>
    clusterRejections(this.#rejectionSources, tenant);

  async view(): Promise<HealthView> {
    const { config, machine } = this.#context;
    const { http, limits, bucket } = this.#parts;
    const ingester = this.#parts.ingester?.ingester;
    const [disk, members, checkedAgoMs] = await Promise.all([
      this.#disksInTime(),
      this.#parts.rpc.address === undefined ? [] : this.#memberClocks(""),
      // A check must not interfere with the start, nor outlast the stop.
      this.#context.overview.readiness().isReady ? bucket?.refresh() : undefined,
    ]);
    return {
      node: this.node,
      nowMs: machine.clock.nowMs(),
      uptimeMs: Math.round(machine.clock.monotonicMs() - this.#startedMs),
      memberClocks: members,
      senderClocks: this.#parts.distributor?.senderClocks() ?? [],
      bucketClockOffsetMs: bucket?.clockOffsetMs,
      lastMinute: await this.#traffic.window(60_000),
      lastFiveMinutes: await this.#traffic.window(5 * 60_000),
      memory: memoryView(machine.memory),
      wal: ingester && { sizeBytes: disk?.walSizeBytes, blocked: ingester.status.blocked },
      disks: disk?.disks,
      bucket: bucket && {
        backend: config.storage.backend,
        problem: bucket.notice,
        checkedAgoMs,
        mayBeWrong: this.#parts.bucketGate?.problem !== undefined,
        oldestUnshippedMs: ingester?.oldestUnshippedMs,
      },
      reloadFailures: [...http.files.failures, ...runtimeFileFailures(limits)],
      fileDifferences: this.#parts.cluster.fileVersions.differences(),
      exposure: http.exposure,
    };
  }

  #instances(): InstanceStatus[] {
    return this.#parts.rings.all.flatMap((ring) => ring.status().instances);
  }

  #closeDeparted(): void {
    this.#pool.retain(new Set(this.#instances().map(({ id }) => id)));
  }

  #disksInTime(): Promise<DiskState | undefined> {
    this.#readingDisks ??= this.#readDisks().finally(() => {
      this.#readingDisks = undefined;
    });
    const reading = this.#readingDisks;
    return new Promise((resolve) => {
      const late = this.#context.machine.clock.after(DISK_WAIT_MS, () => resolve(undefined));
      void reading.then(resolve).finally(() => late.cancel());
    });
  }

  /** Never rejects: a directory that this target does not use, or has not made yet, is left out. */
  async #readDisks(): Promise<DiskState> {
    const { config, machine } = this.#context;
    const paths = [config.dataDir, config.tsdb.dir, config.ingester.wal.dir];
    const disks = new Map<number, DiskView>();
    for (const path of paths) {
      const space = await machine.diskSpace?.(path).catch(() => undefined);
      if (space === undefined || disks.has(space.device)) continue;
      disks.set(space.device, { path, freeBytes: space.freeBytes, totalBytes: space.totalBytes });
    }
    return { disks: [...disks.values()], walSizeBytes: await this.#walSize() };
  }

  async #walSize(): Promise<number | undefined> {
    const { fileSystem } = this.#context.machine;
    const { dir } = this.#context.config.ingester.wal;
    const names = await fileSystem.list(dir).catch(() => undefined);
    if (names === undefined) return undefined;
    let sizeBytes = 0;
    for (const name of names) {
      // A checkpoint may have removed the segment meanwhile.
      const stat = await fileSystem.stat(`${dir}/${name}`).catch(() => undefined);
      if (stat?.isDirectory === false) sizeBytes += stat.sizeBytes;
    }
    return sizeBytes;
  }
}

function memoryView(memory: ProcessMemory | undefined): MemoryView | undefined {
  if (memory === undefined || memory.limitBytes === Infinity) return undefined;
  const { limitBytes, capacityBytes, keptBytes, byOwner } = memory;
  return { limitBytes, capacityBytes, keptBytes, owners: byOwner };
}

/** Only the first error: /runtime_config lists them all. */
function runtimeFileFailures(limits: Overrides): string[] {
  const [first] = limits.status().errors;
  if (first === undefined) return [];
  return [`The runtime configuration is invalid, so the previous limits stay in effect: ${first}`];
}
