/**
 * A GET whose response is read into one reused buffer. Keeping and parsing megabytes would stall this process's event loop
 * and start its garbage collector, and the pushes that it times meanwhile would count that as the server's latency.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";

const buffer = Buffer.alloc(256 * 1024);

/** Returns the size of the response, headers included. */
export async function discardingGet(url: URL, tenant: string | undefined): Promise<number> {
  let statusLine: string | undefined;
  let sizeBytes = 0;
  const callback = (length: number): boolean => {
    statusLine ??= buffer.toString("latin1", 0, Math.min(length, "HTTP/1.1 200".length));
    sizeBytes += length;
    return true;
  };
  const onread = { buffer, callback };
  const socket = connect({ host: url.hostname, port: Number(url.port), onread });
  const lines = [
    `GET ${url.pathname}${url.search} HTTP/1.1`,
    `host: ${url.host}`,
    "connection: close",
    "cache-control: no-store",
    ...(tenant === undefined ? [] : [`x-scope-orgid: ${tenant}`]),
  ];
  socket.write(`${lines.join("\r\n")}\r\n\r\n`);
  await once(socket, "close");
  assert.equal(statusLine, "HTTP/1.1 200", url.href);
  return sizeBytes;
}
