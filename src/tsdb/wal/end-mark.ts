/**
 * How far the log was written and synced, kept outside it: a log that is cut between two records, or lacks its last segment,
 * looks complete. The mark follows the log and is never synced (docs/formats/wal.md).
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

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
}

export class EndMark {
  readonly #path: string;
  readonly #boot: string;
  readonly #link: string;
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
    this.#link = link === undefined ? "" : `${formatLink(link)} `;
    this.#deps = deps;
  }

  /** What a log of `segments` that ends at `logEnd` lacks. */
  async shortfallOf(logEnd: LogEnd, segments: readonly WrittenSegment[]): Promise<Shortfall> {
    const { files, logger } = this.#deps;
    const text = new TextDecoder().decode(await unlessMissing(files.readFile(this.#path)));
    const [, fields = "", segment, bytes, syncedSegment, syncedBytes, boot, linkText, checksum] =
      LINE.exec(text) ?? [];
    if (checksum !== checksumOf(fields)) return "none";
    const written = { segment: Number(segment), endBytes: Number(bytes) };
    const synced = { segment: Number(syncedSegment), endBytes: Number(syncedBytes) };
    const link = parseLink(linkText);
    const last = segments.findLast((one) => one.segment <= written.segment);
    // That of a copy may be as long, but lacks what was written here.
    const isOther = link !== undefined && last !== undefined && !mayFollow(link, last);
    const end = isOther ? { segment: last.segment, endBytes: 0 } : logEnd;
    if (!isBefore(end, written)) return "none";
    const isLost = isBefore(end, synced) || (boot === this.#boot && boot !== UNKNOWN_BOOT);
    logger.warn(
      { file: this.#path, written, synced, found: end },
      isLost
        ? `the write-ahead log ${isOther ? "ends in a segment that was not written here" : "is shorter than it was"}: its last records count as lost`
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

  /** Any log will do at the next start. */
  clear(): Promise<void> {
    this.#synced = START;
    return this.noteWritten(START);
  }

  async #write(): Promise<void> {
    const fields = `${textOf(this.#written)} ${textOf(this.#synced)} ${this.#boot} ${this.#link}`;
    try {
      this.#file ??= await this.#deps.files.open(this.#path, "write");
      await this.#file.write(ENCODER.encode(`${fields}${checksumOf(fields)}\n`), 0);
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

function isBefore(left: LogEnd, right: LogEnd): boolean {
  return (left.segment - right.segment || left.endBytes - right.endBytes) < 0;
}

function textOf({ segment, endBytes }: LogEnd): string {
  return `${String(segment).padStart(10, "0")} ${String(endBytes).padStart(10, "0")}`;
}

function checksumOf(text: string): string {
  return crc32c(ENCODER.encode(text)).toString(16).padStart(8, "0");
}
