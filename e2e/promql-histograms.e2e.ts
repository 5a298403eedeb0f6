/** Generated queries over native histograms that change their layout and type: Muninn and Prometheus give the same. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { request } from "undici";
import {
  histogramData,
  histogramQuery,
  SCRAPE_MS,
  SCRAPES,
} from "../test/promql/generator/histogram-data.ts";
import {
  assertNearPoints,
  type NumberedPoints,
  numberedPoints,
} from "../test/promql/near-points.ts";
import type { Answer } from "../test/promql/script-runner.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { comparableNotes, referenceLacks } from "./harness/later-fixes.ts";
import { Muninn } from "./harness/muninn.ts";
import { Prometheus } from "./harness/prometheus.ts";
import { encodeBody, WRITE_HEADERS } from "./harness/remote-write.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { writtenSeries } from "./harness/script-client.ts";

const SEED = 1;
const TENANT = "histograms";
const HOUR_MS = 3_600_000;

test("queries over native histograms agree with Prometheus", {
  skip: unlessInstalled("prometheus"),
}, async () => {
  await using folder = await temporaryFolder("promql-histograms");
  await using muninn = await Muninn.start({ dataDirectory: folder.path });
  await using prometheus = await Prometheus.start({
    ...{ folder: folder.path, scrapeIntervalMs: HOUR_MS, targets: {} },
    configuration: { scrape_configs: [] },
    flags: ["--enable-feature=native-histograms", "--web.enable-remote-write-receiver"],
  });
  // Within one hour: the two cut chunks at different times across a block's end, and `==` sees a chunk's empty buckets.
  const startMs = (Math.floor(Date.now() / HOUR_MS) - 1) * HOUR_MS + 60_000;
  const data = await histogramData(SEED, startMs);
  for (let i = 0; i < SCRAPES; i++) {
    const scrape = data.map(({ labels, samples }) => writtenSeries(labels, [samples[i]!]));
    const pushed = await muninn.push(TENANT, scrape);
    assert.equal(pushed.status, 200, pushed.body);
    const written = await request(`${prometheus.url}/api/v1/write`, {
      method: "POST",
      headers: WRITE_HEADERS,
      body: encodeBody(scrape),
    });
    assert.equal(written.statusCode, 204, await written.body.text());
  }
  const endMs = startMs + SCRAPES * SCRAPE_MS;
  const ask = async (query: string): Promise<[ours: Answer, theirs: Answer]> => {
    const range = { start: `${startMs / 1000 + 7}`, end: `${endMs / 1000}`, step: "21" };
    const path = `/api/v1/query_range?${new URLSearchParams({ query, ...range }).toString()}`;
    const { body } = await muninn.request(`/prometheus${path}`, { tenant: TENANT });
    const theirs = await (await request(`${prometheus.url}${path}`)).body.text();
    assert.ok(
      [body, theirs].every((text) => text.includes('"data"')),
      `${query}: ${body} ${theirs}`,
    );
    return [JSON.parse(body) as Answer, JSON.parse(theirs) as Answer];
  };
  let filled = 0;
  for (const generated of new Set(await fc.sample(histogramQuery, { seed: SEED, numRuns: 600 }))) {
    // Prometheus 3.5 skips the buckets of a query's first selector if only counts and sums are used, and then misses resets.
    const query = `nothing or (${generated})`;
    const [ours, theirs] = await ask(query);
    if (
      referenceLacks("custom bounds are reconciled") &&
      (await meetsOtherBounds(query, ours, ask))
    )
      continue;
    const corrected = await stepsStoppedAtZero(query, ask);
    const [got, all] = [numberedPoints(ours.data), numberedPoints(theirs.data)];
    const isExcused = (key: string): boolean =>
      corrected.has(stepOf(key)) || isCorrectedNaN(query, got.get(key) ?? [], all.get(key) ?? []);
    const compared = (points: NumberedPoints): NumberedPoints =>
      new Map([...points].filter(([key]) => !isExcused(key)));
    const wanted = compared(all);
    assertNearPoints(compared(got), wanted, query);
    assert.deepEqual(...comparableNotes(query, ours, theirs), query);
    if (wanted.size > 0) filled++;
  }
  assert.ok(filled > 250, `${filled} results have points`);
});

type Ask = (query: string) => Promise<[ours: Answer, theirs: Answer]>;

function stepOf(key: string): string {
  return key.slice(key.lastIndexOf(" "));
}

/** Whether the numbers of a point have NaN in the reference for lack of a fix. */
function isCorrectedNaN(
  query: string,
  ours: readonly number[],
  theirs: readonly number[],
): boolean {
  if (!theirs.some(Number.isNaN)) return false;
  if (query.includes("histogram_fraction(-3") && query.includes("custom")) {
    return (
      ours.some(Number.isFinite) &&
      referenceLacks("histogram_fraction takes in a bucket without a lower bound")
    );
  }
  const isInfiniteMean =
    query.includes("avg") && ours.some((value) => Math.abs(value) === Infinity);
  return isInfiniteMean && referenceLacks("the mean of infinite histograms is infinite");
}

/** The arguments of these functions in a query. */
function argumentsOf(names: string, query: string): string[] {
  return [...query.matchAll(new RegExp(`\\b(?:${names})\\(`, "g"))].map(({ 0: call, index }) => {
    const from = index + call.length;
    let to = from;
    for (let depth = 1; depth > 0; to++)
      depth += Number(query[to] === "(") - Number(query[to] === ")");
    return query.slice(from, to - 1);
  });
}

/** `resets` reconciles without saying so; a sum of the same range says it. */
async function meetsOtherBounds(query: string, ours: Answer, ask: Ask): Promise<boolean> {
  const answers = [ours];
  for (const range of argumentsOf("resets", query))
    answers.push((await ask(`sum_over_time(${range})`))[0]);
  return answers.some(({ infos = [] }: Partial<Answer>) =>
    infos.some((text) => text.includes("were reconciled")),
  );
}

/** The steps at which a rate in the query is extrapolated less than by the reference. Fails if one differs in another way. */
async function stepsStoppedAtZero(query: string, ask: Ask): Promise<Set<string>> {
  const steps = new Set<string>();
  if (!referenceLacks("histogram rates stop at a count of zero")) return steps;
  for (const range of argumentsOf("rate|increase", query)) {
    const [ours, theirs] = await ask(`nothing or histogram_count(increase(${range}))`);
    const wanted = numberedPoints(theirs.data);
    for (const [key, [count = 0]] of numberedPoints(ours.data)) {
      const share = count / (wanted.get(key)?.[0] ?? count);
      if (!(Math.abs(share - 1) > 1e-12)) continue;
      // Extrapolation towards the start is at most 1.1 intervals, of at least 2.1 in all.
      assert.ok(
        share < 1 && share > 1 / 2.1,
        `increase(${range}) at ${key}: ${share} times as much`,
      );
      steps.add(stepOf(key));
    }
  }
  return steps;
}
