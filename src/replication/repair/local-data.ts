/** What repair and series deletions need of the ingester in its process. */

import type { PackedLabels } from "../../model/exemplars-metadata.ts";
import type { DeletionConfirmer } from "../../rpc/calls/deletions.ts";
import type { ExemplarPage, ExemplarPageRequest } from "../../rpc/repair.ts";
import type { ArrivalLog } from "../../storage/arrival-log.ts";
import type { LateLog } from "../../storage/late-log.ts";
import type { Block } from "../../tsdb/block/block.ts";
import type { BlockMeta } from "../../tsdb/block/block-meta.ts";
import type { Head } from "../../tsdb/head/head.ts";

export interface Tenant {
  readonly name: string;
  readonly createdAtMs: number;
  readonly head: Head;
  readonly blocks: {
    readonly metas: readonly BlockMeta[];
    readOne<Result>(
      ulid: string,
      read: (block: Block) => Promise<Result>,
    ): Promise<Result | undefined>;
    unfinishedDirectory(ulid: string): string;
    publish(ulid: string): Promise<void>;
  };
}

export interface Ownership {
  readonly ownsSeries: (labels: PackedLabels) => boolean;
  readonly ownsMetric: (name: string) => boolean;
}

/** The ingester's exemplars and metadata. */
export interface ExemplarStore {
  tenantNames(): string[];
  repairPage(tenant: string, request: ExemplarPageRequest): ExemplarPage;
  /** Adds what it owns of a peer's page. Resolves when that is durable. */
  restore(tenant: string, page: ExemplarPage, ownership: Ownership): Promise<void>;
}

export interface LocalData {
  readonly tenants: {
    getLive(name: string): Tenant | undefined;
    allLive(): Tenant[];
    mustOpen(name: string): Promise<Tenant>;
    readonly arrivals: Pick<ArrivalLog, "noteRepair">;
  };
  readonly lateLog: LateLog;
  readonly shipping:
    | (DeletionConfirmer & {
        readonly deletions: {
          hasApplied(tenant: string, id: string): boolean;
          doubt(): void;
          exclusively(work: () => Promise<void>): Promise<void>;
        };
        distrustUploads(): void;
        ship(): Promise<void>;
        isShipped(tenant: string, ulid: string): boolean;
      })
    | undefined;
  readonly wal: () => {
    /** It was empty at the start, or ended in a torn record. */
    readonly isCutShort: boolean;
    /** Why the disk rejects writes, while it does. */
    readonly blocked: string | undefined;
  };
  /** The error id of a limit of the ingester at which it has recently rejected a push. */
  readonly reachedLimit: () => string | undefined;
  /** Throws unless the ingester is running. */
  readonly mustRun: () => void;
  /** As for a push: resolves when the ring says that this ingester holds the tenant. */
  readonly admit: ((tenant: string) => Promise<unknown> | undefined) | undefined;
}
