import type { AppendReport } from "../kernel/host/head-kernel.ts";
import type { Wal } from "../tsdb/wal/wal.ts";
import { RECORD } from "./record-types.ts";

/** Entries go first: they define what the rows refer to. */
export function logReport(wal: Wal, tenant: string, report: AppendReport): Promise<unknown> {
  const writes: Promise<void>[] = [];
  if (report.entries.length > 0) writes.push(wal.append(tenant, RECORD.entries, report.entries));
  if (report.rows.length > 0 || report.duplicateSamples > 0 || report.unchecked !== undefined) {
    writes.push(wal.append(tenant, RECORD.rows, report.rows));
  }
  return writes.length === 1 ? (writes[0] as Promise<void>) : Promise.all(writes);
}
