/** The commands with which the README's first steps end. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessInstalled } from "./harness/requirements.ts";

test("the README's rule group fires an alert", { skip: unlessInstalled("curl") }, async () => {
  await using folder = await temporaryFolder("readme");
  await using muninn = await Muninn.start({ dataDirectory: folder.path });
  const readme = readFileSync(join(import.meta.dirname, "../README.md"), "utf8");
  const blocks = Array.from(readme.matchAll(/^```sh\n(.*?)^```/gms), ([, text = ""]) => text);
  const run = async (path: string): Promise<string> => {
    const script = blocks.find((text) => text.includes(path));
    assert.ok(script !== undefined, `the README calls ${path}`);
    const here = script.replaceAll("http://localhost:8080", muninn.url);
    return (await promisify(execFile)("sh", ["-ec", here])).stdout;
  };
  assert.match(await run("/config/v1/rules"), /"success"/);
  const firing = async () => /"state":"firing"/.test(await run("/api/v1/alerts")) || undefined;
  await pollUntil("a firing alert", 60_000, firing, 500);
  const [, page = ""] = /http:\/\/localhost:8080(\/ruler\/rules[^`]*)/.exec(readme) ?? [];
  const { body } = await muninn.request(page);
  assert.match(body, /data-key="firing">.*Watchdog/s);
});
