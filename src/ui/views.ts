/** What the pages show. The composition root fills these from the components; nothing here knows them. */
import type { ServiceState } from "../base/service.ts";

export interface ServiceView {
  readonly name: string;
  readonly state: ServiceState;
  readonly failure: string | undefined;
}

export interface Readiness {
  readonly isReady: boolean;
  /** Why not, one sentence each. */
  readonly reasons: readonly string[];
}

export interface TenantView {
  readonly tenant: string;
  readonly seriesCount: number;
  /** Samples stored since the process started. */
  readonly samplesCount: number;
  /** Absent while the head is empty. */
  readonly minTimeMs: number | undefined;
  readonly maxTimeMs: number | undefined;
  readonly memoryBytes: number;
}

export interface BuildView {
  readonly version: string;
  readonly revision: string;
}

export interface TrafficCounts {
  readonly pushes: number;
  /** Answered with an error, whether or not some samples were stored. */
  readonly pushesRejected: number;
  /** Those of them that are not the fault of the sender or the tenant. */
  readonly pushesFailed: number;
  readonly samplesReceived: number;
  readonly samplesStored: number;
  /** By the ingester of this process, whichever distributor sent them. */
  readonly samplesRefusedByIngester: number;
  readonly pushesRefusedByIngester: number;
  readonly queries: number;
  /** Answered with 5xx. */
  readonly queriesFailed: number;
  readonly walBytes: number;
  readonly walFailures: number;
  readonly bucketOperations: number;
  readonly bucketFailures: number;
}

export interface TrafficWindow extends TrafficCounts {
  readonly lengthMs: number;
}

export interface DiskView {
  readonly path: string;
  readonly freeBytes: number;
  readonly totalBytes: number;
}

export interface ClockOffset {
  readonly name: string;
  /** By how much that clock is ahead of ours. */
  readonly offsetMs: number;
}

export interface FileDifference {
  readonly setting: string;
  /** The members that share a version, the largest group first. */
  readonly groups: readonly { readonly names: readonly string[]; readonly hasFile: boolean }[];
  readonly forMs: number;
}

export interface MemoryView {
  readonly limitBytes: number;
  readonly capacityBytes: number;
  /** Of the capacity, without caches. */
  readonly keptBytes: number;
  readonly owners: Readonly<Record<string, number>>;
}

export interface HealthView {
  readonly node: string;
  readonly nowMs: number;
  readonly uptimeMs: number;
  /** Of the other live members. */
  readonly memberClocks: readonly ClockOffset[];
  /** By tenant, of those whose timestamps tell; 0: on time. */
  readonly senderClocks: readonly ClockOffset[];
  /** Undefined: the bucket has no clock of its own, or has not responded. */
  readonly bucketClockOffsetMs: number | undefined;
  readonly lastMinute: TrafficWindow;
  readonly lastFiveMinutes: TrafficWindow;
  /** Undefined: the limit is unknown. */
  readonly memory?: MemoryView | undefined;
  /** Undefined: the process has no ingester. */
  readonly wal:
    | { readonly sizeBytes: number | undefined; readonly blocked: string | undefined }
    | undefined;
  /** Undefined: the disk did not answer in time. */
  readonly disks: readonly DiskView[] | undefined;
  /** Undefined: the process uses no bucket. */
  readonly bucket:
    | {
        readonly backend: string;
        readonly problem: string | undefined;
        /** Undefined: not known. */
        readonly checkedAgoMs?: number | undefined;
        /** It works, but is not the one that other members have, or that was used before. */
        readonly mayBeWrong?: boolean;
        readonly oldestUnshippedMs: number | undefined;
      }
    | undefined;
  /** Credentials, certificates and runtime files that are not in force as they are on disk. */
  readonly reloadFailures: readonly string[];
  /** Files that the members have in different versions. */
  readonly fileDifferences?: readonly FileDifference[];
  /** The warning about an unprotected port, if there is one. */
  readonly exposure: string | undefined;
}

/** Of one tenant and reason, since `firstMs`. */
export interface RejectionView {
  /** "": rejected before the tenant was known. */
  readonly tenant: string;
  readonly reason: string;
  readonly pushes: number;
  /** 0 if the pushes were rejected unread. */
  readonly samples: number;
  readonly firstMs: number;
  readonly lastMs: number;
  /** What a recent sender was told, and a series of its push; either may be empty. */
  readonly message: string;
  readonly series: string;
}

export interface ClusterRejection extends RejectionView {
  /** The distributors that rejected the pushes. */
  readonly nodes: readonly string[];
}

export interface ClusterRejections {
  /** The most recent first. */
  readonly rejections: readonly ClusterRejection[];
  /** Whose rejections are missing, and why. */
  readonly warnings: readonly string[];
}

export interface HealthSource {
  readonly node: string;
  nowMs(): number;
  view(): Promise<HealthView>;
  /** Of the pushes that this process has answered, the most recent first. */
  rejections(): readonly RejectionView[];
  /** Of all distributors. `tenant` undefined: of all tenants. */
  clusterRejections(tenant: string | undefined): Promise<ClusterRejections>;
}

export interface Usage {
  /** Undefined: not known. */
  readonly used: number | undefined;
  /** 0: no limit, unless `isZeroStrict`. */
  readonly limit: number;
  readonly isZeroStrict?: boolean;
}

export interface LimitUsage extends Usage {
  readonly title: string;
  /** Its key under `limits`. */
  readonly setting: string;
}

/** Over all ingesters, each series counted once. */
export interface ClusterUsage {
  readonly tenants: readonly string[];
  /** Why the figures are estimates, or missing. */
  readonly warnings: readonly string[];
  of(tenant: string): { readonly series: Usage; readonly samplesPerSecond: Usage };
}

export interface UsageSource {
  cluster(): Promise<ClusterUsage>;
  /** The other limits of one tenant. */
  details(tenant: string): Promise<readonly LimitUsage[]>;
}
