/**
 * The scripts of test/promql, which the engine passes in test/promql/scripts.test.ts, over HTTP: written by remote write, read by
 * the query API of a running Muninn, with the limits, chunks and workers that are between the two.
 */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import path from "node:path";
import { after, before, describe, test } from "node:test";
import { readScript, upstreamScripts } from "../test/promql/upstream-scripts.ts";
import { PROMQL_SCRIPTS } from "../test/testkit/corpora.ts";
import { type TemporaryFolder, temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { ScriptClient } from "./harness/script-client.ts";

const SCRIPTS = new URL("../test/promql/", import.meta.url).pathname;
const OWN = path.join(SCRIPTS, "scripts");
/** Prometheus' own scripts, where they are at hand: an extra. */
const UPSTREAM = PROMQL_SCRIPTS.folder;

/** Time 0 of scripts is 1970, and what a script loads later may be older. */
const FLAGS = [
  "-querier.query-ingesters-within=0",
  "-blocks-storage.tsdb.retention-period=100y",
  "-ingester.out-of-order-time-window=100y",
  "-query-frontend.enabled-promql-experimental-functions=all",
];

function scriptsOf(folder: string): string[] {
  const names = readdirSync(folder).filter((name) => name.endsWith(".test"));
  return names.map((name) => path.join(folder, name));
}

if (PROMQL_SCRIPTS.skip) test("Prometheus' scripts over HTTP", { skip: PROMQL_SCRIPTS.skip });

for (const isDelayed of [false, true]) {
  const own = scriptsOf(OWN).filter((file) => file.includes("delayed") === isDelayed);
  const files = isDelayed ? [...own, ...upstreamScripts()] : own;
  describe(`PromQL scripts, names dropped ${isDelayed ? "late" : "early"}`, () => {
    let folder: TemporaryFolder;
    let muninn: Muninn;
    before(async () => {
      folder = await temporaryFolder("scripts");
      const flags = [...FLAGS, `-querier.enable-delayed-name-removal=${isDelayed}`];
      muninn = await Muninn.start({ dataDirectory: folder.path, flags });
    });
    after(async () => {
      await muninn?.[Symbol.asyncDispose]();
      await folder?.[Symbol.asyncDispose]();
    });

    for (const file of files) {
      const name = path.basename(file, ".test");
      const isUpstream = path.dirname(file) === UPSTREAM;
      test(isUpstream ? `Prometheus' ${name}` : name, async () => {
        const client = new ScriptClient(muninn, isUpstream ? `upstream-${name}` : name);
        const commands = readScript(file);
        const { evals, problems } = await client.run(commands, ({ startMs, endMs }) => {
          // The API refuses a range that ends before it begins; the engine gives nothing.
          return endMs < startMs;
        });
        assert.ok(evals > 0, "a script evaluates something");
        assert.equal(problems.join("\n"), "");
      });
    }
  });
}
