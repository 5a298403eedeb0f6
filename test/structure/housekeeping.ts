/** Rules about files as such: their length, and notes to self left in them. */
import { posix } from "node:path";
import { findAll, type SourceFile } from "./source-text.ts";

export const FILE_LINES_MAX = 500;

/** Files that are longer than FILE_LINES_MAX on purpose, each with the reason. */
export const LONG_FILES: Readonly<Record<string, string>> = {};

export function lengthFaults(
  files: readonly SourceFile[],
  longFiles: Readonly<Record<string, string>> = LONG_FILES,
): string[] {
  const lineCounts = new Map(files.map((file) => [file.path, lineCount(file.text)]));
  const tooLong = [...lineCounts]
    .filter(([path, lines]) => lines > FILE_LINES_MAX && longFiles[path] === undefined)
    .map(
      ([path, lines]) =>
        `${path}: ${lines} lines: look for its second subject and give that a file of its own, or list the file with a reason in test/structure/housekeeping.ts`,
    );
  const stale = Object.keys(longFiles)
    .filter((path) => (lineCounts.get(path) ?? 0) <= FILE_LINES_MAX)
    .map((path) => `${path}: no longer over ${FILE_LINES_MAX} lines: take it off LONG_FILES`);
  return [...tooLong, ...stale];
}

// Assembled, so that this file does not find itself.
const NOTES = new RegExp(`\\b(?:TO${"DO"}(?!\\(#\\d+\\))|FIX${"ME"}|XX${"X"}|HA${"CK"})\\b`, "g");

export function noteFaults(files: readonly SourceFile[]): string[] {
  return files.flatMap((file) =>
    findAll(file.text, NOTES).map(
      ({ line, text }) =>
        `${file.path}:${line}: ${text} without an issue number: do it now, or open an issue and write TO${"DO"}(#NUMBER)`,
    ),
  );
}

/** `npm test -- --slow` skips a parent that is not slow, and with it a slow test inside. */
export function nestedSlowFaults(files: readonly SourceFile[]): string[] {
  return files.flatMap((file) =>
    findAll(file.text, /(?:^ +it|\w\.test)\(\s*["`][^\n]*\[slow]/gm).map(
      ({ line }) => `${file.path}:${line}: only a top-level test or suite may be marked as slow`,
    ),
  );
}

/** Relative links of Markdown pages that lead to no file, or to no heading of one of the pages. `exists` is asked with paths from the root. */
export function linkFaults(
  pages: readonly SourceFile[],
  exists: (path: string) => boolean,
): string[] {
  const anchors = new Map(pages.map(({ path, text }) => [path, anchorsOf(text)]));
  return pages.flatMap((page) =>
    findAll(page.text, /\]\(([^)\s]+)\)/g).flatMap(({ line, text }) => {
      const [target = "", anchor] = text.split("#");
      if (/^[a-z]+:/.test(target)) return [];
      const path = target === "" ? page.path : posix.join(posix.dirname(page.path), target);
      const hasFile = target === "" || exists(path);
      const hasAnchor = anchor === undefined || (anchors.get(path)?.includes(anchor) ?? true);
      return hasFile && hasAnchor
        ? []
        : [`${page.path}:${line}: the link to ${text} leads nowhere`];
    }),
  );
}

/** As GitHub makes them from headings. */
export function anchorsOf(markdown: string): string[] {
  return findAll(markdown, /^#+ (.+)$/gm).map(({ text }) =>
    text
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}_ -]/gu, "")
      .replaceAll(" ", "-"),
  );
}

function lineCount(text: string): number {
  return text.split("\n").length - (text.endsWith("\n") ? 1 : 0);
}
