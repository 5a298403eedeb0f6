import { expectedServer } from "../sys/tls-name.ts";

/** What a cache asks of Redis or Memcached. A client restores a lost connection by itself. */
export interface CacheClient {
  get(key: string): Promise<Uint8Array | null>;
  set(key: string, value: Uint8Array, ttlMs: number): Promise<void>;
  /** `listener` hears of connection errors that no call is waiting for. */
  onError(listener: (error: Error) => void): void;
  close(): void;
}

export interface CacheTls {
  /** PEM. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly serverName?: string | undefined;
  readonly insecureSkipVerify: boolean;
}

/** As `tls.connect` takes them. */
export function tlsOptions({ ca, cert, key, serverName, insecureSkipVerify }: CacheTls) {
  return {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
    ...expectedServer(serverName),
    rejectUnauthorized: !insecureSkipVerify,
  };
}
