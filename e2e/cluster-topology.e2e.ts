/** Planned changes with real processes: a single process grows into a cluster, containers are recreated, members are replaced. */
import assert from "node:assert/strict";
import { cp, mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { ringOf, seenBy } from "./harness/cluster.ts";
import { ClusterNode, type NodePlace } from "./harness/cluster-node.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";

const TENANT = "topology";
const SERIES = 100;
const DAY_MS = 86_400_000;

/** Members with all components on one bucket, started and stopped one by one. */
class Members implements AsyncDisposable {
  readonly #root: string;
  readonly #seeds: readonly NodePlace[];
  readonly #nodes: ClusterNode[] = [];

  constructor(root: string, seeds: readonly NodePlace[]) {
    this.#root = root;
    this.#seeds = seeds;
  }

  get running(): ClusterNode[] {
    return this.#nodes.filter(({ isRunning }) => isRunning);
  }

  async start(name: string, disk: string, place: NodePlace): Promise<ClusterNode> {
    const node = await this.launch(name, disk, place);
    await node.muninn.ready();
    return node;
  }

  /** Does not wait until it is ready. */
  async launch(name: string, disk: string, place: NodePlace): Promise<ClusterNode> {
    const dataDirectory = join(this.#root, disk);
    await mkdir(dataDirectory, { recursive: true });
    const flags = [
      ...this.#seeds.map(({ host, gossipPort }) => `-memberlist.join=${host}:${gossipPort}`),
      "-memberlist.cluster-label=e2e",
      "-ingester.ring.heartbeat-period=1s",
      "-ingester.ring.observe-period=500ms",
      // Copies made in the background would hide a query that leaves out the only one.
      "-ingester.repair.enabled=false",
      `-blocks-storage.filesystem.dir=${join(this.#root, "bucket")}`,
    ];
    const node = new ClusterNode({ name, target: "all", dataDirectory, place, flags });
    this.#nodes.push(node);
    await node.launch();
    return node;
  }

  /** All that run show these ingesters as ACTIVE, and no others. */
  async are(...names: readonly string[]): Promise<void> {
    const states = Object.fromEntries(this.#nodes.map(({ name }) => [name, undefined]));
    const active = Object.fromEntries(names.map((name) => [name, "ACTIVE"]));
    await Promise.all(this.running.map(({ muninn }) => seenBy(muninn, { ...states, ...active })));
  }

  /** Several times each, since a querier chooses which ingesters it asks. */
  async count(metric: string, timeMs: number): Promise<void> {
    for (const { name, muninn } of this.running) {
      for (let round = 0; round < 10; round++) {
        assert.deepEqual(
          await count(muninn, metric, timeMs),
          { count: SERIES, warnings: [] },
          name,
        );
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node[Symbol.asyncDispose]()));
  }
}

async function threePlaces(): Promise<[NodePlace, NodePlace, NodePlace]> {
  return [
    await ClusterNode.freePlace(),
    await ClusterNode.freePlace(),
    await ClusterNode.freePlace(),
  ];
}

async function push(muninn: Muninn, metric: string, timestampMs: number): Promise<void> {
  const series = Array.from({ length: SERIES }, (_, index) => ({
    labels: { __name__: metric, index: String(index) },
    samples: [{ timestampMs, value: index }],
  }));
  // As Prometheus does: a loaded machine may miss the remote timeout.
  await pollUntil("a push to succeed", 30_000, async () =>
    (await muninn.push(TENANT, series)).status === 200 ? true : undefined,
  );
}

async function count(
  muninn: Muninn,
  metric: string,
  timeMs: number,
): Promise<{ readonly count: number; readonly warnings: readonly string[] }> {
  const path = `/prometheus/api/v1/query?query=count(${metric})&time=${timeMs / 1000}`;
  const { status, body } = await muninn.request(path, { tenant: TENANT });
  assert.equal(status, 200, body);
  const { data, warnings = [] } = JSON.parse(body) as {
    data: { result: { value: [number, string] }[] };
    warnings?: string[];
  };
  return { count: Number(data.result[0]?.value[1] ?? 0), warnings };
}

/** Release 06bb0de writes these two keys. */
async function asOfRelease(dataDirectory: string): Promise<void> {
  const path = join(dataDirectory, "tokens");
  const file = JSON.parse(await readFile(path, "utf8")) as Record<string, unknown>;
  const { tokens, registered_at_ms } = file;
  await writeFile(path, JSON.stringify({ tokens, registered_at_ms }));
}

test("a single process becomes one of three, and joins last", async () => {
  await using folder = await temporaryFolder("topology");
  const dataDirectory = join(folder.path, "a");
  const nowMs = Date.now();
  const oldMs = nowMs - 3 * DAY_MS;
  await using single = await Muninn.start({ dataDirectory });
  await push(single, "old", oldMs);
  await single.flush();
  await single.stop();
  // As after the retention period: the old samples are in the local bucket only.
  for (const name of ["tsdb", "wal"]) await rm(join(dataDirectory, name), { recursive: true });
  await using again = await Muninn.start({ dataDirectory });
  await push(again, "m", nowMs);
  await again.stop();
  await asOfRelease(dataDirectory);

  const [a, b, c] = await threePlaces();
  await using members = new Members(folder.path, [a, b, c]);
  const [second] = await Promise.all([members.start("b", "b", b), members.start("c", "c", c)]);
  await push(second.muninn, "before_it_joined", nowMs);
  const early = await count(second.muninn, "m", nowMs);
  assert.match(early.warnings.join(), /of -memberlist\.join has never joined/);
  const first = await members.start("a", "a", a);
  await members.count("m", nowMs);
  await members.count("before_it_joined", nowMs);
  const stranded = await count(second.muninn, "old", oldMs);
  assert.match(stranded.warnings.join(), /"blocks" in the data directory of a is not the bucket/);

  await first.stop();
  const without = await count(second.muninn, "m", nowMs);
  assert.match(without.warnings.join(), /fewer copies, and those on a cannot be read/);

  // The shared bucket is in use, so it keeps its ID.
  const filter = (path: string): boolean => !path.endsWith("muninn-bucket-id");
  await cp(join(dataDirectory, "blocks"), join(folder.path, "bucket"), { recursive: true, filter });
  await rm(join(dataDirectory, "blocks"), { recursive: true });
  await first.start();
  // The others have loaded the tenant's index before the blocks were moved.
  await members.count("old", oldMs);
  await members.count("m", nowMs);
});

test("disks come back under new names, a copy joins as a new member, and all old members leave", async () => {
  await using folder = await temporaryFolder("topology");
  const [a, b, c] = await threePlaces();
  const [d, e, f] = await threePlaces();
  await using members = new Members(folder.path, [a, b, c]);
  const [first, second, third] = await Promise.all([
    members.start("a", "a", a),
    members.start("b", "b", b),
    members.start("c", "c", c),
  ]);
  await members.are("a", "b", "c");
  const nowMs = Date.now();
  await push(first.muninn, "m", nowMs);

  await first.stop();
  const renamed = await members.start("a2", "a", a);
  await members.count("m", nowMs);
  await second.kill();
  const moved = await members.start("b2", "b", d);
  await members.count("m", nowMs);
  await members.are("a2", "b2", "c");

  await cp(third.dataDirectory, join(folder.path, "copy"), {
    recursive: true,
    filter: (path) => !path.includes("lock"),
  });
  const copy = await members.start("copy", "copy", e);
  await members.are("a2", "b2", "c", "copy");
  await members.count("m", nowMs);

  await push(copy.muninn, "later", nowMs);
  await Promise.all([members.start("f", "f", f), members.start("g", "g", b)]);
  for (const node of [renamed, moved, third]) {
    const { status } = await node.muninn.request("/ingester/prepare-shutdown", { method: "POST" });
    assert.equal(status, 204);
    await node.stop();
    await members.count("later", nowMs);
  }
  await members.count("m", nowMs);
  const ring = await ringOf(copy.muninn);
  assert.deepEqual(ring.map(({ id }) => id).sort(), ["copy", "f", "g"]);
});

test("a new member waits while two of three are dead, says so, and joins when they are forgotten", async () => {
  await using folder = await temporaryFolder("topology");
  const [a, b, c] = await threePlaces();
  await using members = new Members(folder.path, [a]);
  const [first, ...dead] = await Promise.all([
    members.start("a", "a", a),
    members.start("b", "b", b),
    members.start("c", "c", c),
  ]);
  await members.are("a", "b", "c");
  await Promise.all(dead.map((node) => node.kill()));
  const added = await members.launch("d", "d", await ClusterNode.freePlace());
  for (const [{ muninn }, path] of [
    [added, "/ready"],
    [first, "/ingester/ring"],
  ] as const) {
    await pollUntil(`${path} to name the dead`, 60_000, async () => {
      const { body } = await muninn.request(path, { headers: { accept: "text/html" } });
      return /d takes no writes .* waiting for b, c\./.test(body) ? true : undefined;
    });
  }
  for (const { name } of dead) {
    await first.muninn.request(`/ingester/ring?forget=${name}&force=true`, { method: "POST" });
  }
  await added.muninn.ready();
  await members.are("a", "d");
});
