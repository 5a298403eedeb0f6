import assert from "node:assert/strict";
import { test } from "node:test";
import { ringMetadataFaults } from "./ring-metadata.ts";

const STATE = {
  path: "src/replication/state.ts",
  text: "const value = metadata[key];",
};
const FIELDS = { path: "src/replication/state/disk.ts", text: 'const codec = number("disk_ms");' };

function faultsOf(code: string): number {
  const text = `import type { Instance } from "../ring/instance.ts";\n${code}`;
  return ringMetadataFaults([STATE, FIELDS, { path: "src/querier/planted.ts", text }]).length;
}

test("ring metadata is read and written by key only in the state module", () => {
  assert.equal(faultsOf('const ms = instance.metadata["disk_ms"];'), 1);
  assert.equal(faultsOf("const ms = loss.metadata?.[key];"), 1);
  assert.equal(faultsOf("const keys = Object.keys(page.versions);"), 1);
  assert.equal(faultsOf("const keys = Object.keys(instance.metadata);"), 1);
  assert.equal(faultsOf('const next = { metadata: { ...own.metadata, disk_ms: "1" } };'), 1);
  assert.equal(faultsOf("const next = { metadata: withState(own.metadata, changes) };"), 0);
});
