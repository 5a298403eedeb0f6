import assert from "node:assert/strict";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { Api } from "./harness/query.ts";

const NOW = Date.now();
const TENANTS = Array.from({ length: 40 }, (_, i) => `t${i}`);
/** Ten hours, which make five or six blocks of two open files each. */
const samples = Array.from({ length: 10 }, (_, i) => ({
  timestampMs: NOW - (9 - i) * 3600_000,
  value: i,
}));
const UP = [{ labels: { __name__: "up" }, samples }];

async function sampleCount(muninn: Muninn, tenant: string): Promise<number> {
  const [found] = (
    await new Api(`${muninn.url}/prometheus`, tenant).samples("up[11h]", NOW)
  ).values();
  return found?.size ?? 0;
}

test("more blocks than descriptors, at the tenant limit, through deletion and a restart", async () => {
  await using folder = await temporaryFolder("tenants");
  const start = (tenantsMax: number): Promise<Muninn> =>
    Muninn.start({
      dataDirectory: folder.path,
      within: ["sh", "-c", 'ulimit -n 256 && exec "$@"', "sh"],
      flags: [`-ingester.instance-limits.max-tenants=${tenantsMax}`],
    });
  await using first = await start(TENANTS.length);
  for (const tenant of TENANTS) assert.equal((await first.push(tenant, UP)).status, 200);
  assert.match((await first.push("extra", UP)).body, /err-mimir-ingester-max-tenants/);
  assert.equal((await first.request("/ingester/flush?wait=true", { method: "POST" })).status, 204);
  await first.request("/compactor/delete_tenant", { method: "POST", tenant: "t0" });
  assert.equal(await sampleCount(first, "t0"), 0);
  assert.equal((await first.push("t0", UP)).status, 409);
  await first.stop("SIGKILL");

  await using second = await start(1);
  const counts = await Promise.all(TENANTS.map((tenant) => sampleCount(second, tenant)));
  assert.deepEqual(
    counts,
    TENANTS.map((tenant) => (tenant === "t0" ? 0 : samples.length)),
  );
  assert.doesNotMatch(first.program.output + second.program.output, /EMFILE/);
});
