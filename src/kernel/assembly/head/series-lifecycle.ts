/** Creates and drops the series of a head, with their labels and WAL entries. */
import { putBytes, putU8, putVarint } from "../base/buffer";
import { releaseClosed } from "./closed-chunks";
import { noteCreated, noteDropped } from "./hidden-parts";
import { addPosting, ENTRY_SERIES, indexGrowth, internPair, pairRecord, pairWalId } from "./label-index";
import { allocArea, hasRoom, releaseArea } from "../base/memory";
import { releaseOpen } from "./open-histograms";
import { releaseLate } from "./out-of-order";
import { postingsGrowth } from "./postings";
import * as R from "../base/reader";
import * as S from "./series";
import { POSTINGS } from "../../layout/head-reads";

/** Labels in canonical label bytes, or -1 if they are malformed. */
export function countLabels(at: usize, end: usize): i32 {
  const reader = R.open(at, end);
  let labelCount: i32 = 0;
  while (!R.atEnd(reader)) {
    R.readSlice(reader);
    R.readSlice(reader);
    labelCount++;
  }
  return R.failed(reader) || labelCount > 0xffff ? -1 : labelCount;
}

/**
 * A series from canonical label bytes that were checked; its ref, or -1 if memory is short. One series can double tables and
 * postings by hundreds of MiB, so room is checked first: a trap would leave the head ahead of its WAL.
 */
export function createFromLabels(h1: u64, h2: u64, at: usize, end: usize, log: usize): i32 {
  const labelCount = countLabels(at, end);
  if (!hasRoom(indexGrowth(labelCount))) return -1;
  const pairs = allocArea(<usize>labelCount << 2);
  const reader = R.open(at, end);
  let growth = S.tableGrowth();
  for (let i = 0; i < labelCount; i++) {
    const nameLength = R.readSlice(reader);
    const name = R.sliceAddress;
    const valueLength = R.readSlice(reader);
    const pair = internPair(name, nameLength, R.sliceAddress, valueLength, log);
    store<u32>(pairs + (<usize>i << 2), pair);
    growth += postingsGrowth(pairRecord(pair) + POSTINGS);
  }
  if (!hasRoom(growth)) {
    releaseArea(pairs, <usize>labelCount << 2);
    return -1;
  }
  const ref = createFromPairs(S.nextSeriesWalId(), h1, h2, pairs, labelCount);
  putU8(log, ENTRY_SERIES);
  putSeriesHead(log, S.recordOf(ref));
  return <i32>ref;
}

/** The series takes over the area `pairs`. Returns its ref. */
export function createFromPairs(walId: u64, h1: u64, h2: u64, pairs: usize, pairCount: u32): u32 {
  const ref = S.createSeries(walId, h1, h2);
  const record = S.recordOf(ref);
  store<u32>(record, <u32>pairs, S.PAIRS);
  store<u16>(record, <u16>pairCount, S.PAIR_COUNT);
  for (let i: u32 = 0; i < pairCount; i++) addPosting(load<u32>(pairs + (<usize>i << 2)), ref);
  noteCreated(ref, record);
  return ref;
}

/** Varint WAL id, 16 bytes SeriesId, varint pair count, varint WAL ids of the pairs. */
export function putSeriesHead(log: usize, record: usize): void {
  putVarint(log, load<u64>(record, S.WAL_ID));
  putBytes(log, record, 16);
  const pairCount: u32 = load<u16>(record, S.PAIR_COUNT);
  const pairs = <usize>load<u32>(record, S.PAIRS);
  putVarint(log, pairCount);
  for (let i: u32 = 0; i < pairCount; i++) putVarint(log, pairWalId(load<u32>(pairs + (<usize>i << 2))));
}

/** A series and everything it holds goes; its postings stay until `purgePostings`. */
export function dropSeries(record: usize, ref: u32): void {
  noteDropped(ref, record);
  releaseOpen(record);
  releaseClosed(record);
  releaseLate(record);
  releaseArea(load<u32>(record, S.PAIRS), <usize>load<u16>(record, S.PAIR_COUNT) << 2);
  S.removeSeries(ref);
}

export function labelsAreWhole(seriesCount: u32, labels: usize, labelOffsets: usize): bool {
  for (let i: u32 = 0; i < seriesCount; i++) {
    const start = load<u32>(labelOffsets + (<usize>i << 2));
    const end = load<u32>(labelOffsets + (<usize>i << 2), 4);
    if (countLabels(labels + start, labels + end) < 0) return false;
  }
  return true;
}
