/** A bit that flips on one disk while its ingester runs changes no result, and repair does not copy it. */
import assert from "node:assert/strict";
import { open, readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { request } from "undici";
import { Cluster } from "./harness/cluster.ts";
import type { ClusterNode } from "./harness/cluster-node.ts";
import { get, TENANT, TIMEOUT_MS, three, untilSafe, wipe } from "./harness/completeness.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { pollUntil } from "./harness/poll.ts";

const [SERIES, SAMPLES] = [10, 400];

async function flipBit(path: string, offset: number): Promise<void> {
  await using file = await open(path, "r+");
  const { buffer } = await file.read(Buffer.alloc(1), 0, 1, offset);
  await file.write(Uint8Array.of(buffer[0]! ^ 2), 0, 1, offset);
}

async function assertRight(nodes: readonly ClusterNode[]): Promise<void> {
  for (const { muninn } of nodes) {
    const { data, warning } = await get<{ result: { value: [number, string] }[] }>(
      muninn,
      "query?query=sum(sum_over_time(m[1h]))",
    );
    assert.deepEqual([Number(data.result[0]?.value[1]), warning], [SERIES * SAMPLES, ""]);
  }
}

/** Reads as a querier that has not listed the bucket yet. One that has makes ingesters skip their copies of uploaded blocks. */
async function readLocalBlocks({ place }: ClusterNode): Promise<void> {
  const { body } = await request(`http://${place.host}:${place.rpcPort}/rpc/v1/ingester/select`, {
    method: "POST",
    headers: { "x-muninn-cluster": "e2e", "x-scope-orgid": TENANT },
    body: JSON.stringify({
      matchers: [{ type: "=", name: "__name__", value: "m" }],
      minTimeMs: 0,
      maxTimeMs: Date.now(),
      limits: { seriesMax: SERIES, chunksMax: 1e6, chunkBytesMax: 1e9 },
    }),
  });
  await body.dump();
}

test("corrupt chunks that a read finds", async (t) => {
  await using bucket = await temporaryFolder("bucket");
  const flags = [
    `-blocks-storage.filesystem.dir=${bucket.path}`,
    "-ingester.wal.on-corruption=quarantine",
  ];
  await using cluster = await Cluster.start({ all: 3, flags });
  const [a, b, c] = three(cluster);
  // Or the first catch-up might copy samples that are still in flight.
  await untilSafe([a, b, c]);
  const nowMs = Date.now();
  const samples = Array.from({ length: SAMPLES }, (_, at) => ({
    timestampMs: nowMs - (SAMPLES - at) * 1000,
    value: 1,
  }));
  await a.muninn.deliver(
    TENANT,
    Array.from({ length: SERIES }, (_, at) => ({
      labels: { __name__: "m", at: `${at}` },
      samples,
    })),
  );

  await t.test("in the head, they are a loss that is repaired", async () => {
    const file = join(a.dataDirectory, "tsdb", TENANT, "chunks_head", "000001");
    await pollUntil("head chunks on disk", TIMEOUT_MS, async () =>
      ((await stat(file).catch(() => undefined))?.size ?? 0) > 200 ? true : undefined,
    );
    // In the first timestamp, so the chunk's samples would count beside those of other replicas.
    await flipBit(file, 16 + 62 + TENANT.length + 24 + 2);
    await assertRight([a, b, c]);
    await pollUntil("the chunk's samples to be copied", TIMEOUT_MS, async () =>
      (await a.metric("muninn_ingester_repair_samples_total")) === 120 ? true : undefined,
    );
    await untilSafe([a, b, c]);
    await b.kill();
    await wipe(b);
    await b.start();
    await untilSafe([a, b, c]);
    assert.equal(await b.metric("muninn_ingester_repair_samples_total"), SERIES * SAMPLES);
    await assertRight([a, b, c]);
  });

  await t.test("in an uploaded block, they stop neither queries nor repair", async () => {
    for (const { muninn } of [a, b, c]) await muninn.flush();
    const folder = join(c.dataDirectory, "tsdb", TENANT);
    const [ulid = ""] = (await readdir(folder)).filter((name) => /^\w{26}$/.test(name));
    await flipBit(join(folder, ulid, "chunks", "000001"), 20);
    await assertRight([c, a, b]);
    await readLocalBlocks(c);
    await pollUntil("the block to be set aside", TIMEOUT_MS, async () => {
      await assertRight([c]);
      return (await readdir(folder)).includes(`${ulid}.damaged`) || undefined;
    });
    await untilSafe([a, b, c]);
    await a.stop();
    await assertRight([b, c]);
  });
});
