/** Files as editors and other systems save them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeText } from "../../src/base/file-text.ts";
import { type LoadResult, loadConfig } from "../../src/config/load.ts";

const plain = "# A comment\nserver:\n  http_listen_port: 9009\n  log_level: warn\n";

function load(bytes: Uint8Array | string): Promise<LoadResult> {
  const readFile = async (): Promise<string> => decodeText(Buffer.from(bytes));
  return loadConfig({ argv: ["-config.file=m.yaml"], readFile, env: {} });
}

async function firstError(text: string): Promise<string> {
  const loaded = await load(text);
  assert.ok("errors" in loaded, "it loads");
  return loaded.errors[0] ?? "";
}

test("line ends, byte order marks and UTF-16 change nothing", async () => {
  const expected = await load(plain);
  assert.ok("config" in expected);
  assert.equal(expected.config.server.httpListenPort, 9009);
  for (const variant of [
    plain.replaceAll("\n", "\r"),
    plain.replaceAll("\n", "\r\n"),
    `\ufeff${plain}`,
    Buffer.from(`\ufeff${plain}`, "utf16le"),
    Buffer.from(`\ufeff${plain}`, "utf16le").swap16(),
  ]) {
    assert.deepEqual(await load(variant), expected);
  }
});

test("a tab in the indentation is named", async () => {
  assert.match(await firstError(plain.replaceAll("  ", "\t")), /^m\.yaml:3:1: .* with a tab/);
  assert.match(await firstError(plain.replace("  log", " \tlog")), /^m\.yaml:4:2: .* with a tab/);
});

test("syntax errors that only follow from such a character are left out; others are not", async () => {
  const errors = async (text: string): Promise<readonly string[]> => {
    const loaded = await load(text);
    return "errors" in loaded ? loaded.errors : [];
  };
  assert.equal((await errors(plain.replaceAll("  ", "\t"))).length, 1);
  assert.equal((await errors(plain.replace(": 9009", ":\u00a09009"))).length, 1);
  assert.match((await errors("# a\u00a0b\nserver: [")).join(), /not valid YAML/);
});

test("a no-break space is named, wherever it breaks the file", async () => {
  for (const [from, to, place] of [
    ["  http", "\u00a0\u00a0http", "3:1"],
    ["  log", "\u00a0\u00a0log", "4:1"],
    [": 9009", ":\u00a09009", "3:20"],
    [": warn", ":\u00a0warn", "4:13"],
    ["warn", "warn\u00a0", "4:18"],
  ] as const) {
    const error = await firstError(plain.replace(from, to));
    assert.ok(error.startsWith(`m.yaml:${place}: a no-break space (U+00A0)`), error);
  }
});

test("a no-break space in a value that loads is kept and warned of; in quotes and comments it is not", async () => {
  const loaded = await load("data_dir: /data\u00a0\n");
  assert.ok("config" in loaded);
  assert.equal(loaded.config.dataDir, "/data\u00a0");
  assert.match(loaded.warnings.join(), /^m\.yaml:1:16: a no-break space/);
  const meant = await load('# a\u00a0b\ndata_dir: "/a\u00a0b"\n');
  assert.deepEqual("config" in meant && meant.warnings, []);
});
