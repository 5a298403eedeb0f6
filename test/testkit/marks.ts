/** Marks as an operator sets them. */

import { tenantDeletionMark } from "../../src/blocks/layout.ts";
import type { Action } from "../../src/compactor/deletion/actions.ts";
import { Executor } from "../../src/compactor/deletion/executor.ts";
import {
  encodeTenantDeletion,
  type TenantDeletion,
} from "../../src/compactor/deletion/tenant-mark.ts";
import type { Bucket } from "../../src/objstore/bucket.ts";
import { SILENT } from "./loggers.ts";

export async function applyAction(
  bucket: Bucket,
  tenant: string,
  nowMs: number,
  action: Action,
): Promise<void> {
  await new Executor({ bucket, clock: { nowMs: () => nowMs }, logger: SILENT }).apply(
    tenant,
    action,
  );
}

export function writeTenantDeletion(
  bucket: Bucket,
  tenant: string,
  deletion: TenantDeletion,
): Promise<void> {
  return bucket.put(tenantDeletionMark(tenant), encodeTenantDeletion(deletion));
}
