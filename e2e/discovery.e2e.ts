/** How processes find each other: over IPv6, and past seeds that never answer. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Server } from "node:net";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { ClusterNode } from "./harness/cluster-node.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { freePort } from "./harness/free-port.ts";

const hasIpv6 = Object.values(networkInterfaces())
  .flat()
  .some((found) => found?.address === "::1");

test("three members on [::1] replicate and answer, and silent seeds do not hold up their start", {
  skip: hasIpv6 ? false : "this machine has no IPv6 loopback address",
}, async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(await temporaryFolder("ipv6"));
  const silentPorts = [await freePort(), await freePort(), await freePort()];
  for (const port of silentPorts) {
    const server: Server = stack.use(
      createServer((socket) => socket.on("error", () => {}).resume()),
    );
    await once(server.listen(port, "::1"), "listening");
  }
  const nodes: ClusterNode[] = [];
  for (const name of ["a", "b", "c"]) {
    const [first] = nodes;
    const ports = first === undefined ? [] : [...silentPorts, first.place.gossipPort];
    const node = new ClusterNode({
      name,
      target: "all",
      dataDirectory: join(folder.path, name),
      place: { ...(await ClusterNode.freePlace()), host: "::1" },
      flags: [
        "-ingester.ring.observe-period=500ms",
        `-blocks-storage.filesystem.dir=${join(folder.path, "bucket")}`,
        // Waiting for a silent seed would outlast the test's wait for the start.
        "-memberlist.stream-timeout=10m",
        ...ports.map((port) => `-memberlist.join=[0:0:0:0:0:0:0:1]:${port}`),
      ],
    });
    nodes.push(stack.use(node));
    await node.start();
  }

  const timeMs = Date.now();
  const series = nodes.map(({ name }) => ({
    labels: { __name__: "m", from: name },
    samples: [{ timestampMs: timeMs, value: 1 }],
  }));
  for (const [index, node] of nodes.entries()) {
    const { status, body } = await node.muninn.push("t", series.slice(index, index + 1));
    assert.equal(status, 200, body);
  }
  for (const node of nodes) {
    assert.equal((await node.api("t").samples("m[1m]", timeMs)).size, 3, node.name);
    const ring = await node.muninn.request("/ingester/ring?format=json");
    for (const { place } of nodes)
      assert.ok(ring.body.includes(`[::1]:${place.rpcPort}`), ring.body);
  }
  assert.equal((await nodes[2]?.stop())?.code, 0);
});
