/** A few seeds of the model. model/main.ts runs more. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { check } from "./model/check.ts";

for (let seed = 1; seed <= 10; seed++) {
  test(`faults end no alert, keep none for long and leave no gap (seed ${seed})`, async () => {
    assert.deepEqual(await check(seed), []);
  });
}
