/** The form in which a client gets an error: Prometheus' JSON, a page for a browser, or else plain text. */
import type { FastifyReply, FastifyRequest } from "fastify";
import { wantsJson } from "./accept.ts";
import type { ErrorAnswer } from "./errors.ts";
import type { HttpOptions } from "./options.ts";
import { pathOf } from "./parameters.ts";

/** Sets the headers of a page, and returns its text. */
export type ErrorPage = (answer: ErrorAnswer, reply: FastifyReply) => string;

const JSON_TYPE = "application/json; charset=utf-8";

export function errorBody(
  answer: ErrorAnswer,
  reply: FastifyReply,
  { pathPrefix, prometheusPrefix }: HttpOptions,
  page: ErrorPage | undefined,
): string {
  const { request } = reply;
  const { status, errorType, message } = answer;
  const path = pathOf(request.url);
  if (page !== undefined && opensPage(request) && `${path}/`.startsWith(`${pathPrefix}/`)) {
    return page(answer, reply);
  }
  if (path.startsWith(`${pathPrefix}${prometheusPrefix}/`)) {
    void reply.type(JSON_TYPE);
    return JSON.stringify({ status: "error", errorType, error: message });
  }
  if (wantsJson(request) && (status === 403 || request.routeOptions.config?.access === "team")) {
    void reply.type(JSON_TYPE);
    return JSON.stringify({ error: message });
  }
  void reply.type("text/plain; charset=utf-8");
  return `${message}\n`;
}

/** Some HTTP libraries accept HTML by default, so the APIs never respond with a page. */
function opensPage(request: FastifyRequest): boolean {
  if (request.headers.accept?.includes("text/html") !== true || wantsJson(request)) return false;
  if (pathOf(request.url).includes("/api/")) return false;
  const access = request.routeOptions.config?.access;
  if (access === undefined) return request.method === "GET";
  return access === "page" || access === "team" || access === "operator";
}
