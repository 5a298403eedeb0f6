import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster } from "../../src/cluster/cluster.ts";
import { gossipKeys, rpcTokens } from "../../src/cluster/secrets.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { during, until } from "../app/app-fixture.ts";
import { Processes } from "./processes.ts";

const [OLD, NEW] = ["the old secret of the cluster", "the new secret of the cluster"];
const KEY = Buffer.alloc(32, 1).toString("base64");
const SEEDS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
const REFUSED = /do not accept each other's secret.*-cluster\.secret/;

interface Settings {
  readonly secret?: readonly string[];
  readonly keys?: readonly string[];
  readonly rpcSecret?: string;
  readonly prefix?: string;
  readonly target?: "querier";
}

class Site {
  readonly processes = new Processes();
  readonly clock = this.processes.clock;
  readonly members = new Map<number, Cluster>();
  readonly started = new Set<number>();

  launch(host: number, settings: Settings): Promise<void> {
    const { secret = [], keys = [], rpcSecret = "", prefix = "", target = "all" } = settings;
    const context = this.processes.contextAt(host, { joinMembers: SEEDS, encryptionKeys: keys });
    const config: Config = {
      ...context.config,
      target: [target],
      cluster: { secret, secretFile: "" },
      server: { ...context.config.server, rpcSecret },
      storage: { ...context.config.storage, storagePrefix: prefix },
    };
    const member = new Cluster({ ...context, config }, [RING_VALUE]);
    this.members.set(host, member);
    this.started.delete(host);
    return member.start().then(() => void this.started.add(host));
  }

  async start(hosts: readonly number[], settings: Settings): Promise<void> {
    await during(this.clock, Promise.all(hosts.map((host) => this.launch(host, settings))));
  }

  async stop(host: number): Promise<void> {
    await during(this.clock, this.at(host).stop());
    this.members.delete(host);
  }

  at(host: number): Cluster {
    return this.members.get(host) ?? assert.fail(`no member ${host}`);
  }

  /** Why it is not ready; "" if it is. */
  problem(host: number): string {
    const member = this.at(host);
    return this.started.has(host) ? (member.refusal ?? "") : (member.progress ?? "starting");
  }
}

const ROLLS: Record<string, readonly Settings[]> = {
  "turned on, rotated and turned off": [
    {},
    ...[["none", OLD], [OLD, "none"], [OLD], [OLD, NEW], [NEW, OLD], [NEW]].map((secret) => ({
      secret,
    })),
    ...[[NEW, "none"], ["none", NEW], ["none"]].map((secret) => ({ secret })),
  ],
  ...Object.fromEntries(
    [{ keys: [KEY] }, { rpcSecret: "r" }, { keys: [KEY], rpcSecret: "r" }].map((own) => [
      `moved to from ${Object.keys(own).join(" and ")}`,
      [
        own,
        { ...own, secret: ["none", NEW] },
        { ...own, secret: [NEW, "none"] },
        { secret: [NEW] },
      ],
    ]),
  ),
};

for (const [name, [first = {}, ...steps]] of Object.entries(ROLLS)) {
  test(`the secret is ${name} one member at a time [slow]`, async () => {
    const site = new Site();
    await site.start([1, 2, 3], first);
    for (const step of steps) {
      for (const host of [1, 2, 3]) {
        await site.stop(host);
        await site.start([host], step);
        await site.clock.advance(3_000);
        for (const [number, { gossip }] of site.members) {
          const state = [site.problem(number), gossip?.liveCount, gossip?.healthScore];
          assert.deepEqual(state, ["", 3, 0], `${JSON.stringify(step)} on ${host}`);
        }
      }
    }
  });
}

const MISMATCHES: Record<string, readonly [cluster: Settings, newcomer: Settings]> = {
  "no secret": [{ secret: [OLD] }, { secret: ["none"] }],
  "another secret": [{ secret: [OLD] }, { secret: [NEW] }],
  "a secret that the others lack": [{}, { secret: [NEW] }],
  "a first entry that the others lack": [{}, { secret: [NEW, "none"] }],
  "only the others' second entry": [{ secret: [NEW, OLD] }, { secret: [OLD] }],
  "no gossip key": [{ keys: [KEY] }, {}],
  "another RPC secret": [{ rpcSecret: "r" }, { rpcSecret: "s" }],
  "no RPC secret": [{ rpcSecret: "r" }, {}],
  "an RPC secret that the others do not send": [{}, { rpcSecret: "r" }],
};

for (const [name, [good, bad]] of Object.entries(MISMATCHES)) {
  test(`a member with ${name} waits, and the others go on and restart [slow]`, async () => {
    const site = new Site();
    void site.launch(3, bad);
    await site.start([1, 2], good);
    await site.stop(1);
    await site.start([1], good);
    await site.clock.advance(25_000);
    assert.deepEqual([site.problem(1), site.problem(2)], ["", ""]);
    assert.match(site.problem(3), REFUSED);
    assert.ok(!site.started.has(3));
  });
}

test("a member that has skipped a step starts by itself when the last one has caught up [slow]", async () => {
  const site = new Site();
  await site.start([1], { secret: [NEW, OLD] });
  await site.start([4], { secret: [OLD, NEW] });
  await site.clock.advance(2_000);
  const started = site.launch(2, { secret: [NEW] });
  await site.clock.advance(40_000);
  assert.match(site.problem(2), /members at 10\.0\.0\.4:7946 do not accept/);
  await site.stop(4);
  await site.start([4], { secret: [NEW, OLD] });
  await during(site.clock, started);
  assert.equal(site.problem(2), "");
});

for (const target of [undefined, "querier"] as const) {
  test(`a wrong first ${target ?? "ingester"} gives way to the others, until they accept it [slow]`, async () => {
    const site = new Site();
    await site.start([3], { secret: [NEW, OLD], ...(target && { target }) });
    assert.equal(site.problem(3), "", "peers that are down refuse nobody");
    await site.start([1, 2], { secret: [OLD] });
    await until(site.clock, () => REFUSED.test(site.problem(3)));
    assert.deepEqual([site.problem(1), site.problem(2)], ["", ""]);
    for (const host of [1, 2]) {
      await site.stop(host);
      await site.start([host], { secret: [OLD, NEW] });
    }
    await until(site.clock, () => site.problem(3) === "" && site.at(3).gossip?.liveCount === 3);
  });
}

test("outsiders at the addresses of the seeds do not stop a member that has had a peer [slow]", async () => {
  const site = new Site();
  await site.start([1, 4], { secret: [OLD] });
  await site.stop(4);
  await site.start([2, 3], { secret: [NEW] });
  await site.clock.advance(130_000);
  assert.equal(site.problem(1), "");
});

test("a seed that accepts connections and hangs up, as a proxy does, is merely down [slow]", async () => {
  const site = new Site();
  const at = { host: "10.0.0.2", port: 7946 };
  await site.processes.network.host(at.host).listen(at, (stream) => stream.close());
  await site.start([1], { secret: [OLD] });
  assert.equal(site.problem(1), "");
});

test("a member with another bucket prefix, and so another label, does not start [slow]", async () => {
  const site = new Site();
  const refused = assert.rejects(site.launch(3, { secret: [OLD], prefix: "typo" }), {
    code: "bucket-not-shared",
    message: /members at 10\.0\.0\.1:7946, 10\.0\.0\.2:7946.*same blocks_storage/,
  });
  await site.start([1, 2], { secret: [OLD] });
  await during(site.clock, refused);
});

test("the RPC token holds neither the secret nor the gossip key", () => {
  const config = { ...defaultConfig(), cluster: { secret: [OLD], secretFile: "" } };
  // Members of two releases must derive the same.
  assert.deepEqual(rpcTokens(config), [
    "6f5348e6b808bda09ef9191565a5cd72d04445502ee6abefb7140b094590dcd5",
  ]);
  assert.equal(
    Buffer.from(gossipKeys(config).keyring?.primary ?? []).toString("hex"),
    "aaae93630468f79315d342c592d0d0d4c1c6ba75299d242e7e8a31e240ea9f61",
  );
});
