/** `muninn tool bucket copy --add-blocks`: brings blocks into a bucket that may be in use. */
import { listTenant } from "../../../../blocks/block-listing.ts";
import { hasDeletionMark } from "../../../../blocks/deleted-tenants.ts";
import { losesSamples, readDeletionMark } from "../../../../blocks/deletion-mark.ts";
import { readDeletions } from "../../../../blocks/deletions/deletions-store.ts";
import { listTenants } from "../../../../blocks/tenants.ts";
import type { Bucket } from "../../../../objstore/bucket.ts";
import { prefixed } from "../../../../objstore/prefixed.ts";
import { readCopyRecord, writeCopyRecord } from "../../../../replication/copy-record.ts";
import { isComplete } from "./contents.ts";
import type { Copier } from "./copier.ts";
import { Refusal } from "./copy-bucket.ts";
import { SET_ASIDE } from "./prune.ts";
import type { Buckets } from "./transfer.ts";

export async function addBlocks(
  { from, to }: Buckets,
  copier: Copier,
  named: readonly string[],
): Promise<void> {
  const { signal } = new AbortController();
  const aside = prefixed(from, SET_ASIDE);
  const current = await listTenants(from);
  const known = new Set([...current, ...(await listTenants(aside))]);
  const unknown = named.find((tenant) => !known.has(tenant));
  if (unknown !== undefined) throw new Refusal(`${from.name} has no tenant ${unknown}`);
  // A deleted tenant comes back only by name.
  const tenants = [...named];
  for (const tenant of named.length > 0 ? [] : current)
    if (!(await hasDeletionMark(from, tenant, signal))) tenants.push(tenant);
  if (tenants.length === 0) throw new Refusal(`${from.name} has no tenants`);
  for (const tenant of tenants) {
    if (!(await hasDeletionMark(to, tenant, signal))) continue;
    throw new Refusal(
      `${tenant} is being deleted in ${to.name}, and its blocks would be too; run muninn tool bucket restore ${tenant}, or wait until the deletion has finished`,
    );
  }
  if ((await readCopyRecord(from))?.backup?.complete_until_ms === 0)
    copier.problems.push("the source is a backup that was never finished");
  // An update of the destination must keep these blocks.
  const record = await readCopyRecord(to);
  if (record !== undefined) await writeCopyRecord(to, { ...record, has_added_blocks: true });
  for (const tenant of tenants) {
    const ulids = new Set<string>();
    for (const one of [copier, copier.from(aside)]) {
      const [, { blocks }] = await one.blocks(`${tenant}/`, true);
      for (const [directory, files] of blocks)
        if (isComplete(files)) ulids.add(directory.slice(-26));
    }
    if (ulids.size === 0 && named.length > 0)
      copier.problems.push(`${from.name} has no block of ${tenant}`);
    for (const problem of await deletionsOf(to, tenant, ulids)) copier.problems.push(problem);
  }
}

/** Names what would take the samples of these blocks away again. */
async function deletionsOf(
  bucket: Bucket,
  tenant: string,
  ulids: ReadonlySet<string>,
): Promise<string[]> {
  const restore = `muninn tool bucket restore ${tenant}`;
  const problems = (await readDeletions(bucket, tenant)).map(
    ({ id }) =>
      `the series deletion ${id} of ${tenant} also applies to the added blocks; to get its series back, run ${restore} --series-deletion=${id}, or add them again after its end`,
  );
  for (const block of (await listTenant(bucket, tenant)).blocks.values()) {
    const mark = ulids.has(block.ulid) ? await readDeletionMark(bucket, block) : undefined;
    if (typeof mark === "object" && losesSamples(mark.cause))
      problems.push(`${tenant}/${block.ulid} is marked for deletion; run ${restore} ${block.ulid}`);
  }
  return problems;
}
