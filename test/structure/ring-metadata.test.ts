import assert from "node:assert/strict";
import { test } from "node:test";
import { ringMetadataFaults } from "./ring-metadata.ts";

const STATE = {
  path: "src/replication/state.ts",
  text: 'const codec = number("disk_ms");\nconst value = versions[key];',
};

function faultsOf(code: string): number {
  const text = `import type { Instance } from "../ring/instance.ts";\n${code}`;
  return ringMetadataFaults([STATE, { path: "src/querier/planted.ts", text }]).length;
}

test("ring metadata is read and written by key only in the state module", () => {
  assert.equal(faultsOf('const ms = instance.versions["disk_ms"];'), 1);
  assert.equal(faultsOf("const ms = loss.versions?.[key];"), 1);
  assert.equal(faultsOf("const keys = Object.keys(instance.versions);"), 1);
  assert.equal(faultsOf('const next = { versions: { ...own.versions, disk_ms: "1" } };'), 1);
  assert.equal(faultsOf("const next = { versions: withState(own.versions, changes) };"), 0);
});
