/** UTC days ("2026-03-02") and months ("2026-03"). As text, they sort by time. */
export const DAY_MS = 86_400_000;
/** Whole months of usage that are kept, besides the current one. */
export const MONTHS_KEPT = 13;

export function dayOf(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(0, 10);
}

export function monthOf(day: string): string {
  return day.slice(0, 7);
}

/** Of a day or a month. */
export function startOf(period: string): number {
  return Date.parse(period);
}

export function addMonths(month: string, count: number): string {
  const start = new Date(startOf(month));
  return monthOf(dayOf(Date.UTC(start.getUTCFullYear(), start.getUTCMonth() + count)));
}

export function lastDayOf(month: string): string {
  return dayOf(startOf(addMonths(month, 1)) - DAY_MS);
}

/** Oldest first. */
export function keptMonths(nowMs: number): string[] {
  const current = monthOf(dayOf(nowMs));
  return Array.from({ length: MONTHS_KEPT + 1 }, (_, i) => addMonths(current, i - MONTHS_KEPT));
}

/** Includes both ends. */
export function daysBetween(first: string, last: string): string[] {
  const length = Math.max(0, (startOf(last) - startOf(first)) / DAY_MS + 1);
  return Array.from({ length }, (_, i) => dayOf(startOf(first) + i * DAY_MS));
}
