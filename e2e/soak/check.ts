/** Queries a running process and compares its answers with the model. */
import assert from "node:assert/strict";
import type { Muninn } from "../harness/muninn.ts";
import { type MatrixResult, seconds, type VectorResult } from "../harness/query.ts";
import { compare, type Family, labelsOf, membersOf } from "./model.ts";

/** A `shard` label, where a family has one, is the series' number modulo this. */
export const SHARDS = 100;

export interface CheckOptions {
  readonly startMs: number;
  readonly endMs: number;
  /** Whether every series is read, or one shard of them. */
  readonly isFull: boolean;
  /** Families that are also counted, and whose first and last series are looked up by `id`. */
  readonly counted: readonly Family[];
}

/** Returns the number of series compared. */
export async function checkTenant(
  muninn: Muninn,
  tenant: string,
  families: readonly Family[],
  { startMs, endMs, isFull, counted }: CheckOptions,
): Promise<number> {
  let compared = 0;
  const get = async (path: string, parameters: Record<string, string>): Promise<unknown> => {
    const url = `/prometheus/api/v1/${path}?${new URLSearchParams(parameters).toString()}`;
    const { status, body } = await muninn.request(url, { tenant });
    assert.equal(status, 200, `${path} answered ${status}: ${body.slice(0, 500)}`);
    const { data, warnings } = JSON.parse(body) as { data: unknown; warnings?: string[] };
    assert.deepEqual(warnings ?? [], []);
    return data;
  };
  const select = async (selector: string, expected: Iterable<[number, Family]>) => {
    const query = `${selector}[${endMs - startMs}ms]`;
    try {
      const { result } = (await get("query", { query, time: seconds(endMs) })) as MatrixResult;
      compare(result, expected);
      compared += result.length;
    } catch (cause) {
      throw new Error(`tenant ${tenant}, query ${query}`, { cause });
    }
  };

  const names = await get("label/__name__/values", {
    start: seconds(startMs),
    end: seconds(endMs),
  });
  assert.deepEqual(names, families.map(({ name }) => name).sort());
  const sharded = families.filter((family) => "shard" in labelsOf(family, family.first));
  await select(
    '{shard="0"}',
    sharded.flatMap((family) => [...membersOf(family, SHARDS)]),
  );
  if (isFull) for (const family of families) await select(family.name, membersOf(family));
  for (const family of families.filter((one) => counted.includes(one))) {
    const time = seconds(family.timesMs[0] ?? endMs);
    const { result } = (await get("query", {
      query: `count(${family.name})`,
      time,
    })) as VectorResult;
    assert.deepEqual([family.name, result[0]?.value[1]], [family.name, `${family.count}`]);
    for (const id of new Set([family.first, family.first + family.count - 1])) {
      await select(`{id="${id}"}`, [[id, family]]);
    }
  }
  return compared;
}
