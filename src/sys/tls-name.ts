import { isIP } from "node:net";
import { type ConnectionOptions, checkServerIdentity } from "node:tls";

/** Options of `tls.connect` that expect the server's certificate to have `name`. An address may not be sent as a server name. */
export function expectedServer(
  name: string | undefined,
): Pick<ConnectionOptions, "servername" | "checkServerIdentity"> {
  if (name === undefined || name === "") return {};
  if (isIP(name) === 0) return { servername: name };
  return { checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate) };
}
