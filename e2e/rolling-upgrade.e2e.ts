/** The previous release beside this checkout: the steps of docs/operate/upgrade.md, there and back. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, hkdfSync } from "node:crypto";
import { globSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { RecordingProxy } from "../test/testkit/recording-proxy.ts";
import { Cluster, PATIENT_WRITES } from "./harness/cluster.ts";
import { ClusterNode, type NodePlace } from "./harness/cluster-node.ts";
import { ClusterWriter } from "./harness/cluster-writer.ts";
import { compacted } from "./harness/compaction.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { delay, pollUntil } from "./harness/poll.ts";
import { Api } from "./harness/query.ts";
import { checkWindows } from "./upgrade/check.ts";
import { BATCHES, DOWNSAMPLED_ONLY } from "./upgrade/model.ts";
import { buildRelease, PREVIOUS, unlessHistory } from "./upgrade/release.ts";
import { checkRulesContinued, RULED_TENANT, startRules } from "./upgrade/ruled-tenant.ts";

const skip = unlessHistory();
const OLD = skip === false ? await buildRelease() : "";

const TENANT = "load";
const WAIT_MS = 120_000;
const SECRET = "the secret of the rolling cluster";
/** The previous release sends it in clear text. */
const TOKEN = Buffer.from(
  Buffer.from(hkdfSync("sha256", SECRET, "muninn", "rpc token", 32)).toString("hex"),
).toString("base64url");
/** The others reach these through a recording proxy. */
const RECORDED = ["ingester-1", "querier-1", "store-gateway-1", "ruler-1"];

/**
 * Writers of new formats go before their readers. The way back takes the same order, so every role runs beside every other in
 * both versions. `SEED` picks another order.
 */
const ROLES = [
  "compactor",
  "query-frontend",
  "distributor",
  "store-gateway",
  "ingester",
  "querier",
  "ruler",
];

function inOrder(cluster: Cluster): ClusterNode[] {
  const nodes = ROLES.flatMap((role) => cluster.targets(role));
  const seed = process.env["SEED"];
  if (seed === undefined) return nodes;
  const rank = ({ name }: ClusterNode): string =>
    createHash("sha256").update(`${seed} ${name}`).digest("hex");
  return nodes.sort((left, right) => rank(left).localeCompare(rank(right)));
}

/** Writes and reads all the time, as behind a load balancer that drains a process before it stops. */
class Load {
  readonly writer: ClusterWriter;
  readonly #cluster: Cluster;
  readonly #failures: string[] = [];
  readonly #reading: Promise<void>;
  #drained: ClusterNode | undefined;
  #rounds = 0;
  #isStopped = false;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    const targets = (): Muninn[] => this.#serving("distributor").map(({ muninn }) => muninn);
    this.writer = new ClusterWriter({ tenant: TENANT, targets, connections: 2, pauseMs: 200 });
    this.writer.start();
    this.#reading = this.#read();
  }

  /** Restarts the node as another version, and checks the answers of the cluster that results. */
  async replace(node: ClusterNode, checkout: string | undefined): Promise<void> {
    this.#drained = node;
    await this.#progress(1);
    assert.equal((await node.stop()).code, 0);
    node.checkout = checkout;
    await node.start();
    this.#drained = undefined;
    await this.#progress(2);
    await this.check(`${node.name} is ${checkout === undefined ? "new" : "old"}`);
  }

  async check(stage: string): Promise<void> {
    assert.equal(this.writer.refusalText(), "", stage);
    assert.deepEqual(this.#failures, [], stage);
    for (const querier of this.#serving("querier")) {
      // Only a lossless copy has this day.
      await checkWindows(querier.api("team-b"), "team-b", DOWNSAMPLED_ONLY, "lossless").catch(
        (cause) => {
          const log = querier.muninn.program.output.slice(-4000);
          throw new Error(`${stage}, asked ${querier.name}:\n${log}`, { cause });
        },
      );
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await Promise.all([this.writer.stop(), this.#reading]);
  }

  async #progress(steps: number): Promise<void> {
    const wanted = this.#rounds + steps;
    await this.writer.acknowledges(steps);
    await pollUntil("queries", WAIT_MS, () => this.#rounds >= wanted || undefined);
  }

  #serving(target: string): ClusterNode[] {
    return this.#cluster.targets(target).filter((node) => node !== this.#drained);
  }

  async #read(): Promise<void> {
    for (; !this.#isStopped; this.#rounds++) {
      const [node] = [...this.#serving("query-frontend"), ...this.#serving("querier")];
      assert.ok(node);
      try {
        await this.writer.verifyNewest(node.api(TENANT), this.#rounds % 2);
        const labels = await node.api("team-b").get("label/instance/values", { start: "0" });
        assert.deepEqual(labels, ["0", "1", "2"]);
      } catch (error) {
        this.#failures.push(`${node.name}: ${String(error)}`);
      }
      await delay(300);
    }
  }
}

/** Every role of the release, on the bucket that it once wrote. */
async function startCluster(
  folder: string,
  proxies: ReadonlyMap<string, RecordingProxy>,
): Promise<Cluster> {
  const fixture = join(import.meta.dirname, `upgrade/${PREVIOUS.commit}.tar.gz`);
  execFileSync("tar", ["-xzf", fixture, "-C", folder]);
  const bucket = join(folder, "blocks");
  // The test starts the same group anew, and the fixture's disk is no part of this cluster.
  for (const path of [
    `rules/${RULED_TENANT}`,
    "__mimir_cluster/muninn-ruler",
    "__mimir_cluster/muninn-writers",
  ]) {
    await rm(join(bucket, path), { recursive: true, force: true });
  }
  const places: Record<string, NodePlace> = {};
  const flagsOf: Record<string, string[]> = {};
  for (const [name, proxy] of proxies) {
    places[name] = await ClusterNode.freePlace();
    proxy.targetPort = places[name].rpcPort;
    flagsOf[name] = [`-ingester.ring.instance-port=${proxy.port}`];
  }
  return await Cluster.start({
    checkout: OLD,
    places,
    flagsOf,
    queriers: 2,
    frontends: 1,
    storeGateways: 2,
    compactors: 1,
    rulers: 2,
    flags: [
      PATIENT_WRITES,
      `-cluster.secret=${SECRET}`,
      `-blocks-storage.filesystem.dir=${bucket}`,
      // No member dies, and each heartbeat goes to all the others.
      ...["ingester", "distributor", "querier"].flatMap((ring) => [
        `-${ring}.ring.heartbeat-period=10s`,
        `-${ring}.ring.heartbeat-timeout=1m`,
      ]),
      // So that a compactor that did not wait would take the old blocks away during the test.
      "-compactor.compaction-interval=10s",
      "-compactor.cleanup-interval=5s",
      "-compactor.deletion-delay=4s",
      "-blocks-storage.bucket-store.ignore-deletion-marks-delay=2s",
    ],
  });
}

/** For recent samples, which ingesters have, and for old blocks. */
async function assertNoWarnings(cluster: Cluster, stage: string): Promise<void> {
  const paths = [`query?query=count({__name__!=""})`, "labels?start=0"];
  for (const { name, muninn } of [
    ...cluster.targets("querier"),
    ...cluster.targets("query-frontend"),
  ]) {
    for (const tenant of [TENANT, "team-b"]) {
      for (const path of paths) {
        const { status, body } = await muninn.request(`/prometheus/api/v1/${path}`, { tenant });
        assert.equal(status, 200, body);
        assert.deepEqual(
          JSON.parse(body).warnings ?? [],
          [],
          `${stage}: ${name}, ${tenant}, ${path}`,
        );
      }
    }
  }
}

test("a cluster under load is upgraded and rolled back, and no write or query fails", {
  skip,
}, async () => {
  await using folder = await temporaryFolder("rolling");
  using stack = new DisposableStack();
  const proxies = new Map<string, RecordingProxy>();
  for (const name of RECORDED) proxies.set(name, stack.use(await RecordingProxy.open(0)));
  const overheard = (): string => Array.from(proxies.values(), (proxy) => proxy.take()).join();
  await using cluster = await startCluster(folder.path, proxies);
  await compacted(cluster.node("compactor-1").muninn);
  await using load = new Load(cluster);
  const alerts = await startRules(cluster.node("ruler-1").muninn, Date.now);

  for (const node of inOrder(cluster)) await load.replace(node, undefined);
  assert.ok(overheard().includes(TOKEN));
  const health = `http://127.0.0.1:${cluster.node("ingester-2").place.rpcPort}/rpc/v1/health`;
  // The member refuses it once gossip has told it that the last old member is gone.
  await pollUntil("the overheard token to be refused", 60_000, async () => {
    const headers = { authorization: `Bearer ${TOKEN}`, "x-muninn-cluster": "e2e" };
    return (await fetch(health, { headers })).status === 401 || undefined;
  });
  await assertNoWarnings(cluster, "upgraded");
  await cluster.node("ingester-1").muninn.flush();
  await compacted(cluster.node("compactor-1").muninn);
  await load.check("upgraded");
  const encrypted = overheard();
  assert.ok(encrypted.length > 10_000);
  assert.ok(!/Bearer|HTTP\/1|team-b|__name__/.test(encrypted), "clear text after the upgrade");

  for (const node of inOrder(cluster)) await load.replace(node, OLD);
  await assertNoWarnings(cluster, "rolled back");
  await load[Symbol.asyncDispose]();
  const frontend = cluster.node("query-frontend-1");
  assert.equal(await load.writer.verify(frontend.api(TENANT)), load.writer.acknowledgedSamples);
  await checkWindows(cluster.api("team-b"), "team-b", BATCHES.rewritten, "lossless");
  await checkRulesContinued(frontend.muninn, alerts, Date.now());
});

test("the previous release replays this version's log, also of a tenant that was empty at a restart", {
  skip,
}, async () => {
  await using folder = await temporaryFolder("rollback");
  const options = { dataDirectory: folder.path };
  const nowMs = Date.now();
  const push = async (muninn: Muninn, name: string, count: number, timestampMs: number) => {
    const series = Array.from({ length: count }, (_, n) => ({
      labels: { __name__: name, [name]: String(n) },
      samples: [{ timestampMs, value: n }],
    }));
    for (const tenant of ["emptied", "kept"]) {
      await muninn.deliver(tenant, series);
    }
  };
  {
    await using muninn = await Muninn.start(options);
    await push(muninn, "first", 30, nowMs - 3000);
    await muninn.flush();
    await muninn.stop();
  }
  // As local retention does hours later.
  for (const block of globSync(join(folder.path, "tsdb/emptied/01*")))
    await rm(block, { recursive: true });
  {
    await using muninn = await Muninn.start(options);
    await push(muninn, "second", 20, nowMs - 2000);
    await push(muninn, "first", 10, nowMs - 1000);
    await muninn.stop("SIGKILL");
  }
  await using old = await Muninn.start({ ...options, checkout: OLD });
  for (const tenant of ["emptied", "kept"]) {
    const api = new Api(`${old.url}/prometheus`, tenant);
    const counts = async (name: string): Promise<number[]> => {
      const series = await api.samples(`${name}{${name}!=""}[2500ms]`, nowMs);
      return Array.from(series.values(), (samples) => samples.size);
    };
    assert.deepEqual(await counts("second"), Array(20).fill(1), tenant);
    assert.deepEqual(await counts("first"), Array(10).fill(1), tenant);
  }
});
