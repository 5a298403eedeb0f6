/** Which rows of a request may overlap what another replica of their HA pair sent before a failover. */
import type { HaPair } from "../../kernel/host/ha-pairs.ts";
import type { IntakeRows } from "../../kernel/host/intake.ts";
import type { SeriesBatch } from "../../rpc/ingester.ts";

export interface RowGroup {
  /** Ascending; undefined: all rows. */
  readonly kept: Uint32Array | undefined;
  readonly isFailover: boolean;
  /** For all rows of the request. */
  readonly replicaHashes?: Uint16Array;
}

/** Splits `kept` in two if need be. Rows that overlap come first, because a series' later samples may be in another row. */
export function rowGroups(
  { seriesCount, sampleOffsets, timestampsMs }: SeriesBatch,
  { numbers, pairs }: NonNullable<IntakeRows["ha"]>,
  kept: Uint32Array | undefined,
  overlapEndsMs: ReadonlyMap<HaPair, number>,
): RowGroup[] {
  if (overlapEndsMs.size === 0) return [{ kept, isFailover: false }];
  let [lastNumber, endMs]: [number, bigint | undefined] = [0, undefined];
  const overlaps = (row: number): boolean => {
    if (numbers[row] !== lastNumber) {
      lastNumber = numbers[row] ?? 0;
      const pair = pairs[lastNumber - 1];
      const found = pair && overlapEndsMs.get(pair);
      endMs = found === undefined ? undefined : BigInt(Math.ceil(found));
    }
    // Replicas send each series in order, so its first sample decides.
    return endMs !== undefined && (timestampsMs[sampleOffsets[row] ?? 0] ?? 0n) <= endMs;
  };
  const keptCount = kept?.length ?? seriesCount;
  let count = 0;
  for (let at = 0; at < keptCount; at++) if (overlaps(kept?.[at] ?? at)) count++;
  if (count === 0) return [{ kept, isFailover: false }];
  const hashes = pairs.map((pair) => (overlapEndsMs.has(pair) ? hashOf(pair.replica) : 0));
  const replicaHashes = Uint16Array.from(numbers, (number) => hashes[number - 1] ?? 0);
  if (count === keptCount) return [{ kept, isFailover: true, replicaHashes }];
  const rows = kept ?? new Uint32Array(seriesCount).map((_, row) => row);
  return [
    { kept: rows.filter(overlaps), isFailover: true, replicaHashes },
    { kept: rows.filter((row) => !overlaps(row)), isFailover: false },
  ];
}

/** A polynomial modulo a prime, so that names which differ in one byte never collide. */
function hashOf(name: string): number {
  return 1 + Buffer.from(name).reduce((hash, byte) => (hash * 257 + byte) % 65_521, 0);
}
