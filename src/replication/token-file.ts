/**
 * The tokens of an instance on its own disk, so that it takes the same place after a restart even if the ring has forgotten
 * it. The file is Mimir's, plus what identifies the disk (docs/internals/formats/ring.md).
 */

import { CorruptionError, errorMessage } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import { TOKENS_PER_INSTANCE_MAX } from "../ring/codec.ts";
import type { Instance } from "../ring/instance.ts";
import { TOKEN_SPACE } from "../ring/token-table.ts";
import { parseQuorums, quorumsText } from "./state/quorums.ts";
import { stateOf } from "./state.ts";

export interface PersistedTokens {
  readonly tokens: Uint32Array;
  /** The registration epoch; undefined in files of other programs. */
  readonly registeredAtMs: number | undefined;
  /** Under which quorums the samples on this disk were written (write-quorums.ts); absent in files of release 06bb0de. */
  readonly quorums?: string | undefined;
  /** Rises with each start in a cluster and while pushes arrive. It is written here first, so the ring never has a later one. */
  readonly progressMs?: number | undefined;
  /** Samples from before this are missing from this disk, and repair has not made up for them. */
  readonly damagedAtMs?: number | undefined;
  /** The same for a later loss of samples that are in the shared bucket or on other replicas. */
  readonly uploadedDamageAtMs?: number | undefined;
  /** Of the WAL's directory while the instance last served (sys/volume-id.ts). */
  readonly volumeId?: string | undefined;
  /** When the instance stopped (wal-end.ts). */
  readonly walEnd?: string | undefined;
  /** Of the WAL with which it last served. */
  readonly walId?: string | undefined;
  /** Names its record in the bucket, should the manifest be lost. */
  readonly diskId?: string | undefined;
  /** It stopped with all samples in the bucket that queriers read. */
  readonly isFlushed?: true | undefined;
  /** It last served in a cluster with other ingesters. */
  readonly hasPeers?: true | undefined;
  /** Of a single process that was a member: its first start without the peers. */
  readonly aloneSinceMs?: number | undefined;
  /** Names the writer record of release 0.3.0, until the manifest does. */
  readonly writerEpochMs?: number | undefined;
  /** The bucket had a record of another disk, or could not be listed. */
  readonly hasOtherWriters?: true | undefined;
}

/** Whether the disk was restored to a state older than its ring entry. */
export function isOlderThan(file: PersistedTokens | undefined, instance: Instance): boolean {
  return file !== undefined && (file.progressMs ?? 0) < (stateOf(instance).progressMs ?? 0);
}

export function isSameFile(
  left: PersistedTokens | undefined,
  right: PersistedTokens | undefined,
): boolean {
  const keys = Object.keys({ ...left, ...right }) as (keyof PersistedTokens)[];
  return keys.every((key) => left?.[key] === right?.[key]);
}

/** undefined: there is no file. Throws a CorruptionError if it is not what was written. */
export async function readTokenFile(
  files: FileSystem,
  path: string,
): Promise<PersistedTokens | undefined> {
  let bytes: Uint8Array;
  try {
    bytes = await files.readFile(path);
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") return undefined;
    throw error;
  }
  return parseTokens(new TextDecoder().decode(bytes), path);
}

export async function writeTokenFile(
  files: FileSystem,
  path: string,
  file: PersistedTokens,
): Promise<void> {
  const text = JSON.stringify({
    tokens: [...file.tokens],
    registered_at_ms: file.registeredAtMs,
    write_quorums: file.quorums,
    progress_ms: file.progressMs,
    damaged_at_ms: file.damagedAtMs,
    uploaded_damage_at_ms: file.uploadedDamageAtMs,
    volume_id: file.volumeId,
    wal_end: file.walEnd,
    wal_id: file.walId,
    disk_id: file.diskId,
    flushed: file.isFlushed,
    has_peers: file.hasPeers,
    alone_since_ms: file.aloneSinceMs,
    writer_epoch_ms: file.writerEpochMs,
    has_other_writers: file.hasOtherWriters,
  });
  await files.writeFileAtomic(path, new TextEncoder().encode(text));
}

function parseTokens(text: string, path: string): PersistedTokens {
  const fail = (message: string): never => {
    throw new CorruptionError(`${message}; remove the file to get new tokens`, {
      file: path,
      offsetBytes: 0,
    });
  };
  let content: unknown;
  try {
    content = JSON.parse(text);
  } catch (error) {
    return fail(`not JSON: ${errorMessage(error)}`);
  }
  const tokens = (content as { tokens?: unknown } | null)?.tokens;
  if (!Array.isArray(tokens)) return fail('no list "tokens"');
  if (tokens.length > TOKENS_PER_INSTANCE_MAX) return fail(`${tokens.length} tokens are too many`);
  const numbers = tokens as unknown[];
  if (!numbers.every(isToken)) return fail("a token is not a number from 0 to 4294967295");
  const timeOf = (key: string): number | undefined => {
    const time = (content as Record<string, unknown>)[key];
    if (time === undefined || (Number.isSafeInteger(time) && (time as number) > 0)) {
      return time as number | undefined;
    }
    return fail(`${key} is not a time in milliseconds`);
  };
  const [registeredAtMs, progressMs] = [timeOf("registered_at_ms"), timeOf("progress_ms")];
  const damagedAtMs = timeOf("damaged_at_ms");
  const uploadedDamageAtMs = timeOf("uploaded_damage_at_ms");
  const writerEpochMs = timeOf("writer_epoch_ms");
  const aloneSinceMs = timeOf("alone_since_ms");
  const {
    write_quorums: quorums,
    volume_id: volumeId,
    wal_end: walEnd,
    wal_id: walId,
    disk_id: diskId,
    flushed,
    has_peers: hasPeers,
    has_other_writers: hasOtherWriters,
  } = content as Record<string, unknown>;
  if (quorums !== undefined && !isQuorumsText(quorums)) {
    return fail("write_quorums is not a list of quorums");
  }
  return {
    ...(quorums !== undefined && { quorums }),
    ...(progressMs !== undefined && { progressMs }),
    ...(damagedAtMs !== undefined && { damagedAtMs }),
    ...(uploadedDamageAtMs !== undefined && { uploadedDamageAtMs }),
    ...(typeof volumeId === "string" && { volumeId }),
    ...(typeof walEnd === "string" && { walEnd }),
    ...(typeof walId === "string" && { walId }),
    ...(typeof diskId === "string" && { diskId }),
    ...(flushed === true && { isFlushed: true }),
    ...(hasPeers === true && { hasPeers }),
    ...(hasOtherWriters === true && { hasOtherWriters }),
    ...(aloneSinceMs !== undefined && { aloneSinceMs }),
    ...(writerEpochMs !== undefined && { writerEpochMs }),
    tokens: Uint32Array.from(new Set(numbers)).sort(),
    registeredAtMs,
  };
}

function isQuorumsText(value: unknown): value is string {
  return typeof value === "string" && quorumsText(parseQuorums(value)) === value;
}

function isToken(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) < TOKEN_SPACE;
}
