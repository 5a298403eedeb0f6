import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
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
  // In a process of its own: the heap that other tests leave here would count as large.
  const module = JSON.stringify(import.meta.resolve("../../src/sys/collect-garbage.ts"));
  const script = `
    import { GCProfiler } from "node:v8";
    import { collectLargeGarbage } from ${module};
    collectLargeGarbage();
    const profiler = new GCProfiler();
    profiler.start();
    for (let job = 0; job < 12; job++) {
      if (new Uint8Array(4 * 2 ** 20).length === 0) throw new Error("no buffer");
      collectLargeGarbage();
    }
    const all = profiler.stop().statistics;
    process.stdout.write(String(all.filter(({ gcType }) => gcType === "MarkSweepCompact").length));`;
  const major = Number(
    execFileSync(process.execPath, ["--input-type=module", "--eval", script], { encoding: "utf8" }),
  );
  assert.ok(major >= 1 && major <= 3, `${major} major collections`);
});

test("a stream of short-lived buffers is collected by minor collections", () => {
  const note = youngGarbageCollector();
  const profiler = new GCProfiler();
  profiler.start();
  for (let mib = 0; mib < 48; mib++) note(2 ** 20);
  const minor = profiler.stop().statistics.filter(({ gcType }) => gcType === "Scavenge");
  assert.ok(minor.length >= 4 && minor.length < 8, `${minor.length} minor collections`);
});
