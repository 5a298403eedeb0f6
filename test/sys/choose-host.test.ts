import assert from "node:assert/strict";
import { test } from "node:test";
import { chooseHost } from "../../src/sys/choose-host.ts";

const MACHINE = {
  lo: ["127.0.0.1", "::1"],
  docker0: ["172.17.0.1"],
  eth0: ["169.254.3.4", "203.0.113.5", "fe80::1", "2001:db8::5"],
  eth1: ["10.1.2.3", "fd00::3"],
  eth2: ["fe80::2"],
};

function chosen(
  present: readonly (keyof typeof MACHINE)[],
  names: readonly string[] = [],
  prefersIpv6 = false,
): string | undefined {
  const entries = present.map((name) => [name, MACHINE[name].map((address) => ({ address }))]);
  return chooseHost(Object.fromEntries(entries), { names, prefersIpv6 });
}

const ALL = ["lo", "docker0", "eth0", "eth1", "eth2"] as const;

test("a private address goes before a public one, and that before a local bridge", () => {
  assert.equal(chosen(ALL), "10.1.2.3");
  assert.equal(chosen(ALL, [], true), "fd00::3");
  assert.equal(chosen(["lo", "docker0", "eth0"]), "203.0.113.5");
  assert.equal(chosen(["lo", "docker0"], [], true), "172.17.0.1");
  assert.equal(chosen(["lo", "eth2"]), undefined);
});

test("named interfaces count in their order, and no others do", () => {
  assert.equal(chosen(ALL, ["en0", "eth2", "eth0", "eth1"]), "203.0.113.5");
  assert.equal(chosen(ALL, ["eth0"], true), "2001:db8::5");
  assert.equal(chosen(ALL, ["lo"]), "127.0.0.1");
  assert.equal(chosen(ALL, ["lo", "docker0"]), "172.17.0.1");
  assert.equal(chosen(ALL, ["en0", "eth2"]), undefined);
});
