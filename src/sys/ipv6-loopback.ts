import { once } from "node:events";
import { type AddressInfo, createServer, type Server } from "node:net";

/** Errors of a machine without IPv6. */
const NO_IPV6: ReadonlySet<unknown> = new Set(["EADDRNOTAVAIL", "EAFNOSUPPORT", "EPROTONOSUPPORT"]);

/** Gives an HTTP server on 127.0.0.1 the connections to its port on ::1 too. Undefined without IPv6. */
export async function alsoOnIpv6Loopback(server: Server): Promise<AsyncDisposable | undefined> {
  const second = createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
    server.emit("connection", socket),
  );
  second.maxConnections = server.maxConnections;
  try {
    await once(second.listen((server.address() as AddressInfo).port, "::1"), "listening");
    return second;
  } catch (error) {
    if (NO_IPV6.has((error as NodeJS.ErrnoException).code)) return undefined;
    // Another program has the port, and would get the requests for localhost.
    server.close();
    throw error;
  }
}
