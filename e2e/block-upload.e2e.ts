import assert from "node:assert/strict";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { backfill } from "./harness/backfill.ts";
import { compactAtOnce, compacted, listBlocks } from "./harness/compaction.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { boundsFrom, HOUR_S, HOURS, INSTANCES, writeBlocks } from "./harness/promtool-blocks.ts";
import { Api } from "./harness/query.ts";
import { unlessInstalled } from "./harness/requirements.ts";

const TENANT = "team-a";

test("promtool's blocks are uploaded, replace a cached answer, and survive compaction", {
  skip: unlessInstalled("promtool"),
}, async () => {
  await using folder = await temporaryFolder("block-upload");
  const source = join(folder.path, "source");
  const startS = await writeBlocks(folder.path, source);
  const blocks = (await readdir(source)).map((name) => join(source, name));
  const start = (...flags: string[]): Promise<Muninn> =>
    Muninn.start({
      dataDirectory: join(folder.path, "data"),
      flags: [
        "-compactor.block-upload-enabled=true",
        "-query-frontend.cache-unaligned-requests=true",
        ...flags,
      ],
    });
  const api = (muninn: Muninn, tenant = TENANT): Api => new Api(`${muninn.url}/prometheus`, tenant);
  const counts = async (muninn: Muninn): Promise<string[]> => {
    const { result } = await api(muninn).range("count(temperature)", boundsFrom(startS));
    return result[0]?.values.map(([, value]) => value) ?? [];
  };
  const samples = (muninn: Muninn, tenant = TENANT) =>
    api(muninn, tenant).samples("temperature[1d]", (startS + HOURS * HOUR_S) * 1000);

  await using first = await start();
  // An answer is not cached until the tenant's bucket index has been read.
  await pollUntil("an empty answer to come from the cache", 60_000, async () => {
    assert.deepEqual(await counts(first), []);
    return (await first.metric("thanos_cache_hits_total")) > 0 || undefined;
  });

  const chunkFile = join(blocks[0] ?? "", "chunks/000001");
  const intact = await readFile(chunkFile);
  await writeFile(chunkFile, Buffer.from(intact).fill(0x55, 100, 110));
  const failure = await backfill(first, TENANT, blocks[0] ?? "");
  assert.equal(failure.result, "failed");
  assert.match(failure.error ?? "", /chunks\/000001/);
  await writeFile(chunkFile, intact);

  for (const block of blocks) {
    assert.deepEqual(await backfill(first, TENANT, block), { result: "complete" });
  }
  await assert.rejects(backfill(first, TENANT, blocks[0] ?? ""), /409 block already exists/);
  assert.deepEqual(await counts(first), new Array(12 * HOURS).fill(`${INSTANCES}`));
  const expected = await samples(first);
  assert.deepEqual(
    Array.from(expected.values(), ({ size }) => size),
    Array.from({ length: INSTANCES }, () => HOURS * 120),
  );
  assert.equal((await samples(first, "team-b")).size, 0);
  await first.stop();

  await using second = await start(
    ...compactAtOnce(),
    "-blocks-storage.bucket-store.sync-interval=1s",
  );
  await compacted(second);
  assert.ok((await listBlocks(second, TENANT)).length < blocks.length);
  assert.deepEqual(await samples(second), expected);
});
