import assert from "node:assert/strict";
import { test } from "node:test";
import { loadConfig } from "../../src/config/load.ts";
import { protectMemberPorts } from "../../src/config/member-ports.ts";

const SECRET = "q0Zs8y+Yb/3kT1mWc5vNf7hJr2LxAe9uD4gPi6oBtUE=";
const KEYS = `-memberlist.encryption-keys=${SECRET}`;
const JOIN = "-memberlist.join=other";

/** The problem, or the two listen addresses and the entries. */
async function outcome(argv: readonly string[], file = ""): Promise<string> {
  const readFile = async (): Promise<string> => file;
  const loaded = await loadConfig({ argv, readFile, env: {} });
  if ("errors" in loaded) return loaded.errors.join();
  const result = await protectMemberPorts(loaded.config, loaded.explicit, readFile);
  if ("problem" in result) return result.problem;
  const { memberlist, server, cluster } = result.value;
  return [memberlist.bindAddr, server.rpcListenAddress, ...cluster.secret].join("|");
}

test("a member with an open port does not start, and is told the line to add", async () => {
  for (const [flags, ports] of [
    [[JOIN], "gossip port (7946) or RPC port (9095)"],
    [["-target=querier"], "gossip port (7946) or RPC port (9095)"],
    [["-target=sidecar", "-sidecar.tsdb-path=/p", JOIN], "gossip port (7946) or RPC port (9095)"],
    [[JOIN, "-cluster.secret="], "gossip port (7946) or RPC port (9095)"],
    [[JOIN, KEYS], "RPC port (9095)"],
    [[JOIN, "-server.rpc-secret=s"], "gossip port (7946)"],
    [["-memberlist.bind-addr=127.0.0.1", "-server.rpc-listen-address=::"], "RPC port (9095)"],
    [["-memberlist.bind-addr=127.0.0.1", "-querier.ring.instance-addr=a"], "RPC port (9095)"],
    [
      ["-memberlist.advertise-addr=127.0.0.1", "-memberlist.bind-addr=0.0.0.0"],
      "gossip port (7946)",
    ],
  ] as const) {
    const text = await outcome(flags);
    assert.ok(text.includes(`this member's ${ports} could`), `${flags.join(" ")}: ${text}`);
    assert.match(text, /-cluster\.secret=SECRET[^]*-cluster\.secret=none/);
  }
});

test("a secret, the opt-out, or a setting for each port lets it listen on all addresses", async () => {
  assert.equal(await outcome([]), "0.0.0.0|");
  assert.equal(await outcome([JOIN, `-cluster.secret=${SECRET}`]), `0.0.0.0||${SECRET}`);
  assert.equal(await outcome([JOIN, "-cluster.secret=none"]), "0.0.0.0||none");
  assert.equal(await outcome([JOIN, KEYS, "-server.rpc-secret=s"]), "0.0.0.0|");
  const tls = ["cert", "key", "ca"].map((one) => `-server.rpc-tls-${one}-path=/${one}`);
  assert.equal(await outcome([JOIN, KEYS, ...tls]), "0.0.0.0|");
});

test("a member that advertises only loopback listens only there", async () => {
  for (const flag of [
    "memberlist.bind-addr",
    "memberlist.advertise-addr",
    "ingester.ring.instance-addr",
  ]) {
    for (const host of ["127.0.0.2", "::1"])
      assert.equal(await outcome([JOIN, `-${flag}=${host}`]), `${host}|${host}`);
  }
});

test("the file is read as editors save it, and no message shows an entry", async () => {
  const flags = [JOIN, "-cluster.secret-file=/s"];
  for (const text of [`\uFEFFnone\r\n${SECRET}\r\n`, `# step one of three\nnone, ${SECRET} \n\n`])
    assert.equal(await outcome(flags, text), `0.0.0.0||none|${SECRET}`);
  assert.match(await outcome(flags, "${MUNINN_CLUSTER_SECRET}"), /^\/s:1: .*-config\.expand-env/);
  assert.match(await outcome(flags, "\n"), /\/s has no entry/);
  assert.match(await outcome(flags, "none\nhidden\n"), /^\/s:2: (?!.*hidden).*16 characters/);
  assert.match(await outcome([JOIN, "-cluster.secret=hidden"]), /^(?!.*hidden).*16 characters/);
  assert.match(await outcome([...flags, "-cluster.secret=none"]), /both set/);
  assert.match(await outcome(flags, "none\n".repeat(5)), /at most 4/);
});
