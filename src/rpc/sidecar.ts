/** A sidecar's ring entry (docs/internals/formats/sidecar.md) and its read interface. */

import { createHash } from "node:crypto";
import { compareText } from "../base/text-order.ts";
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
  /** The names in `labels` that some of its series have too, with values of their own. */
  readonly sharedNames?: readonly string[] | undefined;
  /**
   * When it claimed its label set; 0 if the bucket was unavailable. Queries read the latest
   * claimant.
   */
  readonly claimedAtMs: number;
  /** Another source has the label set. */
  readonly isRefused: boolean;
  /** Older samples are left to the bucket: they were uploaded before it had this label set. */
  readonly dataSinceMs: number;
  /** The end of its own uploads; 0: none. Earlier releases do not tell. */
  readonly shippedUntilMs?: number | undefined;
  readonly earlier?: EarlierUploads | undefined;
}

/** Samples before `untilMs` were uploaded under other labels, the last of them under `labelSet`; "": unknown. */
export interface EarlierUploads {
  readonly labelSet: string;
  readonly untilMs: number;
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

export function sortedEntries(labels: LabelRecord): [string, string][] {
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
