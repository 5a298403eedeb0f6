/** Reads the times of an append's accepted samples from the head's report. */
import * as Report from "../layout/head-report.ts";
import { fromInt64 } from "./head-memory.ts";

/** Both ends are times of samples. */
export interface SampleTimes {
  readonly oldestMs: number;
  readonly newestMs: number;
}

export interface AcceptedTimes {
  /** This is Infinity if no sample was accepted. */
  readonly oldestMs: number;
  /** This is -Infinity if no sample was accepted. */
  readonly newestMs: number;
  /** These are the samples before `oldBeforeMs`, if there were any. */
  readonly old: SampleTimes | undefined;
  /** These are the samples before `lateBeforeMs`, if there were any. `names` is a view of a filter (storage/name-filter.ts). */
  readonly late: { readonly newestMs: number; readonly names: Uint32Array } | undefined;
}

export function acceptedTimes(view: DataView, at: number): AcceptedTimes {
  const timeAt = (field: number): number => fromInt64(view.getBigInt64(at + field, true));
  const [oldMs, lateMs] = [timeAt(Report.NEWEST_TOLD), timeAt(Report.NEWEST_LATE)];
  const namesAt = view.byteOffset + at + Report.LATE_NAMES;
  return {
    oldestMs: timeAt(Report.OLDEST_ACCEPTED),
    newestMs: timeAt(Report.NEWEST_ACCEPTED),
    old:
      oldMs === -Infinity ? undefined : { oldestMs: timeAt(Report.OLDEST_TOLD), newestMs: oldMs },
    late:
      lateMs === -Infinity
        ? undefined
        : {
            newestMs: lateMs,
            names: new Uint32Array(view.buffer, namesAt, Report.NAME_FILTER_BITS / 32),
          },
  };
}
