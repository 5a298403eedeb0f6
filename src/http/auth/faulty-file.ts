/**
 * What stays in force while the credentials file has a fault. Such a file can only take rights away from the last good one,
 * because a missing or misplaced line may have been an entry's restriction.
 */
import {
  ALL_TENANTS,
  type Credential,
  type EntryFields,
  readableEntries,
} from "./credentials-file.ts";
import { hashesIn, type SecretHash } from "./secret-hash.ts";

/** A list item that begins with a key. */
const ENTRY_START = /^(?=[ \t]*-[ \t]*\{?[ \t]*["']?\w+["']?[ \t]*:)/m;
const COMMENT = /(?<=^|[ \t])#.*/gm;

/** `text` is empty if the file cannot be read. */
export function remainingCredentials(
  lastGood: readonly Credential[],
  inForce: readonly Credential[],
  text: string,
): Credential[] {
  // An empty file says nothing about who was to be removed or restored.
  if (text.trim() === "") return inForce.map((one) => ({ ...one, isInDoubt: true }));
  const written = new Set(hashesIn(text.replaceAll(COMMENT, "")).map(keyOf));
  const entries = Map.groupBy(entriesOf(text), ({ hash }) => hash && keyOf(hash));
  return lastGood.flatMap((one) => {
    if (!written.has(keyOf(one.hash))) return [];
    const left = (entries.get(keyOf(one.hash)) ?? [{ isValid: false }]).reduce(narrowed, one);
    return left.tenants.size === 0 ? [] : left;
  });
}

/** After a syntax error, each list item is read by itself. */
function entriesOf(text: string): EntryFields[] {
  const entries =
    readableEntries(text) ??
    text
      .split(ENTRY_START)
      .flatMap(
        (item) =>
          readableEntries(`credentials:\n${item}`) ?? { isValid: false, hash: hashesIn(item)[0] },
      );
  // An item with neither name nor hash is a stray line of the entry above it.
  return entries.map((entry, at) => {
    const next = entries[at + 1];
    const isCut = next !== undefined && (next.hash ?? next.name) === undefined;
    return isCut ? { ...entry, isValid: false } : entry;
  });
}

function narrowed(before: Credential, entry: EntryFields): Credential {
  const { scopes = before.scopes, tenants = before.tenants, expiresMs = Infinity } = entry;
  const { selectors = before.selectors } = entry;
  // Only selectors that were there before are known not to widen it.
  const mayBeWider =
    before.selectors !== undefined &&
    entry.selectorTexts?.some((one) => !before.selectorTexts.includes(one));
  return {
    ...before,
    scopes: before.scopes.intersection(scopes),
    tenants: commonTenants(before.tenants, tenants),
    expiresMs: Math.min(before.expiresMs, expiresMs),
    ...(selectors && { selectors }),
    ...((!entry.isValid || mayBeWider) && { isInDoubt: true }),
  };
}

function commonTenants(left: ReadonlySet<string>, right: ReadonlySet<string>): ReadonlySet<string> {
  if (left.has(ALL_TENANTS)) return right;
  return right.has(ALL_TENANTS) ? left : left.intersection(right);
}

function keyOf(hash: SecretHash): string {
  return hash.kind === "sha256" ? hash.digest : hash.key.toString("base64");
}
