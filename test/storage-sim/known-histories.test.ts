/** Short histories that once broke an invariant. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runHistory } from "./run.ts";
import type { Step } from "./steps.ts";

const HISTORIES: Readonly<Record<string, readonly Step[]>> = {
  "a lost disk still warns in the first second after a pause": [
    { do: "push", tenant: "busy" },
    { do: "lost-disk" },
    { do: "run", hours: 1 },
    { do: "query" },
  ],
  "an idle tenant's local block goes on a machine that sleeps every night": [
    { do: "push", tenant: "rare" },
    { do: "run", hours: 5 },
    { do: "sleep", hours: 19 },
    { do: "run", hours: 5 },
  ],
  "a push does not wait for the proof that a block is in a silent bucket": [
    { do: "push", tenant: "rare" },
    { do: "sleep", hours: 9 },
    { do: "run", hours: 2 },
    { do: "silence" },
    { do: "run", hours: 22 },
  ],
  "a block that was uploaded just before a crash is missed in an older copy of the bucket": [
    { do: "push", tenant: "rare" },
    { do: "flush" },
    { do: "copy-bucket" },
    { do: "kill", downHours: 20 },
    { do: "push", tenant: "rare" },
    { do: "move" },
    { do: "recover" },
    { do: "wipe", isLive: false },
  ],
  "a missing block still warns after its neighbours are compacted": [
    { do: "push", tenant: "busy" },
    { do: "flush" },
    { do: "copy-bucket" },
    { do: "run", hours: 20 },
    { do: "move" },
    { do: "run", hours: 8 },
    { do: "query" },
  ],
  "a block that was compacted in a mistaken bucket ends the warning once it is copied": [
    { do: "push", tenant: "busy" },
    { do: "empty-disk" },
    { do: "typo" },
    { do: "run", hours: 22 },
    { do: "recover", by: "copy-blocks" },
  ],
  "a restored disk's incomplete block does not hide the complete one that the bucket has lost": [
    { do: "run", hours: 1 },
    { do: "snapshot-disk" },
    { do: "run", hours: 5 },
    { do: "restored-disk", isKilled: false },
    { do: "push", tenant: "busy" },
    { do: "recover" },
    { do: "wipe", isLive: true },
    { do: "run", hours: 20 },
    { do: "query" },
  ],
  "an idle tenant's expired local block goes soon after a start": [
    { do: "push", tenant: "rare" },
    { do: "flush" },
    { do: "restart", downHours: 100 },
    { do: "run", hours: 1 },
  ],
};

for (const [name, steps] of Object.entries(HISTORIES)) {
  test(`${name} [slow]`, async () => {
    assert.equal((await runHistory({ seed: 1, steps })).failure, undefined);
  });
}
