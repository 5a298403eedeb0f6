/** Takes the place of the server in a dry run, and refuses the blocks that it would. */
import * as z from "zod";
import { memorySource } from "../../../base/byte-source.ts";
import {
  deletionsReaching,
  pendingDeletionText,
} from "../../../blocks/deletions/pending-writes.ts";
import { sizeBytesOf } from "../../../compactor/upload/upload-meta.ts";
import { SERIES_DELETION } from "../../../rpc/calls/deletions.ts";
import { Block } from "../../../tsdb/block/block.ts";
import { INDEX_FILE } from "../../../tsdb/block/block-files.ts";
import { CommandError } from "../../command.ts";
import type { PartBlock } from "./part-block.ts";
import { expiryMs } from "./tenant-limits.ts";
import { type Outcome, Refusal, type UploadClient } from "./upload-client.ts";
import type { Target } from "./verdict.ts";

export type Uploads = Pick<UploadClient, "upload">;

const CONDITIONS = z.object({ maxBlockSizeBytes: z.number(), deletions: z.array(SERIES_DELETION) });

export function dryUploads(client: UploadClient, { limits, nowMs }: Target): Uploads {
  let conditions: z.infer<typeof CONDITIONS> | undefined;
  return {
    async upload({ meta, files }: PartBlock): Promise<Outcome> {
      conditions ??= CONDITIONS.safeParse(await client.conditions()).data;
      if (conditions === undefined)
        throw new CommandError(
          "the server is older than this tool, and cannot tell what it would refuse",
        );
      const { maxBlockSizeBytes, deletions } = conditions;
      if (maxBlockSizeBytes > 0 && sizeBytesOf(meta) > maxBlockSizeBytes) {
        throw new Refusal(
          `a block of ${sizeBytesOf(meta)} bytes would exceed -compactor.block-upload-max-block-size-bytes`,
        );
      }
      if (limits && meta.maxTimeMs < expiryMs(limits, nowMs)) return { kind: "expired" };
      const reaching = await deletionsReaching(meta, deletions, async () => {
        const sources = [...files].map(([path, bytes]) => memorySource(path, bytes));
        const index = memorySource(INDEX_FILE, files.get(INDEX_FILE) as Uint8Array);
        const segments = sources.filter(({ name }) => name !== INDEX_FILE);
        return { block: await Block.open({ meta, index, segments }) };
      });
      const last = reaching.at(-1);
      if (last !== undefined) throw new Refusal(pendingDeletionText(last));
      return { kind: "uploaded", counts: undefined };
    },
  };
}
