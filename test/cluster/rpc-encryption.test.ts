import assert from "node:assert/strict";
import { Socket } from "node:net";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { ClearTextForOldMembers } from "../../src/cluster/rpc-clear-text.ts";
import { rpcKeys, rpcTokens } from "../../src/cluster/secrets.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { memberHeaders } from "../../src/rpc/http/protocol.ts";
import { during, get, push, until } from "../app/app-fixture.ts";
import { member, newNetwork } from "../app/member-fixture.ts";
import { RecordingProxy } from "../testkit/recording-proxy.ts";
import { Processes } from "./processes.ts";

const [OLD, NEW] = ["the old secret of the cluster", "the new secret of the cluster"];
const [KEY, OTHER_KEY] = [1, 2].map((byte) => Buffer.alloc(32, byte).toString("base64"));
const META_OF_0_5_0 = Buffer.from('{"role":"querier","tokens":"none","settled":"yes"}');

interface Settings {
  readonly secret?: readonly string[];
  readonly keys?: readonly (string | undefined)[];
  readonly rpcSecret?: string;
}

function configOf({ secret = [], keys = [], rpcSecret = "" }: Settings): Config {
  const config = defaultConfig();
  return {
    ...config,
    cluster: { secret, secretFile: "" },
    server: { ...config.server, rpcSecret },
    memberlist: { ...config.memberlist, encryptionKeys: keys.map(String) },
  };
}

const CLUSTERS: Record<string, readonly [ingester: Settings, caller: Settings]> = {
  "cluster.secret": [{ secret: [NEW] }, { secret: [NEW] }],
  "a secret in rotation": [{ secret: [OLD, NEW] }, { secret: [NEW, OLD] }],
  "the chart's RPC secret, and gossip keys in rotation": [
    { rpcSecret: "r", keys: [KEY, OTHER_KEY] },
    { rpcSecret: "r", keys: [OTHER_KEY, KEY] },
  ],
};

for (const [name, [ofIngester, ofCaller]] of Object.entries(CLUSTERS)) {
  test(`pushes and queries are encrypted with ${name}, and the token alone is refused [slow]`, async () => {
    const shared = { ...newNetwork(), replicationFactor: 1, multitenancy: true };
    const { clock } = shared;
    using proxy = await RecordingProxy.open(0);
    const optionsOf = (settings: Settings, join: string[], config: Partial<Config> = {}) => {
      const { cluster, server, memberlist } = configOf(settings);
      return {
        ...shared,
        join,
        server: { rpcSecret: server.rpcSecret },
        memberlist: { encryptionKeys: memberlist.encryptionKeys },
        config: { cluster, ...config },
      };
    };
    const ring = { ...defaultConfig().ring, replicationFactor: 1, instancePort: proxy.port };
    const ingester = member("10.0.0.1", ["ingester"], optionsOf(ofIngester, [], { ring }));
    await during(clock, ingester.app.start());
    proxy.targetPort = must(ingester.app.parts.rpc?.address, "it listens").port;
    const caller = member(
      "10.0.0.2",
      ["distributor", "querier"],
      optionsOf(ofCaller, ["10.0.0.1"]),
    );
    await during(clock, caller.app.start());
    await until(clock, () => caller.app.readiness().isReady);

    const { server } = caller;
    assert.equal((await during(clock, push(server, "private", clock.nowMs()))).status, 200);
    const { body } = await during(clock, get(server, "/distributor/all_user_stats"));
    assert.match(body, /private/);
    const seen = proxy.take();
    assert.ok(seen.length > 0);
    assert.doesNotMatch(seen, /private|Bearer|HTTP/);

    const clusterLabel = must(caller.app.parts.cluster, "it is a member").label;
    const secret = rpcTokens(configOf(ofCaller))[0] ?? "";
    const headers = memberHeaders({ clusterLabel, secret }, undefined);
    const response = await during(
      clock,
      fetch(`http://127.0.0.1:${proxy.targetPort}/rpc/v1/health`, { headers }),
    );
    assert.equal(response.status, 401);
    assert.match(await response.text(), /not encrypted/);
    await during(clock, caller.app.stop());
    await during(clock, ingester.app.stop());
  });
}

test("clear text is allowed from the arrival of a member of 0.5.0 until it has gone [slow]", async () => {
  const processes = new Processes();
  const { clock } = processes;
  const [own, other] = [processes.at(1), processes.at(2, { joinMembers: ["10.0.0.1"] })];
  await processes.start(own);
  await processes.start(other);
  const clearText = new ClearTextForOldMembers(must(own.gossip, "it gossips"), clock);
  assert.equal(await during(clock, clearText.isNeeded()), false);

  const early = clearText.isNeeded();
  await clock.advance(1_000);
  await during(clock, must(other.gossip, "it gossips").updateMeta(META_OF_0_5_0, 1_000));
  assert.equal(await during(clock, early), true, "a call may come before the news");

  const socket = new Socket();
  clearText.closeWhenUnneeded(socket);
  assert.equal(socket.destroyed, false);
  await during(clock, other.stop());
  await until(clock, () => socket.destroyed);
  assert.equal(await during(clock, clearText.isNeeded()), false);
  await during(clock, own.stop());
});

test("a member of 0.5.0 that gossip lists, but that does not answer, allows no clear text [slow]", async () => {
  const processes = new Processes();
  const { clock } = processes;
  const [own, other] = [processes.at(1), processes.at(2, { joinMembers: ["10.0.0.1"] })];
  await processes.start(own);
  await processes.start(other);
  const gone = must(other.gossip, "it gossips");
  await during(clock, gone.updateMeta(META_OF_0_5_0, 1_000));
  await during(clock, gone.stop());
  const gossip = must(own.gossip, "it gossips");
  assert.equal(gossip.liveCount, 2);
  assert.equal(await during(clock, new ClearTextForOldMembers(gossip, clock).isNeeded()), false);
  await during(clock, own.stop());
});

test("the key follows from nothing that release 0.5.0 sent in clear text", () => {
  const keyOf = (settings: Settings): string =>
    Buffer.from(rpcKeys(configOf(settings)).own ?? []).toString("hex");
  // Members of two releases must derive the same.
  assert.equal(
    keyOf({ secret: [OLD] }),
    "72cdf5880461c0bb6b02998364626df7b83883f0a6dd7a6277ba5831b0d06b54",
  );
  assert.equal(
    keyOf({ rpcSecret: "r", keys: [KEY] }),
    "bc8b6afc2f75d938cae2518ce2eb3049eee491848ed3ea58945de6f73a80e968",
  );
  assert.notEqual(keyOf({ rpcSecret: "r", keys: [KEY] }), keyOf({ rpcSecret: "r" }));
  assert.equal(keyOf({ secret: ["none", NEW] }), "");
});
