/** A few seeds of the model. model/main.ts runs more. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { check } from "./model/check.ts";
import { checkEdits } from "./model/edits.ts";

for (const seed of [
  ...Array.from({ length: 30 }, (_, at) => at + 1),
  46,
  53,
  64,
  88,
  141,
  167,
  273,
  950,
  1084,
  1162,
]) {
  test(`faults end no alert, keep none for long and leave no gap (seed ${seed})${seed === 1 || seed === 53 ? "" : " [slow]"}`, async () => {
    assert.deepEqual(await check(seed), []);
  });
}

for (const seed of [...Array.from({ length: 15 }, (_, at) => at + 1), 31, 56, 121]) {
  test(`edits in takeovers and outages lose no sample and end no alert (seed ${seed})${seed > 1 ? " [slow]" : ""}`, async () => {
    assert.deepEqual(await checkEdits(seed), []);
  });
}
