import assert from "node:assert/strict";
import { test } from "node:test";
import type { Cluster } from "../../src/cluster/cluster.ts";
import { interfaceChoice, interfaceHost } from "../../src/cluster/interfaces.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { during, until } from "../app/app-fixture.ts";
import { grow } from "../ring/fixture.ts";
import { Processes } from "./processes.ts";

const KEY = "collectors/ring";
const SILENT = ["10.0.0.7", "10.0.0.8", "10.0.0.9"];

async function stop(processes: Processes, all: readonly Cluster[]): Promise<void> {
  await during(processes.clock, Promise.all(all.map((cluster) => cluster.stop())));
}

for (const joinMembers of [[...SILENT, "10.0.0.1"], ["dns+seeds:7946"]]) {
  test(`silent seeds delay a start by a second, and the ring is whole: ${joinMembers.join()}`, async () => {
    const processes = new Processes();
    processes.network.names.set("seeds", [...SILENT, "10.0.0.1"]);
    processes.network.partition(SILENT, ["10.0.0.1", "10.0.0.2"]);
    const first = processes.at(1);
    await processes.start(first);
    first.store.update(KEY, RING_VALUE, () => ringOf(grow({ count: 3 })));
    const second = processes.at(2, { joinMembers });
    const tookMs = await processes.start(second);
    assert.ok(tookMs < 1_500, `${tookMs} ms`);
    assert.equal(second.store.get(KEY, RING_VALUE).size, 3);
    await stop(processes, [first, second]);
  });
}

test("with silent seeds only, their timeouts run side by side", async () => {
  const processes = new Processes();
  processes.network.partition(SILENT, ["10.0.0.1"]);
  const only = processes.at(1, { joinMembers: SILENT });
  const tookMs = await processes.start(only);
  assert.ok(tookMs >= 10_000 && tookMs <= 12_500, `${tookMs} ms`);
  await stop(processes, [only]);
});

test("a process does not go on without a seed that is slow but within the stream timeout [slow]", async () => {
  const processes = new Processes({ delayMsMin: 4_000, delayMsMax: 4_000 });
  const streamTimeoutMs = 30_000;
  const first = processes.at(1, { streamTimeoutMs });
  await processes.start(first);
  first.store.update(KEY, RING_VALUE, () => ringOf(grow({ count: 3 })));
  const second = processes.at(2, { joinMembers: ["10.0.0.1"], streamTimeoutMs });
  assert.ok((await processes.start(second)) > 12_000);
  assert.equal(second.store.get(KEY, RING_VALUE).size, 3);
  await stop(processes, [first, second]);
});

test("seeds that do not know each other are both heard before the start ends", async () => {
  const processes = new Processes();
  const halves = [processes.at(1), processes.at(2)];
  const instances = grow({ count: 2 });
  for (const [index, half] of halves.entries()) {
    await processes.start(half);
    half.store.update(KEY, RING_VALUE, () => ringOf(instances.slice(index, index + 1)));
  }
  const third = processes.at(3, { joinMembers: ["10.0.0.1", "10.0.0.2"] });
  await processes.start(third);
  assert.equal(third.store.get(KEY, RING_VALUE).size, 2);
  await stop(processes, [...halves, third]);
});

test("rejoining by name contacts only addresses that are not members", async () => {
  const processes = new Processes();
  const hosts = [1, 2, 3];
  const addresses = hosts.map((host) => `10.0.0.${host}`);
  processes.network.names.set("seeds", addresses);
  const options = {
    joinMembers: ["dns+seeds:7946"],
    rejoinIntervalMs: 2_000,
    pullPushIntervalMs: 3_600_000,
  };
  const all = hosts.map((host) => processes.at(host, options));
  await during(processes.clock, Promise.all(all.map((cluster) => cluster.start())));
  const before = processes.network.sent.streams;
  await processes.clock.advance(7_000);
  assert.equal(processes.network.sent.streams, before);

  const stray = processes.at(4);
  await processes.start(stray);
  processes.network.names.set("seeds", [...addresses, "10.0.0.4"]);
  await until(processes.clock, () => stray.gossip?.liveCount === 4);
  await stop(processes, [...all, stray]);
});

test("interfaces named for one ring hold for those that name none; without an address they are an error", () => {
  const defaults = defaultConfig();
  const config = {
    ...defaults,
    distributorRing: { ...defaults.distributorRing, instanceInterfaceNames: ["eth1"] },
    querierRing: { ...defaults.querierRing, instanceInterfaceNames: ["eth2"] },
  };
  assert.deepEqual(interfaceChoice(config, config.querierRing).names, ["eth2"]);
  const choice = interfaceChoice(config, config.ring);
  assert.deepEqual(choice.names, ["eth1"]);
  const network = { reachableHost: () => undefined };
  assert.throws(() => interfaceHost(network, choice, true), /eth1.*instance-interface-names/);
  assert.equal(interfaceHost(network, choice, false), "127.0.0.1");
});
