/** Follows redirects without losing alerts, or giving credentials to another party. */
import type { PostResponse } from "../../sys/http-poster.ts";
import { ALERTS_PATH } from "./config.ts";

const REDIRECTS_MAX = 10;

/** `post` may send credentials only if `isTrusted`. Rejects unless the last response can be an Alertmanager's. */
export async function postFollowing(
  start: string,
  post: (url: URL, isTrusted: boolean) => Promise<PostResponse>,
): Promise<PostResponse> {
  const first = new URL(start);
  let [url, isTrusted] = [first, true];
  for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
    const response = await post(url, isTrusted);
    const { status, body } = response;
    if (status >= 400) return response;
    if (status < 300) {
      if (redirects === 0 || !/^\s*</.test(body)) return response;
      throw new Error(`redirected to ${shown(url)}, which is a web page and no Alertmanager`);
    }
    const next = destination(url, response);
    // Another port or a subdomain may be another party's.
    isTrusted &&=
      next.host === first.host && (next.protocol === "https:" || url.protocol === "http:");
    url = next;
  }
  throw new Error(`more than ${REDIRECTS_MAX} redirects, the last to ${shown(url)}`);
}

/**
 * After 301 or 302 Prometheus sends a GET, whose 200 hides that the alerts are lost. Here they are
 * posted again, but only to an alerts API: these statuses also lead to login pages.
 */
function destination(from: URL, { status, location }: PostResponse): URL {
  const url = location === undefined ? null : URL.parse(location, from.href);
  if (url === null || !/^https?:$/.test(url.protocol)) {
    throw new Error(`status ${status}: a redirect without an http or https Location`);
  }
  const isMoved = (status === 301 || status === 302) && url.pathname.endsWith(ALERTS_PATH);
  if (!isMoved && status !== 307 && status !== 308) {
    throw new Error(
      `status ${status}: the redirect to ${shown(url)} is not followed; check alertmanager_url and the credentials`,
    );
  }
  url.username = "";
  url.password = "";
  return url;
}

/** The query may hold secrets. */
function shown({ origin, pathname }: URL): string {
  return origin + pathname;
}
