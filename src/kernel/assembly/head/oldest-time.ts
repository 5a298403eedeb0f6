import { markFiles, minClosedTime } from "./closed-chunks";
import { lateCount, lateSamples } from "./out-of-order";
import * as S from "./series";

/** The oldest time of all series; i64.MAX without samples. Also marks the head-chunk files that they use. */
export function oldestStoredTime(used: usize, firstFile: u32, files: u32): i64 {
  let oldest = i64.MAX_VALUE;
  const end = S.seriesEnd();
  for (let ref = S.nextLive(0, end); ref < end; ref = S.nextLive(ref + 1, end)) {
    const record = S.recordOf(ref);
    if (files != 0) markFiles(record, used, firstFile, files);
    oldest = oldestTime(record, oldest);
  }
  return oldest;
}

/** Of one series, or `oldest` if that is earlier. */
export function oldestTime(record: usize, oldest: i64): i64 {
  if (load<u32>(record, S.OPEN_CHUNK) != 0) oldest = min<i64>(oldest, load<i64>(record, S.OPEN_MIN_TIME));
  oldest = minClosedTime(record, oldest);
  return lateCount(record) != 0 ? min<i64>(oldest, load<i64>(lateSamples(record))) : oldest;
}
