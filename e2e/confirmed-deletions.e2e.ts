/** Series deletions that meet an upgrade: pending in a mixed cluster, or finished while an earlier release's disk was down. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster } from "./harness/cluster.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { QUICK_DELETION, untilAges } from "./harness/manual-site.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { commonFlags, KILLED_AT_MS } from "./upgrade/model.ts";
import { buildRelease, unlessHistory } from "./upgrade/release.ts";

const TENANT = "team-a";
const ADMIN = "/prometheus/api/v1/admin/tsdb";
const WAIT_MS = 120_000;

/** The three hours before the kill, finished a day after it. */
const FINISHED = {
  version: 1,
  deletions: [
    {
      id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
      selectors: ['{instance="2"}'],
      min_time: 1706000400000,
      max_time: 1706011200000,
      requested_at: 1706097600000,
    },
  ],
  last_requested_at: 1706097600000,
  crc32c: "96fdbbe4",
};

// Releases 0.1.0 and 0.2.0 did not record which deletions a disk has seen.
for (const [fixture, isApplied] of [
  ["06bb0de", false],
  ["2eccfe18", false],
  ["a5362bc3", true],
  ["875eef48", true],
] as const) {
  test(`a deletion that finished while a disk of ${fixture} was down is ${isApplied ? "applied" : "reported"}`, async () => {
    await using folder = await temporaryFolder("deletion");
    const archive = join(import.meta.dirname, `upgrade/${fixture}.tar.gz`);
    execFileSync("tar", ["-xzf", archive, "-C", folder.path]);
    for (const path of globSync(join(folder.path, "wal/[0-9]*")))
      utimesSync(path, new Date(KILLED_AT_MS), new Date(KILLED_AT_MS));
    const file = join(folder.path, `blocks/${TENANT}/series-deletions-finished.json`);
    writeFileSync(file, JSON.stringify(FINISHED));
    const flags = [...(await commonFlags()), `-compactor.disabled-tenants=${TENANT}`];
    await using muninn = await Muninn.start({ dataDirectory: folder.path, flags });
    const query = `query=in_wal[3h]&time=${KILLED_AT_MS / 1000}`;
    const { body } = await muninn.request(`/prometheus/api/v1/query?${query}`, { tenant: TENANT });
    const has = (instance: number): boolean => body.includes(`"instance":"${instance}"`);
    assert.deepEqual([has(0), has(2)], [true, !isApplied]);
    assert.equal(muninn.program.output.includes("repeat the delete_series"), !isApplied);
  });
}

test("a deletion waits for an ingester of the previous release, and its backfill survives a rollback", {
  skip: unlessHistory(),
}, async () => {
  const previous = await buildRelease();
  const flags = QUICK_DELETION;
  const roles = { ingesters: 3, distributors: 1, queriers: 1, storeGateways: 1, compactors: 1 };
  await using cluster = await Cluster.start({ ...roles, flags });
  const old = cluster.node("ingester-1");
  const runAs = async (checkout: string | undefined): Promise<void> => {
    await old.stop();
    old.checkout = checkout;
    await old.start();
    await cluster.settled();
  };
  const [distributor, querier, compactor] = ["distributor-1", "querier-1", "compactor-1"].map(
    (name) => cluster.node(name).muninn,
  ) as [Muninn, Muninn, Muninn];
  const fromMs = Date.now() - 600_000;
  const series = (job: string, value: number) => ({
    labels: { __name__: "m", job },
    samples: [{ timestampMs: fromMs + value, value }],
  });
  await runAs(previous);
  await distributor.deliver(TENANT, [series("wrong", 9), series("kept", 1)]);
  const beforeMs = Date.now() - 1000;
  const post = { method: "POST", tenant: TENANT } as const;
  const { headers } = await querier.request(`${ADMIN}/delete_series?match[]={job="wrong"}`, post);
  // The distributor has just read an empty list, and a current sample causes no read.
  for (const timestampMs of [fromMs, beforeMs]) {
    const samples = [{ timestampMs, value: 9 }];
    const { status, body } = await distributor.push(TENANT, [{ ...series("wrong", 9), samples }]);
    assert.match(`${status} ${body}`, /^400 .*is still active/);
  }
  const id = String(headers["x-muninn-deletion-id"]);
  const finish = async (): Promise<number> =>
    (await querier.request(`${ADMIN}/finish_deletion?id=${id}`, post)).status;
  assert.equal(await finish(), 202);
  await pollUntil("the compactor to name the ingester", WAIT_MS, async () => {
    assert.match((await compactor.request("/compactor/tenants")).body, /waits for ingester-1/);
    return true;
  });
  assert.equal(await finish(), 202);
  await runAs(undefined);
  await pollUntil("the end", WAIT_MS, async () => (await finish()) === 204 || undefined, 200);
  await distributor.deliver(TENANT, [series("wrong", 2)]);
  const exemplars = series("wrong", 2).samples;
  const { status, body } = await distributor.push(TENANT, [{ ...series("wrong", 2), exemplars }]);
  assert.match(`${status} ${body}`, /^400 .*exemplar-in-deleted-range/);
  await untilAges(querier, [2, 1]);
  await runAs(previous);
  await cluster.node("ingester-2").stop();
  await untilAges(querier, [2, 1]);
});
