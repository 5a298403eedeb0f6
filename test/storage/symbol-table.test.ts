import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { SymbolTable } from "../../src/storage/symbol-table.ts";

/** Few different ones, so that they come again; any bytes. */
const texts = fc.array(fc.uint8Array({ maxLength: 3, max: 5 }), { maxLength: 300 });

for (const probesMax of [32, 1, 0]) {
  test(`numbers texts as a Map does, where ${probesMax} others may be in the way`, async () => {
    await fc.assert(
      fc.property(texts, (asked) => {
        const twin = new Map<string, number>();
        const sizeBytes = asked.reduce((sum, text) => sum + text.length, 0);
        const table = new SymbolTable(asked.length, sizeBytes, probesMax);
        for (const text of asked) {
          const key = text.toString();
          const number = twin.get(key) ?? twin.size;
          twin.set(key, number);
          // Somewhere in the middle.
          const bytes = Uint8Array.of(7, ...text, 7);
          assert.equal(table.intern(bytes, 1, 1 + text.length), number);
        }
        const { bytes, offsets } = table.finish();
        const kept = Array.from({ length: offsets.length - 1 }, (_, i) =>
          bytes.slice(offsets[i], offsets[i + 1]).toString(),
        );
        assert.deepEqual(kept, [...twin.keys()]);
      }),
    );
  });
}
