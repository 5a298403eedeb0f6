/** Three members behind a load balancer, used by a team limited to its namespace, a team with a whole tenant, and the operator. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer, request as forward, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { Cluster, PATIENT_WRITES } from "./harness/cluster.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { pollUntil } from "./harness/poll.ts";
import type { MatrixResult } from "./harness/query.ts";
import { encodeBody, type Series, WRITE_HEADERS } from "./harness/remote-write.ts";

const WAIT_MS = 120_000;
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
/** The samples lie around this midnight, long enough ago for both days to become final. */
const MIDNIGHT_MS = (Math.floor(Date.now() / DAY_MS) - 2) * DAY_MS;
const DAYS = [MIDNIGHT_MS - DAY_MS, MIDNIGHT_MS].map((ms) => new Date(ms).toJSON().slice(0, 10));

const ENDLESS = "max_over_time(quantile_over_time(0.5, vector(time())[1d:1s])[1d:1s])";

const CREDENTIALS = {
  agent: { tenants: ["shared", "shop"], scopes: ["write"] },
  restricted: { tenants: ["shared"], scopes: ["read"], selectors: ['{namespace="a"}'] },
  team: { tenants: ["shop"], scopes: ["read"] },
  operator: { tenants: ["*"], scopes: ["read", "admin"] },
};
type User = keyof typeof CREDENTIALS;

const FLAGS = [
  PATIENT_WRITES,
  "-ingester.ring.heartbeat-timeout=1m",
  "-compactor.compaction-interval=2s",
  "-compactor.cleanup-interval=2s",
  "-compactor.first-level-compaction-wait-period=500ms",
  "-compactor.downsampling-enabled=false",
  "-blocks-storage.bucket-store.sync-interval=2s",
];

interface UsageDay {
  readonly day: string;
  readonly tenant: string;
  readonly state: string;
  readonly samples: number | null;
  readonly series: number | null;
  readonly bucket_bytes: number | null;
  readonly queries: number;
  readonly rejections: readonly { reason: string; pushes: number; samples: number }[];
}

interface Sent {
  readonly method?: "POST";
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer> | URLSearchParams;
  /** A member's URL. Default: the load balancer's. */
  readonly at?: string;
}

/** Round robin without health checks, which a busy machine would fail. A dead member gives 502. */
function loadBalancer(ports: readonly number[]): Server {
  let turn = 0;
  return createServer((request, response) => {
    const { method, url: path, headers } = request;
    const port = ports[turn++ % ports.length];
    const sent = forward({ host: "127.0.0.1", port, method, path, headers, agent: false });
    sent.on("response", (answer) =>
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
    );
    sent.on("error", () => (response.headersSent ? response : response.writeHead(502)).end());
    request.pipe(sent);
  }).listen(0, "127.0.0.1");
}

/** One sample a minute, for two pods in each of two namespaces. */
function scrapes(firstMinute: number, count: number): Series[] {
  const samples = Array.from({ length: count }, (_, i) => ({
    timestampMs: MIDNIGHT_MS + (firstMinute + i) * MINUTE_MS,
    value: 1,
  }));
  return ["a", "b"].flatMap((namespace) =>
    ["1", "2"].map((pod) => ({ labels: { __name__: "up", namespace, pod }, samples })),
  );
}

describe("teams on one cluster", () => {
  const stack = new AsyncDisposableStack();
  let cluster: Cluster;
  let url: string;

  async function ask(user: User, path: string, { at = url, ...sent }: Sent = {}) {
    const headers = { ...sent.headers, authorization: `Bearer token-of-${user}` };
    const response = await fetch(at + path, { ...sent, headers });
    return { status: response.status, body: await response.text() };
  }

  async function json<Body>(user: User, path: string, sent: Sent = {}): Promise<Body> {
    const headers = { ...sent.headers, accept: "application/json" };
    const { status, body } = await ask(user, path, { ...sent, headers });
    assert.equal(status, 200, `${path}: ${body}`);
    return JSON.parse(body) as Body;
  }

  /** Retries a 5xx, as Prometheus does. */
  function push(tenant: string, series: readonly Series[]): Promise<number> {
    const headers = { ...WRITE_HEADERS, "x-scope-orgid": tenant };
    const sent = { method: "POST", headers, body: new Uint8Array(encodeBody(series)) } as const;
    return pollUntil("a push to be taken", WAIT_MS, async () => {
      const { status, body } = await ask("agent", "/api/v1/push", sent);
      assert.ok(status < 500, body);
      return status;
    });
  }

  /** The raw samples that a query returns for each of the two days. */
  async function queried(user: User, tenant: string): Promise<number[]> {
    const time = String((MIDNIGHT_MS + DAY_MS) / 1000);
    const query = new URLSearchParams({ query: '{__name__=~".+"}[2d]', time });
    const { data } = await json<{ data: MatrixResult }>(
      user,
      `/prometheus/api/v1/query?${query.toString()}`,
      { headers: { "x-scope-orgid": tenant } },
    );
    const times = data.result.flatMap(({ values }) => values.map(([seconds]) => seconds * 1000));
    const first = times.filter((timeMs) => timeMs < MIDNIGHT_MS).length;
    return [first, times.length - first];
  }

  async function usage(user: User, at = url): Promise<readonly UsageDay[]> {
    return (await json<{ days: UsageDay[] }>(user, "/usage", { at })).days;
  }

  async function settled(): Promise<void> {
    for (const { muninn } of cluster.nodes) {
      await muninn.ready();
      await pollUntil("three active ingesters", WAIT_MS, async () => {
        const ring = await json<{ shards: { state: string }[] }>("operator", "/ingester/ring", {
          at: muninn.url,
        });
        return ring.shards.filter(({ state }) => state === "ACTIVE").length === 3 || undefined;
      });
    }
  }

  before(async () => {
    const file = join(stack.use(await temporaryFolder("teams")).path, "credentials.yaml");
    const credentials = Object.entries(CREDENTIALS).map(([name, rights]) => ({
      name,
      hash: `sha256:${createHash("sha256").update(`token-of-${name}`).digest("hex")}`,
      ...rights,
    }));
    await writeFile(file, JSON.stringify({ credentials }));
    const flags = [...FLAGS, `-auth.credentials-file=${file}`];
    cluster = stack.use(await Cluster.launch({ all: 3, flags }));
    const balancer = loadBalancer(cluster.nodes.map(({ place }) => place.httpPort));
    stack.defer(() => balancer.close().closeAllConnections());
    await once(balancer, "listening");
    url = `http://127.0.0.1:${(balancer.address() as AddressInfo).port}`;
    await settled();
  });
  after(() => stack.disposeAsync());

  test("usage equals the samples that queries return, after a killed member and a rejected push", async () => {
    const victim = cluster.node("all-3");
    for (const tenant of ["shared", "shop"])
      assert.equal(await push(tenant, scrapes(-30, 20)), 200);
    await victim.kill();
    for (const tenant of ["shared", "shop"]) {
      // The sender repeats five minutes that were stored already.
      assert.equal(await push(tenant, scrapes(-15, 30)), 200);
    }
    await victim.start();
    await settled();
    // Every replica rejects another value for a stored time, and stores the rest.
    const [labels, timestampMs] = [{ __name__: "up", namespace: "a", pod: "1" }, MIDNIGHT_MS];
    assert.equal(await push("shop", scrapes(15, 5)), 200);
    const wrong = { labels, samples: [{ timestampMs: timestampMs + 19 * MINUTE_MS, value: 7 }] };
    const other = { labels: { __name__: "other" }, samples: [{ ...wrong.samples[0]!, value: 1 }] };
    assert.equal(await push("shop", [wrong, other]), 400);
    // A block that repair uploads after the flush would reopen the final days.
    await pollUntil("the end of repair", WAIT_MS, async () => {
      const ring = await json<{ restart: { verdict: string } }>("operator", "/ingester/ring", {
        at: victim.muninn.url,
      });
      return ring.restart.verdict === "safe" || undefined;
    });
    for (const { muninn } of cluster.nodes) {
      const sent = { method: "POST", at: muninn.url } as const;
      assert.equal((await ask("operator", "/ingester/flush?wait=true", sent)).status, 204);
    }

    const expected = { shared: [120, 60], shop: [120, 81] };
    for (const [tenant, counts] of Object.entries(expected)) {
      await pollUntil(
        `final usage of ${tenant}`,
        WAIT_MS,
        async () => {
          const days = (await usage("operator")).filter(
            (row) => row.tenant === tenant && DAYS.includes(row.day),
          );
          assert.deepEqual(
            days.map(({ state, samples }) => [state, samples]),
            counts.map((count) => ["final", count]),
          );
          assert.deepEqual(await queried("operator", tenant), counts);
          return true;
        },
        500,
      );
    }

    // A member saves its own counts before it reads, so after one round each has everybody's.
    for (const { muninn } of cluster.nodes) await usage("team", muninn.url);
    const own = await usage("team");
    assert.deepEqual(new Set(own.map(({ tenant }) => tenant)), new Set(["shop"]));
    assert.deepEqual([own[0]?.series, own[1]?.series], [4, 5]);
    assert.ok(own.some(({ queries }) => queries > 0));
    assert.ok(own.some(({ bucket_bytes }) => (bucket_bytes ?? 0) > 0));
    assert.deepEqual(
      own.flatMap(({ rejections }) => rejections).filter(({ samples }) => samples > 0),
      [{ reason: "sample-duplicate-timestamp", pushes: 1, samples: 1 }],
    );
    assert.match((await ask("team", "/usage?format=csv")).body, /"shop",final,[^,]+,81,5,/);
  });

  test("on every member, a restricted team reads only its namespace, and no team reads another's", async () => {
    for (const _ of cluster.nodes) {
      await pollUntil("the namespace's samples", WAIT_MS, async () => {
        const counts = await queried("restricted", "shared");
        return counts[0] === 0 || counts[1] === 0 ? undefined : counts;
      }).then((counts) => assert.deepEqual(counts, [60, 30]));
    }
    for (const { muninn } of cluster.nodes) {
      const [at, headers] = [muninn.url, { "x-scope-orgid": "shared" }];
      assert.equal((await ask("restricted", "/usage", { at })).status, 403);
      assert.equal((await ask("team", "/usage?tenant=shared", { at })).status, 403);
      const query = "/prometheus/api/v1/query?query=up";
      assert.equal((await ask("team", query, { at, headers })).status, 403);
    }
  });

  test("a team's navigation leads to its own pages, and to none of the operator's", async () => {
    const { body } = await ask("team", "/usage");
    const navigation = /<nav>(.*?)<\/nav>/s.exec(body)?.[1] ?? "";
    const paths = Array.from(
      navigation.matchAll(/href="([^"]*)"/g),
      ([, href = ""]) => new URL(href, `${url}/usage`).pathname,
    );
    for (const path of ["/queries", "/ruler/rules", "/cardinality", "/ingester/tenants", "/usage"])
      assert.ok(paths.includes(path), `${path} in ${navigation}`);
    for (const path of paths) {
      const page = await ask("team", path, { headers: { accept: "text/html" } });
      assert.equal(page.status, 200, path);
      assert.doesNotMatch(page.body, /tenant=shared|>shared</, path);
    }
    assert.match((await ask("team", "/ingester/tenants")).body, /sample-duplicate-timestamp/);
    assert.equal((await ask("team", "/status")).status, 403);
    assert.equal((await ask("operator", "/status")).status, 200);
  });

  test("a team cancels its query from another member, where other teams do not see it", async () => {
    const [first = "", at = ""] = cluster.nodes.map(({ muninn }) => muninn.url);
    const query = new URLSearchParams({ query: ENDLESS });
    const stopped = ask("team", `/prometheus/api/v1/query?${query.toString()}`, {
      at: first,
      headers: { "x-scope-orgid": "shop", "x-grafana-user": "viewer" },
    });
    const running = async (user: User) =>
      (await json<{ queries: Record<string, string>[] }>(user, "/queries", { at })).queries;
    const found = await pollUntil("the query", WAIT_MS, async () => (await running("team"))[0]);
    assert.deepEqual([found["credential"], found["grafana_user"]], ["team", "viewer"]);
    const body = new URLSearchParams({ kill: found["id"] ?? "" });
    const kill = { at, method: "POST", headers: { accept: "application/json" }, body } as const;
    assert.deepEqual(await running("restricted"), []);
    assert.equal((await ask("restricted", "/queries", kill)).status, 404);
    assert.equal((await ask("team", "/queries", kill)).status, 200);
    assert.equal((await stopped).status, 422);
  });
});
