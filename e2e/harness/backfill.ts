/** Uploads a block with the requests that `mimirtool backfill` makes. */
import assert from "node:assert/strict";
import { readdir, readFile } from "node:fs/promises";
import { basename, join } from "node:path";
import type { Muninn } from "./muninn.ts";
import { pollUntil } from "./poll.ts";

export interface BackfillResult {
  readonly result: string;
  readonly error?: string;
}

export async function backfill(
  muninn: Muninn,
  tenant: string,
  directory: string,
): Promise<BackfillResult> {
  const base = `/api/v1/upload/block/${basename(directory)}`;
  const post = async (path: string, body: Uint8Array | string): Promise<void> => {
    const answer = await muninn.request(`${base}/${path}`, { method: "POST", tenant, body });
    assert.equal(answer.status, 200, `${path}: ${answer.status} ${answer.body}`);
  };
  const chunks = (await readdir(join(directory, "chunks"))).map((name) => `chunks/${name}`);
  const contents = new Map<string, Uint8Array>();
  for (const path of ["index", ...chunks])
    contents.set(path, await readFile(join(directory, path)));
  const files = [
    { rel_path: "meta.json" },
    ...Array.from(contents, ([path, bytes]) => ({ rel_path: path, size_bytes: bytes.length })),
  ];
  const meta = JSON.parse(await readFile(join(directory, "meta.json"), "utf8")) as object;
  const thanos = { labels: null, downsample: { resolution: 0 }, source: "", files };
  await post("start", JSON.stringify({ ...meta, thanos }));
  for (const [path, bytes] of contents) await post(`files?path=${encodeURIComponent(path)}`, bytes);
  await post("finish", "");
  return await pollUntil("the validation of a block", 120_000, async () => {
    const { body } = await muninn.request(`${base}/check`, { tenant });
    const answer = JSON.parse(body) as BackfillResult;
    return answer.result === "validating" ? undefined : answer;
  });
}
