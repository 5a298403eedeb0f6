/** Looks at a tenant's objects, and changes them as an operator or another program would. */
import assert from "node:assert/strict";
import type { Compactor } from "../../src/compactor/compactor.ts";
import type { BlockMeta } from "../../src/tsdb/block/block-meta.ts";
import { text } from "../blocks/bucket-fixture.ts";
import { DAY_MS, TENANT, type TestTenant } from "./fixture.ts";

/** The series of `uploadHours`. */
export const [A, B] = ["__name__=up,job=a", "__name__=up,job=b"] as const;

/** Samples of each series in the raw blocks that are not marked. */
export async function liveCounts(tenant: TestTenant, except = ""): Promise<Record<string, number>> {
  const blocks = await tenant.blocks({ except });
  const samples = await tenant.samples(blocks.filter(({ thanos }) => thanos?.resolutionMs === 0));
  return Object.fromEntries(Object.entries(samples).map(([series, { size }]) => [series, size]));
}

/** Runs a compactor once a day, and checks that it has nothing left to do. */
export async function settle(
  tenant: TestTenant,
  days = 4,
  compactor: Compactor = tenant.compactor(),
): Promise<void> {
  for (let day = 0; day < days; day++) {
    await compactor.clean();
    await compactor.compact();
    await compactor.clean();
    await tenant.clock.advance(DAY_MS);
  }
  assert.deepEqual((await compactor.plannedJobs(TENANT)).jobs, []);
}

export async function saved(
  { bucket }: TestTenant,
  prefix: string,
): Promise<Map<string, Uint8Array>> {
  const objects = new Map<string, Uint8Array>();
  for await (const { key } of bucket.list(prefix)) {
    objects.set(key, (await bucket.get(key, 2 ** 24)) as Uint8Array);
  }
  return objects;
}

export async function putAll(
  { bucket }: TestTenant,
  objects: ReadonlyMap<string, Uint8Array>,
): Promise<void> {
  for (const [key, bytes] of objects) await bucket.put(key, bytes);
}

export async function flipByte({ bucket }: TestTenant, key: string): Promise<void> {
  const bytes = (await bucket.get(key, 2 ** 20)) as Uint8Array;
  await bucket.put(key, bytes.with(20, (bytes[20] as number) ^ 1));
}

interface MetaJson {
  maxTime: number;
  compaction: { level: number; sources: string[]; hints?: string[] };
  thanos: { labels: Record<string, string> };
  muninn: unknown;
}

export async function editMeta(
  { bucket }: TestTenant,
  block: string,
  edit: (meta: MetaJson) => void,
): Promise<void> {
  const key = `${TENANT}/${block}/meta.json`;
  const meta = JSON.parse(new TextDecoder().decode(await bucket.get(key, 2 ** 20))) as MetaJson;
  edit(meta);
  await bucket.put(key, text(JSON.stringify(meta)));
}

export function relabel(
  tenant: TestTenant,
  { ulid, thanos }: BlockMeta,
  env: string,
): Promise<void> {
  return editMeta(tenant, thanos?.resolutionMs ? `downsampled/${ulid}` : ulid, (meta) => {
    meta.thanos.labels = { env };
  });
}

export async function relabelAll(tenant: TestTenant, env: string): Promise<void> {
  await tenant.clock.advance(1000);
  for (const block of await tenant.blocks({ withMarked: true })) await relabel(tenant, block, env);
}
