/** Parses rules in a worker thread, unless that is sure to be quick. */
import { openWorkerPool, type WorkerPool } from "../../sys/worker-pool.ts";
import type { ParsedRules, RuleParseOptions } from "./parse.ts";
import type { ParseJob } from "./parse-worker.ts";
import type { RuleGroup } from "./types.ts";

/** Parsing takes about a millisecond per kilobyte. */
const INLINE_BYTES_MAX = 8 << 10;
const ANCHOR = "&".charCodeAt(0);
const QUEUE_MAX = 64;
const IDLE_MS = 10_000;
const NEVER_ABORTED = new AbortController().signal;

/** Aliases can make a small text large. */
function isQuick(input: Uint8Array): boolean {
  return input.length <= INLINE_BYTES_MAX && !input.includes(ANCHOR);
}

/** Has a thread only while there is work for one. */
export class RuleParser {
  #pool: WorkerPool | undefined;

  async file(input: Uint8Array, options: RuleParseOptions): Promise<ParsedRules<RuleGroup[]>> {
    if (isQuick(input)) return (await import("./parse.ts")).parseRuleFile(input, options);
    return await this.#run({ kind: "file", input, options });
  }

  async group(input: Uint8Array, options: RuleParseOptions): Promise<ParsedRules<RuleGroup>> {
    if (isQuick(input)) return (await import("./parse.ts")).parseRuleGroup(input, options);
    return await this.#run({ kind: "group", input, options });
  }

  async close(): Promise<void> {
    await this.#pool?.close();
  }

  async #run<Value>(job: ParseJob): Promise<ParsedRules<Value>> {
    this.#pool ??= openWorkerPool({
      file: new URL("./parse-worker.ts", import.meta.url),
      threads: 1,
      queueMax: QUEUE_MAX,
      idleMs: IDLE_MS,
    });
    return (await this.#pool.run(job, [], NEVER_ABORTED)) as ParsedRules<Value>;
  }
}
