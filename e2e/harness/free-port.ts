/**
 * Ports for programs under test: outside of the range from which the kernel takes the ports of outgoing connections. One from
 * inside could be taken before its program has it or while that is dead, or a caller could be connected to itself.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

const FIRST = 12_000;
const BLOCK_COUNT = 200;
const BLOCK_SIZE = 100;
/** The S3 server also takes the two ports after its own. */
const STRIDE = 3;
const HOST = "127.0.0.1";
/** `dev-cluster` finds its own ports, from 7946 to about 9200 plus its offset. These keep it below FIRST. */
export const DEV_CLUSTER_OFFSETS = { source: 2000, binary: 2400 };
const unused: number[] = [];

/** A port that nothing uses now for TCP or UDP, and that no running test process was given before. */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < 1000; attempt++) {
    const port = unused.shift();
    if (port === undefined) await claimBlock();
    else if ((await isFreeTcp(port)) && (await isFreeUdp(port))) return port;
  }
  throw new Error("no free port");
}

/** Test files run in parallel. Listening on the first port of a block reserves the block until this process ends. */
async function claimBlock(): Promise<void> {
  const first = FIRST + Math.floor(Math.random() * BLOCK_COUNT) * BLOCK_SIZE;
  const claim = createServer((socket) => socket.destroy()).unref();
  try {
    await once(claim.listen(first, HOST), "listening");
  } catch {
    return;
  }
  for (let port = first + 1; port + STRIDE <= first + BLOCK_SIZE; port += STRIDE) unused.push(port);
}

async function isFreeTcp(port: number): Promise<boolean> {
  const server = createServer();
  try {
    server.listen(port, HOST);
    await once(server, "listening");
  } catch {
    return false;
  }
  server.close();
  await once(server, "close");
  return true;
}

async function isFreeUdp(port: number): Promise<boolean> {
  const socket = createSocket("udp4");
  try {
    socket.bind(port, HOST);
    await once(socket, "listening");
  } catch {
    return false;
  }
  socket.close();
  await once(socket, "close");
  return true;
}
