/** Three members, killed in turn and then all stopped: every evaluation is recorded, and every alert is one uninterrupted alert. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { pollUntil } from "./harness/poll.ts";

const TENANT = "ruled";
/** With a shorter one, members that share two cores with other tests cannot catch up after a takeover, and skip evaluations. */
const INTERVAL_MS = 3000;
const DEFAULT_OFFSET_MS = 10_000;
const TAKEOVER_MS = 15_000;
/** A group that is behind for longer skips evaluations. */
const CATCH_UP_MS = 60_000;
/** With these names, each member owns at least one. */
const GROUPS = ["a", "b", "c", "d", "e", "f", "g", "h"];

interface Received {
  readonly atMs: number;
  readonly labels: Readonly<Record<string, string>>;
  readonly startsAt: string;
  readonly endsAt: string;
}

interface Group {
  readonly lastEvaluation: string;
  readonly rules: readonly { readonly alerts?: readonly { readonly activeAt: string }[] }[];
}

async function groupsAt(node: ClusterNode): Promise<readonly Group[]> {
  return ((await node.api(TENANT).get("rules")) as { groups: Group[] }).groups;
}

function evaluatedSince(
  node: ClusterNode,
  sinceMs: number,
  timeoutMs: number,
): Promise<readonly Group[]> {
  const probe = async (): Promise<readonly Group[] | undefined> => {
    const groups = await groupsAt(node);
    const current = groups.filter(({ lastEvaluation }) => Date.parse(lastEvaluation) > sinceMs);
    return current.length === GROUPS.length ? groups : undefined;
  };
  return pollUntil("every group is evaluated", timeoutMs, probe, 500);
}

const activeAts = (groups: readonly Group[]) =>
  groups.flatMap(({ rules }) => rules.slice(1).map(({ alerts }) => alerts?.[0]?.activeAt));

test("rules and alerts survive kill -9 of each member in turn, and a stop of all", async (t) => {
  const received: Received[] = [];
  await using alertmanager = createServer((request, response) => {
    text(request).then(
      (body) => {
        for (const alert of JSON.parse(body) as Received[])
          received.push({ ...alert, atMs: Date.now() });
        response.end();
      },
      () => response.destroy(),
    );
  });
  await once(alertmanager.listen(0, "127.0.0.1"), "listening");
  await using bucket = await temporaryFolder("ruler-bucket");
  await using cluster = await Cluster.start({
    all: 3,
    flags: [
      `-common.storage.filesystem.dir=${bucket.path}`,
      `-ruler.alertmanager-url=http://127.0.0.1:${(alertmanager.address() as AddressInfo).port}`,
      "-ruler.evaluation-delay-duration=0s",
      "-ruler.resend-delay=5s",
      // A start waits for gossip in each ring. Failure detection does not depend on this.
      "-memberlist.gossip-interval=40ms",
    ],
  });
  const first = cluster.nodes[0] as ClusterNode;
  const samples = [{ timestampMs: Date.now(), value: 21 }];
  await first.muninn.deliver(TENANT, [{ labels: { __name__: "input" }, samples }]);
  for (const name of GROUPS) {
    const rules = [
      { record: `recorded_${name}`, expr: "last_over_time(input[1h]) * 2" },
      { alert: name, expr: `recorded_${name} == 42`, for: "1s" },
      { alert: `pending_${name}`, expr: `recorded_${name} == 42`, for: "1h" },
    ];
    const body = JSON.stringify({ name, interval: `${INTERVAL_MS}ms`, rules });
    const posted = await first.muninn.request("/prometheus/config/v1/rules/ns", {
      method: "POST",
      tenant: TENANT,
      body,
    });
    assert.equal(posted.status, 202, posted.body);
  }
  const alerts = () => Map.groupBy(received, ({ labels }) => labels["alertname"]);
  await pollUntil("every alert fires", 20_000, () =>
    alerts().size === GROUPS.length ? true : undefined,
  );
  const before = activeAts(await groupsAt(first));
  assert.equal(before.filter(Boolean).length, 2 * GROUPS.length);

  for (const [at, victim] of cluster.nodes.entries()) {
    const survivor = cluster.nodes[(at + 1) % 3] as ClusterNode;
    await pollUntil(`${victim.name} owns groups`, 10_000, async () =>
      (await victim.metric("cortex_ruler_managers_total")) > 0 ? true : undefined,
    );
    await victim.kill();
    const killedMs = Date.now();
    const meanwhile = await groupsAt(survivor);
    assert.deepEqual(activeAts(meanwhile), before, "the API responds with a ruler down");
    // A group shows no evaluation until a live ruler has made one.
    assert.ok(meanwhile.some(({ lastEvaluation }) => Date.parse(lastEvaluation) < 0));
    await evaluatedSince(survivor, 0, killedMs + TAKEOVER_MS - Date.now());
    t.diagnostic(`${victim.name}: taken over in ${Date.now() - killedMs} ms`);
    await evaluatedSince(survivor, Date.now(), CATCH_UP_MS);
    await victim.start();
    await cluster.settled();
    assert.doesNotMatch(survivor.muninn.program.output, /came back without its samples/);
  }

  const exits = await Promise.all(cluster.nodes.map((node) => node.stop()));
  assert.deepEqual(new Set(exits.map(({ code }) => code)), new Set([0]));
  await Promise.all(cluster.nodes.map((node) => node.launch()));
  await cluster.settled();

  const endMs = Date.now();
  assert.deepEqual(activeAts(await evaluatedSince(first, endMs, CATCH_UP_MS)), before);
  await pollUntil("every alert is sent again", 20_000, () =>
    alerts()
      .values()
      .every((posts) => posts.some(({ atMs }) => atMs > endMs))
      ? true
      : undefined,
  );
  assert.deepEqual(new Set(alerts().keys()), new Set(GROUPS));
  const recorded = await first.api(TENANT).samples('{__name__=~"recorded_.*"}[1h]', endMs);
  assert.equal(recorded.size, GROUPS.length);
  for (const [series, points] of recorded) {
    const times = [...points.keys()];
    const steps = times.slice(1).map((timeMs, at) => timeMs - (times[at] as number));
    assert.deepEqual(new Set(steps), new Set([INTERVAL_MS]), series);
    assert.ok((times.at(-1) as number) > endMs - INTERVAL_MS, series);
    assert.deepEqual(new Set(points.values()), new Set([42]));
  }
  const states = await first.api(TENANT).samples("ALERTS_FOR_STATE[1h]", endMs);
  assert.equal(states.size, 2 * GROUPS.length);
  for (const [series, points] of states)
    assert.equal(new Set(points.values()).size, 1, `${series} never restarted its \`for\``);
  for (const [name, posts] of alerts()) {
    assert.equal(new Set(posts.map(({ startsAt }) => startsAt)).size, 1, `${name} started once`);
    for (const [at, { endsAt }] of posts.entries()) {
      const nextMs = posts[at + 1]?.atMs ?? endMs;
      assert.ok(Date.parse(endsAt) > nextMs, `${name} neither resolved nor expired`);
    }
  }
});

test("a member with a wrong clock evaluates by the time of the others", async () => {
  await using bucket = await temporaryFolder("ruler-bucket");
  await using cluster = await Cluster.start({
    all: 3,
    flags: [`-common.storage.filesystem.dir=${bucket.path}`, "-memberlist.gossip-interval=40ms"],
  });
  const [first, , wrong] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  const expr = `vector(time()) > ${Date.now() / 1000 - 120} < ${Date.now() / 1000 + 480}`;
  for (const name of GROUPS) {
    const rules = [
      { record: `recorded_${name}`, expr },
      { alert: name, expr },
    ];
    const body = JSON.stringify({ name, interval: `${INTERVAL_MS}ms`, rules });
    const request = { method: "POST", tenant: TENANT, body } as const;
    assert.equal(
      (await first.muninn.request("/prometheus/config/v1/rules/ns", request)).status,
      202,
    );
  }
  // The alerting rules of a new group start one query offset after its creation.
  await evaluatedSince(first, Date.now() + DEFAULT_OFFSET_MS + INTERVAL_MS, CATCH_UP_MS);
  const before = activeAts(await groupsAt(first));
  assert.ok(!before.includes(undefined));
  for (const offsetMs of [-600_000, 600_000]) {
    await wrong.stop();
    wrong.clockOffsetMs = offsetMs;
    await wrong.start();
    await pollUntil("it warns", 20_000, () =>
      wrong.muninn.program.output.includes("the ruler uses their time") ? true : undefined,
    );
    assert.deepEqual(
      activeAts(await evaluatedSince(wrong, Date.now() + 3000, CATCH_UP_MS)),
      before,
    );
    assert.equal(await wrong.metric("cortex_ruler_managers_total"), 1);
  }
});
