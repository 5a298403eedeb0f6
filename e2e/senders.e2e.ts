/** Senders that are rate limited or slow, and a server that pauses. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { globSync, readFileSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { delay, pollUntil } from "./harness/poll.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { Api } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const ROOT = join(import.meta.dirname, "..");

interface RemoteWrite {
  readonly queue_config?: { readonly retry_on_http_429?: boolean };
}

function remoteWritesIn(text: string): RemoteWrite[] {
  const snippets = text.match(/^remote_write:\n(?: .*\n)+/gm) ?? [];
  return snippets.flatMap((one) => (parse(one) as { remote_write: RemoteWrite[] }).remote_write);
}

test("every remote_write snippet retries 429", async () => {
  await using folder = await temporaryFolder("snippets");
  await using muninn = await Muninn.start({ dataDirectory: folder.path });
  const page = (await muninn.request("/")).body.replaceAll(/<\/?pre[^>]*>/g, "\n");
  const files = globSync(["README.md", "{docs,deploy,config}/**/*.{md,yml,yaml,txt}"], {
    cwd: ROOT,
  });
  const texts = files.map((file) => readFileSync(join(ROOT, file), "utf8"));
  const all = [page.replaceAll(/<\/?span[^>]*>/g, ""), ...texts].flatMap(remoteWritesIn);
  assert.ok(all.length >= 5, `${all.length} snippets`);
  for (const one of all)
    assert.equal(one.queue_config?.retry_on_http_429, true, JSON.stringify(one));
});

test("a Prometheus set up as in the README loses nothing to a rate limit", {
  skip: unlessInstalled("prometheus"),
}, async () => {
  await using folder = await temporaryFolder("retry-429");
  await using muninn = await Muninn.start({
    dataDirectory: join(folder.path, "data"),
    flags: ["-distributor.ingestion-rate-limit=300", "-distributor.ingestion-burst-size=300"],
  });
  const [readme] = remoteWritesIn(readFileSync(join(ROOT, "README.md"), "utf8"));
  const batches = { max_samples_per_send: 200, batch_send_deadline: "500ms" };
  const url = `${muninn.url}/api/v1/push`;
  const remote = { ...readme, url, queue_config: { ...readme?.queue_config, ...batches } };
  await using prometheus = await Prometheus.start({
    folder: folder.path,
    scrapeIntervalMs: 500,
    targets: {},
    configuration: { remote_write: [{ ...remote, metadata_config: { send: false } }] },
  });
  const [theirs, ours] = [new Api(prometheus.url), new Api(`${muninn.url}/prometheus`, "team-a")];
  const endMs = await pollUntil("three scrapes", 60_000, async () => {
    const [up] = (await theirs.samples("up[1h]", Date.now())).values();
    return [...(up?.keys() ?? [])][2];
  });
  const count = async (api: Api): Promise<number> => {
    const all = await api.samples('{job="prometheus"}[1h]', endMs);
    return [...all.values()].reduce((sum, { size }) => sum + size, 0);
  };
  const scraped = await count(theirs);
  await pollUntil("every sample", 90_000, async () => (await count(ours)) === scraped || undefined);
  const { body } = await muninn.request("/ingester/tenants?tenant=team-a");
  assert.match(body, /tenant-max-ingestion-rate.*retry_on_http_429: true/s);
});

test("series at the default label bounds survive a crash and a block cut", async () => {
  await using folder = await temporaryFolder("label-bounds");
  const names = Array.from({ length: 510 }, (_, n) => `l${n}`);
  const labels = {
    __name__: "wide",
    ["n".repeat(4096)]: "v".repeat(65_536),
    ...Object.fromEntries(names.map((name) => [name, name.padEnd(4000, "x")])),
  };
  const timeMs = Date.now();
  await using first = await Muninn.start({ dataDirectory: folder.path });
  await first.deliver("t", [{ labels, samples: [{ timestampMs: timeMs, value: 1 }] }]);
  await first.stop("SIGKILL");
  await using second = await Muninn.start({ dataDirectory: folder.path });
  const stored = async (): Promise<unknown> => {
    const answer = await new Api(`${second.url}/prometheus`, "t").instant("wide", timeMs);
    assert.equal(answer.resultType, "vector");
    return answer.result.map(({ metric }) => metric);
  };
  assert.deepEqual(await stored(), [labels]);
  await second.flush();
  assert.deepEqual(await stored(), [labels]);
});

/** A request whose body the caller sends. */
function post(url: string, sizeBytes: number) {
  const headers = {
    "x-scope-orgid": "t",
    "content-type": "application/x-www-form-urlencoded",
    "content-length": sizeBytes,
  };
  const sending = request(url, { method: "POST", headers, agent: false });
  sending.flushHeaders();
  const status = once(sending, "response").then(
    ([one]: IncomingMessage[]) => one?.resume().statusCode,
  );
  return { sending, status };
}

test("the read timeout cuts a stalled request, but no slow block file and no client of a paused server", async () => {
  await using folder = await temporaryFolder("read-timeout");
  await using muninn = await Muninn.start({
    dataDirectory: folder.path,
    flags: ["-server.http-read-timeout=2s", "-compactor.block-upload-enabled=true"],
  });
  const ulid = "01HZZZZZZZZZZZZZZZZZZZZZZ0";
  const block = `/api/v1/upload/block/${ulid}`;
  const files = ["index", "chunks/000001"].map((path) => ({ rel_path: path, size_bytes: 25 }));
  const minTime = Date.now() - 86_400_000;
  const meta = {
    version: 1,
    ulid,
    minTime,
    maxTime: minTime + 1000,
    compaction: { level: 1, sources: [ulid] },
    thanos: { files },
  };
  const started = await muninn.request(`${block}/start`, {
    method: "POST",
    tenant: "t",
    body: JSON.stringify(meta),
  });
  assert.equal(started.status, 200, started.body);

  const query = `${muninn.url}/prometheus/api/v1/query`;
  const stalled = [post(query, 7), post(`${muninn.url}${block}/files?path=chunks/000001`, 25)];
  const slow = post(`${muninn.url}${block}/files?path=index`, 25);
  for (let i = 0; i < 25; i++) await delay(200).then(() => slow.sending.write("x"));
  assert.equal(await slow.status, 200);
  const statuses = Promise.all(stalled.map(({ status }) => status));
  assert.deepEqual(
    await Promise.race([statuses, delay(20_000, "still open", { ref: false })]),
    [408, 408],
  );

  const paused = post(query, 7);
  await delay(500);
  muninn.program.signal("SIGSTOP");
  paused.sending.end("query=1");
  await delay(2500);
  muninn.program.signal("SIGCONT");
  assert.equal(await paused.status, 200);
});
