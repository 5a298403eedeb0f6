/** Usage is kept for 13 whole months, whatever happens to the tenants. */
import { keptMonths, MONTHS_KEPT } from "../../metering/calendar.ts";
import { METERING_FOLDER, parseKey } from "../../metering/records.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { Action } from "./actions.ts";
import type { ClockCheck } from "./clock-check.ts";

/** The newest 14 months that have records stay in any case, so that a clock that is years ahead cannot expire them all. */
export async function* planMeteringExpiry(
  bucket: Bucket,
  times: Pick<ClockCheck, "read">,
  signal: AbortSignal,
): AsyncGenerator<Action> {
  const listing = bucket.list(METERING_FOLDER, { delimiter: "/", signal });
  const keys = await Array.fromAsync(listing, ({ key }) => key);
  const months = keys.filter((key) => /\/\d{4}-\d\d\/$/.test(key));
  for (const folder of months.slice(0, -(MONTHS_KEPT + 1))) {
    const { bucketNowMs, pauseReason } = await times.read(signal);
    if (bucketNowMs === undefined || pauseReason !== undefined) return;
    if (folder >= `${METERING_FOLDER}${keptMonths(bucketNowMs)[0]}`) return;
    for await (const { key } of bucket.list(folder, { signal }))
      if (parseKey(key) !== undefined) yield { kind: "expire-metering", key };
  }
}
