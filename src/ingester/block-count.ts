/**
 * How many blocks the ingester has added, kept in both of its directories (docs/formats/block-entries.md). Everything else that
 * knows of a block is beside it, and goes back with a snapshot of that directory.
 */
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { Serial } from "../base/serial.ts";
import { crc32c } from "../kernel/host/crc32c.ts";
import type { IngesterOptions } from "./options.ts";

const ENCODER = new TextEncoder();

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
}

export class BlockCount {
  readonly #tsdbDirectory: string;
  readonly #tsdbFile: string;
  /** Releases that do not keep the count delete it, because of its suffix. */
  readonly #walFile: string;
  readonly #deps: Dependencies;
  readonly #writes = new Serial();
  #count = 0;
  #isCreated = false;
  #isUnrecorded = false;

  constructor(options: Pick<IngesterOptions, "wal" | "tsdbDirectory">, deps: Dependencies) {
    this.#tsdbDirectory = options.tsdbDirectory;
    this.#tsdbFile = `${options.tsdbDirectory}/~blocks-added`;
    this.#walFile = `${options.wal.directory}/~blocks-added.tmp`;
    this.#deps = deps;
  }

  /** Whether the blocks directory is older than the WAL. That lasts until the next `add`. */
  async load(): Promise<boolean> {
    const [own, expected = 0] = [await this.#read(this.#tsdbFile), await this.#read(this.#walFile)];
    this.#count = Math.max(own ?? 0, expected);
    this.#isUnrecorded = expected === 0;
    return own !== undefined && own < expected;
  }

  /** As after an upgrade, when an earlier release may have added blocks. */
  get isUnrecorded(): boolean {
    return this.#isUnrecorded;
  }

  /** Call once a block is durable. Never rejects: a full disk must not keep it from queries. */
  add(): Promise<void> {
    const { files, logger } = this.#deps;
    return this.#writes.run(async () => {
      const bytes = ENCODER.encode(lineOf(++this.#count));
      try {
        // Durable first, so that no power cut leaves it behind the other.
        await this.#write(this.#tsdbFile, bytes, { mustSync: true });
        if (!this.#isCreated) await files.syncDirectory(this.#tsdbDirectory);
        this.#isCreated = true;
        await this.#write(this.#walFile, bytes, { mustSync: false });
      } catch (err) {
        logger.warn({ err }, "failed to count a local block");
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
