import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { CacheTls } from "../../src/cache/cache-client.ts";

/** Of the test certificates: "ca", "server", "server.key". */
export function pemFile(name: string): string {
  return join(import.meta.dirname, "tls", `${name}.pem`);
}

/** How a client reaches a server that has the test certificate. */
export async function clientTls(): Promise<CacheTls> {
  const [ca, cert, key] = await Promise.all(
    ["ca", "client", "client.key"].map((name) => readFile(pemFile(name), "utf8")),
  );
  return { ca, cert, key, serverName: "ingester.test", insecureSkipVerify: false };
}
