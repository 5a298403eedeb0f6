/**
 * What people have asked to delete of a tenant: one small object in the bucket, `TENANT/series-deletions.json`
 * (docs/internals/formats/series-deletions.md). Queries leave out what it names from the moment on that they know it; compactors write the
 * blocks again without it, and then take the entry out.
 */
import * as z from "zod";
import { maxOf } from "../../base/arrays.ts";
import { CorruptionError, errorMessage } from "../../base/errors.ts";
import { crc32c } from "../../kernel/host/crc32c.ts";
import { isUlid } from "../layout.ts";

export interface SeriesDeletion {
  /** A ULID. */
  readonly id: string;
  /** As in `match[]`; series that one of them selects are meant. */
  readonly selectors: readonly string[];
  /** Inclusive on both ends. */
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
  readonly requestedAtMs: number;
  /** It can no longer be abandoned, so ingesters apply it to their disks. */
  readonly isFinal?: boolean;
  /** It has ended by itself, and pushes into its range are still refused: they may be a backlog of the deleted series. */
  readonly isClosed?: boolean;
}

/** What has just changed in a tenant's pending requests. */
export interface DeletionChange {
  readonly added?: readonly SeriesDeletion[];
  /** IDs. */
  readonly ended?: readonly string[];
}

/** What the object says. */
export interface DeletionList {
  readonly deletions: readonly SeriesDeletion[];
  /** Of all that were ever asked for, also those that are carried out: answers from before are not to be given any more. 0: there were none. */
  readonly lastRequestedAtMs: number;
}

/** A request stays pending for at least this long, to catch late samples, unless an operator makes it final. */
export const SETTLING_MS: number = 24 * 3_600_000;

const VERSION = 1;

const time = z.number().int();
const schema = z.object({
  version: z.literal(VERSION),
  deletions: z.array(
    z.object({
      id: z.string().refine(isUlid, "is not a ULID"),
      selectors: z.array(z.string()).min(1),
      min_time: time,
      max_time: time,
      requested_at: time,
    }),
  ),
  last_requested_at: time,
  /** IDs. Outside the checksum, so that release 0.4.0 reads the list. */
  final: z.array(z.string()).optional(),
  /** IDs. Outside the checksum, so that release 0.5.0 reads the list. */
  closed: z.array(z.string()).optional(),
  /** CRC-32C of the text of `deletions` and `last_requested_at`, in hexadecimal. */
  crc32c: z.string(),
});

export function seriesDeletionsFile(tenant: string): string {
  return `${tenant}/series-deletions.json`;
}

export function encodeDeletions({ deletions, lastRequestedAtMs }: DeletionList): Uint8Array {
  const rows = deletions.map((deletion) => ({
    id: deletion.id,
    selectors: deletion.selectors,
    min_time: deletion.minTimeMs,
    max_time: deletion.maxTimeMs,
    requested_at: deletion.requestedAtMs,
  }));
  const final = deletions.filter(({ isFinal }) => isFinal).map(({ id }) => id);
  const closed = deletions.filter(({ isClosed }) => isClosed).map(({ id }) => id);
  const json = {
    version: VERSION,
    deletions: rows,
    last_requested_at: lastRequestedAtMs,
    ...(final.length > 0 && { final }),
    ...(closed.length > 0 && { closed }),
    crc32c: checksum(rows, lastRequestedAtMs),
  };
  return new TextEncoder().encode(JSON.stringify(json));
}

/** Throws a CorruptionError that names `file`: a damaged selector could hide or delete anything. */
export function decodeDeletions(bytes: Uint8Array, file: string): DeletionList {
  const damaged = (why: string): CorruptionError =>
    new CorruptionError(`not a valid list of series deletions (${why})`, { file, offsetBytes: 0 });
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(bytes));
  } catch (error) {
    throw damaged(errorMessage(error));
  }
  const version = z.object({ version: z.number() }).safeParse(value).data?.version;
  if (version !== undefined && version !== VERSION) {
    throw damaged(`version ${version}; this program reads version ${VERSION}`);
  }
  const parsed = schema.safeParse(value);
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    throw damaged(`${issue?.path.join(".")}: ${issue?.message}`);
  }
  const { deletions: rows, crc32c: expected, last_requested_at: lastMs } = parsed.data;
  if (checksum(rows, lastMs) !== expected) throw damaged("wrong checksum");
  const closed = new Set(parsed.data.closed);
  const deletions = rows.map((row) => ({
    id: row.id,
    selectors: row.selectors,
    minTimeMs: row.min_time,
    maxTimeMs: row.max_time,
    requestedAtMs: row.requested_at,
    ...(parsed.data.final?.includes(row.id) && { isFinal: true }),
    ...(closed.has(row.id) && { isClosed: true }),
  }));
  return { deletions, lastRequestedAtMs: lastMs };
}

/** The list with these deletions. Its time moves on with every new request, whatever the clock said, since caches depend on it. */
export function listWith(before: DeletionList, deletions: readonly SeriesDeletion[]): DeletionList {
  const known = new Set(before.deletions.map(({ id }) => id));
  const timesMs = deletions
    .filter(({ id }) => !known.has(id))
    .map(({ requestedAtMs }) => Math.max(requestedAtMs, before.lastRequestedAtMs + 1));
  return { deletions, lastRequestedAtMs: Math.max(before.lastRequestedAtMs, maxOf(timesMs)) };
}

/** Replaces the date of a request that was found to be in the future, so that deletion stays paused when that time comes. */
export const MISDATED_MS = Date.UTC(9999, 0, 1);

/** A clock that was ahead has dated these, so they may reach samples that were written after them. */
export function misdated(deletions: readonly SeriesDeletion[], latestMs: number): SeriesDeletion[] {
  return deletions.filter(
    ({ requestedAtMs, maxTimeMs }) =>
      requestedAtMs === MISDATED_MS || Math.min(requestedAtMs, maxTimeMs) > latestMs,
  );
}

export function misdatedText(tenant: string, { id }: SeriesDeletion): string {
  return `series deletion ${id} is dated in the future, so it also covers samples written after it: abandon it with muninn tool bucket restore ${tenant} --series-deletion=${id}, and repeat it`;
}

function checksum(rows: unknown, lastRequestedAtMs: number): string {
  const text = new TextEncoder().encode(JSON.stringify([rows, lastRequestedAtMs]));
  return crc32c(text).toString(16).padStart(8, "0");
}
