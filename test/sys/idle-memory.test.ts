import assert from "node:assert/strict";
import { test } from "node:test";
import { memoryReleaser } from "../../src/sys/idle-memory.ts";

const MIB = 2 ** 20;

test("memory is released after it has grown, when the thread is idle and its heap is small", () => {
  let releases = 0;
  const check = memoryReleaser(() => {
    releases++;
    return 120 * MIB;
  });
  const releasesAt = (residentMib: number, busyShare = 0, heapMib = 40): boolean => {
    const before = releases;
    check({ busyShare, residentBytes: residentMib * MIB, heapBytes: heapMib * MIB });
    return releases > before;
  };
  assert.ok(releasesAt(150), "after the start");
  assert.ok(!releasesAt(130), "little growth");
  assert.ok(!releasesAt(400, 0.5), "busy");
  assert.ok(!releasesAt(400, 0, 300), "the pause would be long");
  assert.ok(releasesAt(400));
  assert.ok(!releasesAt(100));
  assert.ok(releasesAt(120), "growth counts from the lowest point");
});
