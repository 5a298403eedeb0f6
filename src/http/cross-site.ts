/** Keeps other sites from changing anything through the browser of somebody who can reach us. */
import type { IncomingHttpHeaders } from "node:http";
import { OpError } from "../base/errors.ts";

/** Every browser says "Gecko" or "like Gecko". "Mozilla" would also match PowerShell. */
export const BROWSER: RegExp = /\bGecko\b/;
const SHOWN_LENGTH_MAX = 200;

/** The error for a state-changing request, unless it comes from our own pages or from no browser. */
export function crossSiteRefusal(headers: IncomingHttpHeaders): OpError | undefined {
  const site = headers["sec-fetch-site"];
  if (site !== undefined) {
    if (site === "same-origin" || site === "none") return undefined;
    return refusal(
      `the request was sent from another site (Sec-Fetch-Site: ${shown(site)}); use the page of this server`,
    );
  }
  // Over plain HTTP browsers send no Sec-Fetch-Site, and with a GET no Origin either.
  const isBrowser = BROWSER.test(headers["user-agent"] ?? "");
  const source = headers.origin ?? (isBrowser ? headers.referer : undefined);
  if (source === undefined) {
    if (!isBrowser) return undefined;
    return refusal(
      "a browser sent this request without saying from which site; send it with a program such as curl",
    );
  }
  // "null", of a sandboxed frame for example, is no URL.
  const sourceHost = URL.parse(source)?.host;
  if (sourceHost === headers.host?.toLowerCase() && sourceHost !== undefined) return undefined;
  // Another site's page cannot add this header without a CORS preflight, which we never grant.
  if (sourceHost === forwardedHost(headers) && sourceHost !== undefined) return undefined;
  return refusal(
    `the request was sent from ${shown(source)}, and this server was reached as ${shown(headers.host ?? "")}; use the page of this server (a proxy in between must pass the Host header on, or set X-Forwarded-Host)`,
  );
}

/** The host that the client asked the first proxy for. */
function forwardedHost(headers: IncomingHttpHeaders): string | undefined {
  return headers["x-forwarded-host"]?.toString().split(",", 1)[0]?.trim().toLowerCase();
}

function refusal(reason: string): OpError {
  return new OpError("cross-site-request", `refused: ${reason}`);
}

function shown(text: string | string[]): string {
  return text.toString().slice(0, SHOWN_LENGTH_MAX);
}
