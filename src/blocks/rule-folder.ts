/** Rule groups may share the bucket of the blocks, where their folder looks like a tenant's. */
import type { Bucket, ListOptions } from "../objstore/bucket.ts";
import { filteredRoot } from "../objstore/filtered.ts";
import { isUlid } from "./layout.ts";

export const RULES_FOLDER = "rules/";

/**
 * The same bucket, whose list of tenants lacks the folder of rule storage. A tenant of that name is
 * listed once it has a block or a mark. `ruleFolder`: where rule storage is, if not at the top.
 */
export function withoutRuleFolder(bucket: Bucket, ruleFolder: string): Bucket {
  const folders = new Set([RULES_FOLDER, `${ruleFolder}/`]);
  return filteredRoot(
    bucket,
    async (key, options) => folders.has(key) && !(await isTenant(bucket, key, options)),
  );
}

async function isTenant(bucket: Bucket, folder: string, { signal }: ListOptions): Promise<boolean> {
  const options = { delimiter: "/", ...(signal && { signal }) } as const;
  for await (const { key } of bucket.list(folder, options)) {
    const name = key.slice(folder.length, -1);
    if (!isUlid(name) && name !== "markers" && name !== "downsampled") continue;
    // An owner of rules may have such a name too, but has only namespaces below it, in base64.
    for await (const inner of bucket.list(key, options)) {
      if (!inner.key.endsWith("/") || isUlid(inner.key.slice(key.length, -1))) return true;
    }
  }
  return false;
}
