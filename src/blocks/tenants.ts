import { parseTenant } from "../http/tenancy.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { blockFolders, isUlid, RESERVED_DIRECTORIES } from "./layout.ts";

/** Whoever has something in the bucket, in byte order. Folders that cannot be a tenant's are passed over. */
export async function listTenants(bucket: Bucket, signal?: AbortSignal): Promise<string[]> {
  const tenants: string[] = [];
  const options = signal === undefined ? {} : { signal };
  for await (const { key } of bucket.list("", { delimiter: "/", ...options })) {
    const name = key.slice(0, -1);
    const isTenant = key.endsWith("/") && parseTenant(name).kind === "tenant";
    if (isTenant && !RESERVED_DIRECTORIES.has(name)) tenants.push(name);
  }
  return tenants;
}

/** The ULIDs of a tenant's block folders, complete or not. */
export async function* listBlockIds(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): AsyncGenerator<string> {
  for (const folder of blockFolders(tenant)) {
    for await (const { key } of bucket.list(`${folder}/`, {
      delimiter: "/",
      ...(signal && { signal }),
    })) {
      const name = key.slice(folder.length + 1, -1);
      if (isUlid(name)) yield name;
    }
  }
}
