/**
 * Pages are written with paths from the root and sent with relative ones. A proxy may serve us
 * below a path that it strips, and only the browser knows that path.
 */
import type { FastifyReply, FastifyRequest } from "fastify";
import { pathOf } from "../http/parameters.ts";
import { escapeHtml } from "./html.ts";

/** Text in a page is escaped, so a bare quote is always one of our own attributes. */
const PATH_ATTRIBUTE = /(\s(?:href|src|action|data-root)=")(\/[^"]*)/g;
const FORWARDED_PREFIX = /^(?:\/[\w~-][\w.~-]*)+$/;

/** The URL of our root as the page of this request can write it, with a slash at the end. */
function rootOf(request: FastifyRequest, pathPrefix: string): string {
  // With it the first page also works at the proxy's path without a slash at the end.
  const stripped = request.headers["x-forwarded-prefix"]?.toString().replace(/\/$/, "") ?? "";
  if (FORWARDED_PREFIX.test(stripped) && pathPrefix === "") return `${stripped}/`;
  const depth = pathOf(request.url).split("/").length - pathPrefix.split("/").length - 1;
  if (depth < 0) return `.${pathPrefix.slice(pathPrefix.lastIndexOf("/"))}/`;
  return "../".repeat(depth) || "./";
}

export function withRelativeLinks(
  page: string,
  request: FastifyRequest,
  pathPrefix: string,
): string {
  const root = escapeHtml(rootOf(request, pathPrefix));
  const prefixLength = escapeHtml(pathPrefix).length + 1;
  return page.replace(
    PATH_ATTRIBUTE,
    (_all, attribute: string, path: string) => attribute + root + path.slice(prefixLength),
  );
}

/** After a form. Programs get the path from the root, which they may compare. */
export function redirectTo(reply: FastifyReply, pathPrefix: string, path: string): FastifyReply {
  const { request } = reply;
  const isBrowser = request.headers.accept?.includes("text/html") === true;
  const isRelative = isBrowser || request.headers["x-forwarded-prefix"] !== undefined;
  const root = isRelative ? rootOf(request, pathPrefix) : `${pathPrefix}/`;
  return reply.redirect(root + path.slice(1), 302);
}
