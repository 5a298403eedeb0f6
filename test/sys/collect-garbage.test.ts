import assert from "node:assert/strict";
import { test } from "node:test";
import { GCProfiler } from "node:v8";
import { collectLargeGarbage, youngGarbageCollector } from "../../src/sys/collect-garbage.ts";

test("what is large and in use by nobody is free again", () => {
  const sizeBytes = 600 * 2 ** 20;
  let held: Uint8Array | undefined = new Uint8Array(sizeBytes);
  collectLargeGarbage();
  assert.ok(process.memoryUsage().arrayBuffers >= held.length);
  held = undefined;
  collectLargeGarbage();
  assert.ok(process.memoryUsage().arrayBuffers < sizeBytes);
});

test("garbage of small jobs is collected once it has added up, and not after each", () => {
  collectLargeGarbage();
  const profiler = new GCProfiler();
  profiler.start();
  for (let job = 0; job < 12; job++) {
    assert.equal(new Uint8Array(4 * 2 ** 20).length, 4 * 2 ** 20);
    collectLargeGarbage();
  }
  const major = profiler.stop().statistics.filter(({ gcType }) => gcType === "MarkSweepCompact");
  assert.ok(major.length >= 1 && major.length <= 3, `${major.length} major collections`);
});

test("a stream of short-lived buffers is collected by minor collections", () => {
  const note = youngGarbageCollector();
  const profiler = new GCProfiler();
  profiler.start();
  for (let mib = 0; mib < 48; mib++) note(2 ** 20);
  const minor = profiler.stop().statistics.filter(({ gcType }) => gcType === "Scavenge");
  assert.ok(minor.length >= 4 && minor.length < 8, `${minor.length} minor collections`);
});
