/** How the backends that speak HTTP connect. */

import type { FileSystem } from "../base/file-system.ts";
import { expectedServer } from "../sys/tls-name.ts";

/** The environment variables of the process. */
export type Environment = Readonly<Record<string, string | undefined>>;

export interface HttpOptions {
  readonly connectTimeoutMs: number;
  /** How long a connection may be silent while a request is under way. */
  readonly responseTimeoutMs: number;
  readonly idleTimeoutMs: number;
  /** 0: no limit. */
  readonly connectionsMax: number;
  readonly tls: TlsOptions;
}

/** Paths of PEM files; empty: the system's authorities, no certificate of our own. */
export interface TlsOptions {
  readonly caPath: string;
  readonly certPath: string;
  readonly keyPath: string;
  readonly serverName: string;
  readonly insecureSkipVerify: boolean;
}

export async function tlsOptions(
  { tls }: HttpOptions,
  files: Pick<FileSystem, "readFile">,
): Promise<Record<string, unknown>> {
  const read = async (name: string, path: string) =>
    path === "" ? {} : { [name]: Buffer.from(await files.readFile(path)) };
  return {
    ...(await read("ca", tls.caPath)),
    ...(await read("cert", tls.certPath)),
    ...(await read("key", tls.keyPath)),
    ...expectedServer(tls.serverName),
    rejectUnauthorized: !tls.insecureSkipVerify,
  };
}
