import { compactorOptions } from "../../../app/compactor-options.ts";
import type { Clock } from "../../../base/clock.ts";
import { readGaps } from "../../../compactor/deletion/clock-gaps.ts";
import { Inventories } from "../../../compactor/inventory.ts";
import { COMPACTOR_DEFAULTS, type CompactorOptions } from "../../../compactor/options.ts";
import { type Review, reviewTenant } from "../../../compactor/review.ts";
import type { Storage } from "./storage.ts";

/** What a compactor with the tool's settings would plan now. Writes nothing, so the bucket's clock is taken to be ours. */
export function review(
  { bucket, config, limits }: Storage,
  tenant: string,
  clock: Clock,
  changes: Partial<CompactorOptions> = {},
): Promise<Review> {
  const options = { ...COMPACTOR_DEFAULTS, ...compactorOptions(config), ...changes };
  const read = async () => ({
    nowMs: clock.nowMs(),
    bucketNowMs: clock.nowMs(),
    uptimeMs: Infinity,
    gaps: await readGaps(bucket, options.sharesBucketClock, clock.nowMs()),
  });
  const deps = {
    bucket,
    limits,
    inventories: new Inventories(bucket, clock, "unlimited"),
    times: { read },
  };
  return reviewTenant(tenant, options, deps, new AbortController().signal);
}
