/** A kernel that was not built again after its sources had changed. */
import assert from "node:assert/strict";
import test from "node:test";
import { kernelModule } from "../../src/kernel/host/module.ts";
import { checkSources, sourcesSection } from "../../src/kernel/host/sources.ts";

const EMPTY_KERNEL = Buffer.from("\0asm\x01\0\0\0", "latin1");
const LONG_AGO_MS = 0;

test("the kernel here was built from the sources here", () => {
  checkSources(kernelModule(), LONG_AGO_MS);
});

test("of a kernel that is older than its sources, the hash must be right", () => {
  const section = sourcesSection();
  checkSources(new WebAssembly.Module(Buffer.concat([EMPTY_KERNEL, section])), LONG_AGO_MS);
  section[section.length - 1]! ^= 1;
  for (const bytes of [EMPTY_KERNEL, Buffer.concat([EMPTY_KERNEL, section])]) {
    const other = new WebAssembly.Module(bytes);
    assert.throws(
      () => checkSources(other, LONG_AGO_MS),
      /^OpError: .*out of date with its sources/,
    );
    checkSources(other, Infinity);
  }
});
