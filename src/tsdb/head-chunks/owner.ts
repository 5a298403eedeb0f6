/**
 * A checkpoint refers to chunks by file and offset alone, so another file with the same layout would give wrong samples. The
 * first frame therefore says whose file it is. Nothing refers to that frame, so earlier releases ignore it.
 */
import type { FileSystem } from "../../base/file-system.ts";
import { readFirstBytes } from "../../base/own-files.ts";
import {
  decodeFrame,
  encodeFrame,
  FILE_HEADER_BYTES,
  FRAME_HEADER_BYTES,
  frameLength,
} from "./format.ts";

export interface FileOwner {
  readonly walId: string;
  readonly tenant: string;
  readonly file: number;
  /** The run that wrote it (wal/segment-owner.ts). */
  readonly run: string | undefined;
}

/** No chunk has it. */
const OWNER_ENCODING = 0;
/** More than the frame of the longest tenant name. */
const READ_BYTES = 512;

export function encodeOwner({ walId, tenant, file, run }: FileOwner): Uint8Array {
  const data = new TextEncoder().encode([walId, tenant, run ?? []].flat().join(" "));
  const times = { minTimeMs: 0, maxTimeMs: 0 };
  return encodeFrame({ seriesRef: file, ...times, encoding: OWNER_ENCODING, flags: 0, data });
}

/** Undefined for the file of an earlier release, and if the frame is corrupt. */
export async function readOwner(files: FileSystem, path: string): Promise<FileOwner | undefined> {
  const bytes = (await readFirstBytes(files, path, READ_BYTES))?.subarray(FILE_HEADER_BYTES);
  if (bytes === undefined || bytes.length < FRAME_HEADER_BYTES) return undefined;
  const length = frameLength(new DataView(bytes.buffer, bytes.byteOffset), 0);
  const frame =
    length > bytes.length ? undefined : decodeFrame(bytes, 0, length, FILE_HEADER_BYTES);
  if (frame?.encoding !== OWNER_ENCODING) return undefined;
  const [walId = "", tenant = "", run] = new TextDecoder().decode(frame.data).split(" ");
  return { walId, tenant, file: frame.seriesRef, run };
}
