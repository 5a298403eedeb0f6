import type { Socket } from "./outbox.ts";

/** The RPC server's options (`-server.rpc-…`). */
export interface RpcServerOptions {
  /** "" listens on every address, IPv4 and IPv6. */
  readonly listenAddress: string;
  /** 0 takes a free port (tests). */
  readonly listenPort: number;
  readonly clusterLabel: string;
  /** Accepted too, while the label changes. */
  readonly otherLabels?: readonly string[];
  /** Callers must send it; "" disables the check. */
  readonly secret: string;
  /** Accepted too, while the secret changes; "" among them also disables the check. */
  readonly otherSecrets?: readonly string[];
  /** Pre-shared keys of TLS, unless `tls` is set. With one, a secret that is required must not come in clear text. */
  readonly keys?: readonly Uint8Array[];
  readonly clearText?: ClearText | undefined;
  readonly tls?: RpcServerTls | undefined;
  /** Per request. */
  readonly bodySizeMaxBytes: number;
  /** Total of the bodies in flight, separately for pushes and other calls. */
  readonly bodiesSizeMaxBytes: number;
  /** Longest time for a whole request to arrive. */
  readonly readTimeoutMs: number;
  /** Keep-alive connections without a request are closed after this. */
  readonly idleTimeoutMs: number;
  /** On shutdown, requests in flight get this long to finish. */
  readonly shutdownTimeoutMs: number;
  /** 0 = unlimited. */
  readonly connectionsMax: number;
}

/** The exception to encryption with a key, for members of the previous release. */
export interface ClearText {
  /** Whether such a member runs. It waits a few seconds before it says no. */
  isNeeded(): Promise<boolean>;
  closeWhenUnneeded(socket: Socket): void;
}

/** PEM texts. */
export interface RpcServerTls {
  readonly cert: string;
  readonly key: string;
  /** If set, callers need a certificate from this CA. */
  readonly clientCa?: string | undefined;
  /** Absent: 1.2. */
  readonly minVersion?: "TLSv1.2" | "TLSv1.3";
}

const MEBIBYTE = 1024 * 1024;

export const RPC_SERVER_DEFAULTS: RpcServerOptions = {
  listenAddress: "",
  listenPort: 9095,
  clusterLabel: "",
  secret: "",
  bodySizeMaxBytes: 100 * MEBIBYTE,
  bodiesSizeMaxBytes: 512 * MEBIBYTE,
  readTimeoutMs: 30_000,
  idleTimeoutMs: 120_000,
  shutdownTimeoutMs: 30_000,
  connectionsMax: 10_000,
};

/** The RPC clients' options (`-ingester.client.…`). */
export interface RpcClientOptions {
  readonly clusterLabel: string;
  readonly secret: string;
  /** The pre-shared key of TLS, unless `tls` is set. */
  readonly key?: Uint8Array | undefined;
  readonly clearText?: ClearText | undefined;
  readonly tls?: RpcClientTls | undefined;
  readonly connectTimeoutMs: number;
  /** Until the last byte of the response. */
  readonly pushTimeoutMs: number;
  readonly readTimeoutMs: number;
  /** Per ingester, separately for pushes and reads. Further calls wait for a free connection. */
  readonly connectionsMax: number;
  /** Per read response. */
  readonly responseSizeMaxBytes: number;
}

/** PEM, read for each new connection so that it can be reloaded. */
export interface RpcClientTls {
  /** Trusted CAs; absent: Node's default ones. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** The name to verify instead of the address's host. */
  readonly serverName?: string | undefined;
}

export const RPC_CLIENT_DEFAULTS: RpcClientOptions = {
  clusterLabel: "",
  secret: "",
  connectTimeoutMs: 2_000,
  pushTimeoutMs: 2_000,
  readTimeoutMs: 30_000,
  connectionsMax: 64,
  responseSizeMaxBytes: 1024 * MEBIBYTE,
};
