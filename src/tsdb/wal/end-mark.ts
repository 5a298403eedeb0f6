/**
 * How far the log was written, kept outside it: a log that is cut between two records, or lacks its last segment, looks
 * complete. The mark follows the log and is never synced, so it may be behind, but is ahead only if records are gone.
 */
import type { FileHandle, FileSystem } from "../../base/file-system.ts";
import type { Logger } from "../../base/logger.ts";
import { unlessMissing } from "../../base/own-files.ts";
import { Serial } from "../../base/serial.ts";
import type { LogEnd } from "./replay.ts";

const LINE = /^(\d{10}) (\d{10})\n$/;
/** Beyond every log. */
const HELD: LogEnd = { segment: 9_999_999_999, endBytes: 9_999_999_999 };
const ENCODER = new TextEncoder();

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
}

export class EndMark {
  readonly #path: string;
  readonly #deps: Dependencies;
  #file: FileHandle | undefined;
  #isFailing = false;
  #isHeld = false;
  #isClosed = false;
  /** `release` may come during a write. */
  readonly #writes = new Serial();
  #end: LogEnd = { segment: 0, endBytes: 0 };

  constructor(path: string, deps: Dependencies) {
    this.#path = path;
    this.#deps = deps;
  }

  /** Whether the log once reached further than `end`. If so, later starts get the same answer until `release`. */
  async isBeyond(end: LogEnd): Promise<boolean> {
    const text = new TextDecoder().decode(
      await unlessMissing(this.#deps.files.readFile(this.#path)),
    );
    const [, segment = 0, endBytes = 0] = LINE.exec(text)?.map(Number) ?? [];
    if (segment < end.segment || (segment === end.segment && endBytes <= end.endBytes))
      return false;
    this.#deps.logger.warn(
      { file: this.#path, written: { segment, endBytes }, found: end },
      "the write-ahead log is shorter than it was: only other replicas have its last samples",
    );
    this.#isHeld = true;
    return true;
  }

  async release(): Promise<void> {
    if (!this.#isHeld || this.#isClosed) return;
    this.#isHeld = false;
    await this.write(this.#end);
  }

  /** Never rejects: a mark that is behind must not stop writes. */
  write(end: LogEnd): Promise<void> {
    this.#end = end;
    return this.#writes.run(() => this.#write(this.#isHeld ? HELD : end));
  }

  async #write({ segment, endBytes }: LogEnd): Promise<void> {
    const line = `${String(segment).padStart(10, "0")} ${String(endBytes).padStart(10, "0")}\n`;
    try {
      this.#file ??= await this.#deps.files.open(this.#path, "write");
      await this.#file.write(ENCODER.encode(line), 0);
      this.#isFailing = false;
    } catch (err) {
      if (this.#isFailing) return;
      this.#isFailing = true;
      this.#deps.logger.warn({ err, file: this.#path }, "failed to record the end of the WAL");
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#writes.idle;
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }
}
