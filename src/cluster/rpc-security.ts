/** The certificates of the RPC port and its clients, kept current, and the warning about an open port. */

import type { Config } from "../config/config.ts";
import { tlsMinVersion } from "../config/tls-version.ts";
import { isLoopback } from "../http/exposure.ts";
import type { FileWatcher } from "../http/file-watcher.ts";
import { checkPems, serverPemFiles } from "../http/tls.ts";
import type { RpcClientTls, RpcServerTls } from "../rpc/http/options.ts";
import { rpcTokens } from "./secrets.ts";

/** Resolves with the first certificates; `replace` gets those too, and all later ones. */
export async function watchServerTls(
  server: Config["server"],
  files: FileWatcher,
  replace: (tls: RpcServerTls) => void,
): Promise<RpcServerTls | undefined> {
  const { certFile, keyFile, clientCaFile } = server.rpcTls;
  if (certFile === "") return undefined;
  let tls: RpcServerTls | undefined;
  await files.watch(
    serverPemFiles(
      "server.rpc_tls_config",
      [certFile, keyFile, clientCaFile],
      ({ cert = "", key = "", ca }) => {
        tls = { cert, key, clientCa: ca, minVersion: tlsMinVersion(server) };
        replace(tls);
      },
    ),
  );
  return tls;
}

/** The object is updated in place. */
export async function watchClientTls(
  client: Config["ingesterClient"],
  files: FileWatcher,
): Promise<RpcClientTls | undefined> {
  const { tlsEnabled, tlsCaFile, tlsCertFile, tlsKeyFile, tlsServerName } = client;
  if (!tlsEnabled) return undefined;
  const tls: RpcClientTls = { serverName: tlsServerName === "" ? undefined : tlsServerName };
  await files.watch({
    setting: "ingester_client",
    paths: [tlsCaFile, tlsCertFile, tlsKeyFile],
    apply: ([ca, cert, key]) => {
      checkPems({ ca, cert, key });
      Object.assign(tls, { ca, cert, key });
    },
  });
  return tls;
}

/** Credentials protect the HTTP port only. */
export function rpcExposureWarning(config: Config, address: string): string | undefined {
  const isProtected = !rpcTokens(config).includes("") || config.server.rpcTls.clientCaFile !== "";
  if (isProtected || isLoopback(address)) return undefined;
  return `the RPC port listens on ${address} without authentication: any client that reaches it can read and write the data of every tenant. Give -cluster.secret a secret in place of "none"; see docs/operate/security.md`;
}
