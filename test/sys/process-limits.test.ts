import assert from "node:assert/strict";
import { test } from "node:test";
import { openFilesMax, wasmInstancesMax } from "../../src/sys/process-limits.ts";

function linux({ space = "unlimited", stack = "7ffd1c5e0000", mappings = "65530" }) {
  const texts: Record<string, string> = {
    "/proc/self/limits": `Max open files     2048    4096    files\nMax address space    ${space}    unlimited    bytes\n`,
    "/proc/self/maps": `00400000-00e00000 r--p 0 fe:00 1 node\n${stack}-${stack} rw-p 0 00:00 0    [stack]\n`,
    "/proc/sys/vm/max_map_count": `${mappings}\n`,
  };
  return (path: string): string => texts[path] ?? "";
}

test("open files: the soft limit, or 1024 without /proc", () => {
  assert.deepEqual(
    [linux({}), () => ""].map((read) => openFilesMax(read)),
    [2048, 1024],
  );
});

test("Wasm instances: the tightest of address bits, ulimit -v and mappings", () => {
  assert.equal(
    wasmInstancesMax(() => ""),
    16_384,
  );
  assert.equal(wasmInstancesMax(linux({})), 16_384);
  assert.equal(wasmInstancesMax(linux({ stack: "7fe5a3c000" })), 64);
  assert.equal(wasmInstancesMax(linux({ space: String(2 ** 40) })), 128);
  assert.equal(wasmInstancesMax(linux({ mappings: "3000" })), 1000);
});
