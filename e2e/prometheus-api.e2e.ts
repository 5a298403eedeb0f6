/**
 * The same samples in Muninn and in Prometheus: the same requests must get the same answers, to the byte where the
 * order of series is defined. And a Prometheus that has no samples of its own reads those of Muninn through remote read.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { request } from "undici";
import { type TemporaryFolder, temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { Prometheus } from "./harness/prometheus.ts";
import type { Series } from "./harness/remote-write.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const run = promisify(execFile);

const MINUTES = 60;
/** An hour ago, with milliseconds that show whether times are printed as Go does. */
const START_MS = Math.floor(Date.now() / 60_000) * 60_000 - MINUTES * 60_000 + 120;
const timeOf = (minute: number): number => START_MS + minute * 60_000;

/** Numbers whose texts differ between languages. */
const NUMBERS = [
  0.1,
  1e21,
  1e-7,
  5e-324,
  123_456_789_012,
  -0,
  1e20,
  2 ** 53,
  1 / 3,
  1e6,
  NaN,
  Infinity,
  -Infinity,
];

const DATA: readonly Series[] = [
  ...["a", "b", "c"].flatMap((job, i) =>
    [0, 1].map((instance) => ({
      labels: { __name__: "requests_total", instance: String(instance), job },
      samples: Array.from({ length: MINUTES }, (_, minute) => ({
        timestampMs: timeOf(minute),
        value: (minute % 40) * (i + 1) * 7 + instance,
      })),
    })),
  ),
  ...NUMBERS.map((value, i) => ({
    labels: { __name__: "number", i: String(i).padStart(2, "0"), quote: 'a "b" \\ <é>' },
    samples: [{ timestampMs: timeOf(MINUTES - 1), value }],
  })),
];

function openMetrics(): string {
  const lines = DATA.flatMap(({ labels, samples }) => {
    const { __name__: name = "", ...others } = labels as Record<string, string>;
    const pairs = Object.entries(others).map(([key, value]) => `${key}=${JSON.stringify(value)}`);
    return samples.map(
      ({ timestampMs, value }) =>
        `${name}{${pairs.join()}} ${text(value)} ${Number(timestampMs) / 1000}`,
    );
  });
  return `${lines.join("\n")}\n# EOF\n`;
}

function text(value: number): string {
  if (Object.is(value, -0)) return "-0";
  return Number.isFinite(value) || Number.isNaN(value)
    ? String(value)
    : value > 0
      ? "+Inf"
      : "-Inf";
}

/** Go's JSON is fit to stand in HTML; the same text without that means the same. */
function withoutHtmlEscapes(json: string): string {
  return json.replace(/\\u00(3c|3e|26)/g, (_, code: string) =>
    String.fromCharCode(Number.parseInt(code, 16)),
  );
}

const END_S = timeOf(MINUTES - 1) / 1000;
const RANGE = { start: String(timeOf(10) / 1000), end: String(END_S), step: "600" };

/**
 * Path and parameters; the answers are compared to the byte. No range begins at a sample: since Prometheus 3 such a sample is outside.
 */
const SAME: readonly (readonly [path: string, parameters: Readonly<Record<string, string>>])[] = [
  ["query", { query: "sort_desc(sum by (job) (requests_total))", time: String(END_S) }],
  ["query", { query: "scalar(vector(1)) / 3", time: "1700000000.123" }],
  ["query", { query: '"a \\"b\\" <é>"', time: "2023-11-14T22:13:20.5Z" }],
  ...NUMBERS.map((_, i) => {
    const query = `number{i="${String(i).padStart(2, "0")}"}`;
    return ["query", { query, time: String(END_S) }] as const;
  }),
  ["query", { query: 'requests_total{job="a",instance="0"}[290s]', time: String(END_S) }],
  ["query", { query: "nothing", time: String(END_S) }],
  ["query_range", { query: 'rate(requests_total{job="b",instance="1"}[170s])', ...RANGE }],
  ["query_range", { query: "nothing", ...RANGE }],
  ["query_range", { query: "time()", ...RANGE }],
  ["labels", {}],
  ["labels", { "match[]": "number" }],
  ["label/job/values", {}],
  ["label/quote/values", { start: RANGE.start, end: RANGE.end }],
  ["label/nowhere/values", {}],
  ["series", { "match[]": 'requests_total{job="a",instance="0"}' }],
  ["series", { "match[]": "nothing" }],
  ["query_exemplars", { query: "requests_total", start: RANGE.start, end: RANGE.end }],
  ["metadata", { metric: "nothing" }],
  ["rules", {}],
  ["rules", { type: "alert" }],
  ["alerts", {}],
  ["alertmanagers", {}],
  ["targets/metadata", { metric: "nothing" }],
  ...[
    "sum by(job)(requests_total)",
    "a+on(job)group_left(x)b offset 5m",
    'histogram_quantile(0.9, sum without(instance,job) (rate(request_duration_seconds_bucket{cluster="eu-west-1",job=~"api|web"}[5m]))) > 1.5e3',
    'sum(rate(first_metric_with_a_long_name_total{job="a"}[5m])) / sum(rate(second_metric_with_a_long_name_total{job="a"}[5m])) or -(vector(1))',
    "max_over_time(rate(first_metric_with_a_long_name_total{job='a', cluster='one', instance='two'}[1m])[1h:5m] @ end() offset 90s)",
    "topk(3, label_replace(first_metric_with_a_long_name_total, 'destination', '$1', 'a_source_label', '(.*)-[0-9]+')) == bool 2",
  ].map((query) => ["format_query", { query }] as const),
];

/** Requests that both refuse, in the same words. */
const REFUSED: typeof SAME = [
  ["query", { query: "up", timeout: "x" }],
  ["query", { query: "sum(" }],
  ["query", { query: "{}" }],
  ["query", { query: "rate(up)" }],
  ["query", { query: "requests_total + on(job) requests_total", time: String(END_S) }],
  ["query_range", { query: "up", start: "1", end: "2" }],
  ["query_range", { query: "up", start: "2", end: "1", step: "1" }],
  ["query_range", { query: "up", start: "1", end: "2", step: "0" }],
  ["query_range", { query: "up", start: "1", end: "100000", step: "1" }],
  ["series", {}],
  ["series", { "match[]": "{}" }],
  ["labels", { "match[]": "{" }],
  ["query_exemplars", { query: "up", start: "2", end: "1" }],
  ["rules", { type: "x" }],
  ["metadata", { limit: "x" }],
  ["targets/metadata", { limit: "x" }],
  ["format_query", { query: "sum(" }],
];

const POSTS = new Set([
  "query",
  "query_range",
  "query_exemplars",
  "labels",
  "series",
  "format_query",
]);

/** Asked of a Prometheus that has nothing itself. */
const READ: typeof SAME = [
  ["query_range", { query: "sum by (job) (rate(requests_total[170s]))", ...RANGE }],
  ["query", { query: 'requests_total{job=~"a|b",instance="0"}[290s]', time: String(END_S) }],
  ["query", { query: 'number{i!~"0[0-9]"} > 0', time: String(END_S) }],
];

describe("the API beside that of a real Prometheus", {
  skip: unlessInstalled("prometheus", "promtool"),
}, () => {
  let folder: TemporaryFolder;
  let muninn: Muninn;
  let prometheus: Prometheus;
  let reader: Prometheus | undefined;

  before(async () => {
    folder = await temporaryFolder("api");
    const input = join(folder.path, "samples.txt");
    await writeFile(input, openMetrics());
    const tsdb = join(folder.path, "prometheus-data");
    const create = ["tsdb", "create-blocks-from", "openmetrics", input, tsdb];
    await run("promtool", create);
    prometheus = await Prometheus.start({
      folder: folder.path,
      scrapeIntervalMs: 3_600_000,
      targets: {},
    });
    muninn = await Muninn.start({
      dataDirectory: join(folder.path, "muninn"),
      flags: ["-auth.multitenancy-enabled=false"],
    });
    const answer = await muninn.push("anonymous", DATA);
    assert.equal(answer.status, 200, answer.body);
  });

  after(async () => {
    await reader?.[Symbol.asyncDispose]();
    await prometheus?.[Symbol.asyncDispose]();
    await muninn?.[Symbol.asyncDispose]();
    await folder?.[Symbol.asyncDispose]();
  });

  const ask = async (base: string, path: string, form: string, method: "GET" | "POST") => {
    const url = `${base}/api/v1/${path}`;
    const { statusCode, body } =
      method === "GET"
        ? await request(`${url}?${form}`)
        : await request(url, {
            method,
            headers: { "content-type": "application/x-www-form-urlencoded" },
            body: form,
          });
    return { status: statusCode, body: withoutHtmlEscapes(await body.text()) };
  };

  /** Ours and theirs; where there is a POST, it is answered like the GET. */
  const both = async (path: string, parameters: Readonly<Record<string, string>>) => {
    const form = new URLSearchParams(parameters).toString();
    const ours = `${muninn.url}/prometheus`;
    const answers = await Promise.all([
      ask(ours, path, form, "GET"),
      ask(prometheus.url, path, form, "GET"),
    ]);
    if (POSTS.has(path)) assert.deepEqual(await ask(ours, path, form, "POST"), answers[0]);
    return answers;
  };

  for (const [path, parameters] of SAME) {
    test(`${path} ${JSON.stringify(parameters)}`, async () => {
      const [ours, theirs] = await both(path, parameters);
      assert.equal(theirs.status, 200, theirs.body);
      assert.deepEqual(ours, theirs);
    });
  }

  for (const [path, parameters] of REFUSED) {
    test(`refused: ${path} ${JSON.stringify(parameters)}`, async () => {
      const [ours, theirs] = await both(path, parameters);
      assert.notEqual(theirs.status, 200, theirs.body);
      assert.deepEqual(ours, theirs);
    });
  }

  test("promtool asks both alike", async () => {
    const times = [`--start=${RANGE.start}`, `--end=${RANGE.end}`];
    for (const question of [
      ["instant", `--time=${END_S}`, "ADDRESS", "sort(sum by (job) (requests_total))"],
      ["range", ...times, "--step=10m", "ADDRESS", "sum by (job) (rate(requests_total[170s]))"],
      ["series", "--match=number", ...times, "ADDRESS"],
      ["labels", "ADDRESS", "quote"],
    ]) {
      const ask = async (address: string): Promise<string> => {
        const words = question.map((word) => (word === "ADDRESS" ? address : word));
        return (await run("promtool", ["query", ...words])).stdout;
      };
      const ours = await ask(`${muninn.url}/prometheus`);
      assert.notEqual(ours, "");
      assert.equal(ours, await ask(prometheus.url));
    }
  });

  test("a Prometheus without samples reads ours", async () => {
    const own = join(folder.path, "reader");
    await mkdir(own);
    reader = await Prometheus.start({
      folder: own,
      scrapeIntervalMs: 3_600_000,
      targets: {},
      remoteReadUrl: `${muninn.url}/prometheus/api/v1/read`,
    });
    for (const [path, parameters] of READ) {
      const form = new URLSearchParams(parameters).toString();
      const read = await ask(reader.url, path, form, "GET");
      assert.match(read.body, /"metric":/);
      assert.deepEqual(read, await ask(prometheus.url, path, form, "GET"));
    }
  });
});
