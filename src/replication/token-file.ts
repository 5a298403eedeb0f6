/**
 * The tokens of an instance on its own disk, so that a restarted one takes the same place in the ring, even if the ring
 * has forgotten it. JSON as Mimir writes it, {"tokens":[1,2,3]}, and beside it when the life of the instance began:
 * whoever registers later than that without this file has lost its data.
 */
import { CorruptionError, errorMessage } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import { TOKENS_PER_INSTANCE_MAX } from "../ring/codec.ts";
import type { Instance } from "../ring/instance.ts";
import { TOKEN_SPACE } from "../ring/token-table.ts";
import { PROGRESS_FACT } from "./state.ts";
import { parseQuorums, quorumsText } from "./write-quorums.ts";

export interface KeptTokens {
  readonly tokens: Uint32Array;
  /** When the life began that wrote it; undefined in files of other programs. */
  readonly registeredAtMs: number | undefined;
  /** Under which quorums the samples on this disk were written (write-quorums.ts); absent in files of release 06bb0de. */
  readonly quorums?: string | undefined;
  /** Rises with each start in a cluster and while pushes arrive. It is written here first, so the ring never has a later one. */
  readonly progressMs?: number | undefined;
}

/** Whether the disk has been put back to a state from before what the entry tells of it. */
export function isOlderThan(kept: KeptTokens | undefined, { versions }: Instance): boolean {
  return kept !== undefined && (kept.progressMs ?? 0) < Number(versions[PROGRESS_FACT]);
}

/** undefined: there is no file. Throws a CorruptionError if it is not what was written. */
export async function readTokenFile(
  files: FileSystem,
  path: string,
): Promise<KeptTokens | undefined> {
  let bytes: Uint8Array;
  try {
    bytes = await files.readFile(path);
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") return undefined;
    throw error;
  }
  return parseTokens(new TextDecoder().decode(bytes), path);
}

export async function writeTokenFile(
  files: FileSystem,
  path: string,
  { tokens, registeredAtMs, quorums, progressMs }: KeptTokens,
): Promise<void> {
  const text = JSON.stringify({
    tokens: [...tokens],
    registered_at_ms: registeredAtMs,
    write_quorums: quorums,
    progress_ms: progressMs,
  });
  await files.writeFileAtomic(path, new TextEncoder().encode(text));
}

function parseTokens(text: string, path: string): KeptTokens {
  const fail = (message: string): never => {
    throw new CorruptionError(`${message}; remove the file to get new tokens`, {
      file: path,
      offsetBytes: 0,
    });
  };
  let content: unknown;
  try {
    content = JSON.parse(text);
  } catch (error) {
    return fail(`not JSON: ${errorMessage(error)}`);
  }
  const tokens = (content as { tokens?: unknown } | null)?.tokens;
  if (!Array.isArray(tokens)) return fail('no list "tokens"');
  if (tokens.length > TOKENS_PER_INSTANCE_MAX) return fail(`${tokens.length} tokens are too many`);
  const numbers = tokens as unknown[];
  if (!numbers.every(isToken)) return fail("a token is not a number from 0 to 4294967295");
  const timeOf = (key: string): number | undefined => {
    const time = (content as Record<string, unknown>)[key];
    if (time === undefined || (Number.isSafeInteger(time) && (time as number) > 0)) {
      return time as number | undefined;
    }
    return fail(`${key} is not a time in milliseconds`);
  };
  const [registeredAtMs, progressMs] = [timeOf("registered_at_ms"), timeOf("progress_ms")];
  const quorums = (content as { write_quorums?: unknown }).write_quorums;
  if (quorums !== undefined && !isQuorumsText(quorums)) {
    return fail("write_quorums is not a list of quorums");
  }
  return {
    ...(quorums !== undefined && { quorums }),
    ...(progressMs !== undefined && { progressMs }),
    tokens: Uint32Array.from(new Set(numbers)).sort(),
    registeredAtMs,
  };
}

function isQuorumsText(value: unknown): value is string {
  return typeof value === "string" && quorumsText(parseQuorums(value)) === value;
}

function isToken(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) < TOKEN_SPACE;
}
