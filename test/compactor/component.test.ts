import assert from "node:assert/strict";
import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import test from "node:test";
import { Registry } from "prom-client";
import { SeededRandom } from "../../src/base/random.ts";
import { CompactorComponent } from "../../src/compactor/component.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { SILENT } from "../testkit/loggers.ts";
import { cutChunks } from "../testkit/series-set.ts";
import { columnsOf } from "../testkit/xor.ts";
import { DAY_MS, HOUR_MS, START_MS, TENANT, TestTenant } from "./fixture.ts";

test("threads on a real disk merge and copy a day [slow]", async () => {
  const tenant = new TestTenant();
  tenant.limits = { ...tenant.limits, compactorDownsamplingEnabled: true };
  const samples = (fromMs: number): [number, number][] =>
    [0, 30, 60, 90].map((minute) => [START_MS + fromMs + minute * 60_000, minute]);
  for (let fromMs = 0; fromMs < DAY_MS; fromMs += 2 * HOUR_MS) {
    const chunks = cutChunks(columnsOf(samples(fromMs)));
    const range = { fromMs, toMs: fromMs + 2 * HOUR_MS };
    await tenant.upload([{ labels: { __name__: "up" }, chunks }], range);
  }
  await tenant.clock.advance(2 * DAY_MS);
  const directory = await mkdtemp(join(tmpdir(), "muninn-compactor-"));
  await writeFile(join(directory, "of-others"), "x");
  const component = new CompactorComponent(
    { directory },
    {
      bucket: tenant.bucket,
      limits: { forTenant: () => tenant.limits, version: 0 },
      clock: tenant.clock,
      random: new SeededRandom(3),
      files: new NodeFileSystem(),
      logger: SILENT,
      registry: new Registry(),
      awaitedIngesters: async () => [],
    },
  );
  try {
    await component.start();
    await component.compactor.compact();
    assert.deepEqual(await readdir(join(directory, "compaction-jobs")), []);
    assert.deepEqual(await readFile(join(directory, "of-others"), "utf8"), "x");
    const blocks = await tenant.blocks();
    const resolutions = new Set(blocks.map(({ thanos }) => thanos?.resolutionMs));
    assert.deepEqual(resolutions, new Set([0, 300_000]));
    assert.equal(blocks.length, 2);
    assert.ok(blocks.every(({ stats }) => stats.numSeries === 1));
    assert.equal(component.compactor.status.waiting.length, 0);
    assert.deepEqual((await component.compactor.plannedJobs(TENANT)).jobs, []);
  } finally {
    await component.stop();
    await rm(directory, { recursive: true });
  }
});
