/**
 * A mixed load on a cluster whose processes are stopped at random, as by a busy host or a live migration. A request may fail with
 * a 5xx meanwhile, but is never blamed with a 4xx or given a wrong result, and nothing of it remains afterwards.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { SEED } from "../test/testkit/seed.ts";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { ClusterWriter } from "./harness/cluster-writer.ts";
import type { Answer, Muninn } from "./harness/muninn.ts";
import { delay, pollUntil } from "./harness/poll.ts";

const PAUSES_PER_NODE = 10;
const TENANTS = ["north", "south", "west"];
const PODS = 500;
const TIME_MS = Date.now() - 600_000;

/** In [0, 1). */
function random(key: string): number {
  return createHash("sha256").update(`${SEED} ${key}`).digest().readUInt32BE() / 2 ** 32;
}

/** Long, so that a pause often falls into the matching. */
function podsOf(tenant: string): string[] {
  return Array.from({ length: PODS }, (_, i) => {
    const hash = createHash("sha256").update(String(i)).digest("hex").slice(0, 8);
    return `${tenant.repeat(100)}-${hash}-${i}`;
  });
}

interface Read {
  readonly path: string;
  readonly data: unknown;
}

/** One of each kind. Patterns vary by round, since a new one has not yet shown how cheap it is. */
function readsOf(tenant: string, round: number): Read[] {
  const selector = `pod_info{pod=~"[a-z]+-[0-9a-f]{8}-[0-9]{1,${3 + (round % 20)}}"}`;
  const few = `pod_info{pod=~"[a-z]+-[0-9a-f]{8}-0{1,${1 + (round % 5)}}"}`;
  const [pod] = podsOf(tenant);
  const time = Math.ceil(TIME_MS / 60_000) * 60;
  const query = `count(${selector})`;
  const range = { start: `${time - 60}`, end: `${time}` };
  const value = [time, String(PODS)];
  const read = (route: string, parameters: Record<string, string>, data: unknown): Read => ({
    path: `/prometheus/api/v1/${route}?${new URLSearchParams(parameters).toString()}`,
    data,
  });
  return [
    read(
      "query",
      { query, time: `${time}` },
      { resultType: "vector", result: [{ metric: {}, value }] },
    ),
    read(
      "query_range",
      { query, start: `${time}`, end: `${time}`, step: "60" },
      { resultType: "matrix", result: [{ metric: {}, values: [value] }] },
    ),
    read("labels", { "match[]": selector, ...range }, ["__name__", "pod"]),
    read("label/pod/values", { "match[]": few, ...range }, [pod]),
    read("series", { "match[]": few, ...range }, [{ __name__: "pod_info", pod }]),
  ];
}

function isRight({ status, body }: Answer, { data }: Read): boolean {
  return status === 200 && isDeepStrictEqual((JSON.parse(body) as { data: unknown }).data, data);
}

async function pauseAtRandom(node: ClusterNode): Promise<void> {
  for (let pause = 0; pause < PAUSES_PER_NODE; pause++) {
    await delay(500 + 1500 * random(`${node.name} runs ${pause}`));
    node.freeze();
    await delay(100 + 1900 * random(`${node.name} stops ${pause}`));
    node.thaw();
  }
}

test("no valid request gets a 4xx while processes are paused, and afterwards all succeed", async (context) => {
  await using cluster = await Cluster.start({ all: 3 });
  const muninns = cluster.nodes.map((node) => node.muninn);
  const pushPods = (muninn: Muninn, tenant: string): Promise<Answer> =>
    muninn.push(
      tenant,
      podsOf(tenant).map((pod) => ({
        labels: { __name__: "pod_info", pod },
        samples: [{ timestampMs: TIME_MS, value: 1 }],
      })),
    );
  /** On a busy machine a 5xx can happen at any time, so that alone is retried. */
  const settled = (send: () => Promise<Answer>): Promise<Answer> =>
    pollUntil("a response that is no 5xx", 30_000, async () => {
      const answer = await send();
      if (answer.status >= 500) throw new Error(answer.body);
      return answer;
    });
  for (const tenant of TENANTS) {
    const { status, body } = await settled(() => pushPods(muninns[0] as Muninn, tenant));
    assert.equal(status, 200, body);
  }

  const writers = TENANTS.map(
    (tenant) => new ClusterWriter({ tenant, targets: () => muninns, connections: 3, pauseMs: 100 }),
  );
  const wrong: string[] = [];
  const counts = { right: 0, unavailable: 0 };
  let isPausing = true;
  const keepReading = async (muninn: Muninn, tenant: string): Promise<void> => {
    for (let round = 0; ; round++) {
      for (const read of readsOf(tenant, round)) {
        if (!isPausing) return;
        // A connection that was idle during a pause may be closed under the request.
        const answer = await muninn.request(read.path, { tenant }).catch(() => undefined);
        if (answer === undefined || answer.status >= 500) counts.unavailable++;
        else if (isRight(answer, read)) counts.right++;
        else wrong.push(`${read.path}: ${answer.status} ${answer.body.slice(0, 300)}`);
        await delay(20);
      }
    }
  };
  for (const writer of writers) writer.start();
  const readers = muninns.flatMap((muninn) => TENANTS.map((tenant) => keepReading(muninn, tenant)));
  await Promise.all(cluster.nodes.map(pauseAtRandom));
  isPausing = false;
  await Promise.all([...readers, ...writers.map((writer) => writer.stop())]);

  context.diagnostic(`reads: ${JSON.stringify(counts)}`);
  assert.deepEqual(wrong.slice(0, 5), [], `${wrong.length} reads went wrong, with seed ${SEED}`);
  assert.ok(counts.right > 0);
  for (const writer of writers) {
    context.diagnostic(`${writer.latencyText()}, ${writer.refusals.length} to be retried`);
    const blamed = writer.refusals.filter(({ outcome }) => outcome.startsWith("4"));
    assert.deepEqual(blamed.slice(0, 5), []);
    assert.ok(writer.acknowledgedSamples > 0);
  }

  await cluster.settled();
  for (const [at, tenant] of TENANTS.entries()) {
    for (const muninn of muninns) {
      const pushed = await settled(() => pushPods(muninn, tenant));
      assert.equal(pushed.status, 200, pushed.body);
      for (const read of [0, 1, 2].flatMap((round) => readsOf(tenant, round))) {
        const answer = await settled(() => muninn.request(read.path, { tenant }));
        assert.ok(isRight(answer, read), `${read.path}: ${answer.body.slice(0, 300)}`);
      }
    }
    await writers[at]?.verify(cluster.api(tenant));
  }
});
