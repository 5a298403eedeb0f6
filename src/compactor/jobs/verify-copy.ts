/** A lossless copy may become the only one, so it is compared with its sources bit by bit, and not by a digest of counts. */
import { CorruptionError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/file-system.ts";
import { formatSeries } from "../../storage/opaque-chunks.ts";
import { shardOfSeries } from "../../storage/series-shard.ts";
import type { Block } from "../../tsdb/block/block.ts";
import { verificationFailure } from "../../tsdb/block/block-digest.ts";
import { type LocalBlock, openLocalBlock } from "../../tsdb/block/local-block.ts";
import { PostingsCheck } from "../../tsdb/block/postings-check.ts";
import { joinedRanges } from "../../tsdb/block/tombstones.ts";
import { SampleComparer } from "../merge/compare-samples.ts";
import { scanBeside } from "../merge/merge-source.ts";
import type { SeriesCursor } from "../merge/series-cursor.ts";
import type { SeriesEdits } from "../merge/series-edits.ts";
import { type ChunkPart, eachStoredSeries, StoredSeries } from "../merge/stored-series.ts";
import { StructureCheck } from "./verify-block.ts";

/**
 * Reads the copies in `directories`, one for each shard, beside their sources. Throws OpError "block-verification" unless they are
 * intact and have exactly the samples that the edits leave, and what `SampleComparer.difference` throws.
 */
export async function verifyCopies(
  files: FileSystem,
  directories: readonly string[],
  sources: readonly Block[],
  edits: SeriesEdits,
  symbolBytesMax?: number,
): Promise<void> {
  const open: LocalBlock[] = [];
  try {
    const copies: StoredSeries[] = [];
    for (const directory of directories) {
      const local = await openLocalBlock(files, directory, { symbolBytesMax, repair: false }).catch(
        (error: unknown) => {
          throw asFailure(directory, error);
        },
      );
      open.push(local);
      copies.push(
        new StoredSeries(local.block, checkedScan(local.block, directory, directories.length)),
      );
    }
    const all = copies.concat(
      sources.map((block) => new StoredSeries(block, scanBeside(block, sources.length))),
    );
    const comparer = new SampleComparer();
    await eachStoredSeries(all, (members) => {
      const first = members[0] as SeriesCursor;
      const shard = copies.length === 1 ? 0 : shardOfSeries(first.set, first.series, copies.length);
      const failure = (copy: number, problem: string): Error =>
        verificationFailure(
          directories[copy] as string,
          `series ${formatSeries(first.set, first.series)}: ${problem}`,
        );
      const cuts = joinedRanges(edits.cutsOf(first));
      const [made, wanted]: [ChunkPart[], ChunkPart[]] = [[], []];
      for (const member of members) {
        const stored = all[member.rank] as StoredSeries;
        if (member.rank >= copies.length) stored.take(member, cuts, wanted);
        else if (member.rank === shard) stored.take(member, [], made);
        else throw failure(member.rank, "it belongs to another shard");
      }
      const problem = comparer.difference(made, wanted);
      if (problem !== undefined) throw failure(shard, problem);
    });
  } finally {
    for (const local of open) await local.close();
  }
}

async function* checkedScan(
  block: Block,
  directory: string,
  blockCount: number,
): ReturnType<Block["scan"]> {
  try {
    const structure = new StructureCheck(block.meta, directory);
    const postings = new PostingsCheck(block);
    for await (const batch of scanBeside(block, blockCount)) {
      structure.add(batch.set);
      postings.addSeries(batch.set, batch.refs);
      yield batch;
    }
    structure.finish();
    await postings.finish();
  } catch (error) {
    throw asFailure(directory, error);
  }
}

/** Damage to a copy must not be taken for damage to a source. */
function asFailure(directory: string, error: unknown): unknown {
  return error instanceof CorruptionError ? verificationFailure(directory, error.message) : error;
}
