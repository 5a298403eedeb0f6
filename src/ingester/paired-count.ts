/**
 * Counts changes of one directory there and in another, which shows if the first goes back to a snapshot
 * (docs/formats/block-entries.md).
 */
import { dirname } from "node:path";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { Serial } from "../base/serial.ts";
import { crc32c } from "../kernel/host/crc32c.ts";

const ENCODER = new TextEncoder();

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
}

export class PairedCount {
  readonly #ownFile: string;
  readonly #witnessFile: string;
  readonly #deps: Dependencies;
  readonly #writes = new Serial();
  #count = 0;
  /** What both files have. */
  #written = 0;
  #isCreated = false;
  #isUnrecorded = false;

  constructor(ownFile: string, witnessFile: string, deps: Dependencies) {
    this.#ownFile = ownFile;
    this.#witnessFile = witnessFile;
    this.#deps = deps;
  }

  /** Whether the first directory has gone back. That lasts until the next `raise`. */
  async load(): Promise<boolean> {
    const [own, expected = 0] = [
      await this.#read(this.#ownFile),
      await this.#read(this.#witnessFile),
    ];
    this.#count = Math.max(own ?? 0, expected);
    this.#written = Math.min(own ?? 0, expected);
    this.#isUnrecorded = expected === 0;
    return own !== undefined && own < expected;
  }

  /** The other directory has no count, as after an upgrade. */
  get isUnrecorded(): boolean {
    return this.#isUnrecorded;
  }

  /** Call once the change is durable. */
  add(): Promise<void> {
    return this.raise(this.#count + 1);
  }

  /** Also brings a file that is behind up to date. Never rejects: a full disk must not stop queries. */
  raise(atLeast: number): Promise<void> {
    this.#count = Math.max(this.#count, atLeast);
    const { files, logger } = this.#deps;
    return this.#writes.run(async () => {
      const count = this.#count;
      if (count === this.#written) return;
      const bytes = ENCODER.encode(lineOf(count));
      try {
        // Durable first, so that no power cut leaves it behind the other.
        await this.#write(this.#ownFile, bytes, { mustSync: true });
        if (!this.#isCreated) await files.syncDirectory(dirname(this.#ownFile));
        this.#isCreated = true;
        await this.#write(this.#witnessFile, bytes, { mustSync: false });
        this.#written = count;
      } catch (err) {
        logger.warn({ err, file: this.#ownFile }, "failed to count a change");
      }
    });
  }

  /** 0 if the file is missing; undefined if it is corrupt. */
  async #read(path: string): Promise<number | undefined> {
    const bytes = await unlessMissing(this.#deps.files.readFile(path));
    if (bytes === undefined) return 0;
    const text = new TextDecoder().decode(bytes);
    const count = Number.parseInt(text, 10);
    return text === lineOf(count) ? count : undefined;
  }

  async #write(
    path: string,
    bytes: Uint8Array,
    { mustSync }: { mustSync: boolean },
  ): Promise<void> {
    const file = await this.#deps.files.open(path, "write");
    try {
      await file.write(bytes, 0);
      if (mustSync) await file.sync();
    } finally {
      await file.close();
    }
  }
}

function lineOf(count: number): string {
  const field = `${String(count).padStart(12, "0")} `;
  return `${field}${crc32c(ENCODER.encode(field)).toString(16).padStart(8, "0")}\n`;
}
