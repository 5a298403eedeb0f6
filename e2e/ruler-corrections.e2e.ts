/** A recorded series is corrected from a backlog that arrives just before a crash. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Api } from "./harness/query.ts";

const TENANT = "anonymous";

test("a total that lacked one cluster is right after its backlog, although the process is killed", async () => {
  await using folder = await temporaryFolder("ruler-corrections");
  const options = { dataDirectory: join(folder.path, "data") };
  const startMs = Date.now() - 30_000;
  const push = async (muninn: Muninn, cluster: string): Promise<void> => {
    const samples = [{ timestampMs: startMs, value: 90 }];
    const { status, body } = await muninn.push(TENANT, [
      { labels: { __name__: "c", cluster }, samples },
    ]);
    assert.equal(status, 200, body);
  };
  const totals = async (muninn: Muninn): Promise<number[]> => {
    const all = await new Api(`${muninn.url}/prometheus`, TENANT).samples("total[10m]", Date.now());
    assert.ok(all.size <= 1, "a revision is no series of its own");
    return [...all.values()].flatMap((series) => Array.from(series.values(), Number));
  };
  {
    await using muninn = await Muninn.start(options);
    await push(muninn, "a");
    const group = { name: "g", interval: "1s", rules: [{ record: "total", expr: "sum(c)" }] };
    const request = { method: "POST" as const, tenant: TENANT, body: JSON.stringify(group) };
    assert.equal((await muninn.request("/prometheus/config/v1/rules/ns", request)).status, 202);
    await pollUntil(
      "five wrong totals",
      30_000,
      async () => (await totals(muninn)).length >= 5 || undefined,
    );
    assert.deepEqual(new Set(await totals(muninn)), new Set([90]));
    await push(muninn, "b");
    await muninn.stop("SIGKILL");
  }
  await using muninn = await Muninn.start(options);
  await pollUntil("right totals", 180_000, async () => {
    const found = await totals(muninn);
    return (found.length >= 5 && found.every((total) => total === 180)) || undefined;
  });
});
