import { hash } from "node:crypto";

/** Tells the versions of a JSON value apart in 8 characters. It is shown and sent, so the value must hold no guessable secret. */
export function shortDigest(value: unknown): string {
  return hash("sha256", JSON.stringify(value), "base64url").slice(0, 8);
}
