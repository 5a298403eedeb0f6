/** A sidecar's source as ring state (docs/internals/formats/sidecar.md). */

import * as z from "zod";
import { tryParseJson } from "../base/parse-json.ts";
import type { Instance } from "../ring/instance.ts";
import { type LabelRecord, type SidecarSource, sortedEntries } from "../rpc/sidecar.ts";
import { type ReplicaState, stateOf } from "./state.ts";

/** Every heartbeat carries them, and should fit in a packet. */
const LABELS_BYTES_MAX = 512;

const labelRecord = z.record(z.string(), z.string());
const names = z.array(z.string());

/** Labels that do not fit are omitted: queriers use them only to skip sidecars that cannot match. */
export function sidecarState(source: SidecarSource): ReplicaState {
  const fitting: [string, string][] = [];
  for (const label of sortedEntries(source.labels)) {
    const sizeBytes = Buffer.byteLength(JSON.stringify([...fitting, label]));
    if (sizeBytes <= LABELS_BYTES_MAX) fitting.push(label);
  }
  const shared = fitting.map(([name]) => name).filter((name) => source.sharedNames?.includes(name));
  return {
    tenant: source.tenant,
    sourceId: source.sourceId,
    labelSet: source.labelSet,
    labelsJson: JSON.stringify(Object.fromEntries(fitting)),
    sharedNamesJson: shared.length > 0 ? JSON.stringify(shared) : undefined,
    claim: source.isRefused ? "refused" : source.claimedAtMs,
    dataSinceMs: source.dataSinceMs,
    shippedUntilMs: source.shippedUntilMs,
    earlier: source.earlier,
  };
}

/** Unreadable state gets defaults under which the sidecar is queried more often, never less. */
export function sourceOf(instance: Pick<Instance, "id" | "metadata">): SidecarSource {
  const { tenant, sourceId, labelSet, labelsJson, claim, dataSinceMs, shippedUntilMs, earlier } =
    stateOf(instance);
  const { sharedNamesJson } = stateOf(instance);
  const labels = labelsIn(labelsJson ?? "{}");
  return {
    tenant: tenant ?? "",
    sourceId: sourceId ?? instance.id,
    labelSet: labelSet ?? instance.id,
    labels,
    ...(sharedNamesJson !== undefined && {
      sharedNames: names.safeParse(tryParseJson(sharedNamesJson)).data ?? Object.keys(labels),
    }),
    claimedAtMs: typeof claim === "number" ? claim : 0,
    isRefused: claim === "refused",
    dataSinceMs: dataSinceMs ?? 0,
    ...(shippedUntilMs !== undefined && { shippedUntilMs }),
    ...(earlier && { earlier }),
  };
}

function labelsIn(json: string): LabelRecord {
  return labelRecord.safeParse(tryParseJson(json)).data ?? {};
}
