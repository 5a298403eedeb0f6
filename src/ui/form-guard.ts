/**
 * A form that a browser sends must carry the token of the page that showed it. This adds to the
 * server's check of the sending site (src/http/cross-site.ts). A program such as curl needs no token.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import type { FastifyRequest } from "fastify";

export const TOKEN_FIELD = "form_token";

export class FormGuard {
  readonly #key: Uint8Array;

  /** `key`: secret; processes behind one address should share it, else a form must be sent to the one that showed it. */
  constructor(key: Uint8Array) {
    this.#key = key;
  }

  /** For the form that does this to that: a token for another is not good for it. */
  tokenFor(...subject: readonly string[]): string {
    return createHmac("sha256", this.#key).update(JSON.stringify(subject)).digest("base64url");
  }

  /** True if a browser sent the form of a page that we did not make, or made before a restart. */
  isStale(request: FastifyRequest, token: string | null, ...subject: readonly string[]): boolean {
    const { headers } = request;
    if (headers["sec-fetch-site"] === undefined && headers.origin === undefined) return false;
    const wanted = Buffer.from(this.tokenFor(...subject));
    const given = Buffer.from(token ?? "");
    return given.length !== wanted.length || !timingSafeEqual(given, wanted);
  }
}
