/** Finds blocks, their files and their marks in both of a tenant's block folders. */
import { createHash } from "node:crypto";
import type { Bucket, ObjectAttributes } from "../objstore/bucket.ts";
import {
  blockDirectory,
  blockFile,
  blockFolders,
  CHUNKS_DIRECTORY,
  DELETION_MARK_FILE,
  downsampledFolder,
  isBlockFile,
  isMarkerCopy,
  isTenantFile,
  isUlid,
  MARK_FILES,
  MARKERS_DIRECTORY,
  META_FILE,
  markersDirectory,
  UPLOAD_ENDS_FILE,
} from "./layout.ts";

export interface ListedFile extends Omit<ObjectAttributes, "etag"> {
  readonly key: string;
}

/** By path in the block: "chunks/000001". */
export type ListedFiles = ReadonlyMap<string, ListedFile>;

export interface ListedBlock {
  readonly ulid: string;
  /** The folder to read the block from, and its files there. */
  readonly folder: string;
  readonly files: ListedFiles;
  /** What is left in the tenant's own folder of a block that has been copied to `downsampled/`. */
  readonly oldCopy?: ListedFiles;
  /** By file name, whether the mark is beside meta.json, in `markers/`, or in both. */
  readonly marks: ListedFiles;
  /** Keys of broken symbolic links to its folder, files or marks. The block is unreadable, and its listing incomplete. */
  readonly brokenLinks?: readonly string[];
}

export interface TenantListing {
  /** The `brokenLinks` of all blocks. */
  readonly brokenKeys: readonly string[];
  /** Complete and partial blocks by ULID, in ULID order. */
  readonly blocks: ReadonlyMap<string, ListedBlock>;
  /** Keys of the first objects and folders that are not part of our layout. */
  readonly foreign: readonly string[];
  /** There is a bucket index, or another of our objects outside the blocks. */
  readonly hasTenantFiles: boolean;
  readonly hasUploadEnds: boolean;
  /** ULIDs that have a deletion mark in `markers/`, and no block. */
  readonly strayMarks: readonly string[];
}

export const FOREIGN_MAX = 20;

/**
 * The listing is recursive because tombstones and Thanos' marks can appear beside
 * meta.json at any time, and nothing else announces them.
 */
export async function listTenant(
  bucket: Bucket,
  tenant: string,
  signal?: AbortSignal,
): Promise<TenantListing> {
  // Markers first: a block is marked after its replacement is uploaded, so the second listing has the replacement.
  const markers = await listFiles(bucket, markersDirectory(tenant), () => false, signal);
  const { inRoot, inDownsampled, links, ...rest } = await listDirectories(bucket, tenant, signal);
  const downsampledMarkers = inDownsampled.get(MARKERS_DIRECTORY);
  const blocks = new Map<string, ListedBlock>();
  for (const ulid of [...new Set([...inRoot.keys(), ...inDownsampled.keys()])].sort()) {
    if (!isUlid(ulid)) continue;
    const block = listedBlock(tenant, ulid, {
      root: inRoot.get(ulid),
      moved: inDownsampled.get(ulid),
      markerOf: (name) => markers.get(name) ?? downsampledMarkers?.get(name),
    });
    const brokenLinks = links.get(ulid);
    if (block !== undefined) blocks.set(ulid, brokenLinks ? { ...block, brokenLinks } : block);
  }
  const strayMarks = [...markers.keys(), ...(downsampledMarkers?.keys() ?? [])]
    .filter((name) => isMarkerCopy(name) && name.endsWith(DELETION_MARK_FILE))
    .map((name) => name.slice(0, 26))
    .filter((ulid) => !blocks.has(ulid));
  const brokenKeys = [...blocks.values()].flatMap(({ brokenLinks = [] }) => brokenLinks);
  return { blocks, strayMarks, brokenKeys, ...rest };
}

/** One block, as `listTenant` finds it. Rejects if it has a broken link. */
export async function listBlock(
  bucket: Bucket,
  tenant: string,
  ulid: string,
): Promise<ListedBlock | undefined> {
  const markers = new Map<string, ListedFile>();
  const copies: (ListedFiles | undefined)[] = [];
  for (const folder of blockFolders(tenant)) {
    for (const [rest, file] of await listFiles(bucket, markersDirectory(folder) + ulid, (rest) =>
      isMarkerCopy(ulid + rest),
    )) {
      if (!markers.has(ulid + rest)) markers.set(ulid + rest, file);
    }
    const files = [...(await listBlockFiles(bucket, folder, ulid))].filter(([path]) =>
      isBlockFile(path),
    );
    copies.push(files.length === 0 ? undefined : new Map(files));
  }
  const [root, moved] = copies;
  return listedBlock(tenant, ulid, { root, moved, markerOf: (name) => markers.get(name) });
}

interface BlockPlaces {
  readonly root: ListedFiles | undefined;
  readonly moved: ListedFiles | undefined;
  readonly markerOf: (name: string) => ListedFile | undefined;
}

function listedBlock(
  tenant: string,
  ulid: string,
  { root, moved, markerOf }: BlockPlaces,
): ListedBlock | undefined {
  const marks = new Map<string, ListedFile>();
  for (const name of MARK_FILES) {
    const mark = markerOf(`${ulid}-${name}`) ?? root?.get(name) ?? moved?.get(name);
    if (mark !== undefined) marks.set(name, mark);
  }
  if (root !== undefined && !moved?.has(META_FILE))
    return { ulid, marks, folder: tenant, files: root };
  const folder = downsampledFolder(tenant);
  return moved && { ulid, marks, folder, files: moved, ...(root && { oldCopy: root }) };
}

/** Rejects if the folder or one of the block's files is a broken link. */
export function listBlockFiles(
  bucket: Bucket,
  folder: string,
  ulid: string,
  signal?: AbortSignal,
): Promise<ListedFiles> {
  return listFiles(bucket, `${blockDirectory(folder, ulid)}/`, isBlockPart, signal);
}

function isBlockPart(path: string): boolean {
  return path === "" || path === CHUNKS_DIRECTORY || isBlockFile(path);
}

/** Changes when a file of the block is added, removed or written again. Marks do not count. */
export function filesId(files: ListedFiles): string {
  const lines = [...files]
    .filter(([path]) => isBlockFile(path) && !MARK_FILES.includes(path))
    .map(([path, { sizeBytes, modifiedMs }]) => `${path} ${sizeBytes} ${modifiedMs}`);
  return createHash("sha256").update(lines.sort().join()).digest("base64url").slice(0, 22);
}

/** The folders that have the complete block, the one to read from first. There are two while it is being migrated. */
export async function foldersWithBlock(
  bucket: Bucket,
  tenant: string,
  ulid: string,
  signal?: AbortSignal,
): Promise<string[]> {
  const found: string[] = [];
  for (const folder of blockFolders(tenant)) {
    if (await bucket.attributes(blockFile(folder, ulid, META_FILE), signal)) found.unshift(folder);
  }
  return found;
}

/** Rejects for a broken link whose path `isNeeded`. */
async function listFiles(
  bucket: Bucket,
  prefix: string,
  isNeeded: (path: string) => boolean,
  signal?: AbortSignal,
): Promise<ListedFiles> {
  const files = new Map<string, ListedFile>();
  const options = { withBrokenLinks: true, ...(signal && { signal }) };
  for await (const { key, attributes, error } of bucket.list(prefix, options)) {
    if (error !== undefined && isNeeded(key.slice(prefix.length))) throw error;
    if (attributes !== undefined) files.set(key.slice(prefix.length), { key, ...attributes });
  }
  return files;
}

/** The files of each directory in the two block folders, and the broken links of each block. */
async function listDirectories(bucket: Bucket, tenant: string, signal: AbortSignal | undefined) {
  const inRoot = new Map<string, Map<string, ListedFile>>();
  const inDownsampled = new Map<string, Map<string, ListedFile>>();
  const foreign = new Set<string>();
  const links = new Map<string, string[]>();
  let hasTenantFiles = false;
  let hasUploadEnds = false;
  const downsampled = `${downsampledFolder(tenant)}/`;
  const options = { withBrokenLinks: true, ...(signal && { signal }) };
  for await (const { key, attributes, error } of bucket.list(`${tenant}/`, options)) {
    const isDownsampled = key.startsWith(downsampled);
    const begin = isDownsampled ? downsampled.length : tenant.length + 1;
    const end = key.indexOf("/", begin);
    // Consoles of S3 make such objects to show a folder.
    if (key.endsWith("/")) continue;
    const name = key.slice(begin, end === -1 ? undefined : end);
    hasUploadEnds ||= name === UPLOAD_ENDS_FILE && end === -1;
    const directories = isDownsampled ? inDownsampled : inRoot;
    if (error !== undefined) {
      // Any block may be behind it.
      if (key === downsampledFolder(tenant) || (name === MARKERS_DIRECTORY && end === -1))
        throw error;
      const path = end === -1 ? "" : key.slice(end + 1);
      const isPart = isUlid(name) && isBlockPart(path);
      if (!isPart && !(name === MARKERS_DIRECTORY && isMarkerCopy(path))) continue;
      const ulid = isPart ? name : path.slice(0, 26);
      links.set(ulid, [...(links.get(ulid) ?? []), key]);
      if (isPart && !directories.has(ulid)) directories.set(ulid, new Map());
    }
    if (attributes === undefined) continue;
    const isBlock = end !== -1 && isUlid(name);
    const isOurs =
      end === -1
        ? !isDownsampled && isTenantFile(name)
        : name === MARKERS_DIRECTORY || (isBlock && isBlockFile(key.slice(end + 1)));
    if (!isOurs && foreign.size < FOREIGN_MAX) {
      foreign.add(end === -1 || isBlock ? key : key.slice(0, end + 1));
    }
    // Another program may use that name too.
    hasTenantFiles ||= isOurs && end === -1 && name !== UPLOAD_ENDS_FILE;
    if (!isOurs || end === -1) continue;
    const files = directories.get(name) ?? new Map<string, ListedFile>();
    const { sizeBytes, modifiedMs } = attributes;
    directories.set(name, files.set(key.slice(end + 1), { key, sizeBytes, modifiedMs }));
  }
  return { inRoot, inDownsampled, foreign: [...foreign], links, hasTenantFiles, hasUploadEnds };
}
