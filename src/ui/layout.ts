/** The frame of every page, and how a page is sent. */

import type { FastifyReply, FastifyRequest } from "fastify";
import { isRestricted } from "../http/label-policy.ts";
import { type Html, html } from "./html.ts";
import { withRelativeLinks } from "./links.ts";
import { CARDINALITY_PATH, TENANTS_PATH, USAGE_PATH } from "./paths.ts";
import { ACTIVE_PATH } from "./queries/tabs.ts";
import { RULES_PATH } from "./rules/rules-source.ts";
import { hasSeveralTenants } from "./visible-tenants.ts";

/** Nothing from elsewhere, no inline script or style, no framing: injected markup could do nothing. */
const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "style-src 'self'",
  "script-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'self'",
  "frame-ancestors 'none'",
].join("; ");

export const CONFIGURATION_PATH = "/configuration";

export interface PageFrame {
  /** In front of every link. */
  readonly pathPrefix: string;
  readonly version: string;
  /** Of the first ring of the process. */
  readonly ringPath?: string | undefined;
  /** Of the tenants with blocks in object storage, if this process has to do with them. */
  readonly blocksPath?: string | undefined;
  /** The process answers queries: the first page is the one for them. */
  readonly hasExplore?: boolean;
  readonly hasQueries?: boolean;
  readonly hasRules?: boolean;
  readonly hasCardinality?: boolean;
  readonly hasUsage?: boolean;
}

export interface Page {
  readonly title: string;
  readonly body: Html;
  /** Asked for again every few seconds, and updated in place (assets/live-script.ts). */
  readonly isLive?: boolean;
  /** For broad tables. */
  readonly isWide?: boolean;
  /** Names below /ui/. */
  readonly styles?: readonly string[];
  readonly scripts?: readonly string[];
}

export function sendPage(reply: FastifyReply, frame: PageFrame, page: Page): FastifyReply {
  return reply.send(pageText(reply, frame, page));
}

/** Also sets the headers. */
export function pageText(reply: FastifyReply, frame: PageFrame, page: Page): string {
  const { request } = reply;
  void reply
    .type("text/html; charset=utf-8")
    .header("content-security-policy", CONTENT_SECURITY_POLICY)
    .header("x-content-type-options", "nosniff")
    .header("referrer-policy", "same-origin")
    .header("cache-control", "no-store");
  return withRelativeLinks(renderPage(frame, page, request), request, frame.pathPrefix);
}

/** Without Explore, "/" is the operator's status page. */
export function homePath({ hasExplore }: PageFrame, { seesAll }: FastifyRequest): string {
  return hasExplore === true || seesAll ? "/" : TENANTS_PATH;
}

function renderPage(frame: PageFrame, page: Page, request: FastifyRequest): string {
  const { pathPrefix, version } = frame;
  const { title, body, isLive = false, isWide = false, styles = [], scripts = [] } = page;
  const asset = (name: string): string => `${pathPrefix}/ui/${name}?v=${version}`;
  const liveBar = html`<p class="live" data-live-bar="live" hidden><span></span> <button type="button"></button></p>`;
  return html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title} · Muninn</title>
${["style.css", ...styles].map(
  (name) => html`<link rel="stylesheet" href="${asset(name)}">
`,
)}<script src="${asset("scheme.js")}"></script>
</head>
<body${isWide ? html` class="wide"` : undefined}>
<header>
<a href="${pathPrefix}${homePath(frame, request)}"><span class="mark">M</span><b>Muninn</b></a>
${isLive ? liveBar : undefined}
<nav>${navigation(frame, request)}</nav>
<button type="button" class="scheme" data-scheme-switch hidden></button>
</header>
<main>
${body}
</main>
<footer>Muninn ${version}</footer>
${[...(isLive ? ["live.js"] : []), ...scripts].map(
  (name) => html`<script src="${asset(name)}" defer></script>
`,
)}</body>
</html>
`.text;
}

/** Only the pages that the request may open. */
function navigation(frame: PageFrame, request: FastifyRequest): Html[] {
  const { pathPrefix, ringPath, blocksPath, hasQueries, hasRules, hasCardinality } = frame;
  const { seesAll, caller } = request;
  const mayRead = caller?.scopes.has("read") ?? true;
  const isTeam = seesAll || mayRead;
  const isWholeTeam = isTeam && !isRestricted(request);
  const tenantsText = hasSeveralTenants(request) ? "Tenants" : "Tenant";
  const links: readonly (readonly [string | undefined, string, isShown: boolean | undefined])[] = [
    ["/", "Explore", isTeam && frame.hasExplore],
    [ACTIVE_PATH, "Queries", isTeam && hasQueries],
    [RULES_PATH, "Rules", isWholeTeam && hasRules],
    [CARDINALITY_PATH, "Cardinality", mayRead && hasCardinality],
    ["/status", "Status", seesAll],
    [ringPath, "Ring", seesAll],
    [blocksPath, "Blocks", seesAll],
    ["/services", "Services", seesAll],
    [TENANTS_PATH, tenantsText, isTeam],
    [USAGE_PATH, "Usage", isWholeTeam && frame.hasUsage],
    [CONFIGURATION_PATH, "Configuration", seesAll],
  ];
  return links
    .filter(([path, , isShown]) => path !== undefined && isShown === true)
    .map(([path, text]) => html`<a href="${pathPrefix}${path}">${text}</a>`);
}
