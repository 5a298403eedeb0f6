import assert from "node:assert/strict";
import { test } from "node:test";
import { localRemovalFaults } from "./local-removals.ts";

test("a removal outside the remover is found", () => {
  for (const [path, text] of [
    ["src/ingester/a.ts", "await this.#deps.files.remove(path);"],
    ["src/ingester/repair/a.ts", "const store = deps.files; await store.remove(path);"],
    ["src/ingester/a.ts", "const { remove } = files;"],
    ["src/tsdb/wal/a.ts", "await handle.truncate(0);"],
    ["src/tsdb/a.ts", "await files.removeEmptyDirectory(path);"],
    ["src/app/a.ts", "await machine.fileSystem.remove(config.tsdb.dir);"],
    ["src/blocks/a.ts", "await anything\n  .removeDirectory(path);"],
    ["src/blocks/a.ts", "await removeOwnFiles(files, path, BLOCK_LAYOUT);"],
  ] as const) {
    const faults = localRemovalFaults([{ path, text }]);
    assert.equal(faults.length, 1, text);
    assert.match(faults[0] ?? "", /^src\/.*:\d: \w+: go through src\/tsdb\/data-remover\.ts/);
  }
});

test("the remover, and what only looks like a removal, pass", () => {
  const files = [
    { path: "src/tsdb/data-remover.ts", text: "await files.remove(path);" },
    { path: "src/ingester/a.ts", text: "metric.remove({ user }); // files.remove(path)" },
    { path: "src/ingester/a.ts", text: "await remover.removeBlock(user, path, ulid, why);" },
    { path: "src/ui/a.ts", text: "element.remove(); reader.truncated();" },
    { path: "test/a.ts", text: "await files.removeDirectory(path);" },
  ];
  assert.deepEqual(localRemovalFaults(files), []);
});
