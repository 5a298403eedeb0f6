/** Writes the versions of a tokens file in order, and knows which is durable. */
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { isSameFile, type PersistedTokens, writeTokenFile } from "./token-file.ts";

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
}

export class TokenWriter {
  /** As it was read, or is being written. */
  latest: PersistedTokens | undefined;
  /** The last version that this process has written. */
  durable: PersistedTokens | undefined;
  /** Whether the last write failed. */
  hasFailed = false;
  /** Resolves when all writes so far have ended. Never rejects. */
  settled: Promise<void> = Promise.resolve();
  readonly #path: string | undefined;
  readonly #deps: Dependencies;

  constructor(path: string | undefined, deps: Dependencies) {
    this.#path = path;
    this.#deps = deps;
  }

  /** Undefined removes the file. */
  write(file: PersistedTokens | undefined): void {
    const path = this.#path;
    if (path === undefined || (isSameFile(file, this.latest) && !this.hasFailed)) return;
    this.latest = file;
    this.settled = this.settled.then(() => this.#store(path, file));
  }

  async #store(path: string, file: PersistedTokens | undefined): Promise<void> {
    const { files, logger } = this.#deps;
    try {
      if (file === undefined) await files.remove(path);
      else await writeTokenFile(files, path, file);
      this.durable = file;
      this.hasFailed = false;
    } catch (error) {
      this.hasFailed = true;
      logger.error({ err: error, file: path }, "failed to persist the tokens");
    }
  }
}
