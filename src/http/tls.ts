/** TLS on the public port, and the check of PEM files that the RPC port shares. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import type { Server, ServerOptions } from "node:https";
import { errorMessage } from "../base/errors.ts";
import type { WatchedFiles } from "./file-watcher.ts";
import type { HttpTlsOptions } from "./options.ts";

export interface Pems {
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly ca?: string | undefined;
}

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*(?:-----END CERTIFICATE-----)?/g;

/** Node accepts an empty certificate and ignores a damaged authority; every handshake then fails. */
export function checkPems({ cert, key, ca }: Pems): void {
  if (ca !== undefined) firstCertificate(ca, "the CA file");
  if (cert === undefined) return;
  const leaf = firstCertificate(cert, "the certificate file");
  const privateKey = explained("the key file holds no unencrypted PEM key", () =>
    createPrivateKey(key ?? ""),
  );
  if (!leaf.checkPrivateKey(privateKey)) throw new Error("the key is not that of the certificate");
}

function firstCertificate(text: string, file: string): X509Certificate {
  const [first] = (text.match(CERTIFICATE) ?? []).map((pem) =>
    explained(`${file} holds a corrupt certificate`, () => new X509Certificate(pem)),
  );
  if (first === undefined) throw new Error(`${file} holds no PEM certificate`);
  return first;
}

function explained<Result>(problem: string, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    throw new Error(`${problem} (${errorMessage(error)})`, { cause: error });
  }
}

/** Without a certificate: `certificateFiles` supplies it before the server listens. */
export function tlsServerOptions({ clientAuth }: HttpTlsOptions): ServerOptions {
  return {
    requestCert: clientAuth !== "NoClientCert",
    rejectUnauthorized: clientAuth === "RequireAndVerifyClientCert",
  };
}

/** Enforces the two policies of Go's `tls.ClientAuthType` that Node has no option for. */
export function checkClientCertificates(server: Server, { clientAuth }: HttpTlsOptions): void {
  if (clientAuth !== "RequireAnyClientCert" && clientAuth !== "VerifyClientCertIfGiven") return;
  server.prependListener("secureConnection", (socket) => {
    const isGiven = socket.getPeerX509Certificate() !== undefined;
    const isAccepted =
      clientAuth === "RequireAnyClientCert" ? isGiven : !isGiven || socket.authorized;
    if (!isAccepted) socket.destroy();
  });
}

/** New connections get the new certificate; open ones stay. */
export function certificateFiles(server: Server, options: HttpTlsOptions): WatchedFiles {
  const { certFile, keyFile, clientCaFile, minVersion } = options;
  return serverPemFiles("server.http_tls_config", [certFile, keyFile, clientCaFile], (pems) =>
    server.setSecureContext({ ...pems, minVersion }),
  );
}

/** A fault in one of a server's files does not keep a client CA that was removed. */
export function serverPemFiles(
  setting: string,
  paths: readonly [cert: string, key: string, clientCa: string],
  use: (pems: Pems) => void,
): WatchedFiles {
  let lastGood: Pems = {};
  const apply: WatchedFiles["apply"] = ([cert, key, ca]) => {
    checkPems({ cert, key, ca });
    use({ cert, key, ca });
    lastGood = { cert, key, ca };
  };
  const narrow: WatchedFiles["apply"] = ([, , ca = ""]) => {
    const intact = (ca.match(CERTIFICATE) ?? []).filter(isCertificate);
    // Without any CA, Node would trust the public ones.
    if (intact.length > 0) use({ ...lastGood, ca: intact.join("\n") });
  };
  return { setting, paths, apply, ...(paths[2] !== "" && { narrow }) };
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).raw.length > 0;
  } catch {
    return false;
  }
}
