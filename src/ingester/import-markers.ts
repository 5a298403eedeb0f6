/**
 * Imports the marker files of releases 0.2.0 and 0.3.0 into the manifest (docs/internals/formats/manifest.md#earlier-releases). The
 * import is idempotent, because a crash may leave some of the files, and a rollback creates them again.
 */

import { dirname } from "node:path";
import * as z from "zod";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { tryParseJson } from "../base/parse-json.ts";
import { ulidTimeMs } from "../base/ulid.ts";
import { isUlid } from "../blocks/layout.ts";
import { crc32c } from "../kernel/host/crc32c.ts";
import { droppedText, mergeDropped, parseDropped } from "../replication/dropped.ts";
import { discardFile } from "../tsdb/data-remover.ts";
import { decodeChecked } from "../tsdb/manifest.ts";
import type { BlockEntry, Sections } from "./manifest-sections.ts";
import type { IngesterOptions } from "./options.ts";

const ENTRY = /^~block-(.{26})-(.+)$/;

export const walDates = z.array(z.tuple([z.string(), z.number().nullable()]));

const seenFile = z.object({
  version: z.literal(1),
  tenants: z.array(
    z.object({
      tenant: z.string(),
      finished: z.array(z.string()),
      older_blocks: z.array(z.string()).optional(),
    }),
  ),
});

export interface Markers {
  readonly dates: z.infer<typeof walDates> | undefined;
  /** True if release 0.1.0 or 0.2.0 may have been the last to run on this directory. */
  readonly mayHaveRolledBack: boolean;
  readonly isTsdbRestored: boolean;
  readonly isWalRestored: boolean;
  /** Removes the marker files, even if the manifest could not be saved, since nothing keeps them current. Never rejects. */
  discard(isSaved: boolean): Promise<void>;
}

/** Stages the markers' content in the manifest. Returns undefined if there are no markers. */
export async function importMarkers(
  { tsdbDirectory: tsdb, wal: { directory: wal } }: Pick<IngesterOptions, "wal" | "tsdbDirectory">,
  sections: Sections,
  { files, logger }: { readonly files: FileSystem; readonly logger: Logger },
): Promise<Markers | undefined> {
  const found: string[] = [];
  const read = async (path: string): Promise<string | undefined> => {
    // An unreadable file counts as corrupt.
    const bytes = await unlessMissing(files.readFile(path)).catch(() => new Uint8Array(0));
    if (bytes !== undefined) found.push(path);
    return bytes && new TextDecoder().decode(bytes);
  };
  const droppedPath = `${tsdb}/~dropped-until`;
  const dropped = await read(droppedPath);
  if (dropped !== undefined) {
    const both = [dropped.trimEnd(), sections.dropped.value ?? "0"].map(parseDropped);
    // The block inventory reports a corrupt record.
    sections.dropped.stage(both.includes(undefined) ? "corrupt" : droppedText(mergeDropped(both)));
    found.pop();
  }

  // Each of these three would mislead without its counterpart, so they are removed first.
  const expectedBlocks = countOf(await read(`${wal}/~blocks-added.tmp`)) ?? 0;
  const expectedDeletion = countOf(await read(`${tsdb}/~deletions`)) ?? 0;
  const seenInWal = await read(`${wal}/~seen-deletions.json`);
  const first = [...found];
  const addedBlocks = countOf(await read(`${tsdb}/~blocks-added`)) ?? Infinity;
  const latestDeletion = countOf(await read(`${wal}/~deletions`)) ?? Infinity;
  const seenInTsdb = await read(`${tsdb}/~seen-deletions.json`);
  const dates = decodeChecked(new TextEncoder().encode(await read(`${wal}/~created-at.tmp`)));
  const mayHaveRolledBack = (await read(`${wal}/~no-rollback.tmp`)) === undefined;
  const blocks: Record<string, BlockEntry> = {};
  for (const name of (await unlessMissing(files.list(tsdb))) ?? []) {
    const [, ulid = "", tenant] = ENTRY.exec(name) ?? [];
    if (!isUlid(ulid)) continue;
    const text = await read(`${tsdb}/${name}`);
    const [, max = ulidTimeMs(ulid), min] = /^(-?\d+)(?: (-?\d+))?\n$/.exec(text ?? "") ?? [];
    blocks[`${tenant}/${ulid}`] = { ...(min && { min: Number(min) }), max: Number(max) };
  }
  // Only 0.3.0 writes the files above. It removes blocks without telling the manifest.
  if (found.length > 0) sections.blocks.stage(blocks);

  const lastWriteMs = Number(await read(`${wal}.last-write`));
  const unchecked = { ...sections.unchecked.value };
  for (const line of (await read(`${wal}.unchecked-blocks`))?.split("\n") ?? []) {
    const [ulid = "", timeMs] = line.split(" ");
    if (isUlid(ulid) && Number(timeMs) > 0) unchecked[ulid] = Number(timeMs);
  }
  if (found.length === 0 && dropped === undefined) return undefined;
  sections.lastWrite.stage(lastWriteMs || undefined);
  sections.unchecked.stage(unchecked);
  importSeen(sections, seenInWal, seenInTsdb);

  return {
    dates: z.object({ tenants: walDates }).safeParse(dates).data?.tenants,
    mayHaveRolledBack,
    isTsdbRestored: addedBlocks < expectedBlocks,
    isWalRestored: latestDeletion < expectedDeletion,
    async discard(isSaved) {
      try {
        for (const paths of [first, isSaved ? [...found, droppedPath] : found]) {
          for (const path of paths) await discardFile(files, path);
          for (const directory of new Set(paths.map(dirname))) await files.syncDirectory(directory);
        }
      } catch (err) {
        logger.warn({ err }, "failed to remove the marker files of an earlier release");
      }
    },
  };
}

/** Imports the applied deletions. One counts if the manifest or both files have it. A corrupt copy is ignored. */
function importSeen(
  { applied: seen }: Sections,
  inWal: string | undefined,
  inTsdb: string | undefined,
): void {
  const stored = parseSeen(inWal);
  const copy = inTsdb === undefined ? undefined : (parseSeen(inTsdb) ?? stored);
  const applied = new Map(copy?.tenants.map(({ tenant, finished }) => [tenant, new Set(finished)]));
  const tenants = new Map(
    seen.value?.tenants.map(({ tenant, finished }) => [tenant, { tenant, finished }]),
  );
  for (const one of stored?.tenants ?? []) {
    const finished = new Map(tenants.get(one.tenant)?.finished);
    for (const id of one.finished) if (applied.get(one.tenant)?.has(id)) finished.set(id, 0);
    tenants.set(one.tenant, { ...one, finished: [...finished] });
  }
  seen.stage({ complete: stored !== undefined, tenants: [...tenants.values()] });
}

function parseSeen(text = ""): z.infer<typeof seenFile> | undefined {
  return seenFile.safeParse(tryParseJson(text)).data;
}

/** Parses a counter file. Returns 0 if it is missing, and undefined if it is corrupt. */
function countOf(text: string | undefined): number | undefined {
  if (text === undefined) return 0;
  const [, field, checksum = ""] = /^(\d+ )([0-9a-f]{8})\n$/.exec(text) ?? [];
  const isIntact = Number.parseInt(checksum, 16) === crc32c(new TextEncoder().encode(field));
  return isIntact ? Number(field) : undefined;
}
