/** The commands and settings of docs/operate/move-bucket.md and object-storage.md. */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { describe, test } from "node:test";
import { blocksOf } from "./harness/manual.ts";
import { ages, ManualSite, untilAges } from "./harness/manual-site.ts";
import type { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { S3_PROGRAMS, S3Server } from "./harness/s3-server.ts";
import { LACKS_BLOCKS } from "./harness/warnings.ts";

const WAIT_MS = 120_000;
const EXAMPLE_ID = "0123456789abcdef";

const directoryBucket = (path: string): string =>
  `blocks_storage:\n  filesystem:\n    dir: ${path}\n`;

/** Waits until a query's warning or error matches, and returns the first group. */
function untilQuerySays(muninn: Muninn, text: RegExp): Promise<string> {
  return pollUntil(`a query to say ${text}`, WAIT_MS, async () => {
    const path = "/prometheus/api/v1/query?query=m[9d]";
    const { body } = await muninn.request(path, { tenant: "team-a" });
    return (text.exec(body) ?? assert.fail(body))[1] ?? "";
  });
}

test("the settings for Azure and Google Cloud Storage are valid", async () => {
  await using site = await ManualSite.create();
  for (const [settings] of [
    blocksOf("operate/object-storage.md", "Azure Blob Storage", "yaml"),
    blocksOf("operate/object-storage.md", "Google Cloud Storage", "yaml"),
  ]) {
    await site.configure(settings);
    assert.match(await site.run("muninn tool config check /etc/muninn/muninn.yaml"), /honoured/);
  }
});

describe("changing the bucket", { concurrency: 2 }, () => {
  const skip = unlessInstalled(...S3_PROGRAMS);
  test("a move to S3 keeps the history and what arrives during it", { skip }, async () => {
    const [check, copy, verify, setAside] = blocksOf(
      "operate/move-bucket.md",
      "Move to another bucket",
    );
    const [settings = ""] = blocksOf("operate/move-bucket.md", "Move to another bucket", "yaml");
    assert.deepEqual(blocksOf("operate/object-storage.md", "S3", "yaml"), [settings]);
    await using server = await S3Server.start();
    await server.makeBucket("metrics");
    await using site = await ManualSite.create();
    Object.assign(site.environment, {
      AWS_ACCESS_KEY_ID: server.accessKeyId,
      AWS_SECRET_ACCESS_KEY: server.secretAccessKey,
    });
    await site.fillBucket([[4]]);
    await using first = await site.start();
    assert.match(await site.run(check, { "(up[": "(m[" }), /,"1"\]/);
    const endpoint = `endpoint: ${server.endpoint}\n    insecure: true`;
    const moved = settings.replace(/endpoint: .*/, endpoint);
    await site.configure(moved, "new.yaml");
    assert.match(await site.run(copy), /^ok: [1-9]/m);
    assert.match(await site.run(copy), /^ok: [1-9]/m);
    await site.push(first, 0.1);
    await first.flush();
    await site.push(first, 0);
    await site.configure(moved);
    assert.match(await site.run(verify), /ok: [1-9]/);
    await first.stop();

    await site.run(setAside);
    await using second = await site.start();
    assert.deepEqual(await ages(second), { days: [4, 0.1, 0], warning: "" });
    const counted = await site.run(check, { "(up[": "(m[" });
    assert.match(counted, /,"3"\]/);
    assert.doesNotMatch(counted, /warnings/);
    await second.flush();
    await second.stop();
    await using reader = await site.start([], site.at("empty"));
    await untilAges(reader, [4, 0.1, 0]);

    const [backUp] = blocksOf("operate/backup.md", "Back up and restore");
    assert.match(await site.run(backUp), /^ok: [1-9]/m);

    const [list] = blocksOf("operate/object-storage.md", "Which bucket");
    assert.match(await site.run(list), /team-a/);
    const [lifecycle] = blocksOf("operate/object-storage.md", "Lifecycle rules");
    assert.match(await site.run(lifecycle), /^ok: /m);
  });

  test("adopt ends the warning about an empty bucket", async () => {
    await using site = await ManualSite.create();
    await site.fillBucket([[4]]);
    await using first = await site.start();
    await site.push(first, 0);
    await first.flush();
    await first.stop();
    await rm(join(site.data, "blocks"), { recursive: true });
    await using second = await site.start();
    await untilQuerySays(second, LACKS_BLOCKS);
    await site.run(blocksOf("operate/move-bucket.md", "A new, emptied or restored bucket")[0]);
    await untilAges(second, [0]);
  });

  test("another installation's bucket is used after adopt --from", async () => {
    const [dryRun] = blocksOf("operate/move-bucket.md", "Another installation's bucket");
    await using site = await ManualSite.create();
    await site.fillBucket([[4]]);
    await using first = await site.start([`-blocks-storage.filesystem.dir=${site.at("own")}`]);
    await site.push(first, 0);
    await first.flush();
    await first.stop();
    await using second = await site.start();
    const id = await untilQuerySays(second, /adopt --from=(\w{16})/);
    await site.run(dryRun, { [EXAMPLE_ID]: id });
    await untilQuerySays(second, /adopt --from/);
    await site.run(dryRun, { [EXAMPLE_ID]: id, " --dry-run": "" });
    await untilAges(second, [4, 0]);
  });

  test("adopt --forget-disk ends the warning about a lost disk", async () => {
    await using site = await ManualSite.create();
    await site.configure(directoryBucket(site.at("bucket")));
    await using lost = await site.start([], site.at("lost"));
    await site.push(lost, 4);
    await lost.flush();
    await site.push(lost, 0);
    await lost.stop();
    await using muninn = await site.start();
    const id = await untilQuerySays(muninn, /--forget-disk=(\w+)/);
    const [forget] = blocksOf("operate/move-bucket.md", "A disk outside the ring");
    await site.run(forget, { [EXAMPLE_ID]: id });
    await untilAges(muninn, [4]);
  });
});
