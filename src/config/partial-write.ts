/**
 * Recognises a runtime file that was read while it was being rewritten in place. The beginning of a
 * YAML file is often valid YAML, so this can only be a suspicion, which the caller settles by waiting.
 */

export interface FileVersion {
  readonly text: string;
  /** It has comments at most. */
  readonly isEmpty: boolean;
  /** It ends after `overrides:`, like a file that is cut off or a template that has rendered no tenant. */
  readonly isBare?: boolean;
  /** A key without a value that may have hidden a retention period: "r.yaml:3:5: overrides.a.…". */
  readonly blankKey?: string | undefined;
  /** Of the settings in it: "overrides.team-a.ingestion_rate". */
  readonly names: ReadonlySet<string>;
}

/** A file that had settings has no text at all. Nobody is assumed to mean that. */
export function isEmptied(before: FileVersion, now: FileVersion): boolean {
  return before.names.size > 0 && now.text.trim() === "";
}

/** Settings are gone, or the text stops earlier than it did, or in the middle of a line. */
export function mayBeTruncated(before: FileVersion, now: FileVersion): boolean {
  if (now.text === before.text) return false;
  return (
    !before.names.isSubsetOf(now.names) ||
    (before.names.size > 0 && before.text.startsWith(now.text)) ||
    (/[\r\n]$/.test(before.text) && !/[\r\n}]$/.test(now.text))
  );
}
