import { OpError } from "../../base/errors.ts";

/** What is wrong with a query, in Prometheus' words, and where: `offset` is into the text, in UTF-16 units. */
export function parseError(input: string, offset: number, message: string): OpError<"bad-data"> {
  return new OpError("bad-data", `${position(input, offset)}: parse error: ${message}`, { offset });
}

/** "line:column", both from 1; columns count bytes, as in Prometheus. */
export function position(input: string, offset: number): string {
  if (input === "") return "unknown position";
  const before = input.slice(0, offset);
  const lineStart = before.lastIndexOf("\n") + 1;
  const line = before.split("\n").length;
  return `${line}:${Buffer.byteLength(before.slice(lineStart), "utf8") + 1}`;
}

/** Of a place that `position` has named. */
export function offsetOf(input: string, place: string): number {
  const [line = 1, column = 1] = place.split(":").map(Number);
  const lines = input.split("\n").slice(0, line);
  const last = Buffer.from(lines.pop() ?? "").toString("utf8", 0, column - 1);
  return lines.reduce((sum, { length }) => sum + length + 1, last.length);
}
