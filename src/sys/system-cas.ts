/**
 * Makes TLS clients that have no CA of their own trust the system's, found as Go programs find them, besides Node's. Node's
 * `--use-system-ca` cannot be set once the process runs, and knows neither lists in SSL_CERT_DIR nor every distribution.
 * As in Go, a trusted certificate need not be a root, whether it is the system's or in a CA file of a client or server.
 * It holds for the calling thread; worker threads open no connections.
 */
import { X509Certificate } from "node:crypto";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { delimiter, join } from "node:path";
import type { SecureContextOptions } from "node:tls";
import { errorMessage } from "../base/errors.ts";

/** The first that exists counts. */
const BUNDLES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/tls/cacert.pem",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/ssl/cert.pem",
];
const DIRECTORIES = ["/etc/ssl/certs", "/etc/pki/tls/certs"];
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

type Environment = Readonly<Record<string, string | undefined>>;
type Warn = (message: string) => void;

/** Reading them takes tens of milliseconds, so the first connection does it. After `forget`, the next one does it again. */
export function trustSystemCas(env: Environment, warn: Warn): { forget(): void } {
  const tls = process.getBuiltinModule("node:tls");
  const { createSecureContext } = tls;
  let ofNode: string[] | undefined;
  let trusted: string[] | undefined;
  // Every client and server gets its context here. Node's servers do not pass `allowPartialTrustChain` on.
  tls.createSecureContext = (options?: SecureContextOptions) => {
    if (!options?.ca && trusted === undefined) {
      ofNode ??= tls.getCACertificates("default");
      const ofKeychain = process.platform === "linux" ? [] : tls.getCACertificates("system");
      trusted = [...ofNode, ...ofKeychain, ...readSystemCas(env, warn)];
      tls.setDefaultCACertificates(trusted);
    }
    return createSecureContext({ ...options, allowPartialTrustChain: true });
  };
  return {
    forget() {
      trusted = undefined;
    },
  };
}

/** PEM texts. Warns of a variable that names nothing usable. */
export function readSystemCas(env: Environment, warn: Warn): string[] {
  const named = (variable: string, path: string, read: (path: string) => string[]): string[] => {
    try {
      const found = read(path);
      if (found.length === 0) throw new Error("it contains no PEM certificate");
      return found;
    } catch (error) {
      warn(`${variable}: no CA is read from ${JSON.stringify(path)}: ${errorMessage(error)}`);
      return [];
    }
  };
  const { SSL_CERT_FILE: file, SSL_CERT_DIR: directories } = env;
  const ofFile = file
    ? named("SSL_CERT_FILE", file, inFile)
    : BUNDLES.values()
        .map((path) => ifReadable(path, inFile))
        .find((found) => found.length > 0);
  const ofDirectories = directories
    ? directories
        .split(delimiter)
        .flatMap((path) => (path === "" ? [] : named("SSL_CERT_DIR", path, inDirectory)))
    : DIRECTORIES.flatMap((path) => ifReadable(path, inDirectory));
  // Node would refuse all of them for one that is damaged.
  return [...new Set([...(ofFile ?? []), ...ofDirectories])].filter(isCertificate);
}

function inFile(path: string): string[] {
  return readFileSync(path, "latin1").match(CERTIFICATE) ?? [];
}

function inDirectory(directory: string): string[] {
  return readdirSync(directory).flatMap((name) =>
    ifReadable(join(directory, name), (path) => (statSync(path).isFile() ? inFile(path) : [])),
  );
}

function ifReadable(path: string, read: (path: string) => string[]): string[] {
  try {
    return read(path);
  } catch {
    return [];
  }
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).raw.length > 0;
  } catch {
    return false;
  }
}
