import assert from "node:assert/strict";
import { mkdir, mkdtemp, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { Inventories } from "../../src/compactor/inventory.ts";
import { reviewTenant } from "../../src/compactor/review.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { FileBucket } from "../../src/objstore/file-bucket.ts";
import { lockDataDirectory } from "../../src/sys/data-dir-lock.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { keysOf } from "../objstore/conformance.ts";
import { applyAction, writeTenantDeletion } from "../testkit/marks.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { DAY_MS, OPTIONS, START_MS } from "./fixture.ts";

const ULID = "01HZZZZZZZZZZZZZZZZZZZZZZ0";

const FILES = ["meta.json", "index", "chunks/000001"];
const INSIDE = [...FILES, "chunks"].map((name) => `${ULID}/${name}`);

for (const path of [ULID, `downsampled/${ULID}`, ...INSIDE]) {
  test(`a tenant deletion removes the broken link ${path} after the delay`, async (t) => {
    const root = await mkdtemp(join(tmpdir(), "muninn-links-"));
    t.after(() => rm(root, { recursive: true, force: true }));
    const link = join(root, "bucket/t", path);
    await mkdir(dirname(link), { recursive: true });
    await symlink(join(root, "volume", path.slice(path.indexOf(ULID))), link);
    const clock = new TestClock(START_MS);
    const bucket = new FileBucket(join(root, "bucket"), {
      files: new NodeFileSystem(),
      random: new SeededRandom(1),
      clock,
      lockDirectory: lockDataDirectory,
    });
    await symlink(
      join(root, "volume", ULID, "index"),
      join(root, "bucket/t/series-deletions.json"),
    );
    await writeTenantDeletion(bucket, "t", { requestedAtMs: START_MS });
    const cleanAfter = async (delayMs: number): Promise<string | undefined> => {
      const mark = await bucket.attributes("t/markers/tenant-deletion-mark.json");
      const nowMs = mark!.modifiedMs + delayMs;
      const deps = {
        bucket,
        inventories: new Inventories(bucket, clock),
        limits: { forTenant: () => defaultConfig().limits },
        times: { read: async () => ({ nowMs, bucketNowMs: nowMs, uptimeMs: DAY_MS }) },
      };
      const review = await reviewTenant("t", OPTIONS, deps, t.signal);
      assert.ok(review.kind === "deleted");
      if (review.plan.action) await applyAction(bucket, "t", nowMs, review.plan.action);
      return review.plan.action?.kind;
    };
    assert.equal(await cleanAfter(0), undefined);
    assert.equal(await cleanAfter(DAY_MS), "purge-tenant");
    assert.equal(await cleanAfter(DAY_MS), "release-tenant");
    await mkdir(join(root, "volume", ULID, "chunks"), { recursive: true });
    for (const name of FILES) await writeFile(join(root, "volume", ULID, name), "{}");
    assert.deepEqual(await keysOf(bucket, "t/"), []);
  });
}
