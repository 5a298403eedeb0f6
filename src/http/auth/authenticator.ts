/** Finds the caller of a request by its Authorization header. */
import type { Clock } from "../../base/clock.ts";
import type { Credential } from "./credentials-file.ts";
import { PasswordChecks } from "./password-checks.ts";
import { digestOf, type PasswordHash } from "./secret-hash.ts";

/** The owner of a right secret, which may have expired. */
export type Holder = Omit<Credential, "hash">;

/** "busy": the password could not be checked now. */
export type Identity = Holder | "missing" | "wrong" | "busy";

interface PasswordCredential extends Holder {
  readonly hash: PasswordHash;
}

const HEADER_LENGTH_MAX = 4096;
const AUTHORIZATION = /^(basic|bearer) +(\S+)$/i;

export class Authenticator {
  readonly #clock: Clock;
  readonly #checks: PasswordChecks;
  /** By digest, so the time of a lookup tells nothing about a token. */
  #tokens = new Map<string, Holder>();
  /** By name. A name has several while its password is being rotated. */
  #passwords = new Map<string, PasswordCredential[]>();

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#checks = new PasswordChecks(clock);
  }

  replace(credentials: readonly Credential[]): void {
    const tokens = new Map<string, Holder>();
    const passwords = new Map<string, PasswordCredential[]>();
    for (const { hash, ...caller } of credentials) {
      if (hash.kind === "sha256") {
        tokens.set(hash.digest, caller);
        continue;
      }
      // The same object as before, so that a reload does not make every client wait for scrypt again.
      const earlier = this.#passwords
        .get(caller.name)
        ?.find((old) => old.hash.key.equals(hash.key));
      const credential = { ...caller, hash: earlier?.hash ?? hash };
      passwords.set(caller.name, [...(passwords.get(caller.name) ?? []), credential]);
    }
    this.#tokens = tokens;
    this.#passwords = passwords;
  }

  /** A promise only while a password is checked for the first time. */
  identify(header: string | undefined): Identity | Promise<Identity> {
    if (header === undefined) return "missing";
    if (header.length > HEADER_LENGTH_MAX) return "wrong";
    const [, scheme, value] = AUTHORIZATION.exec(header) ?? [];
    if (scheme === undefined || value === undefined) return "wrong";
    if (scheme.toLowerCase() === "bearer") return this.#tokens.get(digestOf(value)) ?? "wrong";
    const pair = Buffer.from(value, "base64").toString("utf8");
    const colon = pair.indexOf(":");
    if (colon < 0) return "wrong";
    const [name, password] = [pair.slice(0, colon), pair.slice(colon + 1)];
    const owner = this.#tokens.get(digestOf(password));
    return owner?.name === name ? owner : this.#byPassword(name, password);
  }

  #byPassword(name: string, password: string): Identity | Promise<Identity> {
    const candidates = this.#passwords.get(name) ?? [];
    const known = candidates.filter(({ hash }) => this.#checks.isKnownRight(password, hash));
    // An expired entry comes last, because the same password may have been added again.
    const valid = known.find(({ expiresMs }) => expiresMs > this.#clock.nowMs());
    if (valid !== undefined) return valid;
    const results = candidates.map(({ hash }) => this.#checks.check(password, hash));
    const running = results.find((result) => result instanceof Promise);
    // Asks again afterwards: the file may have changed meanwhile.
    if (running !== undefined) return running.then(() => this.#byPassword(name, password));
    return results.includes("busy") ? "busy" : (known[0] ?? "wrong");
  }
}
