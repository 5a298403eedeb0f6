/**
 * Gives each OTLP point of a series a timestamp of its own. Its start sample goes first and claims the timestamp, and moves on while
 * another point has it. The value follows where the claim has won (docs/internals/decisions/0053-otlp-points-as-sent.md).
 */
import { endOf, moved } from "../model/point-times.ts";
import { mayGetRoom, type RejectedSamples, type SeriesBatch } from "../rpc/ingester.ts";
import type { Appender } from "./appender.ts";
import type { WriteBatch } from "./batch.ts";

type Rejections = readonly RejectedSamples[];
/** It appends the rows, which ascend, and copies what it keeps of them. */
type AppendRows = (batch: WriteBatch, rows: Uint32Array, isClaim: boolean) => Promise<Rejections>;

/** With 500 points in one second of a series, one in four billion finds no timestamp. */
export const CLAIMS_PER_POINT_MAX = 32;

export function forClaims(appender: Appender): Appender {
  return { append: (batch, limits) => appender.append({ ...batch, isClaim: true }, limits) };
}

export function isLostClaim({ reason, rows }: RejectedSamples): boolean {
  return reason === "sample-duplicate-timestamp" && rows !== undefined;
}

export function lostRows(rejected: Rejections): number[] {
  return rejected.filter(isLostClaim).flatMap(({ rows = [] }) => rows.map(([row]) => row));
}

export function lostClaims(batch: SeriesBatch, rows: readonly number[]): Rejections {
  const [seriesIndex] = rows;
  if (seriesIndex === undefined) return [];
  const timeOf = (row: number): number => Number(batch.timestampsMs[batch.sampleOffsets[row] ?? 0]);
  return [
    {
      reason: "sample-duplicate-timestamp",
      count: rows.length,
      seriesIndex,
      timestampMs: timeOf(seriesIndex),
      rows: rows.map((row) => [row, 1, 0, timeOf(row)] as const),
    },
  ];
}

/** `startRows` has a 1 for each row of a start sample, which follows the row of its value. Undefined `kept` stands for all rows. */
export async function appendAtFreeTimes(
  sent: WriteBatch,
  kept: Uint32Array | undefined,
  startRows: Uint8Array,
  append: AppendRows,
): Promise<Rejections> {
  const rows = kept ?? sent.tokens.map((_, row) => row);
  const [timestampsMs, values] = [sent.timestampsMs.slice(), sent.values.slice()];
  const batch = { ...sent, timestampsMs, values, pointEndsMs: new BigInt64Array(sent.seriesCount) };
  const refused: RejectedSamples[] = [];
  // The decoder may have rejected a value, and its start sample is then of no use.
  let open = rows.filter(
    (row, at) =>
      startRows[row] === 1 &&
      rows[at - 1] === row - 1 &&
      startRows[row - 1] === 0 &&
      sent.tokens[row - 1] === sent.tokens[row],
  );
  for (const row of open) {
    const at = sent.sampleOffsets[row] as number;
    const endMs = endOf(Number(timestampsMs[at]), values[at] as number);
    batch.pointEndsMs.fill(BigInt(endMs), row - 1, row + 1);
  }
  for (let round = 1; open.length > 0; round++) {
    const rejected = await append(batch, open, true);
    for (const one of rejected) if (!isLostClaim(one)) refused.push(one);
    open = Uint32Array.from(lostRows(rejected)).sort();
    if (round === CLAIMS_PER_POINT_MAX) break;
    for (const row of open) move(batch, row);
  }
  if (refused.some(mayGetRoom)) return refused;
  const homeless = Array.from(open, (row) => row - 1);
  const isLeftOut = startRows.slice();
  for (const row of homeless) isLeftOut[row] = 1;
  const rest = rows.filter((row) => isLeftOut[row] === 0);
  const rejected = rest.length === 0 ? [] : await append(batch, rest, false);
  // What refuses a start sample refuses its value too, and the point counts once.
  const ofStarts = refused.filter(({ reason }) => !rejected.some((one) => one.reason === reason));
  return [...rejected, ...ofStarts, ...lostClaims(batch, homeless)];
}

/** Both rows have one sample. */
function move({ sampleOffsets, timestampsMs, values }: WriteBatch, row: number): void {
  const at = sampleOffsets[row] as number;
  const [timeMs, value] = moved(Number(timestampsMs[at]), values[at] as number);
  timestampsMs.fill(BigInt(timeMs), at - 1, at + 1);
  values[at] = value;
}
