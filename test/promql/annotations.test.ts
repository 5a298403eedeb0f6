import assert from "node:assert/strict";
import test from "node:test";
import { toldNotes } from "../../src/promql/engine/annotations.ts";

test("a message is told once, of its last place, in the order of places; other texts come first", () => {
  const note = (message: string, place: string): string => `PromQL info: ${message} (${place})`;
  assert.deepEqual(
    toldNotes([
      note("b", "1:9"),
      note("a", "1:10"),
      "samples are missing",
      note("b", "2:1"),
      note("a", "1:3"),
    ]),
    ["samples are missing", note("a", "1:10"), note("b", "2:1")],
  );
});

test("more than ten are counted", () => {
  const notes = Array.from({ length: 12 }, (_, i) => `PromQL warning: w${i + 10} (1:1)`);
  const told = toldNotes(notes.toReversed());
  assert.deepEqual(told, [...notes.slice(0, 10), "2 more warning annotations omitted"]);
});
