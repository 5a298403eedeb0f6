/** The only ingester refuses writes, and then dies together with the ruler. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { delay, pollUntil } from "./harness/poll.ts";

const TENANT = "ruled";
const READ_ONLY = "/ingester/prepare-instance-ring-downscale";
/** Longer than the offset and the range together, so that queries lack samples. */
const OUTAGE_HALF_MS = 12_000;
const DIRECT = "last_over_time(input[5s]) > 0";
const GROUPS = {
  direct: [{ alert: "Direct", expr: DIRECT }],
  first: [
    { record: "recorded", expr: DIRECT },
    { alert: "Same", expr: "recorded" },
  ],
  reader: [{ alert: "Other", expr: "recorded" }],
};

interface Received {
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly startsAt: string;
  readonly endsAt: string;
  readonly isResolved: boolean;
}

/** Samples a value twice a second, and keeps what it cannot deliver. */
function startSender(node: ClusterNode, value: () => number): AsyncDisposable {
  const stopped = new AbortController();
  const run = async (): Promise<void> => {
    const samples = [];
    for (let nextMs = Date.now(); !stopped.signal.aborted; await delay(250)) {
      for (; nextMs <= Date.now(); nextMs += 500)
        samples.push({ timestampMs: nextMs, value: value() });
      if (samples.length === 0) continue;
      const { status } = await node.muninn.push(TENANT, [
        { labels: { __name__: "input" }, samples },
      ]);
      if (status < 500) samples.length = 0;
    }
  };
  const running = run();
  return {
    [Symbol.asyncDispose]: () => {
      stopped.abort();
      return running;
    },
  };
}

test("an outage of storage leaves no gap and resolves no alert, though the ruler dies in it", async () => {
  const received: Received[] = [];
  await using alertmanager = createServer((request, response) => {
    text(request).then(
      (body) => {
        for (const alert of JSON.parse(body) as Received[])
          received.push({ ...alert, isResolved: Date.parse(alert.endsAt) <= Date.now() });
        response.end();
      },
      () => response.destroy(),
    );
  });
  await once(alertmanager.listen(0, "127.0.0.1"), "listening");
  await using bucket = await temporaryFolder("ruler-bucket");
  await using cluster = await Cluster.start({
    ingesters: 1,
    distributors: 1,
    queriers: 1,
    flags: [
      `-common.storage.filesystem.dir=${bucket.path}`,
      "-ingester.ring.replication-factor=1",
      `-ruler.alertmanager-url=http://127.0.0.1:${(alertmanager.address() as AddressInfo).port}`,
      "-ruler.evaluation-delay-duration=3s",
    ],
    flagsOf: { "querier-1": ["-target=querier,ruler"] },
  });
  const [ingester, ruler] = [cluster.node("ingester-1"), cluster.node("querier-1")];
  let value = 1;
  await using _sender = startSender(cluster.node("distributor-1"), () => value);
  for (const [name, rules] of Object.entries(GROUPS)) {
    const body = JSON.stringify({ name, interval: "1s", rules });
    const request = { method: "POST", tenant: TENANT, body } as const;
    const posted = await ruler.muninn.request("/prometheus/config/v1/rules/ns", request);
    assert.equal(posted.status, 202, posted.body);
  }
  const allAre = (what: string, is: (alert: Received) => boolean) =>
    pollUntil(`every alert ${what}`, 60_000, () =>
      new Set(received.filter(is).map(({ labels }) => labels["alertname"])).size === 3
        ? true
        : undefined,
    );
  const recordedAfter = (timeMs: number): Promise<number[]> => {
    const probe = async (): Promise<number[] | undefined> => {
      const [points] = (await ruler.api(TENANT).samples("recorded[10m]", Date.now())).values();
      const times = [...(points?.keys() ?? [])];
      return (times.at(-1) ?? 0) > timeMs ? times : undefined;
    };
    return pollUntil("the recording rule catches up", 90_000, probe, 500);
  };
  await allAre("fires", () => true);

  const setReadOnly = async (method: "POST" | "DELETE"): Promise<void> =>
    assert.equal((await ingester.muninn.request(READ_ONLY, { method })).status, 200);
  await setReadOnly("POST");
  await delay(OUTAGE_HALF_MS);
  await pollUntil("the ruler learns from the distributor that pushes fail", 30_000, async () => {
    const shown = JSON.stringify(await ruler.api(TENANT).get("alerts"));
    return shown.includes("Muninn has stored nothing since") ? true : undefined;
  });
  await ruler.kill();
  await ingester.kill();
  await ruler.launch();
  await delay(OUTAGE_HALF_MS);
  await ingester.start();
  await setReadOnly("DELETE");
  const times = await recordedAfter(Date.now());
  assert.deepEqual(
    received.filter(({ isResolved }) => isResolved),
    [],
  );
  assert.deepEqual(new Set(times.slice(1).map((ms, at) => ms - (times[at] ?? 0))), new Set([1000]));

  value = 0;
  const endMs = Date.now();
  await allAre("resolves", ({ isResolved }) => isResolved);
  assert.equal(received.at(-1)?.annotations?.["muninn_warning"], undefined);
  assert.ok(received.every(({ endsAt }) => Date.parse(endsAt) >= endMs));
  assert.equal(
    new Set(received.map(({ labels, startsAt }) => labels["alertname"] + startsAt)).size,
    3,
  );
});
