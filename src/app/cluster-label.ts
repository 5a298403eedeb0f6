/**
 * Without -memberlist.cluster-label, the label is derived from the bucket's location. Disks and the bucket remember the last label,
 * so that a move or another spelling of the endpoint does not split the cluster (cluster/label-change.ts).
 */
import * as z from "zod";
import { within } from "../base/deadline.ts";
import { openBlocksBucket, sharesBucket } from "../bucket/open-bucket.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { Context } from "../process/context.ts";
import type { Manifest } from "../tsdb/manifest.ts";
import type { Parts } from "./parts.ts";

const KEY = "__mimir_cluster/muninn-cluster-label";
const WAIT_MS = 2_000;
const ENCODER = new TextEncoder();
const label = z.string().regex(/^muninn-[0-9a-f]{12}$/);
const schema = z.object({ label });

function isDerived({ config }: Context, cluster: Cluster): boolean {
  return !cluster.isSingleProcess && config.memberlist.clusterLabel === "";
}

/** Starts a label change if the stored label differs from the derived one. Call before gossip starts. Never rejects. */
export async function restoreLabel(
  context: Context,
  cluster: Cluster,
  { manifest, bucket }: Partial<Pick<Parts, "manifest" | "bucket">>,
): Promise<void> {
  if (!isDerived(context, cluster)) return;
  const isReadable = sharesBucket(context) && bucket?.notice === undefined;
  const stored =
    manifest?.section("cluster", schema).value?.label ??
    (isReadable ? await readLabel(context, bucket?.ungated("bucket-identity")) : undefined);
  if (stored === undefined || stored === cluster.label) return;
  const own = cluster.label;
  context.machine.logger.info(
    { former: stored, label: own },
    "the bucket's location has changed: accepting both cluster labels",
  );
  let isStored = false;
  cluster.changeLabelFrom(stored, () => {
    if (isStored || manifest === undefined) return;
    isStored = true;
    void manifest.section("cluster", schema).set({ label: own });
    // If this fails, members without a disk go on accepting both.
    if (sharesBucket(context))
      void bucket
        ?.bucketFor("bucket-identity")
        .put(KEY, ENCODER.encode(own))
        .catch(() => undefined);
  });
}

/** Reads the stored label, or returns undefined. A distributor opens the bucket only for this, and may lack credentials. */
async function readLabel(
  { config, machine }: Context,
  own: Bucket | undefined,
): Promise<string | undefined> {
  const ended = new AbortController();
  let opened: ReturnType<typeof openBlocksBucket> | undefined;
  try {
    const bucket =
      own ??
      (opened = openBlocksBucket(config, { forTenant: () => config.limits }, machine)).bucket;
    const bytes = await within(machine.clock, WAIT_MS, bucket.get(KEY, 64, ended.signal));
    return label.safeParse(new TextDecoder().decode(bytes)).data;
  } catch (err) {
    machine.logger.info({ err }, "cannot read the cluster label from the bucket");
    return undefined;
  } finally {
    ended.abort();
    await opened?.close();
  }
}

/** Stores an ingester's label. It waits for a peer, so that a first start on a mistyped bucket does not keep a wrong label. */
export function keepLabel(
  context: Context,
  {
    cluster,
    rings,
    bucket,
    bucketGate,
  }: Pick<Parts, "cluster" | "rings" | "bucket" | "bucketGate">,
  manifest: Manifest,
): void {
  if (!isDerived(context, cluster)) return;
  const section = manifest.section("cluster", schema);
  rings.ingester.onChange(() => {
    const hasPeer = (cluster.gossip?.liveCount ?? 0) > 1;
    if (hasPeer && section.value === undefined) void section.set({ label: cluster.label });
  });
  bucketGate.onOpen(async () => {
    if (!sharesBucket(context)) return;
    const body = ENCODER.encode(section.value?.label ?? cluster.label);
    // The next start tries again.
    void bucket
      .ungated("bucket-identity")
      .putIf(KEY, body, undefined)
      .catch(() => undefined);
  });
}
