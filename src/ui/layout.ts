/** The frame of every page, and how a page is sent. */

import type { FastifyReply } from "fastify";
import { type Html, html } from "./html.ts";
import { withRelativeLinks } from "./links.ts";
import { CARDINALITY_PATH } from "./paths.ts";
import { ACTIVE_PATH } from "./queries/tabs.ts";
import { RULES_PATH } from "./rules/rules-source.ts";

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
  readonly hasQueries?: boolean;
  readonly hasRules?: boolean;
  readonly hasCardinality?: boolean;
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
  const { request } = reply;
  const text = renderPage(frame, page, request.seesAll);
  return reply
    .type("text/html; charset=utf-8")
    .header("content-security-policy", CONTENT_SECURITY_POLICY)
    .header("x-content-type-options", "nosniff")
    .header("referrer-policy", "same-origin")
    .header("cache-control", "no-store")
    .send(withRelativeLinks(text, request, frame.pathPrefix));
}

function renderPage(frame: PageFrame, page: Page, mayNavigate: boolean): string {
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
<a href="${pathPrefix}/"><span class="mark">M</span><b>Muninn</b></a>
${isLive ? liveBar : undefined}
<nav>${mayNavigate ? navigation(frame) : undefined}</nav>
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

function navigation(frame: PageFrame): Html[] {
  const { pathPrefix, ringPath, blocksPath, hasQueries, hasRules } = frame;
  const links: readonly (readonly [path: string, text: string])[] = [
    ...(hasQueries === true ? [["/", "Explore"] as const, [ACTIVE_PATH, "Queries"] as const] : []),
    ...(hasRules === true ? [[RULES_PATH, "Rules"] as const] : []),
    ...(frame.hasCardinality === true ? [[CARDINALITY_PATH, "Cardinality"] as const] : []),
    ["/status", "Status"],
    ...(ringPath === undefined ? [] : [[ringPath, "Ring"] as const]),
    ...(blocksPath === undefined ? [] : [[blocksPath, "Blocks"] as const]),
    ["/services", "Services"],
    ["/ingester/tenants", "Tenants"],
    [CONFIGURATION_PATH, "Configuration"],
  ];
  return links.map(([path, text]) => html`<a href="${pathPrefix}${path}">${text}</a>`);
}
