import { truncateToInt64 } from "./go-math.ts";

/** The calendar repeats after 400 years, to the day of the week. */
const CYCLE_SECONDS = 12_622_780_800;
const CYCLE_YEARS = 400;

/** Parts of a date (UTC), of seconds since 1970. They hold for all of int64, far beyond what a JavaScript Date can say. */
export const DATE_FUNCTIONS: Readonly<Record<string, ((seconds: number) => number) | undefined>> = {
  minute: (seconds) => within(seconds).date.getUTCMinutes(),
  hour: (seconds) => within(seconds).date.getUTCHours(),
  day_of_week: (seconds) => within(seconds).date.getUTCDay(),
  day_of_month: (seconds) => within(seconds).date.getUTCDate(),
  day_of_year: (seconds) => {
    const { date } = within(seconds);
    const newYear = Date.UTC(date.getUTCFullYear(), 0, 1);
    return Math.floor((date.getTime() - newYear) / 86_400_000) + 1;
  },
  days_in_month: (seconds) => {
    const { date } = within(seconds);
    return new Date(Date.UTC(date.getUTCFullYear(), date.getUTCMonth() + 1, 0)).getUTCDate();
  },
  month: (seconds) => within(seconds).date.getUTCMonth() + 1,
  year: (seconds) => {
    const { date, cycles } = within(seconds);
    return date.getUTCFullYear() + cycles * CYCLE_YEARS;
  },
};

/** The same moment in the cycle that begins in 1970, and how many cycles away it is. */
function within(value: number): { date: Date; cycles: number } {
  let seconds = truncateToInt64(value);
  // Go counts from a year that the least int64 lies before: it comes out at the other end of time.
  if (seconds === -(2 ** 63)) seconds = 2 ** 63;
  const cycles = Math.floor(seconds / CYCLE_SECONDS);
  let inside = seconds % CYCLE_SECONDS;
  if (inside < 0) inside += CYCLE_SECONDS;
  return { date: new Date(inside * 1000), cycles };
}
