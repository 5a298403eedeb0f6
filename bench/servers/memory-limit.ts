/** A cgroup with a memory limit, as a container has. It lies inside this process's own, whose limits still hold. */
import { existsSync, readFileSync } from "node:fs";
import { mkdir, rmdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { ServerKind } from "./server.ts";

const SAMPLE_MS = 10;

export class MemoryLimit implements AsyncDisposable {
  /** The most anonymous memory that was seen. The kernel takes back the file cache when it needs room. */
  peakBytes = 0;
  readonly #folder: string;
  readonly #timer: NodeJS.Timeout;

  private constructor(folder: string) {
    this.#folder = folder;
    this.#timer = setInterval(() => {
      const stat = readFileSync(join(folder, "memory.stat"), "utf8");
      this.peakBytes = Math.max(this.peakBytes, Number(/^(?:rss|anon) (\d+)/m.exec(stat)?.[1]));
    }, SAMPLE_MS);
  }

  static async create(bytes: number): Promise<MemoryLimit> {
    const own = readFileSync("/proc/self/cgroup", "utf8");
    const v1 = /^\d+:memory:(.*)$/m.exec(own)?.[1];
    const parent = v1 === undefined ? (/^0::(.*)$/m.exec(own)?.[1] ?? "") : `memory${v1}`;
    const folder = join("/sys/fs/cgroup", parent, `muninn-bench-${process.pid}`);
    await mkdir(folder);
    const file = join(folder, v1 === undefined ? "memory.max" : "memory.limit_in_bytes");
    if (!existsSync(file)) {
      await rmdir(folder);
      throw new Error(`the memory controller is not enabled for the children of cgroup ${parent}`);
    }
    await writeFile(file, String(bytes));
    return new MemoryLimit(folder);
  }

  /** The arguments with which `sh` runs the program under the limit. The program's own follow them. */
  entering(program: string): string[] {
    return ["-ec", 'echo 0 > "$0/cgroup.procs"; exec "$@"', this.#folder, program];
  }

  around(kind: ServerKind): ServerKind {
    const enter = this.entering(kind.program);
    return {
      ...kind,
      program: "sh",
      arguments: async (...place) => [...enter, ...(await kind.arguments(...place))],
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    await rmdir(this.#folder);
  }
}
