/** The parameters of /usage. */
import type { FastifyRequest } from "fastify";
import * as z from "zod";
import { OpError } from "../../base/errors.ts";
import { wantsJson } from "../../http/accept.ts";
import { requestParameters } from "../../http/parameters.ts";
import { addMonths, dayOf, keptMonths, lastDayOf, monthOf } from "../../metering/calendar.ts";

const FORMATS = ["html", "json", "csv"] as const;

export function formatOf(request: FastifyRequest): (typeof FORMATS)[number] {
  const asked = requestParameters(request).get("format");
  if (!asked) {
    if (request.headers.accept?.includes("text/csv")) return "csv";
    return wantsJson(request) ? "json" : "html";
  }
  const format = FORMATS.find((one) => one === asked);
  if (format !== undefined) return format;
  throw new OpError("bad-request", `format=${asked} is not one of ${FORMATS.join(", ")}`);
}

/** By default from the start of the month before `end`. It is cut to the days that can have records. */
export function rangeOf(
  parameters: URLSearchParams,
  nowMs: number,
): { readonly start: string; readonly end: string } {
  const [oldest, today] = [`${keptMonths(nowMs)[0]}-01`, dayOf(nowMs)];
  const dayFrom = (name: "start" | "end"): string | undefined => {
    const text = parameters.get(name);
    if (!text) return undefined;
    if (z.iso.date().safeParse(text).success) return text;
    if (z.iso.date().safeParse(`${text}-01`).success)
      return name === "start" ? `${text}-01` : lastDayOf(text);
    const message = `${name}=${text} is neither a day such as 2026-03-02 nor a month such as 2026-03`;
    throw new OpError("bad-request", message);
  };
  const end = dayFrom("end") ?? today;
  if (end < oldest)
    throw new OpError("bad-request", `end=${end} is too early: usage is kept from ${oldest}`);
  const last = end < today ? end : today;
  const start = dayFrom("start") ?? `${addMonths(monthOf(last), -1)}-01`;
  if (start > last) throw new OpError("bad-request", `start=${start} is after ${last}`);
  return { start: start > oldest ? start : oldest, end: last };
}
