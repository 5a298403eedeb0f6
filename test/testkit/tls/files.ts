import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import type { FileSystem } from "../../../src/base/file-system.ts";

export function pem(name: string): string {
  return readFileSync(join(import.meta.dirname, `${name}.pem`), "utf8");
}

/** Writes the certificate `name` and its key to /TARGET.pem and /TARGET.key.pem. */
export async function installCertificate(
  disk: FileSystem,
  target: string,
  name: string,
): Promise<void> {
  await disk.writeFileAtomic(`/${target}.pem`, Buffer.from(pem(name)));
  await disk.writeFileAtomic(`/${target}.key.pem`, Buffer.from(pem(`${name}.key`)));
}

/** The common name of the certificate that a new connection to this local port is shown. */
export async function servedName(port: number): Promise<string> {
  const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false });
  await once(socket, "secureConnect");
  const name = String(socket.getPeerCertificate().subject.CN);
  socket.destroy();
  return name;
}
