/** Our client of Azure or GCS, for the tests that have an emulator (e2e/cloud-buckets.e2e.ts). */
import assert from "node:assert/strict";
import { SeededRandom } from "../../src/base/random.ts";
import { openBucket } from "../../src/bucket/open-bucket.ts";
import { loadConfig } from "../../src/config/load.ts";
import type { Bucket } from "../../src/objstore/bucket.ts";
import { openCloudBucket } from "../../src/objstore/cloud/open.ts";
import { PART_BYTES } from "../../src/objstore/cloud/service.ts";
import { NodeFileSystem } from "../../src/sys/node-file-system.ts";
import { SystemClock } from "../../src/sys/system-clock.ts";
import { MemoryLogger } from "../testkit/loggers.ts";

export type Client = Bucket & AsyncDisposable;

/** The smallest objects that are uploaded in parts are just above this. */
export const SINGLE_UPLOAD_BYTES: number = PART_BYTES;

let clients = 0;

/** The bucket that these flags configure, with short pauses between attempts. */
export async function cloudClient(flags: readonly string[]): Promise<Client> {
  const loaded = await loadConfig({ argv: flags, readFile: async () => "", env: {} });
  assert.ok("config" in loaded, JSON.stringify(loaded));
  const { storage, limits } = loaded.config;
  const deps = {
    clock: new SystemClock(),
    random: new SeededRandom(++clients),
    files: new NodeFileSystem(),
    env: {},
  };
  const retries = { attemptsMax: 7, delayMinMs: 1, delayMaxMs: 10 };
  const opened = openBucket(
    storage,
    { forTenant: () => limits },
    {
      ...deps,
      fileSystem: deps.files,
      logger: new MemoryLogger(),
      lockDirectory: () => assert.fail("not a directory"),
      openS3: () => assert.fail("not S3"),
      openCloud: (options) => openCloudBucket(options, deps, retries),
    },
  );
  return Object.assign(opened.bucket, { [Symbol.asyncDispose]: () => opened.close() });
}
