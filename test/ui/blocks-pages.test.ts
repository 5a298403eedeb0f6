import assert from "node:assert/strict";
import { test } from "node:test";
import type { LightMyRequestResponse } from "fastify";
import { OpError } from "../../src/base/errors.ts";
import type { BlocksPagesSources } from "../../src/ui/blocks-pages.ts";
import {
  BLOCKS,
  BLOCKS_NOW_MS,
  type FakeBlocksPages,
  fakeBlock,
  fakeBlocksPages,
  HOUR_MS,
  JOBS,
  ulidOf,
} from "./blocks-fixture.ts";
import { clusterPages } from "./cluster-fixture.ts";

const BLOCKS_URL = "/store-gateway/tenant/team-a/blocks";
const JOBS_URL = "/compactor/tenant/team-a/planned_jobs";

function ask(
  url: string,
  { accept = "text/html", blocks = fakeBlocksPages() }: AskOptions = {},
): Promise<LightMyRequestResponse> {
  return clusterPages({}, { blocks }).server.app.inject({ url, headers: { accept } });
}

interface AskOptions {
  readonly accept?: string;
  readonly blocks?: BlocksPagesSources;
}

/** Text of the page, without what a browser does not show. */
async function page(url: string, fake: FakeBlocksPages = {}): Promise<string> {
  const { body, statusCode } = await ask(url, { blocks: fakeBlocksPages(fake) });
  assert.equal(statusCode, 200);
  return body
    .replace(/<svg[\s\S]*?<\/svg>/g, " ")
    .replace(/<[^>]+>/g, " ")
    .replace(/\s+/g, " ");
}

async function json(url: string): Promise<Record<string, unknown>> {
  return (await ask(url, { accept: "application/json" })).json();
}

test("the first page and the navigation lead to the pages that the process has", async () => {
  const { body } = await ask("/");
  assert.match(body, /<nav>.*<a href="\.\/store-gateway\/tenants">Blocks<\/a>/);
  assert.match(body, /<li><a href="\.\/compactor\/tenants">/);
  const { compactor: _, ...gatewayOnly } = fakeBlocksPages();
  const without = await ask("/", { blocks: gatewayOnly });
  assert.doesNotMatch(without.body, /compactor\/tenants/);
  assert.equal((await ask("/compactor/tenants", { blocks: gatewayOnly })).statusCode, 404);
});

test("store-gateway: tenants of the bucket, and what this gateway has of them", async () => {
  const text = await page("/store-gateway/tenants");
  assert.match(text, /Synced with the bucket 1m 5s ago/);
  assert.match(text, /Blocks owned 3 Index headers on disk 2 In memory 1/);
  assert.match(text, /team-a 5 2026-03-08 00:00 2026-03-10 12:00 2 2 1 team-b – – – 1 0 0/);
  const answer = await json("/store-gateway/tenants");
  assert.equal(answer["now"], "2026-03-10T12:00:00.000Z");
  assert.deepEqual(answer["tenants"], ["team-a", "team-b"]);
});

test("store-gateway: a bucket that does not answer is told with what to do", async () => {
  const failure = "connection refused";
  const seen = await page("/store-gateway/tenants", { contents: { failure } });
  assert.match(seen, /last sync with the bucket failed connection refused The blocks found 1m 5s/);
  const never = { contents: { failure, lastSyncMs: undefined } };
  assert.match(
    await page("/store-gateway/tenants", never),
    /No sync has succeeded since .* What to do/,
  );
});

test("blocks: figures, a row for each block, and where it is", async () => {
  const text = await page(BLOCKS_URL);
  assert.match(text, /Blocks 5 and 1 marked for deletion/);
  assert.match(
    text,
    new RegExp(`${ulidOf(3)} 2026-03-09 – 2026-03-10 raw 3 1,000 240,000 391 KiB 2 in memory`),
  );
  assert.match(
    text,
    new RegExp(`${ulidOf(5)} 2026-03-09 00:00 – 02:00 raw .* marked for deletion`),
  );
  assert.match(text, new RegExp(`${ulidOf(6)} .* marked no-compact`));
});

test("blocks: a lane for each level and resolution, replicas below each other", async () => {
  const { body } = await ask(BLOCKS_URL);
  const lanes = [...body.matchAll(/class="lane"[^>]*>([^<]+)</g)].map(([, title]) => title?.trim());
  assert.deepEqual(lanes, [
    "Raw, as uploaded by ingesters",
    "Raw, compacted to level 3",
    "Downsampled to 5m",
  ]);
  const topOf = (number: number): string | undefined =>
    new RegExp(`data-key="${ulidOf(number)}"[^>]*><title>[^<]*</title><rect[^>]* y="(\\d+)"`).exec(
      body,
    )?.[1];
  assert.notEqual(topOf(1), topOf(2));
  assert.equal(topOf(3), topOf(6));
});

test("blocks: a chosen time, and a chosen block with what it is made of", async () => {
  const text = await page(`${BLOCKS_URL}?range=1d&block=${ulidOf(3)}`);
  assert.match(
    text,
    new RegExp(`Earlier 1d .* ${ulidOf(3)} Time \\(UTC\\) 2026-03-09 – 2026-03-10 \\(1d\\)`),
  );
  assert.match(
    text,
    new RegExp(`Source blocks, as uploaded by ingesters \\(2\\) ${ulidOf(90)} ${ulidOf(91)}`),
  );
  const [, table = ""] = text.split("Sources At this gateway");
  assert.ok(table.includes(ulidOf(1)) && !table.includes(ulidOf(6)));
  assert.match(await page(`${BLOCKS_URL}?block=nonsense`), /The tenant has no such block now/);
});

test("blocks: what is wrong in the bucket is named", async () => {
  const text = await page(BLOCKS_URL, {
    content: {
      blocks: [...BLOCKS, fakeBlock(7, { fromMs: 5 * HOUR_MS, toMs: 7 * HOUR_MS })],
      partial: [ulidOf(8)],
      damaged: [{ ulid: ulidOf(9), message: "it is no JSON" }],
    },
  });
  assert.match(
    text,
    new RegExp(
      `Block ${ulidOf(9)} cannot be read , and is kept; queries over its time warn: it is no JSON`,
    ),
  );
  assert.match(text, new RegExp(`only future samples.*: ${ulidOf(7)}`));
  assert.match(text, new RegExp(`1 upload is not complete: ${ulidOf(8)}`));
});

test("blocks as JSON: Mimir's shape, with meta.json of each", async () => {
  const { metas, tenant } = (await json(BLOCKS_URL)) as {
    metas: Record<string, unknown>[];
    tenant: string;
  };
  assert.equal(tenant, "team-a");
  assert.equal(metas.length, BLOCKS.length);
  assert.equal(metas[0]?.["ulid"], ulidOf(1));
  assert.equal(metas[0]?.["minTime"], BLOCKS_NOW_MS - 4 * HOUR_MS);
  assert.equal(metas[4]?.["deletedTime"], (BLOCKS_NOW_MS - HOUR_MS) / 1000);
  assert.equal(metas[5]?.["no_compact"], "critical: chunk 7 is damaged");
});

test("compactor: what runs, what failed, why, and what to do", async () => {
  const text = await page("/compactor/tenants");
  assert.match(text, /1 job has failed and waits for a retry Compacting: 1 job runs now/);
  assert.match(text, /ended 20m ago\. What to do .* Out of disk space/);
  assert.doesNotMatch(text, /corrupt block/);
  assert.match(text, /Running now .* team-a Merge 2026-03-10 08:00 – 10:00 2 1m 35s/);
  assert.match(text, /team-a 12 GiB are wanted, 3 GiB are free 2 in 2m/);
  const well = await page("/compactor/tenants", {
    status: { round: { beganAtMs: 0, endedAtMs: BLOCKS_NOW_MS, failures: 0 }, waiting: [] },
  });
  assert.match(well, /Last run ended just now Nothing failed/);
  assert.doesNotMatch(well, /What to do/);
});

test("compactor: pending deletions, why deletion is paused, and what is not ours", async () => {
  const report = {
    tenant: "team-a",
    pendingCount: 3,
    pendingBytes: 2048,
    nextDueMs: BLOCKS_NOW_MS + HOUR_MS,
    pauseReasons: [],
    foreign: [],
  };
  const pauseReasons = [{ reason: "settings", message: "the runtime file <a> is empty" }];
  const status = {
    deletions: [report, { ...report, tenant: "team-b", pauseReasons, foreign: ["team-b/<x>"] }],
  };
  const text = await page("/compactor/tenants", { status });
  assert.match(
    text,
    /Deletion is paused for data of 1 tenant team-b: the runtime file .* is empty\. .* Correct the runtime file/,
  );
  assert.match(text, /Pending deletions .* team-a 3 2.00 KiB in 1h team-b 3 2.00 KiB paused/);
  assert.match(text, /Not recognised, and left alone: team-b\/&lt;x&gt;/);
  assert.match(
    await page(JOBS_URL),
    new RegExp(`Pending deletions .* ${ulidOf(5)} retention it ends at noon 391 KiB in 11h`),
  );
});

test("planned jobs: each says what it waits for", async () => {
  const text = await page(JOBS_URL);
  assert.match(text, /Jobs 5 4 merge, 1 downsample Blocks to read 2 of 6 Bytes to read/);
  assert.match(
    text,
    /running for 1m 35s .* failed 2 times , next retry in 2m: 12 GiB .* next for this tenant .* queued behind 1 job .* another compactor/,
  );
  assert.match(text, new RegExp(`Marked no-compact .* ${ulidOf(6)} critical: chunk 7 is damaged`));
  const { jobs, merge_jobs_count: merges } = (await json(JOBS_URL)) as {
    jobs: object[];
    merge_jobs_count: number;
  };
  assert.equal(merges, 4);
  assert.deepEqual(jobs[0], {
    key: JOBS[0]?.key,
    min_time: "2026-03-10T08:00:00.000Z",
    max_time: "2026-03-10T10:00:00.000Z",
    blocks: [ulidOf(1), ulidOf(2)],
    kind: "merge",
    state: "running",
    ours: true,
  });
  assert.match(await page(JOBS_URL, { jobs: [] }), /Nothing to do now/);
});

test("a tenant without blocks is told when the first ones come", async () => {
  assert.match(
    await page("/store-gateway/tenant/new/blocks"),
    /no blocks in the bucket.*ingesters/,
  );
  assert.match(await page("/compactor/tenant/new/planned_jobs"), /nothing to compact/);
  const { blocks } = fakeBlocksPages();
  const empty = { ...fakeBlocksPages(), blocks: { ...blocks, tenants: async () => [] } };
  for (const path of ["/store-gateway/tenants", "/compactor/tenants"]) {
    assert.match((await ask(path, { blocks: empty })).body, /The bucket has no blocks yet/);
  }
});

test("a bucket that is down is an answer with its status, not a page without blocks", async () => {
  const down = async (): Promise<never> => {
    throw new OpError("object-storage-unavailable", "the bucket <b>does not answer</b>");
  };
  const fake = fakeBlocksPages();
  const blocks = { ...fake, blocks: { ...fake.blocks, tenants: down, blocks: down } };
  for (const url of ["/store-gateway/tenants", BLOCKS_URL, "/compactor/tenants", JOBS_URL]) {
    const { statusCode, body } = await ask(url, { blocks });
    assert.equal(statusCode, 503, url);
    assert.match(body, /role="alert">the bucket &lt;b&gt;does not answer/);
    const asJson = await ask(url, { blocks, accept: "application/json" });
    assert.deepEqual(asJson.json(), { error: "the bucket <b>does not answer</b>" });
  }
});

test("a tenant that could be another path is refused", async () => {
  for (const tenant of ["a%2Fb", "%2E%2E", "a%00", "x".repeat(151), "__mimir_cluster"]) {
    const { statusCode } = await ask(`/store-gateway/tenant/${tenant}/blocks`);
    assert.ok(
      statusCode === 400 || statusCode === 404 || statusCode === 414,
      `${tenant}: ${statusCode}`,
    );
  }
});

test("a mistyped tenant gives the error page, with a way back", async () => {
  const { body } = await ask("/compactor/tenant/a%20/planned_jobs", { accept: "text/html" });
  assert.match(body, /role="alert">tenant ID .*Start page/s);
});

test("text from the bucket is shown as text", async () => {
  const evil = `"><script>alert(1)</script>`;
  const content = {
    blocks: [fakeBlock(1, { fromMs: -HOUR_MS, toMs: 0, labels: { [evil]: evil } })],
    damaged: [{ ulid: ulidOf(2), message: evil }],
  };
  const blocks = fakeBlocksPages({ content });
  const { body } = await ask(`${BLOCKS_URL}?block=${ulidOf(1)}&sort=${encodeURIComponent(evil)}`, {
    blocks,
  });
  assert.ok(!body.includes("<script>alert"));
  assert.ok(body.includes("&lt;script&gt;alert"));
});
