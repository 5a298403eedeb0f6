/** The manual's procedures for starting a cluster and for changing its nodes. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { parse } from "yaml";
import { seenBy } from "./harness/cluster.ts";
import { TENANT } from "./harness/completeness.ts";
import { type Machine, Machines } from "./harness/machines.ts";
import { blocksOf } from "./harness/manual.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { trySamples } from "./harness/warnings.ts";

const TIMEOUT_MS = 120_000;
const DAY_MS = 86_400_000;
const SERIES = 50;
const [SETTINGS] = blocksOf("start/cluster.md", "Three machines", "yaml");

async function write(machine: Machine, batch: string, timestampMs = Date.now()): Promise<void> {
  const series = Array.from({ length: SERIES }, (_, at) => ({
    labels: { __name__: "m", batch, series: String(at) },
    samples: [{ timestampMs, value: at }],
  }));
  await machine.muninn.deliver(TENANT, series);
}

/** Waits for a result without a warning, which must then have every batch. */
async function assertComplete(machine: Machine, batches: number): Promise<void> {
  const found = await pollUntil(
    `a result without a warning from ${machine.name}`,
    TIMEOUT_MS,
    async () => {
      const { count, problem } = await trySamples(machine.muninn, "7d");
      assert.equal(problem, "");
      return count;
    },
  );
  assert.equal(found, batches * SERIES);
}

async function untilSafe({ muninn }: Machine): Promise<void> {
  await muninn.ready();
  await pollUntil("the verdict safe", TIMEOUT_MS, async () => {
    const headers = { accept: "application/json" };
    const { restart } = JSON.parse((await muninn.request("/ingester/ring", { headers })).body);
    assert.equal(restart.verdict, "safe", JSON.stringify(restart));
    return true;
  });
}

function installThree(machines: Machines): Promise<[Machine, Machine, Machine]> {
  return Promise.all([
    machines.install("muninn-1"),
    machines.install("muninn-2"),
    machines.install("muninn-3"),
  ]);
}

describe("the manual", { concurrency: true, skip: unlessInstalled("curl") }, () => {
  test("starts three machines, then replaces, restarts, adds and removes one", async () => {
    await using stack = new AsyncDisposableStack();
    const machines = await Machines.create(stack);
    const [one, two, three] = await installThree(machines);
    const [, start] = blocksOf("start/cluster.md", "Three machines");
    let status = "";
    for (const machine of [one, two, three]) {
      machine.settings = machines.settingsOf(SETTINGS);
      status = await machine.run(start);
    }
    assert.match(status, /instances: 3 \(3 ACTIVE\)/);
    for (const path of ["/ingester/ring", "/prometheus/api/v1/labels"]) {
      const headers = { "x-scope-orgid": TENANT };
      assert.equal((await fetch(one.muninn.url + path, { headers })).status, 401);
    }
    await write(one, "first");
    await assertComplete(three, 1);

    await three.kill();
    await write(one, "one is dead");
    await assertComplete(two, 2);
    const [evict, replace] = blocksOf("operate/nodes.md", "Replace a dead machine");
    const four = await machines.install("muninn-4");
    await seenBy(one.muninn, { "muninn-3": "UNHEALTHY" });
    assert.match(await one.run(evict), /muninn-3 is out of the ring/);
    four.settings = one.settings;
    await four.run(replace);
    // The copies are restored, so the next machine may fail.
    await one.kill();
    await assertComplete(four, 2);
    await one.run(blocksOf("operate/nodes.md", "Restart a node")[0]);
    await assertComplete(one, 2);

    const five = await machines.install("muninn-5");
    five.settings = one.settings;
    assert.match(await five.run(blocksOf("operate/nodes.md", "Add a node")[0]), /muninn-5 +ACTIVE/);
    await write(five, "added");
    await assertComplete(five, 3);
    assert.ok((await five.muninn.metric("cortex_ingester_ingested_samples_total")) > 0);

    const [remove, list] = blocksOf("operate/nodes.md", "Remove a node");
    await two.run(remove);
    assert.deepEqual((await one.run(list)).match(/^muninn-\d/gm), [
      "muninn-1",
      "muninn-4",
      "muninn-5",
    ]);
    await write(one, "removed");
    await assertComplete(one, 4);
  });

  test("stops the whole cluster, which then takes the backlog of two senders", async () => {
    await using stack = new AsyncDisposableStack();
    const machines = await Machines.create(stack);
    const all = await installThree(machines);
    const [one, two, three] = all;
    const [window = ""] = blocksOf("send/prometheus.md", "Late samples", "yaml");
    const limits = parse(window).overrides["team-a"];
    for (const machine of all) {
      machine.settings = { ...machines.settingsOf(SETTINGS), limits };
      await machine.systemctl("restart muninn");
    }
    await untilSafe(one);
    await write(one, "before", Date.now() - DAY_MS);

    const [stop, start] = blocksOf("operate/nodes.md", "Stop the whole cluster");
    for (const machine of all) await machine.run(stop);
    await Promise.all(all.map((machine) => machine.run(start)));
    await write(one, "the first sender has caught up");
    await write(two, "the second sender's backlog", Date.now() - DAY_MS / 2);
    await assertComplete(three, 3);
  });

  test("grows one process into a cluster, gives it zones, and goes back", async () => {
    await using stack = new AsyncDisposableStack();
    const machines = await Machines.create(stack);
    const all = await installThree(machines);
    const [one, , three] = all;
    await write(one, "in the bucket", Date.now() - 3 * DAY_MS);
    await one.muninn.flush();
    await write(one, "in the head");

    const [move, start] = blocksOf("start/cluster.md", "From one process to a cluster");
    await one.run(move);
    assert.ok(existsSync(join(machines.path, "our-metrics", TENANT)));
    for (const machine of all) {
      machine.settings = machines.settingsOf(SETTINGS);
      await machine.run(start);
    }
    await untilSafe(three);
    await one.kill();
    await assertComplete(three, 2);

    const [zones] = blocksOf("operate/nodes.md", "Zones", "yaml");
    for (const machine of all) {
      const own = machines.settingsOf(zones?.replaceAll("zone-a", `zone-${machine.name}`));
      machine.settings = { ...machine.settings, ...own };
      await machine.systemctl("restart muninn");
      await machine.muninn.ready();
    }
    assert.match(await three.run("muninn tool ring status"), /zones: (zone-muninn-\d 1,? ?){3}/);
    await write(one, "in zones");

    for (const machine of all) await machine.run(blocksOf("operate/nodes.md", "Remove a node")[0]);
    one.settings = { blocks_storage: one.settings["blocks_storage"] ?? {} };
    await one.systemctl("restart muninn");
    await assertComplete(one, 3);
  });
});
