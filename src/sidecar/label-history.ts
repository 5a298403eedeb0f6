/**
 * The label set under which a Prometheus uploaded before it got its present one. Prometheus returns those samples with its present
 * labels, so queries that also read them from the bucket would count them twice.
 */
import { z } from "zod";
import { errorMessage } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import type { EarlierUploads } from "../rpc/sidecar.ts";

const LABELS_FILE = "muninn.labels.json";

const labelsFile = z.object({
  version: z.literal(1),
  label_set: z.string(),
  earlier: z.object({ label_set: z.string(), until_ms: z.number() }).optional(),
});

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
}

/** Call it before the first upload under `labelSet`. Rejects if the file cannot be read. */
export async function noteLabelSet(
  directory: string,
  labelSet: string,
  shippedUntilMs: number,
  { files, logger }: Dependencies,
): Promise<EarlierUploads | undefined> {
  const file = `${directory}/${LABELS_FILE}`;
  const found = await read(files, file);
  let earlier = found?.earlier;
  if (found && found.label_set !== labelSet && shippedUntilMs > (earlier?.until_ms ?? 0)) {
    earlier = { label_set: found.label_set, until_ms: shippedUntilMs };
  }
  if (found?.label_set !== labelSet) {
    const text = JSON.stringify({ version: 1, label_set: labelSet, earlier });
    // Queries need no access to the directory.
    await files.writeFileAtomic(file, new TextEncoder().encode(text)).catch((error: unknown) => {
      const fields = { file, reason: errorMessage(error) };
      logger.warn(fields, "cannot record the external labels; a change may count samples twice");
    });
  }
  return earlier && { labelSet: earlier.label_set, untilMs: earlier.until_ms };
}

async function read(
  files: FileSystem,
  file: string,
): Promise<z.infer<typeof labelsFile> | undefined> {
  try {
    return labelsFile.parse(JSON.parse(new TextDecoder().decode(await files.readFile(file))));
  } catch (cause) {
    if ((cause as { code?: unknown }).code === "ENOENT") return undefined;
    throw new Error(`${file} cannot be read; restore or remove it: ${errorMessage(cause)}`, {
      cause,
    });
  }
}
