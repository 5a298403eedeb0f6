/** What the bucket gate needs from a data directory before its WAL is replayed. */

import { createHash } from "node:crypto";
import * as z from "zod";
import type { FileSystem } from "../base/file-system.ts";
import { unlessMissing } from "../base/own-files.ts";
import { tryParseJson } from "../base/parse-json.ts";
import type { TenantDeletions } from "../replication/adoption.ts";
import type { bucketSection } from "../replication/bucket-gate.ts";
import { discardFile } from "../tsdb/data-remover.ts";
import type { Section } from "../tsdb/manifest.ts";
import { CREATED_AT_FILE } from "../tsdb/own-data.ts";

const history = z.object({ id: z.string(), earlier: z.array(z.object({ id: z.string() })) });

/** Moves the bucket files of release 0.3.0 into the manifest. An unconfirmed change of bucket in them closes the gate. */
export async function importBucketFiles(
  files: FileSystem,
  tsdbDirectory: string,
  section: Section<z.infer<typeof bucketSection>>,
): Promise<void> {
  const paths = ["~buckets", "~registration"].map((name) => `${tsdbDirectory}/${name}`);
  const [buckets, name] = await Promise.all(
    paths.map((path) => unlessMissing(files.readFile(path))),
  );
  if (buckets === undefined && name === undefined) return;
  const { id = "none", earlier = [] } = history.safeParse(tryParseJson(buckets)).data ?? {};
  const used = earlier.length > 0 ? earlier.map((one) => one.id) : id === "none" ? [] : [id];
  const ids = [...(section.value?.ids ?? []).filter((one) => !used.includes(one)), ...used];
  const registration = name && createHash("sha256").update(name).digest("hex").slice(0, 16);
  if (!(await section.set({ ids, registration: registration ?? section.value?.registration })))
    return;
  for (const path of paths) await discardFile(files, path);
}

/** Reports whether these deletions would remove a tenant's rules or local samples. `applied` has the IDs of those already done. */
export async function wouldRemoveData(
  files: FileSystem,
  tsdbDirectory: string,
  { tenant, deletedAtMs = -1, hasMark, series }: TenantDeletions,
  applied: ReadonlySet<string>,
): Promise<boolean> {
  const directory = `${tsdbDirectory}/${tenant}`;
  if (hasMark) return true;
  if ((await unlessMissing(files.stat(directory))) === undefined) return false;
  const bytes = await unlessMissing(files.readFile(`${directory}/${CREATED_AT_FILE}`));
  const createdAtMs = Number(new TextDecoder().decode(bytes)) || 0;
  return createdAtMs <= deletedAtMs || series.some(({ id }) => !applied.has(id));
}
