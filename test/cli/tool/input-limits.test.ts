import assert from "node:assert/strict";
import { test } from "node:test";
import { tool } from "../../../src/cli/tool/tool.ts";
import { UndiciClient } from "../../../src/sys/http-client.ts";
import { NodeFileSystem } from "../../../src/sys/node-file-system.ts";
import { SystemClock } from "../../../src/sys/system-clock.ts";
import { parseBlockMeta } from "../../../src/tsdb/block/block-meta-json.ts";
import { formatTombstones, parseTombstones } from "../../../src/tsdb/block/tombstones.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { Rig } from "./import/fixture.ts";

async function run(file: string, content: string, ...words: readonly string[]) {
  const fileSystem = new MemoryFileSystem();
  await fileSystem.makeDirectory("/r");
  await fileSystem.makeDirectory("/w");
  await fileSystem.writeFileAtomic(`/r/${file}`, Buffer.from(content));
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const machine = { clock: new SystemClock(), http: new UndiciClient(), fileSystem, env: {} };
  const status = await tool(words, { ...machine, out: print, err: print }).catch((error) => {
    print(String(error));
    return 1;
  });
  return { status, text: lines.join("\n") };
}

function rulesTest(every: string, interval: string, values: string, at: string) {
  const one = {
    interval,
    input_series: [{ series: "m", values }],
    promql_expr_test: [{ expr: "absent(m)", eval_time: at }],
  };
  const file = JSON.stringify({ evaluation_interval: every, tests: [one] });
  return run("test.yml", file, "rules", "test", "/r/test.yml");
}

test("a rules test that would run on is refused before it begins", async () => {
  assert.match((await rulesTest("1ms", "1m", "1", "10y")).text, /lengthen evaluation_interval/);
  for (const values of ["1+1x1000000000", "_x1000000000"])
    assert.match((await rulesTest("1y", "1ms", values, "10y")).text, /lengthen interval/);
  assert.equal((await rulesTest("1m", "1m", "1+1x1000000000", "1h")).status, 0);
});

test("an import refuses a meta.json of 50 MB [slow]", async () => {
  const meta = `{"compaction":{"sources":[${"1,".repeat(25_000_000)}1]}}`;
  const rig = new Rig();
  await rig.write("data/meta.json", meta);
  const { code, text } = await rig.run("data", "--dry-run");
  assert.notEqual(code, 0);
  assert.match(text, /meta\.json is larger than 16777216 bytes/);
});

test("a meta.json of many small values is refused before it is parsed, or at the first [slow]", () => {
  const withSources = (items: string): Uint8Array =>
    Buffer.from(
      `{"version":1,"ulid":"u","minTime":0,"maxTime":1,"compaction":{"sources":[${items}"a"]}}`,
    );
  const parse = (items: string) => parseBlockMeta(withSources(items), "meta.json");
  assert.throws(() => parse("{},".repeat(300_000)), /200000 objects/);
  assert.throws(() => parse("1,".repeat(2_000_000)), /1000000 values/);
  assert.throws(() => parse(`"a",${"1,".repeat(900_000)}`), /compaction\.sources\.1: /);
  assert.equal(parse('"{:[",'.repeat(100_000)).compaction.sources.length, 100_001);
});

test("tombstones are counted before they are read", () => {
  const range = { minTimeMs: 1000, maxTimeMs: 2000 };
  const bytes = formatTombstones(new Map([1, 200, 3].map((ref) => [ref, [range]])));
  assert.equal(parseTombstones(bytes, "t", 3).size, 3);
  assert.throws(() => parseTombstones(bytes, "t", 2), /over 2 ranges.*block rewrite/);
});

test("a file without an end is read only up to its limit", async () => {
  await assert.rejects(new NodeFileSystem().readFile("/dev/zero", 1000), { code: "EFBIG" });
});
