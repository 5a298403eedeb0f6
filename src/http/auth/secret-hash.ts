/**
 * Hashes of secrets as the credentials file holds them.
 *
 *     sha256:<64 hex digits>                        of a random token, which cannot be guessed
 *     $scrypt$ln=14,r=8,p=5$<salt>$<key>            of a password that a person chose (PHC string format)
 */
import { hash, scrypt, timingSafeEqual } from "node:crypto";
import type { Random } from "../../base/random.ts";

interface ScryptCost {
  readonly N: number;
  readonly r: number;
  readonly p: number;
}

export interface PasswordHash {
  readonly kind: "scrypt";
  readonly cost: ScryptCost;
  readonly salt: Buffer;
  readonly key: Buffer;
}

export type SecretHash = { readonly kind: "sha256"; readonly digest: string } | PasswordHash;

/** One of OWASP's recommended settings; 16 MiB. */
const COST: ScryptCost = { N: 2 ** 14, r: 8, p: 5 };
/** Of N × r × p: OWASP's most expensive setting, 128 MiB. */
const WORK_MAX = 2 ** 20;
const MEMORY_MAX_BYTES = 512 * 2 ** 20;
const SHA256 = /^sha256:([0-9a-f]{64})$/i;
const SCRYPT =
  /^\$scrypt\$ln=([1-9]\d?),r=([1-9]\d?),p=([1-9]\d?)\$([A-Za-z0-9+/]{11,86})\$([A-Za-z0-9+/]{43,86})$/;

export function tryParseHash(text: string): SecretHash | undefined {
  const digest = SHA256.exec(text)?.[1];
  if (digest !== undefined) return { kind: "sha256", digest: digest.toLowerCase() };
  const [, ln, r, p, salt, key] = SCRYPT.exec(text) ?? [];
  if (salt === undefined || key === undefined) return undefined;
  const cost = { N: 2 ** Number(ln), r: Number(r), p: Number(p) };
  // RFC 7914 also requires N < 2^(16 r).
  if (cost.N * cost.r * cost.p > WORK_MAX || Number(ln) >= 16 * cost.r) return undefined;
  return {
    kind: "scrypt",
    cost,
    salt: Buffer.from(salt, "base64"),
    key: Buffer.from(key, "base64"),
  };
}

/** Finds them in a text that is not valid YAML. */
export function hashesIn(text: string): SecretHash[] {
  const found = text.match(/sha256:\w+|\$scrypt\$[\w=,]+\$[\w+/$]+/gi) ?? [];
  return found.flatMap((one) => tryParseHash(one) ?? []);
}

/** Tells entries apart, and gives nothing to test a guess against: a password's is from its salt, and a token cannot be guessed. */
export function idOf(secret: SecretHash): string {
  return (secret.kind === "sha256" ? secret.digest : hash("sha256", secret.salt, "hex")).slice(
    0,
    8,
  );
}

export function digestOf(secret: string): string {
  return hash("sha256", secret, "hex");
}

/** 256 random bits. The prefix lets secret scanners find a token that has leaked. */
export function newToken(random: Random): { readonly token: string; readonly hash: string } {
  const token = `muninn_${bytesOf(random, 32).toString("hex")}`;
  return { token, hash: `sha256:${digestOf(token)}` };
}

export async function hashPassword(password: string, random: Random): Promise<string> {
  const salt = bytesOf(random, 16);
  const key = await deriveKey(password, salt, 32, COST);
  const [saltText, keyText] = [salt, key].map((bytes) =>
    bytes.toString("base64").replace(/=+$/, ""),
  );
  return `$scrypt$ln=${Math.log2(COST.N)},r=${COST.r},p=${COST.p}$${saltText}$${keyText}`;
}

/** Runs in Node's thread pool. */
export async function matchesPassword(
  password: string,
  { salt, key, cost }: PasswordHash,
): Promise<boolean> {
  return timingSafeEqual(await deriveKey(password, salt, key.length, cost), key);
}

function deriveKey(
  password: string,
  salt: Buffer,
  sizeBytes: number,
  cost: ScryptCost,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(password, salt, sizeBytes, { ...cost, maxmem: MEMORY_MAX_BYTES }, (error, key) =>
      error === null ? resolve(key) : reject(error),
    );
  });
}

function bytesOf(random: Random, count: number): Buffer {
  return Buffer.from(Array.from({ length: count }, () => random.uint32() & 0xff));
}
