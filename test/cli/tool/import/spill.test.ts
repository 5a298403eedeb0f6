import assert from "node:assert/strict";
import { test } from "node:test";
import { ByteWriter } from "../../../../src/base/byte-writer.ts";
import { SeededRandom } from "../../../../src/base/random.ts";
import { Spill } from "../../../../src/cli/tool/import/spill.ts";
import { MemoryFileSystem } from "../../../testkit/memory-file-system.ts";

test("a spill returns each group in order, from a file that has no name", async () => {
  const files = new MemoryFileSystem();
  await files.makeDirectory("work");
  const spill = new Spill({ files, newPath: () => "work/spill", collectGarbage: () => undefined });
  const random = new SeededRandom(1);
  for (let round = 0; round < 2; round++) {
    const expected = new Map<number, number[]>();
    for (let i = 0; i < 300; i++) {
      const key = random.uint32() % 12;
      const entry = new ByteWriter();
      for (let left = random.uint32() % 40; left > 0; left--) entry.byte(random.uint32());
      spill.append(key, entry);
      expected.set(key, [...(expected.get(key) ?? []), ...entry.written]);
      if (random.float() < 0.1) await spill.flush();
    }
    assert.deepEqual(await files.list("work"), []);
    const read = spill.keys.map(async (key) => [key, [...(await spill.read(key))]] as const);
    assert.deepEqual(new Map(await Promise.all(read)), expected);
    await spill.clear();
  }
});
