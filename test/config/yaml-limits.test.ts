/** Aliases, merge keys, size and nesting, alike in every kind of YAML file. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Alias } from "yaml";
import { defaultConfig } from "../../src/config/defaults.ts";
import { loadConfig } from "../../src/config/load.ts";
import { readRuntimeFiles, runtimeDefaults } from "../../src/config/runtime-file.ts";
import { parseCredentials } from "../../src/http/auth/credentials-file.ts";
import { digestOf } from "../../src/http/auth/secret-hash.ts";
import { readYamlTrees } from "../../src/ruler/rules/yaml-tree.ts";

const lines = (count: number, line: (n: number) => string) =>
  Array.from({ length: count }, (_, n) => `${line(n)}\n`).join("");

const runtime = (text: string) =>
  readRuntimeFiles([{ path: "r.yaml", text }], runtimeDefaults(defaultConfig()));

test("1,000 tenants merge one anchor, without a search of the document for each [slow]", (t) => {
  const searches = t.mock.method(Alias.prototype, "resolve");
  const read = runtime(`overrides:
  first: &small
    ingestion_rate: 5
    ruler_external_labels: &labels {site: a}
    metric_relabel_configs: [&drop {action: labeldrop, regex: x}]
  last: {ingestion_rate: 7, <<: [{ha_max_clusters: 3}, *small], metric_relabel_configs: [*drop, *drop]}
${lines(1000, (n) => `  t${n}: {<<: *small, max_global_series_per_user: ${n}}`)}`);
  assert.ok("tenants" in read, JSON.stringify(read));
  assert.partialDeepStrictEqual(read.tenants.get("t999"), {
    ingestionRate: 5,
    maxGlobalSeriesPerUser: 999,
    rulerExternalLabels: { site: "a" },
  });
  const last = read.tenants.get("last");
  assert.deepEqual(
    [last?.ingestionRate, last?.haMaxClusters, last?.metricRelabelConfigs.length],
    [7, 3, 2],
  );
  assert.equal(searches.mock.callCount(), 0);
});

test("hundreds of credentials share their scopes", () => {
  const entry = (n: number) => `name: c${n}, hash: "sha256:${digestOf(`token-${n}`)}"`;
  const credentials = parseCredentials(`credentials:
  - &first {${entry(300)}, tenants: [a], scopes: &both [read, write]}
${lines(300, (n) => `  - {<<: *first, ${entry(n)}, scopes: *both}`)}`);
  assert.deepEqual(
    [credentials.length, credentials[300]?.name, credentials[300]?.tenants],
    [301, "c299", new Set(["a"])],
  );
});

const READERS: Record<string, (text: string) => Promise<string>> = {
  async runtime(text) {
    const read = runtime(text);
    return "errors" in read ? read.errors.join("\n") : "";
  },
  async configuration(text) {
    const argv = ["-config.file=m.yaml"];
    const loaded = await loadConfig({ argv, readFile: async () => text, env: {} });
    return "errors" in loaded ? loaded.errors.join("\n") : "";
  },
  async credentials(text) {
    return await Promise.try(parseCredentials, text).then(() => "", String);
  },
  async rules(text) {
    return readYamlTrees(text, 100_000).errors[0]?.message ?? "";
  },
};

const bomb = (value: (alias: string) => string) =>
  `a0: &a0 {k: v}\n${lines(9, (n) => `a${n + 1}: &a${n + 1} ${value(Array(9).fill(`*a${n}`).join(", "))}`)}`;

const REFUSED: Record<string, [string, RegExp]> = {
  "an alias bomb": [bomb((all) => `[${all}]`), /aliases expanded, the file is larger/],
  "a merge bomb": [bomb((all) => `{<<: [${all}]}`), /aliases expanded, the file is larger/],
  "an anchor in itself": ["a: &a {b: *a}", /no anchor .* ends before it/],
  "deep brackets": [`a: ${"[".repeat(100_000)}`, /nested more than 32 deep/],
  "deep indentation": [lines(40, (n) => `${" ".repeat(n)}a:`), /nested more than 32 deep/],
  "depth through aliases": [
    `a0: &a0 x\n${lines(40, (n) => `a${n + 1}: &a${n + 1} [*a${n}]`)}`,
    /nested more than 32 deep/,
  ],
  "indentation beyond the stack": [
    lines(3000, (n) => `${" ".repeat(n)}a:`),
    /nested more than 32 deep/,
  ],
  "17 MiB": [`# ${"x".repeat(17 * 2 ** 20)}`, /larger than 16777216 bytes/],
};

for (const [kind, read] of Object.entries(READERS)) {
  test(`a ${kind} file beyond a limit is refused [slow]`, async () => {
    for (const [name, [text, message]] of Object.entries(REFUSED)) {
      assert.match(await read(text), message, name);
    }
  });
}
