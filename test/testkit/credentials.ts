import { createHash, scryptSync } from "node:crypto";

export interface TestCredential {
  readonly name: string;
  readonly tenants: readonly string[];
  readonly scopes: readonly string[];
  readonly selectors?: readonly string[];
  /** Absent: the hash of `tokenOf(name)`. */
  readonly hash?: string;
  readonly expires?: string;
}

export function tokenOf(name: string): string {
  return `token-of-${name}`;
}

export function bearer(name: string): { authorization: string } {
  return { authorization: `Bearer ${tokenOf(name)}` };
}

export function basic(user: string, password: string): { authorization: string } {
  return { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString("base64")}` };
}

/** With a cost that takes no time. */
export function passwordHash(password: string): string {
  const key = scryptSync(password, "salt-of-test", 32, { N: 16, r: 8, p: 1 });
  return `$scrypt$ln=4,r=8,p=1$${btoa("salt-of-test")}$${key.toString("base64").slice(0, 43)}`;
}

/** JSON is YAML. */
export function credentialsFile(credentials: readonly TestCredential[]): Buffer {
  const hashed = credentials.map((credential) => ({
    hash: `sha256:${createHash("sha256").update(tokenOf(credential.name)).digest("hex")}`,
    ...credential,
  }));
  return Buffer.from(JSON.stringify({ credentials: hashed }));
}
