/** The name of a Prometheus' data directory, kept in it: host names and addresses change while the samples stay. */
import * as z from "zod";
import { errorMessage } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import type { Random } from "../base/random.ts";
import { shortHash } from "../rpc/sidecar.ts";

export const SOURCE_FILE = "muninn.sidecar.json";

const sourceFile = z.object({ version: z.literal(1), source: z.string().regex(/^\w{1,64}$/) });

export interface SourceIdDependencies {
  readonly files: FileSystem;
  readonly random: Random;
  readonly logger: Logger;
  readonly hostName: string;
}

/** Makes one if there is none. Rejects if the file cannot be read. */
export async function sourceIdOf(directory: string, deps: SourceIdDependencies): Promise<string> {
  const { files, random, logger, hostName } = deps;
  const file = `${directory}/${SOURCE_FILE}`;
  try {
    const text = new TextDecoder().decode(await files.readFile(file));
    return sourceFile.parse(JSON.parse(text)).source;
  } catch (cause) {
    if ((cause as { code?: unknown }).code !== "ENOENT") {
      throw new Error(`${file} cannot be read; restore or remove it: ${errorMessage(cause)}`, {
        cause,
      });
    }
  }
  const source = shortHash(Array.from({ length: 4 }, () => random.uint32()));
  try {
    const text = JSON.stringify({ version: 1, source });
    await files.writeFileAtomic(file, new TextEncoder().encode(text));
    return source;
  } catch (error) {
    // Queries need no access to the directory.
    logger.warn(
      { file, reason: errorMessage(error) },
      "-sidecar.tsdb-path cannot be written; this Prometheus is identified by host name and path instead",
    );
    return shortHash([hostName, directory]);
  }
}
