/**
 * Keeps certificates and credentials current. Files are polled, which also works for the symbolic
 * links that Kubernetes swaps. A change is applied once two polls agree, so a file caught in
 * mid-write, or a new certificate beside its old key, is not. What cannot be applied leaves the
 * last good state in force, without the access that the new texts take away.
 */
import { type Clock, every, type Timer } from "../base/clock.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import { decodeText } from "../base/file-text.ts";
import type { Logger } from "../base/logger.ts";
import type { AuthMetrics } from "./metrics.ts";

const POLL_PERIOD_MS = 2_000;
const FILE_BYTES_MAX = 16 * 2 ** 20;

/** One for each path; undefined for the path "". */
export type FileTexts = readonly (string | undefined)[];

export interface WatchedFiles {
  /** The YAML key that names the files. */
  readonly setting: string;
  readonly paths: readonly string[];
  /** Throws, and changes nothing, if the texts cannot be used. */
  apply(texts: FileTexts): void;
  /** Gets the texts that `apply` has refused, or none if they cannot be read. It withdraws the access that they no longer grant. */
  readonly narrow?: (texts: FileTexts) => void;
}

export interface FileWatcherDependencies {
  readonly clock: Clock;
  readonly fileSystem: FileSystem;
  readonly logger: Logger;
  readonly metrics: Pick<AuthMetrics, "reloadSuccessful">;
}

export class FileWatcher {
  readonly #deps: FileWatcherDependencies;
  readonly #timers: Timer[] = [];
  readonly #polls: (() => Promise<void>)[] = [];
  readonly #failures = new Map<string, string>();

  constructor(deps: FileWatcherDependencies) {
    this.#deps = deps;
  }

  /** One sentence for each set of files whose present content is not in force. */
  get failures(): string[] {
    return [...this.#failures.values()];
  }

  /** Applies the files now, or rejects, and again whenever they change. */
  async watch(files: WatchedFiles): Promise<void> {
    let seen = await this.#read(files);
    const problem = tryApply(files, seen);
    if (problem !== undefined) throw new OpError("file-unusable", problem);
    this.#deps.metrics.reloadSuccessful.set({ setting: files.setting }, 1);
    let isSettled = true;
    const poll = async (): Promise<void> => {
      const now = await this.#read(files);
      if (!isSame(now, seen)) {
        [seen, isSettled] = [now, false];
      } else if (!isSettled) {
        isSettled = true;
        const fault = tryApply(files, now);
        if (fault !== undefined) files.narrow?.(now instanceof Error ? [] : now);
        this.#report(files, fault);
      }
    };
    this.#timers.push(every(this.#deps.clock, POLL_PERIOD_MS, poll));
    this.#polls.push(poll);
  }

  /** Applies changes now: whoever asks for it has finished writing. */
  async reload(): Promise<void> {
    for (const poll of this.#polls) await poll().then(poll);
  }

  stop(): void {
    for (const timer of this.#timers.splice(0)) timer.cancel();
  }

  async #read({ paths }: WatchedFiles): Promise<FileTexts | Error> {
    const { fileSystem } = this.#deps;
    const texts: (string | undefined)[] = [];
    try {
      for (const path of paths) {
        if (path !== "" && (await fileSystem.stat(path)).sizeBytes > FILE_BYTES_MAX) {
          return new Error(`${path} is larger than ${FILE_BYTES_MAX} bytes`);
        }
        texts.push(path === "" ? undefined : decodeText(await fileSystem.readFile(path)));
      }
      return texts;
    } catch (error) {
      return new Error(errorMessage(error));
    }
  }

  #report({ setting, narrow }: WatchedFiles, problem: string | undefined): void {
    const { logger, metrics } = this.#deps;
    metrics.reloadSuccessful.set({ setting }, problem === undefined ? 1 : 0);
    if (problem === undefined) {
      this.#failures.delete(setting);
      logger.info({ setting }, "files reloaded");
      return;
    }
    const limit = narrow === undefined ? "" : ", but only for access that the new one confirms";
    const failure = `${problem}. The previously loaded version stays in effect${limit}`;
    this.#failures.set(setting, failure);
    logger.error({ setting }, failure);
  }
}

/** Returns what is wrong, if anything. */
function tryApply(files: WatchedFiles, texts: FileTexts | Error): string | undefined {
  try {
    if (texts instanceof Error) throw texts;
    files.apply(texts);
    return undefined;
  } catch (error) {
    const paths = files.paths.filter((path) => path !== "").join(", ");
    return `${files.setting} (${paths}) cannot be used: ${errorMessage(error)}`;
  }
}

function isSame(a: FileTexts | Error, b: FileTexts | Error): boolean {
  if (a instanceof Error || b instanceof Error) return a instanceof Error && b instanceof Error;
  return a.every((text, index) => text === b[index]);
}
