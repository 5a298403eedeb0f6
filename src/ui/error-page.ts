/** What a browser shows when any page fails: the message, the request as a form to correct, and a way back. */
import type { FastifyRequest } from "fastify";
import type { ErrorPage } from "../http/error-body.ts";
import { isRestricted } from "../http/label-policy.ts";
import { pathOf } from "../http/parameters.ts";
import { type Html, html } from "./html.ts";
import { homePath, type PageFrame, pageText } from "./layout.ts";

const FIELDS_MAX = 12;
const TITLES: Readonly<Record<number, string>> = {
  401: "Not signed in",
  403: "Not allowed",
  404: "Not found",
  503: "Not available now",
};

export function errorPage(frame: PageFrame): ErrorPage {
  return ({ status, message }, reply) => {
    const { request } = reply;
    const title = TITLES[status] ?? (status < 500 ? "That did not work" : "The server failed");
    const path = pathOf(request.url);
    const fields = [...new URLSearchParams(request.url.slice(path.length))];
    const isOpen = mayReopen(request, status);
    const back =
      isOpen && (request.method !== "GET" || fields.length > 0)
        ? html`<a class="button" href="${path}">Back to the page</a>`
        : undefined;
    const body = html`<h1>${title}</h1>
<section class="notice bad error" role="alert">${message}</section>
${isOpen && request.method === "GET" ? form(fields) : undefined}
<p class="lists">${back}<a class="button" href="${frame.pathPrefix}${homePath(frame, request)}">Start page</a></p>`;
    return pageText(reply, frame, { title, body });
  };
}

/** Never where a GET changes something: a refused link from another site must not become a button of ours. */
function mayReopen(request: FastifyRequest, status: number): boolean {
  const { routeOptions, server, seesAll } = request;
  const { url, config } = routeOptions;
  if (url === undefined || config.changesStateOnGet !== undefined || status === 401) return false;
  if (isRestricted(request) && config.policy === undefined) return false;
  return (seesAll || config.access !== "operator") && server.hasRoute({ method: "GET", url });
}

function form(fields: readonly (readonly [name: string, value: string])[]): Html | undefined {
  const inputs = fields
    .filter(([, value]) => value !== "")
    .slice(0, FIELDS_MAX)
    .map(
      ([name, value]) =>
        html`<label>${name.charAt(0).toUpperCase()}${name.slice(1)} <input name="${name}" value="${value}" spellcheck="false" autocapitalize="off"></label> `,
    );
  if (inputs.length === 0) return undefined;
  return html`<form class="find" method="get">${inputs}<button>Try again</button></form>`;
}
