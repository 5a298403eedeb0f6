/** Drawn faults against a run without them. `RULER_SEEDS=1-2000` runs other seeds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { World } from "./fixture.ts";
import { differences } from "./model/compare.ts";
import { run } from "./model/run.ts";
import { drawFaults, drawSetup } from "./model/scenario.ts";

const SETUPS = 64;
const [first = 1, last = first] = (process.env["RULER_SEEDS"] ?? "1-20").split("-").map(Number);
const faultless = new Map<number, World>();

for (let seed = first; seed <= last; seed++) {
  test(`faults end no alert, keep none for long and leave no gap (seed ${seed})`, async () => {
    const setup = drawSetup(seed % SETUPS);
    const faults = drawFaults(seed);
    const none = { rulers: ["a"], outages: [], events: [] };
    const expected = faultless.get(seed % SETUPS) ?? (await run(setup, none));
    faultless.set(seed % SETUPS, expected);
    assert.ok(expected.sent.length > 100);
    const found = differences(setup, faults, expected, await run(setup, faults));
    assert.deepEqual(found, [], `${found.join("\n")}\n${JSON.stringify(faults)}`);
  });
}
