/** `muninn tool rules backfill` against the live ruler and promtool, and through crashes. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { promisify } from "node:util";
import { Writer } from "protobufjs";
import { backfill as upload } from "./harness/backfill.ts";
import { runTool, startMuninn } from "./harness/cluster-tool.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { HOUR_S, writeBlocks } from "./harness/promtool-blocks.ts";
import { Api } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const TENANT = "anonymous";

interface Stream {
  readonly metric: Record<string, string>;
  readonly values?: [number, string][];
  readonly histograms?: [number, object][];
}

const apiOf = (muninn: Muninn): Api => new Api(`${muninn.url}/prometheus`, TENANT);
const wordsFor = (url: string, ...words: string[]): string[] => [
  "rules",
  "backfill",
  `--url=${url}`,
  `--tenant=${TENANT}`,
  ...words,
];

async function succeed(words: readonly string[]): Promise<string> {
  const { code, output } = await runTool(...words);
  assert.equal(code, 0, output);
  return output;
}

/** A float histogram with one bucket. */
function histogram(timestampMs: number, count: number): Uint8Array {
  const message = Writer.create();
  message.uint32((2 << 3) | 1).double(count);
  message.uint32((3 << 3) | 1).double(1.5 * count);
  message.uint32(4 << 3).sint32(3);
  message.uint32((11 << 3) | 2).bytes(Uint8Array.of(1 << 3, 10, 2 << 3, 1));
  message.uint32((13 << 3) | 2).bytes(new Uint8Array(Float64Array.of(count).buffer));
  return message
    .uint32(15 << 3)
    .int64(timestampMs)
    .finish();
}

test("a backfill writes what the live ruler does, and an overlap adds no samples", async () => {
  await using folder = await temporaryFolder("ruler-backfill");
  await using muninn = await Muninn.start({ dataDirectory: join(folder.path, "data") });
  const api = apiOf(muninn);
  const startMs = Math.floor(Date.now() / 1000) * 1000 - 60_000;
  const times = Array.from({ length: 300 }, (_, i) => startMs + 1000 * i);
  const pushed = await muninn.push(TENANT, [
    ...[0, 1].map((pod) => ({
      labels: { __name__: "load", pod: `${pod}` },
      samples: times.map((timestampMs, i) => ({ timestampMs, value: (i + pod) % 3 })),
    })),
    {
      labels: { __name__: "latency" },
      samples: [],
      histograms: times.map((timeMs, i) => histogram(timeMs, 1 + i * i)),
    },
  ]);
  assert.equal(pushed.status, 200, pushed.body);
  // Series come and go, so each rule has stale markers, on which the second depends.
  const groupOf = (by: string): object => ({
    name: "g",
    interval: "1s",
    query_offset: "1500ms",
    labels: { by },
    rules: [
      { record: "r:busy", expr: "load > 0", labels: { unit: "é" } },
      { alert: "Busy", expr: "load > 1" },
      { record: "r:total", expr: `sum(r:busy{by="${by}"})` },
      { record: "r:latency", expr: 'rate(latency[5s]) and on () load{pod="0"} > 0' },
    ],
  });
  const stored = await muninn.request("/prometheus/config/v1/rules/ns", {
    method: "POST",
    tenant: TENANT,
    body: JSON.stringify(groupOf("ruler")),
  });
  assert.equal(stored.status, 202, stored.body);
  const timesOf = async (selector: string): Promise<number[]> => {
    const [series] = (await api.samples(`${selector}[10m]`, Date.now())).values();
    return [...(series?.keys() ?? [])];
  };
  const live = await pollUntil("five live evaluations", 30_000, async () => {
    const found = await timesOf("r:total");
    return found.length > 4 ? found.slice(0, -1) : undefined;
  });
  const [firstMs, lastMs] = [Math.min(...live), Math.max(...live)];
  /** Raw samples, and what instant queries see, which shows the stale markers. */
  const recorded = async (by: string, fromMs: number): Promise<Stream[]> => {
    const selector = `{__name__=~"r:.*",by="${by}"}`;
    const raw = await api.instant(`${selector}[${lastMs - fromMs + 1}ms]`, lastMs);
    const seen = await api.range(selector, { startMs: fromMs, endMs: lastMs, stepMs: 500 });
    const streams = [raw.result, seen.result].flat() as Stream[];
    return streams.map((one) => ({ ...one, metric: { ...one.metric, by: "" } }));
  };
  const expected = await recorded("ruler", firstMs);
  assert.ok(expected.some(({ histograms = [] }) => histograms.length > 1));

  const file = join(folder.path, "ns.yaml");
  await writeFile(file, JSON.stringify({ groups: [groupOf("file")] }));
  const fromMs = firstMs - 30_000;
  const range = [`--start=${fromMs / 1000}`, `--end=${new Date(lastMs).toISOString()}`];
  const words = wordsFor(muninn.url, ...range, `--state-file=${join(folder.path, "state")}`);
  const dry = await succeed([...words, file, "--dry-run"]);
  assert.match(dry, /Pass 1: r:busy, r:latency\nPass 2: r:total\n[^]*Would write \d+ samples/);
  assert.deepEqual(await recorded("file", fromMs), []);
  assert.match(await succeed([...words, file]), /Queries see them now/);
  assert.deepEqual(await recorded("file", firstMs), expected);

  await succeed([...words, "--namespace=ns", "--group=g"]);
  assert.deepEqual(await recorded("ruler", fromMs), await recorded("file", fromMs));
  assert.deepEqual(
    (await timesOf('r:total{by="ruler"}')).filter((timeMs) => timeMs <= lastMs),
    Array.from({ length: 30 + live.length }, (_, i) => fromMs + 1000 * i),
  );
});

test("the tool prints a refusal as text", async () => {
  await using folder = await temporaryFolder("ruler-backfill");
  await using muninn = await Muninn.start({ dataDirectory: join(folder.path, "data") });
  const words = wordsFor(muninn.url, "--namespace=ns", "--group=absent", "--start=5m");
  assert.deepEqual(await runTool(...words), {
    code: 1,
    output: 'status 404: namespace "ns" has no group "absent"\nNothing was written.\n',
  });
});

test("after kill -9 of tool and server, it resumes and gives cached queries promtool's samples", {
  skip: unlessInstalled("promtool"),
}, async () => {
  await using folder = await temporaryFolder("ruler-backfill");
  const at = (name: string): string => join(folder.path, name);
  const hours = 30;
  const startS = await writeBlocks(folder.path, at("source"), { hours, stepS: 300 });
  const endS = startS + hours * HOUR_S;
  const options = {
    dataDirectory: at("data"),
    flags: ["-compactor.block-upload-enabled", "-auth.multitenancy-enabled=false"],
  };
  await using first = await Muninn.start(options);
  for (const name of await readdir(at("source"))) {
    assert.deepEqual(await upload(first, TENANT, at(`source/${name}`)), { result: "complete" });
  }

  const expr = "max by (room) (rate(requests_total[1h]))";
  const rules = [{ record: "room:rate", expr, labels: { team: "a" } }];
  const group = { name: "g", interval: "20m", rules };
  await writeFile(at("promtool.yaml"), JSON.stringify({ groups: [group] }));
  const range = [`--start=${startS}`, `--end=${endS}`];
  const promtool = async (...words: string[]): Promise<string> =>
    (await promisify(execFile)("promtool", ["tsdb", ...words])).stdout;
  const into = [`--url=${first.url}/prometheus`, `--output-dir=${at("expected")}`];
  await promtool("create-blocks-from", "rules", ...range, ...into, at("promtool.yaml"));
  await mkdir(at("expected/wal"));
  const expected = (await promtool("dump", `--sandbox-dir-root=${folder.path}`, at("expected")))
    .trim()
    .split("\n")
    .map((line) => /room="(\w)", team="a"} (\S+) (\d+)$/.exec(line) ?? assert.fail(line))
    .map(([, room, value, timeMs]) => [room, Number(timeMs), Number(value)] as const);
  assert.ok(expected.length > 250);

  // promtool shifts evaluations by a hash of the file's name; the offset moves ours to the same times.
  const shifted = {
    ...group,
    align_evaluation_time_on_interval: true,
    query_offset: `${1_200_000 - ((expected[0]?.[1] ?? 0) % 1_200_000)}ms`,
    rules: [...rules, { record: "rooms", expr: "count(room:rate)" }],
  };
  await writeFile(at("ns.yaml"), JSON.stringify({ groups: [shifted] }));

  // It withholds the response to the second step: that block is stored, and the tool does not know.
  let server = first;
  let requests = 0;
  const withheld = Promise.withResolvers<void>();
  const forward = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const body = await text(request);
    const answer = await server.request(request.url ?? "", { method: "POST", body });
    if (++requests === 3) withheld.resolve();
    else response.writeHead(answer.status).end(answer.body);
  };
  await using proxy = createServer((request, response) => void forward(request, response));
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const words = wordsFor(url, at("ns.yaml"), ...range, `--state-file=${at("state")}`);
  const tool = startMuninn("tool", ...words);
  await Promise.race([withheld.promise, tool.exited]);
  assert.equal((await tool.stop("SIGKILL")).signal, "SIGKILL", tool.output);
  assert.match(tool.output, /\d+%: pass 1 of 2 is at /);
  await first.program.stop("SIGKILL");

  await using second = await Muninn.start(options);
  server = second;
  const api = apiOf(second);
  const bounds = { startMs: startS * 1000, endMs: endS * 1000, stepMs: 60_000 };
  await pollUntil("an empty result to come from the cache", 30_000, async () => {
    assert.deepEqual((await api.range("rooms", bounds)).result, []);
    return (await second.metric("cortex_frontend_query_result_cache_hits_total")) > 0 || undefined;
  });
  assert.match(await succeed(words), /^Resuming from [^]*Queries see them now/);
  assert.ok(!existsSync(at("state")));

  const { result } = await api.instant(`room:rate{team="a"}[${hours + 1}h]`, endS * 1000);
  assert.deepEqual(
    (result as readonly Stream[]).flatMap(({ metric, values = [] }) =>
      values.map(([timeS, value]) => [metric["room"], Math.round(timeS * 1000), Number(value)]),
    ),
    expected,
  );
  const [rooms] = (await api.samples(`rooms[${hours + 1}h]`, endS * 1000)).values();
  const times = new Set(expected.map(([, timeMs]) => timeMs));
  assert.deepEqual(rooms, new Map(Array.from(times, (timeMs) => [timeMs, 3])));
  const graph = await api.range("rooms", bounds);
  assert.ok((graph.result[0]?.values.length ?? 0) >= 5 * (times.size - 1));
});
