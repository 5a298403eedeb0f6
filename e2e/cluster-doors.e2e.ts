/** Who may talk to a cluster: its two listeners, its secret, its label, and strangers at its ports. */
import assert from "node:assert/strict";
import { createHash, hkdfSync } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { Agent, request } from "undici";
import { SEED } from "../test/testkit/seed.ts";
import { Cluster, PATIENT_WRITES, ringOf } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { ClusterReader, ClusterWriter } from "./harness/cluster-writer.ts";
import { delay, pollUntil } from "./harness/poll.ts";
import { encodeBody } from "./harness/remote-write.ts";

const TENANT = "doors";
const RPC_PATHS = [
  "/rpc/v1/health",
  "/rpc/v1/ingester/push",
  "/rpc/v1/ingester/select",
  "/rpc/v1/ingester/label-names",
  "/rpc/v1/ingester/label-values",
  "/rpc/v1/ingester/series",
  "/rpc/v1/ingester/user-stats",
];
const PUBLIC_PATHS = [
  "/",
  "/ready",
  "/metrics",
  "/config",
  "/ingester/ring",
  "/ingester/flush",
  "/ingester/shutdown",
  "/api/v1/push",
  "/prometheus/api/v1/query?query=up",
];
const STRANGERS = 300;

test("the public port knows nothing of RPC, the RPC port nothing else; strangers do no harm", async (context) => {
  const flags = ["-server.rpc-secret=correct horse"];
  await using cluster = await Cluster.start({ flags: [...flags, PATIENT_WRITES] });
  const [friend, stranger] = cluster.distributors;
  assert.ok(friend !== undefined && stranger !== undefined);
  const writer = new ClusterWriter({ tenant: TENANT, targets: () => [friend.muninn] });
  const reader = new ClusterReader(writer, cluster.api(TENANT));
  writer.start();
  await writer.acknowledges(5);
  reader.start();

  for (const node of cluster.nodes) {
    for (const path of RPC_PATHS) {
      for (const method of ["GET", "POST"] as const) {
        const { status } = await node.muninn.request(path, { method, tenant: TENANT });
        assert.equal(status, 404, `${method} ${path} on the public port of ${node.name}`);
      }
    }
    for (const path of [...PUBLIC_PATHS, ...RPC_PATHS]) {
      const { status, text } = await askRpc(node, path);
      assert.equal(status, 401, `${path} on the RPC port of ${node.name}: ${text}`);
    }
  }
  const known = { authorization: `Bearer ${Buffer.from("correct horse").toString("base64url")}` };
  const [ingester] = cluster.ingesters;
  assert.ok(ingester !== undefined);
  const psk = Buffer.from(hkdfSync("sha256", ",correct horse", "muninn", "rpc key", 32));
  for (const path of PUBLIC_PATHS) {
    const { status } = await askRpc(ingester, path, { ...known, "x-muninn-cluster": "e2e" }, psk);
    assert.equal(status, 404, `${path} on the RPC port, with the secret`);
  }
  const foreign = await askRpc(
    ingester,
    "/rpc/v1/health",
    { ...known, "x-muninn-cluster": "x" },
    psk,
  );
  assert.equal(foreign.status, 421, `another label: ${foreign.text}`);

  await stranger.stop();
  stranger.flags = [...stranger.flags, "-server.rpc-secret=battery staple"];
  await stranger.launch();
  await untilRefused(stranger);
  const answer = await stranger.muninn.push(TENANT, [
    { labels: { __name__: "smuggled" }, samples: [{ timestampMs: Date.now(), value: 1 }] },
  ]);
  assert.match(String(answer.status), /^5/, "a member without the secret cannot push");
  assert.match(answer.body, /secret/, "and is told why");

  await Promise.all(cluster.nodes.map((node) => bother(node)));
  await stranger.stop();
  stranger.flags = [...stranger.flags, ...flags];
  await stranger.start();
  await cluster.settled();
  await writer.acknowledges(20);
  await Promise.all([writer.stop(), reader.stop()]);
  assert.deepEqual(writer.refusals, []);
  assert.deepEqual(reader.failures, []);
  await writer.verify(cluster.api(TENANT));
  const smuggled = await cluster.api(TENANT).samples("smuggled[1h]", Date.now());
  assert.equal(smuggled.size, 0, "nothing of the stranger was stored");
  for (const node of cluster.nodes) {
    assert.equal(node.muninn.program.exit, undefined, `${node.name} still runs`);
    assert.doesNotMatch(node.muninn.program.output, /BUG/);
    assert.equal((await ringOf(node.muninn)).length, 3, "the ring has nobody new");
  }
  context.diagnostic(
    `${STRANGERS} datagrams and connections to each of ${cluster.nodes.length} nodes`,
  );
});

test("members at different steps of turning a secret on work together; one that skips a step is not ready", async () => {
  const secret = (entries: string): string[] => [
    `-cluster.secret=${entries.replace("NEW", "the secret of the cluster")}`,
  ];
  await using cluster = await Cluster.start({
    all: 3,
    flags: [PATIENT_WRITES, "-memberlist.gossip-interval=40ms"],
    flagsOf: {
      "all-1": secret("none,NEW"),
      "all-2": secret("NEW,none"),
      "all-3": secret("NEW,none"),
    },
  });
  const [a, c] = [cluster.node("all-1"), cluster.node("all-3")];
  const relaunch = async (node: ClusterNode, entries: string): Promise<void> => {
    await node.stop();
    node.flags = [...node.flags.slice(0, -1), ...secret(entries)];
    await node.launch();
  };
  const writer = new ClusterWriter({ tenant: TENANT, targets: () => [a.muninn] });
  const reader = new ClusterReader(writer, cluster.node("all-2").api(TENANT));
  writer.start();
  await writer.acknowledges(5);
  reader.start();
  await relaunch(c, "NEW");
  await untilRefused(c);
  await writer.acknowledges(5);
  await Promise.all([writer.stop(), reader.stop()]);
  assert.deepEqual([writer.refusals, reader.failures], [[], []]);

  await relaunch(a, "NEW,none");
  await cluster.settled();
  await writer.verify(c.api(TENANT));
});

function untilRefused({ muninn }: ClusterNode): Promise<unknown> {
  return pollUntil("a refusal", 30_000, async () => {
    const { status, body } = await muninn.request("/ready");
    return (status === 503 && body.includes("do not accept each other's secret")) || undefined;
  });
}

test("two clusters with different labels that are told to join each other stay two", async () => {
  const flagsOf = { "all-2": ["-memberlist.cluster-label=other"] };
  const flags = ["-ingester.ring.replication-factor=1"];
  await using cluster = await Cluster.launch({ all: 2, flags, flagsOf });
  await Promise.all(cluster.nodes.map((node) => node.muninn.ready()));
  // Both ask again and again.
  await delay(3000);
  for (const node of cluster.nodes) {
    const { body } = await node.muninn.request("/memberlist", {
      headers: { accept: "application/json" },
    });
    const { members } = JSON.parse(body) as { members: { name: string }[] };
    assert.deepEqual(
      members.map(({ name }) => name),
      [node.name],
    );
    assert.deepEqual(
      (await ringOf(node.muninn)).map(({ id }) => id),
      [node.name],
    );
    const series = [
      {
        labels: { __name__: "of", node: node.name },
        samples: [{ timestampMs: Date.now(), value: 1 }],
      },
    ];
    await node.muninn.deliver(TENANT, series);
  }
  const found = await cluster.api(TENANT).samples("of[1h]", Date.now() + 1000);
  assert.deepEqual([...found.keys()], ['[["__name__","of"],["node","all-1"]]']);
});

async function askRpc(
  { place: { host, rpcPort } }: ClusterNode,
  path: string,
  headers: Readonly<Record<string, string>> = {},
  psk?: Buffer,
): Promise<{ status: number; text: string }> {
  const pskCallback = () => {
    return psk
      ? { psk, identity: createHash("sha256").update(psk).digest("hex").slice(0, 16) }
      : null;
  };
  const tls = { pskCallback, ciphers: "TLS_AES_128_GCM_SHA256" };
  const { statusCode, body } = await request(
    `${psk ? "https" : "http"}://${host}:${rpcPort}${path}`,
    {
      dispatcher: new Agent({ connect: tls, allowH2: false, pipelining: 0 }),
      method: path.endsWith("push") ? "POST" : "GET",
      headers: { "x-scope-orgid": TENANT, ...headers },
      body: path.endsWith("push") ? encodeBody([]) : null,
    },
  );
  return { status: statusCode, text: await body.text() };
}

/** Random bytes, in pieces of all sizes, at the gossip port and at the RPC port. */
async function bother({ place: { host, rpcPort, gossipPort } }: ClusterNode): Promise<void> {
  const datagrams = createSocket("udp4");
  for (let at = 0; at < STRANGERS; at++) {
    const outputLength = 1 + Math.floor((1400 * at) / STRANGERS);
    const bytes = createHash("shake128", { outputLength }).update(`${SEED} ${at}`).digest();
    // Types of messages are small numbers: some should get beyond the first byte.
    if (at % 2 === 0) bytes[0] = at % 16;
    await new Promise((resolve) => datagrams.send(bytes, gossipPort, host, resolve));
    await shout(host, gossipPort, bytes);
    await shout(host, rpcPort, bytes);
  }
  datagrams.close();
}

async function shout(host: string, port: number, bytes: Uint8Array): Promise<void> {
  const socket = connect(port, host);
  const closed = once(socket, "close").catch(() => undefined);
  socket.on("error", () => undefined);
  socket.end(bytes);
  socket.resume();
  await Promise.race([closed, delay(50)]);
  socket.destroy();
}
