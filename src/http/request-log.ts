/**
 * One line for each request when it is over: the only place where a failed request is logged by itself. Level by outcome
 * (errors.ts); at debug what succeeded, and what a route answers by itself: a /ready that says "not yet" is no failure.
 */
import type { FastifyRequest } from "fastify";
import { BugError } from "../base/assert.ts";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import type { ErrorRule } from "./error-rules/rule.ts";
import { pathOf } from "./parameters.ts";

/** A path, or a message that quotes the request, can be a megabyte long. */
const TEXT_LENGTH_MAX = 16 * 1024;
/** Browsers ask for these by themselves, at the root whatever the path prefix. */
const BROWSER_ICON = /^\/(favicon\.ico|apple-touch-icon[\w-]*\.png)$/;

export interface RequestOutcome {
  readonly status: number;
  readonly durationMs: number;
  readonly requestBytes: number;
  readonly responseBytes: number;
}

/** What the error handler leaves for the line. */
export interface RequestFailure {
  readonly error: unknown;
  readonly level: ErrorRule["level"];
}

export function logRequest(logger: Logger, request: FastifyRequest, outcome: RequestOutcome): void {
  const { failure } = request;
  if (failure === undefined && logger.dropsDebug === true) return;
  const fields: Record<string, unknown> = {
    method: request.method,
    path: pathOf(request.url).slice(0, TEXT_LENGTH_MAX),
    status: outcome.status,
    durationMs: Math.round(outcome.durationMs * 1000) / 1000,
  };
  if (request.tenant !== "") fields["tenant"] = request.tenant;
  if (request.caller !== undefined) fields["caller"] = request.caller.name;
  fields["requestBytes"] = outcome.requestBytes;
  fields["responseBytes"] = outcome.responseBytes;
  if (failure === undefined) logger.debug(fields, "request");
  else
    logger[levelOf(request, failure)]({ ...fields, ...failureFields(failure) }, "request failed");
}

/** Senders repeat their mistakes many times a second, so their warnings are rate-limited (rejection-lines.ts). */
function levelOf(request: FastifyRequest, { level }: RequestFailure): ErrorRule["level"] {
  if (level !== "warn") return level;
  const isIcon = request.is404 && BROWSER_ICON.test(pathOf(request.url));
  return isIcon || request.routeOptions.config.isPush === true ? "debug" : level;
}

/** Operational errors explain themselves; anything else, also behind one, comes with its stack. */
function failureFields({ error }: RequestFailure): Record<string, unknown> {
  if (error instanceof OpError) {
    const { cause } = error;
    const isExplained = cause === undefined || cause instanceof OpError;
    return {
      code: error.code,
      reason: error.message.slice(0, TEXT_LENGTH_MAX),
      ...(isExplained ? {} : { err: cause }),
    };
  }
  if (error instanceof BugError) return { bug: true, err: error };
  return { err: error };
}
