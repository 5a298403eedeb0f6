/** One static import can make every start load code that few processes need. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { test } from "node:test";

const SOURCES = join(import.meta.dirname, "../../src");
const STATIC_IMPORT = /^(?:import|export) (?!type )(?:[^;"]* from )?"([^"]+)"/gm;

/** Files below src/, and packages. */
function loadedBy(...entries: string[]): Set<string> {
  const loaded = new Set(entries);
  for (const path of loaded) {
    if (!path.endsWith(".ts")) continue;
    for (const [, name = ""] of readFileSync(join(SOURCES, path), "utf8").matchAll(STATIC_IMPORT)) {
      loaded.add(name.startsWith(".") ? posix.join(posix.dirname(path), name) : name);
    }
  }
  return loaded;
}

function assertLacks(loaded: Set<string>, names: readonly string[]): void {
  for (const name of names) {
    assert.ok(!name.endsWith(".ts") || existsSync(join(SOURCES, name)), `${name} has moved`);
    assert.ok(!loaded.has(name), `${name} is loaded; use import() or import type`);
  }
}

const COMPONENTS = {
  "app/ingester-modules.ts": "ingester/ingester.ts",
  "app/distributor-modules.ts": "distributor/distributor.ts",
  "app/store-gateway-modules.ts": "store-gateway/component.ts",
  "app/compactor-modules.ts": "compactor/component.ts",
  "app/query-modules.ts": "querier/component.ts",
  "app/ruler-modules.ts": "ruler/ruler.ts",
};

test("a target loads its own component, and no other [slow]", () => {
  for (const [modules, own] of Object.entries(COMPONENTS)) {
    const loaded = loadedBy("app/run.ts", modules);
    const components = Object.values(COMPONENTS).filter((component) => loaded.has(component));
    assert.deepEqual(components, [own]);
  }
});

test("no start loads pages, OTLP translation, templates or the client of a back end", () => {
  assertLacks(loadedBy("cli/server.ts", "app/run.ts", ...Object.keys(COMPONENTS)), [
    "ui/status-page.ts",
    "ui/ring/ring-page.ts",
    "distributor/otlp/translate.ts",
    "ruler/template/template.ts",
    "@aws-sdk/client-s3",
    "@azure/storage-blob",
    "@googleapis/storage",
    "ioredis",
    "memcache",
  ]);
});

test("--version and the list of tools load neither the options nor the server", () => {
  assertLacks(loadedBy("cli/main.ts", "cli/tool/tool.ts"), ["config/schema.ts", "fastify", "zod"]);
});
