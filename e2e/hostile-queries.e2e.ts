/**
 * Wrong and hostile queries against the running program: each is refused with its reason or answered, another tenant's small queries are
 * answered meanwhile, and the program neither ends nor grows without bound.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { HOSTILE_QUERIES } from "../test/promql/hostile-queries.ts";
import { syntaxErrors } from "../test/promql/syntax-errors.ts";
import { type TemporaryFolder, temporaryFolder } from "./harness/folder.ts";
import { type Answer, Muninn } from "./harness/muninn.ts";

const NOW_MS = Date.now();
const SERIES = 10_000;
const SERIES_PER_PUSH = 2000;
const QUOTAS = [
  "-querier.max-fetched-series-per-query=1000000",
  "-querier.max-estimated-memory-consumption-per-query=1GiB",
];
/** Most that it may have in memory: one query may use 1 GiB, and the program itself has some. */
const MEMORY_MAX_BYTES = 3 * 2 ** 30;

/** 60 letters a and b, others for each series: what makes `(a|b)*a(a|b){50}` slow. */
function letters(index: number): string {
  let state = index + 1;
  const next = (): string => {
    state = Math.imul(state, 1_103_515_245) + 12_345;
    return (state >>> 16) % 2 === 0 ? "a" : "b";
  };
  return Array.from({ length: 60 }, next).join("");
}

describe("hostile queries", () => {
  let folder: TemporaryFolder;
  let muninn: Muninn;

  const ask = (tenant: string, query: string, range: Record<string, string> = {}) =>
    muninn.request(`/prometheus/api/v1/${"step" in range ? "query_range" : "query"}`, {
      method: "POST",
      tenant,
      headers: { "content-type": "application/x-www-form-urlencoded" },
      body: new URLSearchParams({ query, ...range }).toString(),
    });
  const errorOf = ({ body }: Answer): string =>
    (JSON.parse(body) as { error?: string }).error ?? "";

  before(async () => {
    folder = await temporaryFolder("hostile");
    muninn = await Muninn.start({ dataDirectory: folder.path, flags: QUOTAS });
    const samples = [{ timestampMs: NOW_MS, value: 1 }];
    for (let from = 0; from < SERIES; from += SERIES_PER_PUSH) {
      const series = Array.from({ length: SERIES_PER_PUSH }, (_, i) => {
        const instance = `host-${from + i}.example:9100`;
        return { labels: { __name__: "m", instance, letters: letters(from + i) }, samples };
      });
      assert.equal((await muninn.push("hostile", series)).status, 200);
    }
    const pushed = await muninn.push("small", [{ labels: { __name__: "up" }, samples }]);
    assert.equal(pushed.status, 200);
  });

  after(async () => {
    await muninn?.[Symbol.asyncDispose]();
    await folder?.[Symbol.asyncDispose]();
  });

  for (const { name, query, refused } of HOSTILE_QUERIES) {
    test(name, async () => {
      const [answer, other] = await Promise.all([ask("hostile", query), ask("small", "up")]);
      assert.equal(other.status, 200, other.body);
      if (refused === undefined) {
        assert.equal(answer.status, 200, answer.body.slice(0, 1000));
      } else {
        assert.equal(
          answer.status,
          refused.by === "parser" ? 400 : 422,
          answer.body.slice(0, 1000),
        );
        assert.match(errorOf(answer), refused.text);
      }
    });
  }

  test("a query of a megabyte, and one of more steps than 11,000", async () => {
    const large = await ask("hostile", `m + ${"1".repeat(1_000_000)}`);
    assert.equal(large.status, 400);
    assert.match(errorOf(large), /err-mimir-max-query-expression-size-bytes/);
    const long = await ask("hostile", "m", { start: "0", end: "11001", step: "1" });
    assert.equal(long.status, 400);
    assert.match(errorOf(long), /exceeded maximum resolution of 11,000 points/);
  });

  test("a thousand selectors of series", async () => {
    const parameters = new URLSearchParams();
    for (let i = 0; i < 1000; i++) parameters.append("match[]", `m{instance=~"[a-z]+-.*${i}"}`);
    const answer = await muninn.request("/prometheus/api/v1/series", {
      method: "POST",
      tenant: "hostile",
      headers: { "content-type": "application/x-www-form-urlencoded" },
      body: parameters.toString(),
    });
    assert.equal(answer.status, 422, answer.body.slice(0, 1000));
    assert.match(errorOf(answer), /too many regular expressions for labels/);
  });

  test("small queries are answered before one that takes long", async () => {
    let isOver = false;
    const long = ask("hostile", `${"sort(".repeat(100)}m${")".repeat(100)}`);
    const over = long.then(() => {
      isOver = true;
    });
    for (let i = 0; i < 10; i++) assert.equal((await ask("small", "up")).status, 200);
    assert.equal(isOver, false);
    await over;
  });

  test("430 wrong queries", async () => {
    for (const { query, message } of syntaxErrors()) {
      const answer = await ask("hostile", query);
      assert.equal(answer.status, 400, query);
      assert.equal(errorOf(answer), `invalid parameter "query": ${message}`);
    }
  });

  test("the program has not grown without bound", () => {
    const status = readFileSync(`/proc/${muninn.program.pid}/status`, "utf8");
    const [, peakKilobytes] = /^VmHWM:\s+(\d+) kB$/m.exec(status) ?? [];
    assert.ok(Number(peakKilobytes) * 1024 < MEMORY_MAX_BYTES, `${peakKilobytes} kB`);
    assert.equal(muninn.program.exit, undefined);
  });
});

test("a query that needs more than the heap of its thread fails alone", async () => {
  await using folder = await temporaryFolder("small-heap");
  await using muninn = await Muninn.start({
    dataDirectory: folder.path,
    environment: { NODE_OPTIONS: "--max-old-space-size=128" },
  });
  for (let from = 0; from < 120_000; from += SERIES_PER_PUSH) {
    const series = Array.from({ length: SERIES_PER_PUSH }, (_, i) => ({
      labels: { __name__: "m", instance: `host-${from + i}`, letters: letters(from + i) },
      samples: [{ timestampMs: NOW_MS, value: 1 }],
    }));
    assert.equal((await muninn.push("t", series)).status, 200);
  }
  const ask = (query: string) =>
    muninn.request(`/prometheus/api/v1/query?query=${encodeURIComponent(query)}`, { tenant: "t" });
  // Stored labels stay outside the heap. Values that a query makes are strings: here 200 MB of them.
  assert.equal((await ask("count(sort(m * on(instance, letters) m))")).status, 200);
  const joined = `label_join(m, "long", "-"${', "letters"'.repeat(28)})`;
  for (const query of [`count(${joined})`, `sort(${joined})`]) {
    const { status, body } = await ask(query);
    assert.equal(status, 422, body.slice(0, 1000));
    assert.match(body, /a worker thread ran out of JavaScript heap/);
    assert.equal((await ask("count(m)")).status, 200);
  }
});
