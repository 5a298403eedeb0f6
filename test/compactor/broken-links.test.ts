import assert from "node:assert/strict";
import { mkdir, mkdtemp, rename, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { SeededRandom } from "../../src/base/random.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { readDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { Inventories } from "../../src/compactor/inventory.ts";
import { reviewTenant } from "../../src/compactor/review.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { FileBucket } from "../../src/objstore/file-bucket.ts";
import { lockDataDirectory } from "../../src/sys/data-dir-lock.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { markDeleted, putMeta, text, ulid } from "../blocks/bucket-fixture.ts";
import { SILENT } from "../testkit/loggers.ts";
import { applyAction, writeTenantDeletion } from "../testkit/marks.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { DAY_MS, OPTIONS, START_MS } from "./fixture.ts";

const [LINKED, OTHER] = [ulid(1), ulid(2)];

async function tenant(t: TestContext) {
  const root = await mkdtemp(join(tmpdir(), "muninn-links-"));
  t.after(() => rm(root, { recursive: true, force: true }));
  const clock = new TestClock(START_MS);
  const bucket = new FileBucket(join(root, "bucket"), {
    files: new NodeFileSystem(),
    random: new SeededRandom(1),
    clock,
    lockDirectory: lockDataDirectory,
  });
  for (const block of [LINKED, OTHER]) await putMeta(bucket, "t", block);
  /** Replaces `path` by a link to a volume that is away. Returns what brings it back. */
  const breakLink = async (path: string): Promise<() => Promise<void>> => {
    const link = join(root, "bucket", path);
    await mkdir(dirname(link), { recursive: true });
    await rename(link, join(root, "away"));
    await symlink(join(root, "volume"), link);
    return () => rename(join(root, "away"), join(root, "volume"));
  };
  /** Long after every delay, by a compactor that has just been told of the tenant. */
  const review = async () => {
    const { modifiedMs } = (await bucket.attributes(`t/${OTHER}/meta.json`))!;
    const nowMs = Math.max(modifiedMs, START_MS) + 30 * DAY_MS;
    const deps = {
      bucket,
      inventories: new Inventories(bucket, clock),
      limits: { forTenant: () => defaultConfig().limits },
      times: { read: async () => ({ nowMs, bucketNowMs: nowMs, uptimeMs: DAY_MS }) },
    };
    const found = await reviewTenant("t", OPTIONS, deps, t.signal);
    assert.ok(found.kind === "tenant");
    return found;
  };
  return { bucket, clock, breakLink, review };
}

const FILES = ["meta.json", "index", "chunks", "chunks/000001", "tombstones"];
const MARKER = `markers/${LINKED}-no-compact-mark.json`;

for (const path of [LINKED, MARKER, ...FILES.map((name) => `${LINKED}/${name}`)]) {
  test(`a block that was never indexed is damaged while ${path} is a broken link`, async (t) => {
    const { bucket, breakLink, review } = await tenant(t);
    for (const key of [MARKER, `${LINKED}/chunks/000001`, `${LINKED}/tombstones`]) {
      await bucket.put(`t/${key}`, text("{}"));
    }
    const restore = await breakLink(`t/${path}`);
    const { inventory, plan } = await review();
    const ulids = (blocks: readonly { ulid: string }[] = []) => blocks.map((block) => block.ulid);
    assert.deepEqual(ulids(inventory.index.blocks), [OTHER]);
    assert.deepEqual(ulids(inventory.index.damagedBlocks), [LINKED]);
    assert.match(plan.pauseReasons[0]!.message, /symbolic link/);
    await restore();
    assert.deepEqual(ulids((await review()).inventory.index.blocks), [LINKED, OTHER]);
  });
}

test("a retention mark is held while the block's meta.json is behind a broken link", async (t) => {
  const { bucket, breakLink, review } = await tenant(t);
  const cause = { reason: "retention", expiration: { atMs: START_MS, isBulk: false } } as const;
  await applyAction(bucket, "t", START_MS, { kind: "mark", ulid: LINKED, cause, evidence: "" });
  const restore = await breakLink(`t/${LINKED}/meta.json`);
  const { plan } = await review();
  assert.deepEqual([plan.deletes, plan.unmarks], [[], []]);
  assert.match(plan.pending[0]!.heldBy!, /symbolic link/);
  await restore();
  assert.equal((await review()).plan.unmarks[0]?.ulid, LINKED);
});

test("the mark in markers/ of a block behind a broken link is not stray", async (t) => {
  const { bucket, breakLink, review } = await tenant(t);
  await markDeleted(bucket, "t", LINKED, START_MS);
  await breakLink(`t/${LINKED}`);
  const { plan } = await review();
  assert.deepEqual([plan.repairs, plan.deletes], [[], []]);
  assert.match(plan.pending[0]!.heldBy!, /symbolic link/);
});

test("deletions do not end while the tenant's volume is away", async (t) => {
  const { bucket, clock, breakLink } = await tenant(t);
  const deleted = new DeletedTenants({ bucket, clock, logger: SILENT });
  await writeTenantDeletion(bucket, "t", { requestedAtMs: START_MS });
  await deleted.record("t", START_MS);
  const restore = await breakLink("t");
  await assert.rejects(deleted.isDeleting("t"), /symbolic link/);
  await assert.rejects(readDeletions(bucket, "t"), /symbolic link/);
  await restore();
  assert.equal(await deleted.isDeleting("t"), true);
});
