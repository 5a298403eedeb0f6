/** What an ingester has dropped does not return, whatever happens to settings, clocks and the bucket. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Dropped,
  droppedBy,
  droppedText,
  droppedUntilMs,
  mergeDropped,
  parseDropped,
} from "../../src/replication/dropped.ts";
import { entryOf } from "../../src/replication/identity.ts";
import { stateOf, withState } from "../../src/replication/state.ts";
import { SINGLE_REPLICA } from "../../src/replication/write-quorums.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import { instance, NOW_MS } from "../ring/fixture.ts";

const HOUR_MS = 3_600_000;

test("a restart keeps the drops in the ring, which a full disk may not have recorded", () => {
  const droppedAtStart = (dropped: Dropped | undefined) => {
    const earlier = instance("a", { metadata: withState({}, { dropped }) });
    const entry = entryOf(ringOf([earlier]), { id: "a", zone: "", metadata: {} }, NOW_MS, {
      address: earlier.address,
      persisted: { tokens: Uint32Array.of(1), registeredAtMs: earlier.registeredAtMs },
      quorum: SINGLE_REPLICA,
    });
    return stateOf(entry.instance).dropped;
  };
  assert.deepEqual(droppedAtStart(droppedBy(9, "t")), droppedBy(9, "t"));
  assert.deepEqual(droppedAtStart(undefined), droppedBy(0), "unlike an earlier release, it tells");
});

test("a tenant deletion every hour for a year forgets none, and costs other tenants little [slow]", () => {
  let dropped = droppedBy(0);
  let falsePositives = 0;
  for (let hour = 13; hour < 365 * 24; hour++) {
    const drops = [droppedBy((hour - 13) * HOUR_MS), droppedBy(hour * HOUR_MS, `t${hour}`)];
    const text = droppedText(mergeDropped([dropped, ...drops]));
    assert.ok(text.length < 130, text);
    dropped = parseDropped(text) as Dropped;
    for (let earlier = Math.max(13, hour - 14); earlier <= hour; earlier++) {
      assert.ok(droppedUntilMs(dropped, `t${earlier}`) >= earlier * HOUR_MS);
    }
    if (droppedUntilMs(dropped, `other${hour}`) > droppedUntilMs(dropped)) falsePositives++;
  }
  assert.ok(falsePositives < 0.01 * 365 * 24, `${falsePositives}`);
});
