import type { FastifyRequest } from "fastify";
import { OpError } from "../base/errors.ts";

/** In the URL, and in a form. */
export const PARAMETERS_MAX = 10_000;
/** Of all values of one name: what a URL can hold. `query` has a setting of its own. */
export const PARAMETER_LENGTH_MAX = 2 ** 20;

/**
 * Parameters of the query API: those of a form body first, then those of the URL, as Go's `FormValue` orders them.
 * The fields of a multipart form come last, also as there. Throws OpError "bad-data" beyond the limits.
 */
export function requestParameters(request: FastifyRequest): URLSearchParams {
  // A short form has no value that is too long.
  if (isForm(request) && !request.url.includes("?") && isShort(request))
    return bodyParameters(request);
  const fromUrl = urlParameters(request);
  for (const [name, value] of request.multipart ?? []) fromUrl.append(name, value);
  if (!isForm(request)) return request.multipart === undefined ? fromUrl : withinLength(fromUrl);
  const parameters = bodyParameters(request);
  for (const [name, value] of fromUrl) parameters.append(name, value);
  return withinLength(parameters);
}

export function urlParameters(request: FastifyRequest): URLSearchParams {
  return parsed(queryOf(request.url));
}

/** The fields of either kind of form. */
export function bodyParameters(request: FastifyRequest): URLSearchParams {
  if (isForm(request)) return parsed((request.body as Buffer).toString("utf8"));
  return request.multipart ?? new URLSearchParams();
}

function parsed(text: string): URLSearchParams {
  for (let count = 1, at = text.indexOf("&"); at >= 0; at = text.indexOf("&", at + 1)) {
    if (++count > PARAMETERS_MAX)
      throw new OpError("bad-data", `the request has more than ${PARAMETERS_MAX} parameters`);
  }
  return new URLSearchParams(text);
}

function withinLength(parameters: URLSearchParams): URLSearchParams {
  const lengths = new Map<string, number>();
  for (const [name, value] of parameters) {
    const length = (lengths.get(name) ?? 0) + value.length;
    lengths.set(name, length);
    if (length <= PARAMETER_LENGTH_MAX || name === "query") continue;
    const message = `invalid parameter ${JSON.stringify(name.slice(0, 100))}: its values have more than ${PARAMETER_LENGTH_MAX} characters`;
    throw new OpError("bad-data", message);
  }
  return parameters;
}

function isForm(request: FastifyRequest): boolean {
  const type = request.headers["content-type"] ?? "";
  return Buffer.isBuffer(request.body) && /^application\/x-www-form-urlencoded\b/i.test(type);
}

function isShort({ body }: FastifyRequest): boolean {
  return (body as Buffer).length <= PARAMETER_LENGTH_MAX;
}

function queryOf(url: string): string {
  const start = url.indexOf("?");
  return start < 0 ? "" : url.slice(start + 1);
}

/** Without the query. */
export function pathOf(url: string): string {
  const start = url.indexOf("?");
  return start < 0 ? url : url.slice(0, start);
}
