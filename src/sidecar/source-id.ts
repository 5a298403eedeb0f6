/** The name of a Prometheus' data directory, kept in it: host names and addresses change while the samples stay. */
import * as z from "zod";
import { errorMessage } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import type { Random } from "../base/random.ts";
import { shortHash } from "../rpc/sidecar.ts";

export const SOURCE_FILE = "muninn.sidecar.json";

const sourceFile = z.object({
  version: z.literal(1),
  source: z.string().regex(/^\w{1,64}$/),
  loopback_default: z.boolean().optional(),
});

export interface SourceIdDependencies {
  readonly files: FileSystem;
  readonly random: Random;
  readonly logger: Logger;
  readonly hostName: string;
}

async function readSource(file: string, files: FileSystem): Promise<z.infer<typeof sourceFile>> {
  return sourceFile.parse(JSON.parse(new TextDecoder().decode(await files.readFile(file))));
}

/** Reports whether release 0.4.0 or earlier wrote this file. One that cannot be read is left to `sourceIdOf`. */
export async function isEarlierSource(file: string, files: FileSystem): Promise<boolean> {
  const stored = await readSource(file, files).catch(() => undefined);
  return stored !== undefined && stored.loopback_default !== true;
}

/** Makes one if there is none. Rejects if the file cannot be read. */
export async function sourceIdOf(directory: string, deps: SourceIdDependencies): Promise<string> {
  const { files, random, logger, hostName } = deps;
  const file = `${directory}/${SOURCE_FILE}`;
  try {
    return (await readSource(file, files)).source;
  } catch (cause) {
    if ((cause as { code?: unknown }).code !== "ENOENT") {
      throw new Error(`${file} cannot be read; restore or remove it: ${errorMessage(cause)}`, {
        cause,
      });
    }
  }
  const source = shortHash(Array.from({ length: 4 }, () => random.uint32()));
  try {
    const text = JSON.stringify({ version: 1, source, loopback_default: true });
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
