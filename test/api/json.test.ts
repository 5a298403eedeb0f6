import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { firstSeries, type JsonParts, success, withMember } from "../../src/api/json.ts";
import { finish } from "../../src/base/work.ts";
import { CountingBudget } from "../testkit/count-steps.ts";

const text = (parts: JsonParts): string => Buffer.concat(parts).toString();

test("cutting a list of series equals slicing the parsed list [slow]", async () => {
  const series = fc.record({
    metric: fc.dictionary(
      fc.string(),
      fc.string({ unit: fc.constantFrom("a", "{", "}", "[", "]", ",", "\\", '"', "é", "😀") }),
    ),
    values: fc.array(fc.tuple(fc.integer(), fc.string())),
  });
  await fc.assert(
    fc.property(fc.array(series), fc.integer({ min: 1, max: 6 }), (result, limit) => {
      const json = Buffer.from(JSON.stringify({ resultType: "matrix", result }));
      const want = result.length > limit ? result.slice(0, limit) : undefined;
      const cut = finish(firstSeries(json, limit));
      const got = cut && (JSON.parse(text(cut)) as { result: unknown });
      assert.deepEqual(
        got?.result,
        want === undefined ? undefined : JSON.parse(JSON.stringify(want)),
      );
    }),
  );
});

test("what is no list of series is not cut", () => {
  for (const json of [
    '{"resultType":"scalar","result":[1,"2"]}',
    '{"resultType":"string","result":[1,"\\"result\\":[{"]}',
    '{"resultType":"vector","result":[]}',
  ]) {
    assert.equal(finish(firstSeries(Buffer.from(json), 1)), undefined);
  }
});

test("the envelope keeps the bytes and leaves empty notes out", () => {
  const data = Buffer.from('{"a":1}');
  assert.equal(
    text(success([data], { warnings: [], infos: [] })),
    '{"status":"success","data":{"a":1}}',
  );
  assert.equal(
    text(success(withMember([data], "b", [2]), { warnings: ['w"'], infos: ["i"] })),
    '{"status":"success","data":{"a":1,"b":[2]},"warnings":["w\\""],"infos":["i"]}',
  );
});

test("a large result is cut in steps [slow]", async () => {
  const one = { metric: { a: '\\"{'.repeat(10_000) }, value: [1, "1"] };
  const result = Array.from({ length: 100 }, () => one);
  const budget = new CountingBudget();
  const json = Buffer.from(JSON.stringify({ resultType: "vector", result }));
  const cut = (await budget.run(firstSeries(json, 99))) ?? [];
  assert.deepEqual(JSON.parse(text(cut)), { resultType: "vector", result: result.slice(1) });
  assert.ok(budget.steps >= 10);
});
