/**
 * A segment names its WAL in the definition of a tenant that has no records, so earlier releases ignore it
 * (docs/formats/wal.md). No real tenant's name begins with "~".
 */
import type { FileSystem } from "../../base/file-system.ts";
import { readFirstBytes } from "../../base/own-files.ts";
import {
  DEFINITION,
  decodeDefinition,
  FRAME_HEADER_BYTES,
  frameIsIntact,
  frameLength,
  HEADER_BYTES,
} from "./format.ts";

const PREFIX = "~wal-id ";
/** More than the header and that definition. */
const READ_BYTES = 128;

export function ownerName(walId: string): string {
  return PREFIX + walId;
}

/** Undefined for a segment of an earlier release, one without records, and if the definition is corrupt. */
export async function readSegmentOwner(
  files: FileSystem,
  path: string,
): Promise<string | undefined> {
  const bytes = (await readFirstBytes(files, path, READ_BYTES))?.subarray(HEADER_BYTES);
  if (bytes === undefined || bytes.length < FRAME_HEADER_BYTES) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const length = frameLength(view, 0) ?? Infinity;
  if (length > bytes.length || !frameIsIntact(bytes, view, 0, length)) return undefined;
  if (view.getUint32(8, true) !== DEFINITION.tenantNumber) return undefined;
  const name = decodeDefinition(bytes.subarray(FRAME_HEADER_BYTES, length))?.tenant;
  return name?.startsWith(PREFIX) ? name.slice(PREFIX.length) : undefined;
}
