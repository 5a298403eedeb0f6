/** The parts of a URL that may be secret: the user and password, and the query. */

export const secretMask = "********";

/** A password may hold any character unescaped, so everything up to the line's last "@" counts. */
const USER = /(?<=:\/\/).*(?=@)/g;
const QUERY = /(:\/\/[^\s?]*\?)[^\s"]+/g;

/** For any text that may quote a URL, also an invalid one. */
export function maskUrls(text: string): string {
  return text.replaceAll(USER, secretMask).replaceAll(QUERY, `$1${secretMask}`);
}

export interface SplitUrl {
  /** Safe to show. It has no slash at its end. */
  readonly base: string;
  /** Without the "?". */
  readonly query: string;
  /** For the user and password. */
  readonly headers: Readonly<Record<string, string>>;
}

/** Undefined: it is no http or https URL, or it is unclear where its password ends. */
export function splitUrl(text: string): SplitUrl | undefined {
  const url = /^https?:\/\//i.test(text) ? URL.parse(text) : null;
  if (url === null || url.hash !== "" || (url.pathname + url.search).includes("@"))
    return undefined;
  let pair: string;
  try {
    pair = decodeURIComponent(`${url.username}:${url.password}`);
  } catch {
    return undefined;
  }
  return {
    base: (url.origin + url.pathname).replace(/\/+$/, ""),
    query: url.search.slice(1),
    headers: pair === ":" ? {} : { authorization: `Basic ${Buffer.from(pair).toString("base64")}` },
  };
}
