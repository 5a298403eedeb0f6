/** What was pushed to and deleted from the fixture. The committed archive depends on every number here, except AFTER_UPGRADE. */
import assert from "node:assert/strict";
import { freePort } from "../harness/free-port.ts";
import type { Muninn } from "../harness/muninn.ts";
import { type Labels, labelKey } from "../harness/query.ts";
import type { Sample } from "../harness/remote-write.ts";

export const HOUR_MS = 3_600_000;
export const TENANTS = ["team-a", "team-b"];

/** A cluster of one, because a process that is alone keeps no ring file. */
export async function commonFlags(): Promise<string[]> {
  return [
    "-admin-api.enabled=true",
    "-memberlist.nodename=fixture",
    "-memberlist.bind-addr=127.0.0.1",
    `-memberlist.bind-port=${await freePort()}`,
    "-server.rpc-listen-address=127.0.0.1",
    `-server.rpc-listen-port=${await freePort()}`,
    "-ingester.ring.instance-addr=127.0.0.1",
    "-ingester.ring.replication-factor=1",
  ];
}

/** A day of January 2024, and an hour of it. */
export function at(day: number, hour = 0): number {
  return Date.UTC(2024, 0, day) + hour * HOUR_MS;
}

/** When the release was killed. */
export const KILLED_AT_MS = at(23, 12);

/** Three series of each name, in each tenant. */
export interface Batch {
  readonly names: readonly string[];
  readonly fromMs: number;
  readonly toMs: number;
}

const STEP_MS = 30_000;

function batch(day: number, fromHour: number, toHour: number, ownName: string): Batch {
  // Off the edges of downsampling windows.
  return {
    names: ["requests_total", "load", ownName],
    fromMs: at(day, fromHour) + 1000,
    toMs: at(day, toHour),
  };
}

function outOfOrder(fromHour: number): Batch {
  return { names: ["load"], fromMs: at(23, fromHour) + 7000, toMs: at(23, fromHour + 0.125) };
}

/** Its raw block has expired. */
export const DOWNSAMPLED_ONLY = batch(1, 0, 4, "expired");

/** By where the release left them. Each has series of its own, which the head collected if the batch was cut. */
export const BATCHES = {
  rewritten: batch(20, 0, 4, "rewritten"),
  compacted: batch(22, 0, 4, "compacted"),
  uploaded: batch(23, 0, 4, "uploaded"),
  cutBeforeCheckpoint: batch(23, 4, 6, "cut_before_checkpoint"),
  cutAfterCheckpoint: batch(23, 6, 8, "cut_after_checkpoint"),
  checkpoint: batch(23, 8, 8.75, "in_checkpoint"),
  lateInCheckpoint: outOfOrder(8.5),
  // Over 120 samples, so a closed chunk of the checkpoint stays in the head.
  dense: { names: ["dense"], fromMs: at(23, 8), toMs: at(23, 8.75) },
  wal: batch(23, 8.75, 10.5, "in_wal"),
  afterCollection: batch(23, 10.5, 10.75, "uploaded"),
  lateInWal: outOfOrder(10.5),
} satisfies Record<string, Batch>;

/** Continuing, new and returning series, and late samples. */
export const AFTER_UPGRADE = [
  batch(23, 10.75, 11.5, "new"),
  batch(23, 11.5, 12, "compacted"),
  outOfOrder(11.75),
];

/** Of `load` in the first tenant. */
export const DELETIONS = {
  done: { instance: "0", fromMs: at(20, 1), toMs: at(20, 3) },
  pending: { instance: "1", fromMs: at(22, 2), toMs: at(23, 9) },
};

export interface ModelSeries {
  readonly labels: Labels;
  readonly samples: (Sample & { readonly timestampMs: number })[];
}

function seriesOf(tenant: string, { names, fromMs, toMs }: Batch): ModelSeries[] {
  return names.flatMap((name) =>
    [0, 1, 2].map((instance) => {
      const labels = {
        __name__: name,
        instance: `${instance}`,
        note: `"${name}" in Tromsø ${instance}`,
      };
      const stepMs = name === "dense" ? STEP_MS / 6 : STEP_MS;
      const base = name.length * 1000 + instance * 100 + TENANTS.indexOf(tenant) / 2;
      const period = name === "requests_total" ? 9973 : 97;
      const samples = [];
      for (let timestampMs = fromMs; timestampMs < toMs; timestampMs += stepMs) {
        samples.push({ timestampMs, value: base + ((timestampMs / 1000) % period) });
      }
      return { labels, samples };
    }),
  );
}

/** One request per tenant. */
export async function push(muninn: Muninn, ...batches: readonly Batch[]): Promise<void> {
  for (const tenant of TENANTS) {
    const { status, body } = await muninn.push(
      tenant,
      batches.flatMap((one) => seriesOf(tenant, one)),
    );
    assert.equal(status, 200, body);
  }
}

/** What remains of the batches after both deletions. */
export function expectedSeries(tenant: string, batches: readonly Batch[]): ModelSeries[] {
  const all = new Map<string, ModelSeries>();
  for (const { labels, samples } of batches.flatMap((one) => seriesOf(tenant, one))) {
    const deletions = Object.values(DELETIONS).filter(
      ({ instance }) =>
        tenant === TENANTS[0] && labels["__name__"] === "load" && labels["instance"] === instance,
    );
    const kept = samples.filter(({ timestampMs }) =>
      deletions.every(({ fromMs, toMs }) => timestampMs < fromMs || timestampMs > toMs),
    );
    const key = labelKey(labels);
    const joined = [...(all.get(key)?.samples ?? []), ...kept];
    all.set(key, { labels, samples: joined.sort((a, b) => a.timestampMs - b.timestampMs) });
  }
  return [...all.values()];
}

/** A tenant that was deleted and then used again. Not in the fixture of 06bb0de. */
export const REUSED = {
  tenant: "reused",
  deleted: {
    labels: { __name__: "deleted" },
    samples: [{ timestampMs: DOWNSAMPLED_ONLY.toMs, value: 1 }],
  },
  kept: { labels: { __name__: "kept" }, samples: [{ timestampMs: KILLED_AT_MS, value: 2 }] },
};
