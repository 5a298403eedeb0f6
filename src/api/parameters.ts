/** Parses API parameters. Failures are OpError "bad-data" with Prometheus 3.5's messages. */

import { OpError } from "../base/errors.ts";
import { parseFloatStrict, parseTimeMs } from "../http/time-parameter.ts";
import { quoteGo } from "../promql/syntax/go-text.ts";
import { DURATION_MS_MAX, readDurationMs } from "../promql/syntax/number-literal.ts";
import { badData, invalidParameter } from "../query/errors.ts";

/** Prometheus' limit on points per series. */
const STEPS_MAX = 11_000;

/** Larger than any result, and a safe integer as RPC validation requires. */
const LIMIT_MAX = 2 ** 32;

export function requiredTimeMs(parameters: URLSearchParams, name: string): number {
  const text = parameters.get(name) ?? "";
  const timeMs = parseTimeMs(text);
  if (timeMs === undefined) throw invalidParameter(name, cannotParseTime(text));
  return timeMs;
}

export function optionalTimeMs(
  parameters: URLSearchParams,
  name: string,
  absentMs: number,
): number {
  const text = parameters.get(name) ?? "";
  if (text === "") return absentMs;
  const timeMs = parseTimeMs(text);
  if (timeMs === undefined) {
    throw invalidParameter(name, `invalid time value for '${name}': ${cannotParseTime(text)}`);
  }
  return timeMs;
}

function cannotParseTime(text: string): string {
  return `cannot parse ${quoteGo(text)} to a valid timestamp`;
}

export function optionalTimeoutMs(parameters: URLSearchParams): number | undefined {
  const text = parameters.get("timeout") ?? "";
  return text === ""
    ? undefined
    : mustParseDurationMs(text, (why) => invalidParameter("timeout", why));
}

/** `lookback_delta`; undefined when absent or 0, which both mean the default. */
export function optionalLookbackMs(parameters: URLSearchParams): number | undefined {
  const text = parameters.get("lookback_delta") ?? "";
  if (text === "") return undefined;
  const lookbackMs = mustParseDurationMs(text, (why) =>
    badData(`error parsing lookback delta duration: ${why}`),
  );
  return lookbackMs > 0 ? Math.trunc(lookbackMs) : undefined;
}

/** `max_source_resolution`, as in Thanos; "auto" is exact, like 0. undefined when absent. */
export function optionalResolutionMs(parameters: URLSearchParams): number | "auto" | undefined {
  const name = "max_source_resolution";
  const text = parameters.get(name) ?? "";
  if (text === "") return undefined;
  if (text === "auto") return text;
  const resolutionMs = mustParseDurationMs(text, (why) => invalidParameter(name, why));
  if (resolutionMs < 0) throw invalidParameter(name, "the resolution must not be negative");
  return resolutionMs;
}

/** `limit`; 0 (unlimited) when absent. */
export function limitOf(parameters: URLSearchParams): number {
  const text = parameters.get("limit") ?? "";
  if (text === "") return 0;
  if (!/^[+-]?[0-9]+$/.test(text)) {
    throw invalidParameter("limit", `strconv.Atoi: parsing ${quoteGo(text)}: invalid syntax`);
  }
  const limit = Number(text);
  // The largest int64 rounds to 2^63.
  if (Math.abs(limit) > 2 ** 63) {
    throw invalidParameter("limit", `strconv.Atoi: parsing ${quoteGo(text)}: value out of range`);
  }
  if (limit < 0) throw invalidParameter("limit", "limit must be non-negative");
  return Math.min(limit, LIMIT_MAX);
}

export function optionalInteger(parameters: URLSearchParams, name: string): number | undefined {
  const text = parameters.get(name) ?? "";
  if (text === "") return undefined;
  if (!/^[+-]?[0-9]{1,18}$/.test(text)) throw badData(`${name} must be a number`);
  return Number(text);
}

/** Go's syntax for booleans. */
export function optionalBoolean(parameters: URLSearchParams, name: string): boolean | undefined {
  const text = parameters.get(name) ?? "";
  if (text === "") return undefined;
  if (/^(?:1|t|true)$/i.test(text)) return true;
  if (/^(?:0|f|false)$/i.test(text)) return false;
  throw invalidParameter(name, `${quoteGo(text)} is neither true nor false`);
}

export interface RangeParameters {
  readonly startMs: number;
  readonly endMs: number;
  readonly stepMs: number;
}

/** `start`, `end` and `step`, checked in Prometheus' order. */
export function rangeOf(parameters: URLSearchParams): RangeParameters {
  const startMs = requiredTimeMs(parameters, "start");
  const endMs = requiredTimeMs(parameters, "end");
  if (endMs < startMs) {
    throw invalidParameter("end", "end timestamp must not be before start time");
  }
  const stepMs = mustParseDurationMs(parameters.get("step") ?? "", (why) =>
    invalidParameter("step", why),
  );
  if (stepMs <= 0) throw stepTooSmall();
  if (Math.floor((endMs - startMs) / stepMs) > STEPS_MAX) {
    throw badData(
      "exceeded maximum resolution of 11,000 points per timeseries. Try decreasing the query resolution (?step=XX)",
    );
  }
  // Steps have millisecond precision. Prometheus divides by zero here.
  if (stepMs < 1) throw stepTooSmall();
  return { startMs, endMs, stepMs: Math.trunc(stepMs) };
}

function stepTooSmall(): OpError<"bad-data"> {
  return invalidParameter(
    "step",
    "zero or negative query resolution step widths are not accepted. Try a positive integer",
  );
}

/** Decimal seconds or a Prometheus duration ("1h30m"). The result may be fractional. */
export function mustParseDurationMs(text: string, refuse: (why: string) => OpError): number {
  const seconds = parseFloatStrict(text);
  if (seconds !== undefined) {
    if (Math.abs(seconds * 1000) > DURATION_MS_MAX) {
      throw refuse(`cannot parse ${quoteGo(text)} to a valid duration. It overflows int64`);
    }
    // Through nanoseconds, so that 0.1 s is exactly 100 ms.
    return Math.trunc(seconds * 1e9) / 1e6;
  }
  const durationMs = /^(?:\d+[a-z]+)+$/.test(text) ? readDurationMs(text) : undefined;
  if (typeof durationMs === "number") return durationMs;
  throw refuse(`cannot parse ${quoteGo(text)} to a valid duration`);
}
