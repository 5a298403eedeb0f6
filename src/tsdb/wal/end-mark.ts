/**
 * How far the log was written and synced, kept outside it: a log that is cut between two records, or lacks its last segment,
 * looks complete. The mark follows the log, mostly without a sync (docs/internals/formats/wal.md).
 */
import type { FileHandle, FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import { unlessMissing } from "../../base/own-files.ts";
import { Serial } from "../../base/serial.ts";
import { crc32c } from "../../kernel/host/crc32c.ts";
import type { EndMarkOptions } from "./options.ts";
import type { LogEnd } from "./replay.ts";
import {
  formatLink,
  mayFollow,
  parseLink,
  type RunLink,
  type WrittenSegment,
} from "./segment-owner.ts";

const LINE = /^((\d{10}) (\d{10}) (\d{10}) (\d{10}) (\w{8}) (?:(.+) )?)(\w{8})\n$/;
const UNKNOWN_BOOT = "00000000";
const START: LogEnd = { segment: 0, endBytes: 0 };
const ENCODER = new TextEncoder();

/** "unsynced": only records that a power cut may take are gone. "lost": others are, or there was no reboot. */
export type Shortfall = "none" | "unsynced" | "lost";

interface Mark {
  readonly written: LogEnd;
  readonly synced: LogEnd;
  readonly boot: string;
  readonly link: RunLink | undefined;
}

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
}

export class EndMark {
  readonly #path: string;
  readonly #boot: string;
  readonly #link: RunLink | undefined;
  readonly #deps: Dependencies;
  /** A sync may end during a write. */
  readonly #writes = new Serial();
  #file: FileHandle | undefined;
  #isFailing = false;
  #written = START;
  #synced = START;

  constructor({ file, bootId }: EndMarkOptions, link: RunLink | undefined, deps: Dependencies) {
    this.#path = file;
    this.#boot = bootId === undefined ? UNKNOWN_BOOT : checksumOf(bootId);
    this.#link = link;
    this.#deps = deps;
  }

  /** What a log that ends at `end` lacks. `last`: its last segment that names a run. */
  async shortfallOf(end: LogEnd, last: WrittenSegment | undefined): Promise<Shortfall> {
    const { files, logger } = this.#deps;
    const mark = parseMark(
      new TextDecoder().decode(await unlessMissing(files.readFile(this.#path))),
    );
    if (mark === undefined) return "none";
    const { written, synced, boot } = mark;
    const fields = { file: this.#path, written, synced, found: end };
    if (isOfOtherRun(mark, last)) {
      logger.warn(
        fields,
        "the write-ahead log has gone on without this file's directory: one of them is from a snapshot or copy, which counts as a loss",
      );
      return "lost";
    }
    if (!isBefore(end, written)) return "none";
    const isLost = isBefore(end, synced) || (boot === this.#boot && boot !== UNKNOWN_BOOT);
    logger.warn(
      fields,
      isLost
        ? "the write-ahead log is shorter than it was: its last records count as lost"
        : "the write-ahead log lacks its last unsynced records, as after a power cut",
    );
    return isLost ? "lost" : "unsynced";
  }

  /** Never rejects, nor do the others: a mark that is behind must not stop writes. */
  noteWritten(end: LogEnd): Promise<void> {
    this.#written = end;
    return this.#writes.run(() => this.#write());
  }

  noteSynced(end: LogEnd): Promise<void> {
    this.#synced = end;
    return this.noteWritten(isBefore(this.#written, end) ? end : this.#written);
  }

  /** Resolves when all that was noted so far is written. */
  get idle(): Promise<unknown> {
    return this.#writes.idle;
  }

  sync(): Promise<void> {
    return this.#writes.run(() => this.#write({ mustSync: true }));
  }

  /** The log may be removed before the next start. */
  clear(): Promise<void> {
    this.#synced = START;
    return this.noteWritten(START);
  }

  async #write({ mustSync = false } = {}): Promise<void> {
    const run = this.#link ? `${formatLink(this.#link)} ` : "";
    const fields = `${textOf(this.#written)} ${textOf(this.#synced)} ${this.#boot} ${run}`;
    try {
      this.#file ??= await this.#deps.files.open(this.#path, "write", { keepsDescriptor: true });
      await this.#file.write(ENCODER.encode(`${fields}${checksumOf(fields)}\n`), 0);
      if (mustSync) await this.#file.sync();
      this.#isFailing = false;
    } catch (err) {
      if (this.#isFailing) return;
      this.#isFailing = true;
      this.#deps.logger.warn({ err, file: this.#path }, "failed to record the end of the WAL");
    }
  }

  async close(): Promise<void> {
    await this.#writes.idle;
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }
}

function parseMark(text: string): Mark | undefined {
  const [, fields = "", segment, bytes, syncedSegment, syncedBytes, boot = "", link, checksum] =
    LINE.exec(text) ?? [];
  if (checksum !== checksumOf(fields)) return undefined;
  const written = { segment: Number(segment), endBytes: Number(bytes) };
  const synced = { segment: Number(syncedSegment), endBytes: Number(syncedBytes) };
  return { written, synced, boot, link: parseLink(link) };
}

/** A start syncs the mark, so no power cut leaves it behind a run. After a removal, a new log begins below the predecessor. */
function isOfOtherRun({ link }: Mark, last: WrittenSegment | undefined): boolean {
  if (link === undefined || last === undefined) return false;
  return last.segment < link.previous.segment || !mayFollow(link, last);
}

function isBefore(left: LogEnd, right: LogEnd): boolean {
  return (left.segment - right.segment || left.endBytes - right.endBytes) < 0;
}

function textOf({ segment, endBytes }: LogEnd): string {
  return `${String(segment).padStart(10, "0")} ${String(endBytes).padStart(10, "0")}`;
}

function checksumOf(text: string): string {
  return crc32c(ENCODER.encode(text)).toString(16).padStart(8, "0");
}
