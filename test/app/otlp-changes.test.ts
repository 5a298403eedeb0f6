/** OTLP results stay exact while a resource changes its attributes, or an HA pair its replica. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { attributes, CUMULATIVE, DELTA, resourceMetrics } from "../../e2e/harness/otlp.ts";
import { at, MINUTE_MS, setUp, sum } from "./otlp-sdk-fixture.ts";

const SDK = { "service.name": "shop", "telemetry.sdk.name": "opentelemetry" };
const POD = { "k8s.pod.name": "p" };
const NAMESPACE = { "k8s.namespace.name": "n" };
const LOOKED_UP = { ...POD, ...NAMESPACE, "k8s.deployment.name": "d" };

for (const [label, limits] of [
  ["__replica__", {}],
  ["peer", { haReplicaLabel: "peer", dropLabels: ["__replica__"] }],
] as const) {
  test(`an HA pair with ${label} counts each delta of one millisecond once across a failover [slow]`, async (t) => {
    const { post, wait, values } = await setUp(t, 25, limits);
    // The first replica dies within the third minute's export, and is back for the last.
    const ofFirst = [[1, 2, 4], [1, 2, 4], [4], [], [], [1, 2, 4]];
    for (const delivered of ofFirst) {
      wait(MINUTE_MS);
      for (const [replica, counts] of [
        ["a", delivered],
        ["b", [1, 2, 4]],
      ] as const) {
        const pair = attributes({ cluster: "c", [label]: replica });
        const point = { ...at(Date.now() - MINUTE_MS), attributes: pair };
        const metrics = counts.map((asInt) => sum(DELTA, { ...point, asInt }));
        if (metrics.length > 0) assert.equal(await post(resourceMetrics(SDK, metrics)), "200");
      }
    }
    assert.deepEqual(await values("count_over_time(m[1h])"), [18]);
    assert.deepEqual(await values("increase(m[1h])"), [42]);
  });
}

test("an HA pair that names its replica in the resource counts once [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const startMs = Date.now();
  const resources = { bare: {}, pod: POD, named: { "service.instance.id": "i" } };
  for (const [minute, replicas] of ["ab", "ab", "b", "ab", "a"].entries()) {
    wait(MINUTE_MS);
    const metrics = [
      sum(DELTA, { ...at(Date.now() - MINUTE_MS), asInt: 60 }),
      sum(CUMULATIVE, { ...at(startMs), asInt: 60 * (minute + 1) }, "total"),
      { name: "level", gauge: { dataPoints: [{ ...at(startMs), asInt: 7 }] } },
    ];
    for (const replica of replicas) {
      const all = ["__replica__", "prometheus.replica"].flatMap((key) =>
        Object.entries(resources).map(([job, own]) =>
          resourceMetrics({ ...SDK, ...own, "service.name": job + key, [key]: replica }, metrics),
        ),
      );
      assert.equal(await post(...all), "200");
    }
    assert.deepEqual(await values("level"), Array(6).fill(7));
  }
  for (const name of ["m", "total"])
    assert.deepEqual(await values(`increase(${name}[1h])`), Array(6).fill(300), name);
});

test("an HA pair whose replicas measure at their own times counts once across a failover [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const resources = { bare: {}, named: { "service.instance.id": "i" } };
  const firstMs = Date.now();
  wait(MINUTE_MS / 2);
  // The first replica fails after three minutes, and restarts after six.
  for (let half = 2; half <= 20; half++) {
    wait(MINUTE_MS / 2);
    const replica = half % 2 === 0 ? "a" : "b";
    if (replica === "a" && half > 6 && half < 14) continue;
    const startMs = firstMs + (replica === "b" ? 0.5 : half > 6 ? 6 : 0) * MINUTE_MS;
    const pair = { attributes: attributes({ cluster: "c", __replica__: replica }) };
    const metrics = (sinceMs: number): object[] => [
      sum(DELTA, { ...at(Date.now() - MINUTE_MS), ...pair, asInt: 60 }),
      sum(CUMULATIVE, { ...at(sinceMs), ...pair, asInt: (Date.now() - sinceMs) / 1000 }, "total"),
      { name: "level", gauge: { dataPoints: [{ ...at(startMs), ...pair, asInt: 7 }] } },
    ];
    // An instance id names one process, so both replicas report the same total of it.
    const all = Object.entries(resources).map(([job, own]) =>
      resourceMetrics(
        { ...SDK, ...own, "service.name": job },
        metrics(job === "named" ? firstMs : startMs),
      ),
    );
    assert.match(await post(...all), /^20/);
    assert.deepEqual(await values("level"), [7, 7]);
  }
  assert.deepEqual(await values("sum_over_time(m[1h])"), [600, 600]);
  assert.deepEqual(await values("increase(m[1h])"), [600, 600]);
  assert.deepEqual(await values("increase(total[1h])"), [600, 600]);
});

test("a process that gains a part of its instance in its first minutes does not count twice [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const pid = { "process.pid": "1" };
  const changes = Object.entries({
    namespace: [POD, NAMESPACE],
    pid: [{ ...POD, ...pid }, NAMESPACE],
    container: [LOOKED_UP, { "k8s.container.name": "c" }],
    cluster: [LOOKED_UP, { "k8s.cluster.name": "eu" }],
    pod: [{ "host.name": "p", ...pid }, LOOKED_UP],
    bare: [{}, LOOKED_UP],
  });
  const startMs = Date.now();
  for (let minute = 1; minute <= 8; minute++) {
    wait(MINUTE_MS);
    const metrics = [sum(CUMULATIVE, { ...at(startMs), asInt: 60 * minute })];
    const all = changes.map(([job, [own, gained]]) =>
      resourceMetrics({ ...SDK, "service.name": job, ...own, ...(minute > 2 && gained) }, metrics),
    );
    for (let attempt = 0; attempt < 2; attempt++) assert.equal(await post(...all), "200");
  }
  for (const [job] of changes) {
    const counted = await values(`round(sum(increase(m{job="${job}"}[1h])))`);
    assert.deepEqual(counted, [480], job);
  }
});

test("a pod's first export counts beside a pod of its name in another namespace, and after one without [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const send = (resource: object, startMs: number): Promise<string> =>
    post(resourceMetrics({ ...SDK, ...resource }, [sum(CUMULATIVE, { ...at(startMs), asInt: 5 })]));
  await send(POD, Date.now() - MINUTE_MS);
  wait(2 * MINUTE_MS);
  for (const name of ["a", "b"])
    await send({ ...POD, "k8s.namespace.name": name }, Date.now() - MINUTE_MS);
  assert.deepEqual(await values('increase(m{instance=~"[ab].p"}[1h])'), [5, 5]);
});

test("a join with target_info takes the newest description of a pod [slow]", async (t) => {
  const { post, wait, values } = await setUp(t);
  const startMs = Date.now();
  const join = "m * on (job, instance) group_left (service_version) target_info";
  for (const [minute, version] of ["", "1", "2", "1", ""].entries()) {
    wait(MINUTE_MS);
    const resource = { ...SDK, ...POD, ...(version !== "" && { "service.version": version }) };
    await post(resourceMetrics(resource, [sum(CUMULATIVE, { ...at(startMs), asInt: minute })]));
    assert.deepEqual(await values(join), [minute]);
    const labelled = `(${join}) and on (service_version) label_replace(vector(1), "service_version", "${version}", "", "")`;
    assert.deepEqual(await values(labelled), [minute]);
  }
  assert.deepEqual(await values(`sum_over_time(sum(${join})[5m:1m])`, MINUTE_MS - 1), [10]);
  // These may be two targets.
  for (const team of ["a", "b"]) {
    wait(1000);
    await post(
      resourceMetrics({ ...SDK, ...POD, team }, [sum(DELTA, { ...at(0), asInt: 1 }, "n")]),
    );
  }
  await assert.rejects(values(join), /found duplicate series/);
});

test("a pending deletion refuses exactly the points that end in its range [slow]", async (t) => {
  const { admin, post, wait, values } = await setUp(t, 25, { adminApiEnabled: true });
  const [startMs, firstMs] = [Date.now(), Date.now() + MINUTE_MS];
  const range = { start: String(firstMs / 1000), end: String((firstMs + MINUTE_MS) / 1000) };
  const send = async (laterMs: number): Promise<string> => {
    wait(laterMs);
    const point = { ...at(startMs), asInt: 1 };
    const metrics = [sum(DELTA, point), sum(CUMULATIVE, point, "total")];
    return (await post(resourceMetrics(SDK, metrics))).slice(0, 3);
  };
  assert.equal(await admin("delete_series", { "match[]": '{job="shop"}', ...range }), 204);
  const statuses: string[] = [];
  for (const laterMs of [MINUTE_MS - 1, 1, MINUTE_MS, 1]) statuses.push(await send(laterMs));
  assert.deepEqual(statuses, ["200", "400", "400", "200"]);
  assert.deepEqual(await values("count_over_time(m[1h])"), [2]);
  assert.deepEqual(await values("count_over_time(total[1h])"), [2]);
});

test("targets with one job and instance keep their own target_info if the join or their cluster tells them apart [slow]", async (t) => {
  const limits = { promoteOtelResourceAttributes: ["host.name", "k8s.cluster.name"] };
  const { post, wait, values } = await setUp(t, 25, limits);
  for (const [index, name] of ["a", "b"].entries()) {
    wait(1000);
    const metrics = [sum(CUMULATIVE, { ...at(0), asInt: index + 1 })];
    for (const key of limits.promoteOtelResourceAttributes) {
      const resource = { ...SDK, "service.name": key, "service.instance.id": "1", [key]: name };
      await post(resourceMetrics(resource, metrics));
    }
  }
  const joined = (job: string, more: string): Promise<unknown> =>
    values(`sum(m{job="${job}"} * on (job, instance${more}) group_left target_info{job="${job}"})`);
  assert.deepEqual(await joined("host.name", ", host_name"), [3]);
  assert.deepEqual(await joined("k8s.cluster.name", ", k8s_cluster_name"), [3]);
  await assert.rejects(joined("k8s.cluster.name", ""), /found duplicate series/);
});
