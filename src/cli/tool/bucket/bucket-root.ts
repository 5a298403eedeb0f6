/** Tells a bucket from a folder above or inside one, in which a tool would find no block and no fault. */
import { RESERVED_DIRECTORIES } from "../../../blocks/layout.ts";
import { listBlockIds, listTenants } from "../../../blocks/tenants.ts";
import type { Bucket } from "../../../objstore/bucket.ts";

/** A separate rule storage may have nothing else. */
const RULES = "rules";

/** Returns undefined for a bucket, also an empty one. */
export async function whyNoBucket(bucket: Bucket): Promise<string | undefined> {
  if (await isEmpty(bucket)) return undefined;
  for (const folder of RESERVED_DIRECTORIES) if (!(await isEmpty(bucket, folder))) return undefined;
  const tenants = await listTenants(bucket);
  if (tenants.length === 1 && tenants[0] === RULES) return undefined;
  for (const tenant of tenants)
    for await (const _ of listBlockIds(bucket, tenant)) return undefined;
  return `${bucket.name} is not a bucket, because no folder in it has blocks; check the directory and the storage prefix`;
}

export async function isEmpty(bucket: Bucket, folder?: string): Promise<boolean> {
  for await (const _ of bucket.list(folder === undefined ? "" : `${folder}/`, { delimiter: "/" }))
    return false;
  return true;
}
