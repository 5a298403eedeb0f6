/** A few seeds of the model. model/main.ts runs more. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { check } from "./model/check.ts";
import { checkEdits } from "./model/edits.ts";

// Those above 10 have found faults.
for (const seed of [
  1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 90, 153, 427, 536, 610, 621, 665, 743, 828, 1012, 32364, 32435,
  45683, 45781, 45907, 60551, 60976, 61248, 62183, 63682, 64110, 65189, 65239, 65261, 66860,
]) {
  test(`faults end no alert, keep none for long and leave no gap (seed ${seed})${seed > 1 ? " [slow]" : ""}`, async () => {
    assert.deepEqual(await check(seed), []);
  });
}

for (const seed of [
  1, 2, 3, 4, 5, 14, 31, 47, 152, 253, 263, 488, 893, 32337, 40325, 47318, 47559,
]) {
  test(`edits in takeovers and outages lose no sample and end no alert (seed ${seed})${seed > 1 ? " [slow]" : ""}`, async () => {
    assert.deepEqual(await checkEdits(seed), []);
  });
}
