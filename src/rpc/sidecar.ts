/** A sidecar's ring entry (docs/formats/sidecar.md) and its read interface. */

import { createHash } from "node:crypto";
import { z } from "zod";
import { compareText } from "../base/text-order.ts";
import type { Instance } from "../ring/instance.ts";
import type { Member } from "../ring/ring-view.ts";
import type { Queryable } from "../storage/queryable.ts";

export type LabelRecord = Readonly<Record<string, string>>;

/** One Prometheus, as its sidecar describes it. */
export interface SidecarSource {
  readonly tenant: string;
  /** Identifies its data directory. */
  readonly sourceId: string;
  /** `labelSetId` of all its external labels. */
  readonly labelSet: string;
  /** Its external labels; in a ring entry, as many as fit. */
  readonly labels: LabelRecord;
  /**
   * When it claimed its label set; 0 if the bucket was unavailable. Queries read the latest
   * claimant.
   */
  readonly claimedAtMs: number;
  /** Another source has the label set. */
  readonly isRefused: boolean;
  /** Older samples were uploaded before it had this label set. */
  readonly dataSinceMs: number;
}

/**
 * The sidecar with this id in the ring. Its calls fail with "sidecar-unavailable" if the process that gets them is another one, or
 * has other labels by now.
 */
export type SidecarReads = (instanceId: string) => Queryable;

export function labelSetId(labels: LabelRecord): string {
  return shortHash(sortedEntries(labels));
}

/** Host names do not tell sidecars apart: two Kubernetes clusters both have a `prometheus-0`. */
export function sidecarId({ tenant, labels, labelSet, sourceId }: SidecarSource): string {
  const values = sortedEntries(labels).map(([, value]) => value);
  const readable = [tenant, ...values].join("-").replace(/[^\w.-]/g, "_");
  return `${readable.slice(0, 60)}-${shortHash([tenant, labelSet, sourceId]).slice(0, 10)}`;
}

/** `{cluster="eu"}`, for messages. */
export function labelsText(labels: LabelRecord): string {
  const pairs = sortedEntries(labels).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return `{${pairs.join(", ")}}`;
}

/** Every heartbeat carries them, and should fit in a packet. */
const LABELS_BYTES_MAX = 512;

/**
 * Ring metadata. Labels that do not fit are omitted: queriers use them only to skip sidecars that
 * cannot match.
 */
export function sidecarMetadata(source: SidecarSource): Record<string, string> {
  const fitting: [string, string][] = [];
  for (const label of sortedEntries(source.labels)) {
    const sizeBytes = Buffer.byteLength(JSON.stringify([...fitting, label]));
    if (sizeBytes <= LABELS_BYTES_MAX) fitting.push(label);
  }
  return {
    tenant_id: source.tenant,
    source_id: source.sourceId,
    label_set: source.labelSet,
    external_labels: JSON.stringify(Object.fromEntries(fitting)),
    claimed_at: source.isRefused ? "refused" : String(source.claimedAtMs),
    data_since: String(source.dataSinceMs),
  };
}

const labelRecord = z.record(z.string(), z.string());

/** Unreadable metadata gets defaults under which the sidecar is queried more often, never less. */
export function sourceOf({ id, versions }: Pick<Instance, "id" | "versions">): SidecarSource {
  return {
    tenant: versions["tenant_id"] ?? "",
    sourceId: versions["source_id"] ?? id,
    labelSet: versions["label_set"] ?? id,
    labels: labelsIn(versions["external_labels"] ?? "{}"),
    claimedAtMs: Number(versions["claimed_at"]) || 0,
    isRefused: versions["claimed_at"] === "refused",
    dataSinceMs: Number(versions["data_since"]) || 0,
  };
}

function labelsIn(json: string): LabelRecord {
  try {
    return labelRecord.parse(JSON.parse(json));
  } catch {
    return {};
  }
}

function sortedEntries(labels: LabelRecord): [string, string][] {
  return Object.entries(labels).sort(([left], [right]) => compareText(left, right));
}

export function shortHash(value: unknown): string {
  return createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 32);
}

export interface KnownSidecar {
  readonly member: Member;
  readonly source: SidecarSource;
  /** Its last heartbeat. */
  readonly heardAtMs: number;
}

/**
 * This recent range is always read from Prometheus, which may have taken out-of-order samples since
 * it uploaded a block. A day is downsampled no earlier than four hours after its end, so the
 * overlap is raw data and is deduplicated.
 */
export const RECENT_MS = 4 * 3_600_000;
