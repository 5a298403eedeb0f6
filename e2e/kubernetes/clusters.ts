/** Releases whose pods are real processes, with a shared volume as the bucket. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { Agent, request } from "undici";
import { push } from "../harness/installed.ts";
import { pollUntil } from "../harness/poll.ts";
import { encodeBody, WRITE_HEADERS } from "../harness/remote-write.ts";
import { WAIT_MS } from "./control-plane.ts";
import { decoded, isReady, matches, type Pod, type Resource, type Strings } from "./objects.ts";
import type { Release } from "./release.ts";

const BUCKET = {
  image: { repository: "muninn" },
  extraVolumes: [{ name: "bucket", persistentVolumeClaim: { claimName: "bucket" } }],
  extraVolumeMounts: [{ name: "bucket", mountPath: "/bucket" }],
};
const ROLLOUT = { rollout: { minReadySeconds: 1 } };
const SERIES = 50;

type Ingress = Resource<{
  rules: [{ http: { paths: { path: string; backend: { service: { name: string } } }[] } }];
}>;

/** Enough series for every ingester to have some. */
function body(timestampMs: number): Uint8Array {
  return encodeBody(
    Array.from({ length: SERIES }, (_, at) => ({
      labels: { __name__: "spread", at: String(at) },
      samples: [{ timestampMs, value: 1 }],
    })),
  );
}

/** Repeats a request that gets a 5xx, as on a busy machine, and returns the status and the body. */
function send(url: string, options: Parameters<typeof request>[1]): Promise<string> {
  const attempt = async (): Promise<string> => {
    const { statusCode, body } = await request(url, options);
    const text = await body.text();
    assert.ok(statusCode < 500, text);
    return `${statusCode} ${text}`;
  };
  return pollUntil(`an answer from ${url}`, WAIT_MS, attempt, 500);
}

/** A result of one series with this value, and no warning. */
function exactly(value: number): RegExp {
  return new RegExp(`^200 \\{"status":"success","data":.*"${value}"\\]\\}\\]\\}\\}$`);
}

/** The bucket has this pod's share of the series, in blocks that its volume lists as uploaded. */
async function assertFlushed(release: Release, pod: string): Promise<void> {
  const read = async <T>(path: string): Promise<T> =>
    JSON.parse(await readFile(join(release.kubelet.runtime.folder, path), "utf8")) as T;
  const { uploaded } = await read<{ uploaded: string[] }>(
    `data-${pod}/tsdb/team-a/thanos.shipper.json`,
  );
  let series = 0;
  for (const block of uploaded) {
    const { stats } = await read<{ stats: { numSeries: number } }>(
      `bucket/team-a/${block}/meta.json`,
    );
    series += stats.numSeries;
  }
  assert.ok(series > SERIES / 5, `${series} series from ${pod}:\n${release.log(pod)}`);
}

/** From the released chart through an upgrade and 3 → 4 → 3 pods to a start from all down. */
export async function lifeOfACluster(release: Release, oldChart: string): Promise<void> {
  const values = {
    ...BUCKET,
    config: {
      server: { http_listen_address: "::" },
      blocks_storage: { backend: "filesystem", filesystem: { dir: "/bucket" } },
    },
  };
  const url = (name: string): string =>
    `http://${release.kubelet.runtime.address(release.pod(name))}`;
  const headers = { "x-scope-orgid": "team-a" };
  const ring = async (): Promise<string[]> => {
    const page = await fetch(`${url("muninn-0")}/ingester/ring`, {
      headers: { accept: "application/json" },
    });
    const { shards } = (await page.json()) as { shards: { id: string; state: string }[] };
    return shards.map(({ id, state }) => `${id} ${state}`).sort();
  };
  const nowMs = Math.floor(Date.now() / 1000) * 1000;
  const assertComplete = async (): Promise<void> => {
    const query = (text: string): Promise<string> =>
      send(`${url("muninn-1")}/prometheus/api/v1/query?query=${text}&time=${nowMs / 1000}`, {
        headers,
      });
    assert.match(await query("count_over_time(installed[1h])"), exactly(2));
    assert.match(await query("sum(spread)"), exactly(SERIES));
  };

  await release.apply({ ...values, ...ROLLOUT }, oldChart);
  await release.untilRolledOut();
  await push(url("muninn-0"), [nowMs - 2000]);

  await release.apply({ ...values, ...ROLLOUT });
  await release.until("the rollout to begin", () => release.kubelet.stops.length > 0);
  await push(url("muninn-0"), [nowMs - 1000]);
  await release.untilRolledOut();
  assert.deepEqual(release.takeStops(), ["muninn-2", "muninn-1", "muninn-0"]);

  await release.apply({ ...values, ...ROLLOUT, replicas: 4 });
  await release.untilRolledOut();
  await release.until("four ingesters", async () => (await ring()).includes("muninn-3 ACTIVE"));
  const pushed = await send(`${url("muninn-3")}/api/v1/push`, {
    method: "POST",
    headers: { ...WRITE_HEADERS, ...headers },
    body: body(nowMs),
  });
  assert.match(pushed, /^200/);

  await release.apply({ ...values, ...ROLLOUT });
  await release.untilRolledOut();
  assert.deepEqual(release.takeStops(), ["muninn-3"]);
  await assertFlushed(release, "muninn-3");
  await release.until("the ring to lose the fourth", async () => (await ring()).length === 3);
  assert.deepEqual(await ring(), ["muninn-0 ACTIVE", "muninn-1 ACTIVE", "muninn-2 ACTIVE"]);
  await assertComplete();

  const before = release.members.map(({ metadata }) => metadata.uid);
  const isNew = ({ metadata }: Pod): boolean => !before.includes(metadata.uid);
  release.kubelet.behaviour = (pod) => (isNew(pod) ? "unready" : "process");
  await release.plane.call("DELETE", release.path("pods?labelSelector=muninn/group"));
  await release.until("all to be down", () => release.members.filter(isNew).length === 3);
  release.kubelet.behaviour = () => "process";
  await release.untilRolledOut();
  await assertComplete();
}

/** Write, read and backend in three zones, with everything that the chart generates. */
export async function splitRoles(release: Release): Promise<void> {
  const values = (write: number): object => ({
    ...BUCKET,
    ...ROLLOUT,
    config: { blocks_storage: { backend: "filesystem", filesystem: { dir: "/bucket" } } },
    roles: { write: { replicas: write }, read: { replicas: 1 }, backend: {} },
    zones: { a: "west-1a", b: "west-1b", c: "west-1c" },
    tls: { http: true, rpc: true },
    auth: {
      enabled: true,
      credentials: { app: { tenants: ["team-a"], scopes: ["write", "read", "rules"] } },
    },
    ingress: { enabled: true, host: "metrics.example" },
  });
  await release.apply(values(6));
  await release.untilRolledOut();
  await release.until("the read pod", () => release.kubelet.pods.values().every(isReady));
  const secrets = (): Promise<Strings[]> =>
    Promise.all(
      ["auth", "tls", "members"].map(async (name) =>
        decoded(await release.get(`secrets/muninn-${name}`)),
      ),
    );
  const generated = await secrets();
  const [tokens = {}, certificates = {}] = generated;
  const ingress = await release.get<Ingress>("ingresses/muninn", "apis/networking.k8s.io/v1");

  /** Follows the Ingress and its Service to a pod, and verifies the pod's certificate. */
  const call = async (
    path: string,
    options: { body?: string | Uint8Array; headers?: Strings } = {},
  ): Promise<string> => {
    const route = ingress.spec.rules[0].http.paths.find((each) => path.startsWith(each.path));
    const name = route?.backend.service.name ?? assert.fail(path);
    const { spec } = await release.get<Resource<{ selector: Strings }>>(`services/${name}`);
    const pod = release.kubelet.pods
      .values()
      .find((each) => isReady(each) && matches(each, spec.selector));
    const connect = {
      ca: certificates["ca.crt"] ?? "",
      servername: `${name}.${release.namespace}.svc`,
    };
    const dispatcher = new Agent({ connect });
    try {
      const address = release.kubelet.runtime.address(pod ?? assert.fail(`no pod behind ${name}`));
      return await send(`https://${address}${path}`, {
        dispatcher,
        method: options.body === undefined ? "GET" : "POST",
        headers: { authorization: `Bearer ${tokens["app"]}`, ...options.headers },
        body: options.body ?? null,
      });
    } finally {
      await dispatcher.destroy();
    }
  };
  const query = (text: string): Promise<string> => call(`/prometheus/api/v1/query?query=${text}`);
  const complete = exactly(SERIES);

  assert.match(
    await call("/api/v1/push", { body: body(Date.now()), headers: WRITE_HEADERS }),
    /^200/,
  );
  assert.match(await query("sum(last_over_time(spread[1h]))"), complete);
  assert.match(await call("/prometheus/api/v1/labels", { headers: { authorization: "" } }), /^401/);
  const rule = { record: "recorded", expr: "sum(last_over_time(spread[1h]))" };
  const group = JSON.stringify({ name: "sums", interval: "1s", query_offset: "0s", rules: [rule] });
  assert.match(await call("/prometheus/config/v1/rules/demo", { body: group }), /^202/);
  await release.until("the ruler to record", async () => complete.test(await query("recorded")));
  for (const { output } of release.kubelet.programs)
    assert.doesNotMatch(output, /without authentication/);

  // One ingester leaves each zone at the same time, so some series lose all three.
  await release.apply(values(3));
  await release.untilRolledOut();
  assert.deepEqual(await secrets(), generated);
  for (const zone of "abc") await assertFlushed(release, `muninn-write-${zone}-1`);
  assert.match(await query("sum(last_over_time(spread[1h]))"), complete);
}
