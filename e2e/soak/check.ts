/** Queries a running process and compares its answers with the model. */
import assert from "node:assert/strict";
import type { Muninn } from "../harness/muninn.ts";
import { type MatrixResult, seconds } from "../harness/query.ts";
import { compare, type Family, labelsOf, membersOf } from "./model.ts";

/** A `shard` label, where a family has one, is the series' number modulo this. */
export const SHARDS = 100;

export interface CheckOptions {
  readonly startMs: number;
  readonly endMs: number;
  /** Families that are read in full. Of the others, one shard is read. */
  readonly whole: ReadonlySet<Family>;
}

/** Returns the number of series compared. */
export async function checkTenant(
  muninn: Muninn,
  tenant: string,
  families: readonly Family[],
  { startMs, endMs, whole }: CheckOptions,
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
  for (const family of families.filter((one) => whole.has(one))) {
    await select(family.name, membersOf(family));
    const last = family.first + family.count - 1;
    await select(`{id="${last}"}`, [[last, family]]);
  }
  return compared;
}
