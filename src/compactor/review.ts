/** Reads what the planner needs to know of a tenant, and plans. Compaction, cleanup, the pages and the dry run all start here. */
import { errorMessage, OpError } from "../base/errors.ts";
import { type ListedBlock, listTenant } from "../blocks/block-listing.ts";
import { readDeletions, readFinishedDeletions } from "../blocks/deletions/deletions-store.ts";
import type { SeriesDeletion } from "../blocks/deletions/series-deletions.ts";
import type { Limits, LimitsSource } from "../model/limits.ts";
import type { Bucket } from "../objstore/bucket.ts";
import type { Times } from "./deletion/clock-check.ts";
import type { MarkAges } from "./deletion/mark-ages.ts";
import { misdatedPauseReason } from "./deletion/misdated.ts";
import { type DeletionPlan, planDeletions } from "./deletion/planner.ts";
import { type RuleHoldOf, seriesHold } from "./deletion/series-hold.ts";
import { readTenantDeletion, type StoredTenantDeletion } from "./deletion/tenant-mark.ts";
import { planTenantDeletion, type TenantDeletionPlan } from "./deletion/tenant-planner.ts";
import type { Inventories, Inventory } from "./inventory.ts";
import type { CompactorOptions } from "./options.ts";
import { planOptionsOf } from "./policy.ts";

export interface ReviewDependencies {
  readonly bucket: Bucket;
  readonly inventories: Inventories;
  readonly limits: Pick<LimitsSource, "forTenant" | "pauseReason">;
  readonly times: { read(signal: AbortSignal): Promise<Times> };
  /** Returns the time after which expired series may still be needed to correct recording rules. A dry run lacks it. */
  readonly ruleHold?: RuleHoldOf;
  /** Absent where nothing is deleted. */
  readonly markAges?: MarkAges;
}

export interface TenantReview {
  readonly kind: "tenant";
  readonly inventory: Inventory;
  readonly plan: DeletionPlan;
  readonly times: Times;
  /** As they were when it was planned. */
  readonly limits: Limits;
  readonly limitsPauseReason: string | undefined;
}

export type Review =
  | TenantReview
  /** By `compactor.enabled_tenants` or `disabled_tenants`. */
  | { readonly kind: "excluded" }
  /** A folder with nothing of ours. */
  | { readonly kind: "foreign"; readonly foreign: readonly string[]; readonly inventory: Inventory }
  | {
      readonly kind: "deleted";
      readonly mark: StoredTenantDeletion | "unreadable";
      readonly blocks: readonly ListedBlock[];
      readonly plan: TenantDeletionPlan;
      readonly foreign: readonly string[];
    };

export function isEnabled(
  tenant: string,
  { enabledTenants, disabledTenants }: CompactorOptions,
): boolean {
  const isWanted = enabledTenants.length === 0 || enabledTenants.includes(tenant);
  return isWanted && !disabledTenants.includes(tenant);
}

/** Rejects with what the bucket threw. */
export async function reviewTenant(
  tenant: string,
  options: CompactorOptions,
  deps: ReviewDependencies,
  signal: AbortSignal,
): Promise<Review> {
  const { bucket, inventories, markAges } = deps;
  if (!isEnabled(tenant, options)) return { kind: "excluded" };
  const mark = await readTenantDeletion(bucket, tenant, signal);
  if (mark !== undefined) {
    const listing = await listTenant(bucket, tenant, signal);
    const blocks = [...listing.blocks.values()];
    const times = await deps.times.read(signal);
    const marks = new Map(mark === "unreadable" ? [] : [[tenant, mark]]);
    const dated = markAges?.dated(tenant, marks, times).get(tenant) ?? mark;
    const plan = planTenantDeletion(dated, listing, options, times);
    return { kind: "deleted", mark, blocks, plan, foreign: listing.foreign };
  }
  const inventory = await inventories.take(tenant, signal);
  if (!inventory.isTenant) return { kind: "foreign", foreign: inventory.foreign, inventory };
  // After the blocks: a request that they were rewritten for must not look abandoned.
  const deletions = await deletionsOf(bucket, tenant, signal);
  const isKnown = typeof deletions !== "string";
  // They cannot finish while that list is unreadable.
  const finishFault =
    isKnown && deletions.length > 0
      ? await readFinishedDeletions(bucket, tenant).then(() => undefined, errorMessage)
      : undefined;
  const times = await deps.times.read(signal);
  const limits = deps.limits.forTenant(tenant);
  const plan = planOptionsOf(limits, options, isKnown ? deletions : []);
  const hold = await seriesHold(
    inventory,
    plan,
    times.nowMs,
    async () => await deps.ruleHold?.(tenant, signal),
  );
  const settings = {
    options,
    plan: hold === undefined ? plan : { ...plan, seriesHeldMs: hold.timeMs },
    rulesPauseReason: hold?.pauseReason,
    partialDelayMs: limits.compactorPartialBlockDeletionDelayMs,
    limitsPauseReason: deps.limits.pauseReason,
    deletionsPauseReason: isKnown
      ? (misdatedPauseReason(tenant, deletions, times) ??
        finishFault ??
        inventory.index.uploadEndsFault)
      : deletions,
    areDeletionsKnown: isKnown,
  };
  const marks = markAges?.dated(tenant, inventory.marks, times) ?? inventory.marks;
  return {
    kind: "tenant",
    inventory,
    plan: planDeletions({ ...inventory, marks }, settings, times),
    times,
    limits,
    limitsPauseReason: settings.limitsPauseReason,
  };
}

/** Or why the list is corrupt. */
async function deletionsOf(
  bucket: Bucket,
  tenant: string,
  signal: AbortSignal,
): Promise<readonly SeriesDeletion[] | string> {
  try {
    return await readDeletions(bucket, tenant, signal);
  } catch (error) {
    const isCorrupt =
      error instanceof OpError && ["corruption", "object-too-large"].includes(error.code);
    if (isCorrupt) return error.message;
    throw error;
  }
}
