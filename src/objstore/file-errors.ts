/** What the errors of a disk mean for a bucket in a directory. */
import { OpError } from "../base/errors.ts";
import { refused, unavailable } from "./errors.ts";

const MISSING: ReadonlySet<string> = new Set([
  "ENOENT",
  "ENOTDIR",
  "EISDIR",
  "ENAMETOOLONG",
  "ELOOP",
]);

const REFUSALS: ReadonlyMap<string, string> = new Map([
  ["EACCES", "permission denied (check the permissions of the directory)"],
  ["EPERM", "permission denied (check the permissions of the directory)"],
  ["EROFS", "the file system is mounted read-only"],
  ["ENOTDIR", "an object has the name of a folder"],
  ["EEXIST", "an object has the name of a folder"],
  ["EISDIR", "a folder has the name of the object"],
  ["ENAMETOOLONG", "a part of the key is longer than the file system allows"],
]);

export function codeOf(error: unknown): string {
  const { code } = (error ?? {}) as { code?: unknown };
  return typeof code === "string" ? code : "";
}

export function isMissing(error: unknown): boolean {
  return MISSING.has(codeOf(error));
}

/** What the disk says becomes an error of the bucket; everything else (an abort, a broken source) stays what it is. */
export function bucketError(bucketName: string, doing: string, error: unknown): unknown {
  const code = codeOf(error);
  if (error instanceof OpError || !/^E[A-Z0-9]+$/.test(code)) return error;
  const reason = REFUSALS.get(code);
  if (reason !== undefined) return refused(bucketName, doing, reason, error);
  return unavailable(bucketName, doing, error);
}
