/**
 * Stops DNS rebinding: a site points its own name at this server, and its pages may then read and send anything.
 * The Host header still has that name. A page can set X-Forwarded-Host, so that header counts for nothing here.
 */
import type { IncomingHttpHeaders } from "node:http";
import { OpError } from "../base/errors.ts";
import { BROWSER } from "./cross-site.ts";
import { isLoopback } from "./exposure.ts";
import type { HttpOptions } from "./options.ts";

/** In the form that `URL` gives it. Nobody can point an address elsewhere. */
const IP_ADDRESS = /^\[|^[\d.]+$/;
const SHOWN_LENGTH_MAX = 200;

/** The names that browsers may use on the bound `address`; undefined if any will do. */
export function allowedHosts(options: HttpOptions, address: string): string[] | undefined {
  const { allowedHosts: listed, credentialsFile, tls, listenAddress } = options;
  // A browser has no credential for the foreign name, and our certificate is not for it.
  if (credentialsFile !== "" || listed.includes("*")) return undefined;
  if (listed.length === 0 && (tls !== undefined || !isLoopback(address))) return undefined;
  return ["localhost", "*.localhost", listenAddress, ...listed].flatMap((one) => nameOf(one) ?? []);
}

export function foreignHostRefusal(
  headers: IncomingHttpHeaders,
  allowed: readonly string[],
): OpError | undefined {
  const { host } = headers;
  if (host === undefined || !isBrowser(headers)) return undefined;
  const name = nameOf(host) ?? host;
  const matches = (one: string): boolean =>
    one.startsWith("*.") ? name.endsWith(one.slice(1)) : name === one;
  if (IP_ADDRESS.test(name) || allowed.some(matches)) return undefined;
  return new OpError(
    "host-not-allowed",
    `refused: a browser asked for the host ${name.slice(0, SHOWN_LENGTH_MAX)}, and this server has no credentials. If that name is yours, add it to -server.http-allowed-hosts (server.http_allowed_hosts)`,
  );
}

/** Programs behind a proxy have a foreign Host too, and must pass. */
export function isBrowser(headers: IncomingHttpHeaders): boolean {
  const agent = headers["user-agent"] ?? "";
  if (BROWSER.test(agent) || headers.origin !== undefined) return true;
  // Only a secure origin gets these, and no page can add them. Node's fetch has the second, and Grafana passes on its user's.
  if (headers["sec-fetch-site"] !== undefined) return !agent.startsWith("Grafana/");
  if (headers["sec-fetch-mode"] !== undefined) return false;
  // The Fetch standard lets a page replace User-Agent, but not remove either of these.
  return headers["accept-language"] !== undefined && headers.connection === "keep-alive";
}

/** Without scheme, port and final dot, in lower case. */
function nameOf(host: string): string | undefined {
  return URL.parse(host.includes("://") ? host : `http://${host}`)?.hostname.replace(/\.$/, "");
}
