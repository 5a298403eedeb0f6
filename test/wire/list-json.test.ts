import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { finish } from "../../src/base/work.ts";
import { listJson, parseListJson } from "../../src/wire/list-json.ts";

const text = fc.string({
  unit: fc.constantFrom('"', ",", "\\", "]", "[", "ä", "\n"),
  maxLength: 4,
});

test("a list in steps is what JSON.stringify writes, and is read back whatever its texts look like [slow]", async () => {
  await fc.assert(
    fc.property(fc.array(text, { maxLength: 8 }), fc.nat(3000), (some, times) => {
      const items = Array.from({ length: times }, () => some).flat();
      const json = Buffer.concat(finish(listJson(items)));
      assert.equal(json.toString(), JSON.stringify(items));
      assert.deepEqual(finish(parseListJson(json)), items);
    }),
    { numRuns: 60 },
  );
});

test("a long list takes many steps", () => {
  const items = Array.from({ length: 100_000 }, (_, i) => `value-${i}`);
  assert.ok([...listJson(items)].length > 40);
  assert.ok([...parseListJson(Buffer.from(JSON.stringify(items)))].length > 40);
});

test("what is no list of strings is not taken for one", () => {
  for (const json of ["", "[", "{}", "[1]", '["a",]', '["a"', '["a"],["b"]']) {
    assert.equal(finish(parseListJson(Buffer.from(json))), undefined, json);
  }
});
