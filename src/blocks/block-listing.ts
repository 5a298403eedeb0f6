/** Finds blocks, their files and their marks in both of a tenant's block folders. */
import { createHash } from "node:crypto";
import type { Bucket, ObjectAttributes } from "../objstore/bucket.ts";
import {
  blockDirectory,
  blockFile,
  blockFolders,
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
}

export interface TenantListing {
  /** By ULID, the key of a block's folder or meta.json that is a symbolic link without a target. */
  readonly brokenLinks: ReadonlyMap<string, string>;
  /** The keys of all broken links to blocks or their parts. */
  readonly brokenKeys: readonly string[];
  /** Complete and partial blocks by ULID, in ULID order. */
  readonly blocks: ReadonlyMap<string, ListedBlock>;
  /** Keys of the first objects and folders that are not part of our layout. */
  readonly foreign: readonly string[];
  /** There is a bucket index, or another of our objects outside the blocks. */
  readonly hasTenantFiles: boolean;
  /** ULIDs that have a deletion mark in `markers/`, and no block. */
  readonly strayMarks: readonly string[];
}

const FOREIGN_MAX = 20;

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
  const markers = await listFiles(bucket, markersDirectory(tenant), signal);
  const { inRoot, inDownsampled, ...rest } = await listDirectories(bucket, tenant, signal);
  const downsampledMarkers = inDownsampled.get(MARKERS_DIRECTORY);
  const blocks = new Map<string, ListedBlock>();
  for (const ulid of [...new Set([...inRoot.keys(), ...inDownsampled.keys()])].sort()) {
    if (!isUlid(ulid)) continue;
    const block = listedBlock(tenant, ulid, {
      root: inRoot.get(ulid),
      moved: inDownsampled.get(ulid),
      markerOf: (name) => markers.get(name) ?? downsampledMarkers?.get(name),
    });
    if (block !== undefined) blocks.set(ulid, block);
  }
  const strayMarks = [...markers.keys(), ...(downsampledMarkers?.keys() ?? [])]
    .filter((name) => isMarkerCopy(name) && name.endsWith(DELETION_MARK_FILE))
    .map((name) => name.slice(0, 26))
    .filter((ulid) => !blocks.has(ulid));
  return { blocks, strayMarks, ...rest };
}

/** A block behind a broken link counts, since its volume may come back. */
export function hasBlocks({ blocks, brokenKeys }: TenantListing): boolean {
  return blocks.size > 0 || brokenKeys.length > 0;
}

/** One block, as `listTenant` finds it. */
export async function listBlock(
  bucket: Bucket,
  tenant: string,
  ulid: string,
): Promise<ListedBlock | undefined> {
  const markers = new Map<string, ListedFile>();
  const copies: (ListedFiles | undefined)[] = [];
  for (const folder of blockFolders(tenant)) {
    for (const [rest, file] of await listFiles(
      bucket,
      markersDirectory(folder) + ulid,
      undefined,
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

export function listBlockFiles(
  bucket: Bucket,
  folder: string,
  ulid: string,
  signal?: AbortSignal,
): Promise<ListedFiles> {
  return listFiles(bucket, `${blockDirectory(folder, ulid)}/`, signal);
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

async function listFiles(
  bucket: Bucket,
  prefix: string,
  signal: AbortSignal | undefined,
): Promise<ListedFiles> {
  const files = new Map<string, ListedFile>();
  for await (const { key, attributes } of bucket.list(prefix, signal ? { signal } : {})) {
    if (attributes !== undefined) files.set(key.slice(prefix.length), { key, ...attributes });
  }
  return files;
}

/** The files of each directory in the two block folders. */
async function listDirectories(bucket: Bucket, tenant: string, signal: AbortSignal | undefined) {
  const inRoot = new Map<string, Map<string, ListedFile>>();
  const inDownsampled = new Map<string, Map<string, ListedFile>>();
  const foreign = new Set<string>();
  const brokenLinks = new Map<string, string>();
  const brokenKeys: string[] = [];
  let hasTenantFiles = false;
  const downsampled = `${downsampledFolder(tenant)}/`;
  const options = { withBrokenLinks: true, ...(signal && { signal }) };
  for await (const { key, attributes } of bucket.list(`${tenant}/`, options)) {
    const isDownsampled = key.startsWith(downsampled);
    const begin = isDownsampled ? downsampled.length : tenant.length + 1;
    const end = key.indexOf("/", begin);
    // Consoles of S3 make such objects to show a folder.
    if (key.endsWith("/")) continue;
    const name = key.slice(begin, end === -1 ? undefined : end);
    if (attributes === undefined) {
      if (!isUlid(name)) continue;
      const path = end === -1 ? "" : key.slice(end + 1);
      if (path === "" || path === META_FILE) brokenLinks.set(name, key);
      if (path === "" || path === "chunks" || isBlockFile(path)) brokenKeys.push(key);
      continue;
    }
    const isBlock = end !== -1 && isUlid(name);
    const isOurs =
      end === -1
        ? !isDownsampled && isTenantFile(name)
        : name === MARKERS_DIRECTORY || (isBlock && isBlockFile(key.slice(end + 1)));
    if (!isOurs && foreign.size < FOREIGN_MAX) {
      foreign.add(end === -1 || isBlock ? key : key.slice(0, end + 1));
    }
    hasTenantFiles ||= isOurs && end === -1;
    if (!isOurs || end === -1) continue;
    const directories = isDownsampled ? inDownsampled : inRoot;
    const files = directories.get(name) ?? new Map<string, ListedFile>();
    const { sizeBytes, modifiedMs } = attributes;
    directories.set(name, files.set(key.slice(end + 1), { key, sizeBytes, modifiedMs }));
  }
  return { inRoot, inDownsampled, foreign: [...foreign], brokenLinks, brokenKeys, hasTenantFiles };
}
