/** Takes the rows out of a push that relabelling or `extra_label` would merge with another series. */
import {
  CLAIM_ENDS,
  CLAIM_FIELDS,
  CLAIM_FIRST_MS,
  CLAIM_ID,
  CLAIM_LAST_MS,
  CLAIM_ORIGIN,
  type OriginJudge,
  REFUSE,
  STORE,
} from "../../rpc/calls/origins.ts";
import type { RejectedSamples } from "../../rpc/ingester.ts";
import { STALE_BITS } from "../../wire/histogram.ts";
import type { MergeCheck, WriteBatch } from "../../write/batch.ts";

export interface UnmergedRows {
  /** They ascend. Undefined stands for all. */
  readonly kept: Uint32Array | undefined;
  readonly rejected: readonly RejectedSamples[];
  readonly skippedMarkers: number;
}

/** One call then has under 1 MiB. */
const CLAIMS_MAX = 16_384;
const RULES_SHOWN = 8;

/** `rows` is as `kept`. Rejects with an OpError if the sender has to retry. */
export async function unmergedRows(
  batch: WriteBatch,
  rows: Uint32Array | undefined,
  { origins, rules }: MergeCheck,
  owner: OriginJudge,
): Promise<UnmergedRows> {
  const relabelled: number[] = [];
  for (let at = 0; at < (rows?.length ?? batch.seriesCount); at++) {
    const row = rows?.[at] ?? at;
    if (origins[row] !== 0) relabelled.push(row);
  }
  const { checked, replaced } = withMarkersFirst(batch, relabelled, origins);
  const [refused, skipped] = [[], []] as [number[], number[]];
  for (let from = 0; from < checked.length; from += CLAIMS_MAX) {
    const part = checked.slice(from, from + CLAIMS_MAX);
    const verdicts = await owner.judge(batch.tenant, claimsOf(batch, part, origins));
    for (let at = 0; at < part.length; at++) {
      const row = part[at] as number;
      if (verdicts[at] === STORE && !replaced?.has(row)) continue;
      (verdicts[at] === REFUSE ? refused : skipped).push(row);
    }
  }
  if (refused.length + skipped.length === 0) return { kept: rows, rejected: [], skippedMarkers: 0 };
  const left = new Set(refused.concat(skipped));
  return {
    kept: (rows ?? batch.tokens.map((_, row) => row)).filter((row) => !left.has(row)),
    rejected: refused.length === 0 ? [] : [rejectionOf(batch, refused, rules)],
    skippedMarkers: samplesOf(batch, skipped).length,
  };
}

/**
 * When a dropped label changes its value, one scrape has the new origin's sample and the former one's stale marker. The marker is
 * claimed first, so that it frees the series, and is `replaced` by the sample.
 */
function withMarkersFirst(
  { ids, tokens, values, sampleOffsets, timestampsMs }: WriteBatch,
  rows: readonly number[],
  origins: Uint32Array,
): { readonly checked: readonly number[]; readonly replaced?: ReadonlySet<number> } {
  if (!values.includes(NaN)) return { checked: rows };
  const bits = new BigInt64Array(values.buffer, values.byteOffset, values.length);
  const firstOf = (row: number): number => sampleOffsets[row] as number;
  const isStale = (row: number): boolean =>
    Number.isNaN(values[firstOf(row)]) && bits[firstOf(row)] === STALE_BITS;
  const keyOf = (row: number): string =>
    `${ids.subarray(16 * row, 16 * row + 16).join()} ${timestampsMs[firstOf(row)]}`;
  const markers = rows.filter((row) => isStale(row) && firstOf(row + 1) === firstOf(row) + 1);
  const ended = new Set(markers.map((row) => tokens[row]));
  const byKey = Map.groupBy(markers, keyOf);
  const checked = new Set<number>();
  const replaced = new Set<number>();
  for (const row of rows) {
    const hasSample = firstOf(row + 1) > firstOf(row) && !isStale(row);
    for (const marker of (hasSample && ended.has(tokens[row]) && byKey.get(keyOf(row))) || []) {
      if (origins[marker] === origins[row]) continue;
      checked.add(marker);
      replaced.add(marker);
    }
    checked.add(row);
  }
  return { checked: [...checked], replaced };
}

function claimsOf(batch: WriteBatch, rows: readonly number[], origins: Uint32Array): Float64Array {
  const { ids, values, sampleOffsets, timestampsMs } = batch;
  const idWords = new DataView(ids.buffer, ids.byteOffset, ids.byteLength);
  const bits = new BigInt64Array(values.buffer, values.byteOffset, values.length);
  // Reading a time by its halves allocates no BigInt.
  const halves = new Int32Array(timestampsMs.buffer, timestampsMs.byteOffset, 2 * values.length);
  const claims = new Float64Array(CLAIM_FIELDS * rows.length);
  let claim = 0;
  for (const row of rows) {
    let firstMs = Infinity;
    let lastMs = -Infinity;
    let endMs = -Infinity;
    for (let at = sampleOffsets[row] ?? 0; at < (sampleOffsets[row + 1] ?? 0); at++) {
      const timeMs = (halves[2 * at + 1] as number) * 2 ** 32 + ((halves[2 * at] as number) >>> 0);
      if (Number.isNaN(values[at]) && bits[at] === STALE_BITS) endMs = Math.max(endMs, timeMs);
      else {
        firstMs = Math.min(firstMs, timeMs);
        lastMs = Math.max(lastMs, timeMs);
      }
    }
    for (let word = 0; word < 3; word++)
      claims[claim + CLAIM_ID + word] = idWords.getUint32(16 * row + 4 * word, true);
    claims[claim + CLAIM_ORIGIN] = origins[row] as number;
    claims[claim + CLAIM_FIRST_MS] = firstMs;
    claims[claim + CLAIM_LAST_MS] = lastMs;
    claims[claim + CLAIM_ENDS] = Number(endMs > lastMs);
    claim += CLAIM_FIELDS;
  }
  return claims;
}

function rejectionOf(
  batch: WriteBatch,
  rows: readonly number[],
  rules: readonly string[],
): RejectedSamples {
  const samples = samplesOf(batch, rows);
  const offsets = batch.histograms?.offsets;
  const more = rules.length > RULES_SHOWN ? ["a later rule"] : [];
  return {
    reason: "series-merged",
    count: samples.length,
    histograms: samples.filter((one) => offsets?.[one] !== offsets?.[one + 1]).length,
    seriesIndex: rows[0] ?? 0,
    timestampMs: Number(batch.timestampsMs[samples[0] ?? 0]),
    cause: rules.slice(0, RULES_SHOWN).concat(more).join(" or "),
  };
}

function samplesOf({ sampleOffsets }: WriteBatch, rows: readonly number[]): number[] {
  const samples: number[] = [];
  for (const row of rows)
    for (let at = sampleOffsets[row] ?? 0; at < (sampleOffsets[row + 1] ?? 0); at++)
      samples.push(at);
  return samples;
}
