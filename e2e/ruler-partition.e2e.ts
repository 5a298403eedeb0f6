/** One of three members is cut off from the others, but reaches the bucket and Alertmanager. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import { ClusterNetwork } from "./harness/cluster-network.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessNamespaces } from "./harness/requirements.ts";

const TENANT = "ruled";
const INTERVAL_MS = 2000;
const WAIT_MS = 90_000;
const [MAJORITY, CUT_OFF] = [["all-1", "all-2"], "all-3"];
/** With these names, both sides own some. */
const GROUPS = ["a", "b", "c", "d", "e", "f"];

interface Received {
  readonly atMs: number;
  readonly from: string | undefined;
  readonly labels: Readonly<Record<string, string>>;
  readonly startsAt: string;
  readonly endsAt: string;
}

const isResolved = ({ endsAt, atMs }: Received): boolean => Date.parse(endsAt) <= atMs;

test("alerts neither flap nor lapse while a member is cut off, and no sample is missing", {
  skip: unlessNamespaces(),
}, async (t) => {
  using network = ClusterNetwork.create([...MAJORITY, CUT_OFF], 1);
  const received: Received[] = [];
  await using alertmanager = createServer((request, response) => {
    const from = request.socket.remoteAddress;
    text(request).then(
      (body) => {
        for (const alert of JSON.parse(body) as Received[])
          received.push({ ...alert, from, atMs: Date.now() });
        response.end();
      },
      () => response.destroy(),
    );
  });
  await once(alertmanager.listen(0, network.outsideHost), "listening");
  const { port } = alertmanager.address() as AddressInfo;
  await using bucket = await temporaryFolder("ruler-bucket");
  await using cluster = await Cluster.start({
    all: 3,
    places: network.places,
    flags: [
      `-common.storage.filesystem.dir=${bucket.path}`,
      `-ruler.alertmanager-url=http://${network.outsideHost}:${port}`,
      "-ruler.evaluation-delay-duration=0s",
      "-ruler.resend-delay=10s",
      "-memberlist.gossip-interval=40ms",
      "-memberlist.rejoin-interval=2s",
    ],
  });
  const [healthy, cutOff] = [cluster.node("all-1"), cluster.node(CUT_OFF)];
  const push = async (value: number): Promise<void> => {
    const samples = [{ timestampMs: Date.now(), value }];
    await healthy.muninn.deliver(TENANT, [{ labels: { __name__: "input" }, samples }]);
  };
  /** Waits until this alert of every group has had such a notification. */
  const allSent = async (name: string, how: string, isIt: (alert: Received) => boolean) => {
    const startMs = Date.now();
    const isSent = (group: string): boolean =>
      received.some((one) => one.labels["alertname"] === `${name}_${group}` && isIt(one));
    await pollUntil(`${name} ${how}`, WAIT_MS, () => (GROUPS.every(isSent) ? true : undefined));
    t.diagnostic(`${name} ${how}: ${Date.now() - startMs} ms`);
  };
  await push(1);
  for (const name of GROUPS) {
    const rules = [
      { record: `recorded_${name}`, expr: "input * 2" },
      { alert: `Steady_${name}`, expr: `recorded_${name} > 0` },
      { alert: `Ending_${name}`, expr: "input == 1" },
    ];
    const body = JSON.stringify({ name, interval: `${INTERVAL_MS}ms`, rules });
    const path = "/prometheus/config/v1/rules/ns";
    const posted = await healthy.muninn.request(path, { method: "POST", tenant: TENANT, body });
    assert.equal(posted.status, 202, posted.body);
  }
  for (const name of ["Steady", "Ending"]) await allSent(name, "fires", () => true);
  await pollUntil(`${CUT_OFF} owns groups`, WAIT_MS, async () =>
    (await cutOff.metric("cortex_ruler_managers_total")) > 0 ? true : undefined,
  );

  network.cut([CUT_OFF], MAJORITY);
  await push(2);
  const cutOffHost = network.places[CUT_OFF]?.host;
  await allSent("Ending", "resolves", isResolved);
  const endedMs = Date.now();
  // It would send an outdated Ending along with it.
  await allSent(
    "Steady",
    "is repeated by the cut-off member",
    ({ from, atMs }) => from === cutOffHost && atMs > endedMs,
  );
  network.mend([CUT_OFF], MAJORITY);
  await cluster.settled();

  const endMs = Date.now();
  await pollUntil("every rule is evaluated again", WAIT_MS, async () => {
    const { groups } = (await cutOff.api(TENANT).get("rules")) as {
      groups: { rules: { health: string; lastEvaluation: string }[] }[];
    };
    const current = groups
      .flatMap(({ rules }) => rules)
      .filter(
        ({ health, lastEvaluation }) => health === "ok" && Date.parse(lastEvaluation) > endMs,
      );
    return current.length === 3 * GROUPS.length ? true : undefined;
  });
  const recorded = await healthy.api(TENANT).samples('{__name__=~"recorded_.*"}[10m]', endMs);
  assert.equal(recorded.size, GROUPS.length);
  for (const [series, points] of recorded) {
    const times = [...points.keys()];
    const steps = times.slice(1).map((timeMs, at) => timeMs - (times[at] as number));
    assert.deepEqual(new Set(steps), new Set([INTERVAL_MS]), series);
    assert.ok((times.at(-1) as number) > endMs - INTERVAL_MS, series);
  }
  for (const [name = "", posts] of Map.groupBy(received, ({ labels }) => labels["alertname"])) {
    assert.equal(new Set(posts.map(({ startsAt }) => startsAt)).size, 1, `${name} started once`);
    const states = posts.map((one) => (isResolved(one) ? "r" : "f")).join("");
    assert.match(states, name.startsWith("Ending") ? /^f+r+$/ : /^f+$/, `${name}: ${states}`);
    for (const [at, post] of posts.entries()) {
      const nextMs = posts[at + 1]?.atMs ?? Date.now();
      assert.ok(isResolved(post) || Date.parse(post.endsAt) > nextMs, `${name} did not expire`);
    }
  }
});
