/**
 * A push that a quorum rejects as a duplicate is still stored by a replica that lacked the first value. The acknowledged value is on
 * more replicas, so where copies of a series differ at a timestamp, the value that most of them have is kept.
 *
 * Zeros and stale markers do not vote: they yield to any other value (kernel/assembly/chunk/columns.ts).
 */

import { maxOf } from "../../base/arrays.ts";
import { OpError } from "../../base/errors.ts";
import type { TimeRange } from "../../base/time-range.ts";
import { ChunkKernel, type EncodedChunk } from "../../kernel/host/chunk-kernel.ts";
import { CHUNK_ENCODING, isSampleEncoding } from "../../storage/encoded-series.ts";
import type { Copy, Reconcile } from "../../storage/reconcile.ts";
import { type Preferred, rankAt, SampleCodec } from "./sample-codec.ts";
import { chunksOf } from "./series-chunks.ts";

/** Called for each run of chunks in which copies differ. `isTied`: no value has the most copies at some time. */
export type OnConflict = (isTied: boolean, span: TimeRange) => void;

interface Run<Chunk = EncodedChunk> {
  readonly chunks: Chunk[];
  readonly minTimeMs: number;
  maxTimeMs: number;
}

interface Candidate extends Preferred {
  votes: number;
}

/** The values at one timestamp. */
interface Ballot {
  readonly timeMs: number;
  readonly candidates: Candidate[];
  lastVoter: number;
}

const RANK_OTHER = 2;
const ALL_TIME = { minTimeMs: -Infinity, maxTimeMs: Infinity };

/** One for each thread, made at the first overlap. */
let kernel: ChunkKernel | undefined;
let codec: SampleCodec | undefined;

/** Samples outside of `range` do not vote, and may be dropped. */
export function byMajority(range: TimeRange = ALL_TIME, onConflict?: OnConflict): Reconcile {
  return (chunks, copies) => {
    const runs = overlappingRuns(chunks);
    const decided = runs.map((run) => decide(run, range, copies, onConflict));
    if (decided.every((one) => one === undefined)) return undefined;
    return runs.flatMap((run, at) => decided[at] ?? run.chunks);
  };
}

export function overlappingRuns<Chunk extends EncodedChunk>(
  chunks: readonly Chunk[],
): Run<Chunk>[] {
  const runs: Run<Chunk>[] = [];
  for (const chunk of chunks) {
    const [last, { minTimeMs, maxTimeMs }] = [runs.at(-1), chunk];
    if (last !== undefined && minTimeMs <= last.maxTimeMs) {
      last.chunks.push(chunk);
      last.maxTimeMs = Math.max(last.maxTimeMs, maxTimeMs);
    } else runs.push({ chunks: [chunk], minTimeMs, maxTimeMs });
  }
  return runs;
}

/** The chunks that replace the run, if any. */
function decide(
  run: Run,
  range: TimeRange,
  copies: readonly Copy[],
  onConflict: OnConflict | undefined,
): EncodedChunk[] | undefined {
  const times = conflictingTimes(run.chunks);
  if (times.length === 0) return undefined;
  const span = {
    minTimeMs: Math.max(run.minTimeMs, range.minTimeMs),
    maxTimeMs: Math.min(run.maxTimeMs, range.maxTimeMs),
  };
  const voters = copies.map(({ set, series }) => chunksOf(set, series, span));
  const winners = new Map<number, Preferred>();
  let isTied = false;
  for (const { timeMs, candidates } of tally(voters, times)) {
    if (candidates.length < 2) continue;
    const most = maxOf(candidates.map(({ votes }) => votes));
    const [winner, rival] = candidates.filter(({ votes }) => votes === most);
    if (winner !== undefined && rival === undefined) winners.set(timeMs, winner);
    else isTied = true;
  }
  if (isTied || winners.size > 0) onConflict?.(isTied, span);
  if (winners.size === 0) return undefined;
  codec ??= new SampleCodec();
  const sorted = voters.flat().sort((left, right) => left.minTimeMs - right.minTimeMs);
  return codec.encodeCopies(codec.decodePreferring(sorted, winners));
}

export function hasSamples({ encoding }: EncodedChunk): boolean {
  return isSampleEncoding(encoding) || encoding === CHUNK_ENCODING.raw;
}

export function conflictingTimes(chunks: readonly EncodedChunk[]): readonly number[] {
  if (chunks.length < 2 || !chunks.every(hasSamples)) return [];
  try {
    return (kernel ??= new ChunkKernel()).conflictingTimes(chunks);
  } catch (error) {
    // The reader of the samples reports it, and can name the series.
    if (error instanceof OpError && error.code === "corruption") return [];
    throw error;
  }
}

/** A copy with out-of-order chunks may have several values. It votes for the first, which it would keep. */
function tally(voters: readonly EncodedChunk[][], times: readonly number[]): Ballot[] {
  const ballots = Array.from(
    Float64Array.from(times)
      .sort()
      .filter((timeMs, at, all) => timeMs !== all[at - 1]),
    (timeMs): Ballot => ({ timeMs, candidates: [], lastVoter: -1 }),
  );
  for (const [voter, chunks] of voters.entries()) {
    let first = 0;
    for (const chunk of chunks) {
      const samples = (kernel ??= new ChunkKernel()).fingerprints([chunk]);
      while ((ballots[first]?.timeMs ?? Infinity) < chunk.minTimeMs) first++;
      for (let next = first, at = 0; next < ballots.length && at < samples.times.length; next++) {
        const ballot = ballots[next] as Ballot;
        while ((samples.times[at] ?? Infinity) < ballot.timeMs) at++;
        if (samples.times[at] !== ballot.timeMs || rankAt(samples, at) < RANK_OTHER) continue;
        if (ballot.lastVoter === voter) continue;
        ballot.lastVoter = voter;
        const value = samples.values[at] as number;
        const known = ballot.candidates.find((one) => Object.is(one.value, value));
        if (known === undefined) ballot.candidates.push({ value, chunk, votes: 1 });
        else known.votes++;
      }
    }
  }
  return ballots;
}
