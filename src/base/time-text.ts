/** RFC 3339 in UTC, or `outOfRange` for a time that Date cannot hold. Samples and requests may have such times. */
export function timeText(timeMs: number, outOfRange = `${timeMs} ms`): string {
  return new Date(timeMs).toJSON() ?? outOfRange;
}

/** As `timeText`, without the milliseconds. */
export function secondText(timeMs: number): string {
  return timeText(timeMs).replace(/\.\d+Z$/, "Z");
}
