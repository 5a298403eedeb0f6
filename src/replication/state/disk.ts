/** What an ingester's disk holds and has lost (identity.ts, losses.ts). */
import { codec, number, numberAndText, text } from "./codec.ts";

export const DISK_FIELDS = {
  tenantFilter: text("tenant_filter"),
  /** The `progressMs` that its tokens file has reached. */
  progressMs: number("disk_ms"),
  /** Its disk may lack samples from before this time, until repair has compared it with every peer. */
  unverifiedMs: number("unverified_ms"),
  /** Of what `lossAtMs` counts, only samples before this are gone. The rest is in the bucket or under another name. */
  goneBeforeMs: number("gone_ms"),
  /** Set by a stop that flushed everything: what `goneBeforeMs` becomes if the disk does not return. */
  flushedGoneBeforeMs: number("left_gone_ms"),
  /** The latest `lostDataAtMs` of this disk or name, which a tombstone does not overwrite. */
  lastLossMs: number("last_loss_ms"),
  /** On a tombstone: the new name of its disk. */
  replacedBy: text("replaced_by"),
  /** The entry that it overwrote by taking its name. */
  displaced: codec<{ readonly token: number; readonly progressMs: number }>({
    key: "displaced_disk",
    parse: numberAndText((token, rest) => ({ token, progressMs: Number(rest) || 0 })),
    format: ({ token, progressMs }) => `${token} ${progressMs}`,
  }),
  /** Its name is taken to have had no disk in this period, which began with a repaired departure. `hasExemplars`: those were repaired too. */
  unusedPeriod: codec<{
    readonly sinceMs: number;
    readonly untilMs: number;
    readonly hasExemplars: boolean;
  }>({
    key: "vacant_ms",
    parse: numberAndText((sinceMs, rest) => ({
      sinceMs,
      untilMs: Number.parseInt(rest, 10) || sinceMs,
      hasExemplars: rest.endsWith(" exemplars"),
    })),
    format: ({ sinceMs, untilMs, hasExemplars }) =>
      `${sinceMs} ${untilMs}${hasExemplars ? " exemplars" : ""}`,
  }),
  /** Its name may have had the only replicas of exemplars and metadata from before this (exemplar-gap.ts). */
  exemplarGapMs: number("exemplar_gap_ms"),
  /** Names the record of its disk in the bucket (disk-records.ts). */
  diskId: text("disk_id"),
};
