import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { sortCutLabels } from "../../../src/tsdb/cut/cut-labels.ts";

/** Pair entries with ids 0, 1, …; texts are Latin-1 and shorter than 128 bytes. */
function entriesOf(count: number, pair: (id: number) => readonly string[], pairBytes = 300) {
  const bytes = Buffer.alloc(count * pairBytes);
  let at = 0;
  for (let id = 0; id < count; id++) {
    bytes[at++] = 1;
    let rest = id;
    for (; rest >= 128; rest >>= 7) bytes[at++] = (rest & 127) | 128;
    bytes[at++] = rest;
    for (const text of pair(id)) {
      bytes[at++] = text.length;
      for (let i = 0; i < text.length; i++) bytes[at++] = text.charCodeAt(i);
    }
  }
  return [new Uint8Array(0), new Uint8Array(bytes.buffer, 0, at)];
}

test("symbols are sorted and distinct, and pairs are placed by name and value", async () => {
  const unit = fc.constantFrom("\0", "a", "b", "\xff", "long-prefix-");
  const text = fc.string({ unit, maxLength: 4 });
  const lists = fc.uniqueArray(fc.tuple(text, text), {
    selector: String,
    maxLength: 300,
    size: "max",
  });
  await fc.assert(
    fc.property(lists, (pairs) => {
      const labels = sortCutLabels(entriesOf(pairs.length, (id) => pairs[id]!));
      const symbols = Array.from(labels.symbolOffsets.subarray(1), (end, i) =>
        Buffer.from(labels.symbolBytes).toString("latin1", labels.symbolOffsets[i], end),
      );
      assert.deepEqual(symbols, [...new Set(pairs.flat())].sort());
      const placed = Array.from(labels.names, (name, i) => [
        symbols[name],
        symbols[labels.values[i]!],
      ]);
      assert.deepEqual(
        placed,
        pairs.toSorted((a, b) => ((a[0] === b[0] ? a[1] < b[1] : a[0] < b[0]) ? -1 : 1)),
      );
      assert.deepEqual(
        Array.from(labels.placeOfPair, (place) => placed[place]),
        pairs,
      );
    }),
    { numRuns: 50 },
  );
});

test("a name that sorts after more than 2^21 symbols keeps its values apart [slow]", () => {
  const count = 2 ** 21 + 10;
  const value = (id: number) => String.fromCharCode(id >> 16, (id >> 8) & 255, id & 255);
  const { placeOfPair, names, values } = sortCutLabels(
    entriesOf(count, (id) => ["z", value(id)], 12),
  );
  assert.ok(placeOfPair.every((place, id) => names[place] === count && values[place] === id));
});
