/** What a bucket stands on, where there is no server around it. */

import type { Logger } from "../../../base/logger.ts";
import { type BucketMachine, s3Options } from "../../../bucket/open-bucket.ts";
import type { Config } from "../../../config/config.ts";
import { openCloudBucket } from "../../../objstore/cloud/open.ts";
import { S3Lifecycle } from "../../../objstore/s3/lifecycle.ts";
import { S3Bucket } from "../../../objstore/s3/s3-bucket.ts";
import { lockDataDirectory } from "../../../sys/data-dir-lock.ts";
import { SystemRandom } from "../../../sys/system-random.ts";
import type { CommandMachine } from "../../command.ts";

export function systemBucketMachine(
  { clock, fileSystem, env }: CommandMachine,
  logger: Logger,
): BucketMachine {
  const random = new SystemRandom();
  return {
    clock,
    fileSystem,
    random,
    logger,
    lockDirectory: lockDataDirectory,
    openS3: (options, log) =>
      new S3Bucket(options, { clock, random, files: fileSystem, logger: log, env }),
    openCloud: (options) => openCloudBucket(options, { clock, random, files: fileSystem, env }),
  };
}

export function openLifecycle(
  { storage, limits }: Config,
  machine: CommandMachine,
  logger: Logger,
): S3Lifecycle {
  const { clock, random, fileSystem: files } = systemBucketMachine(machine, logger);
  const options = s3Options(storage, { forTenant: () => limits });
  return new S3Lifecycle(options, { clock, random, files, logger, env: machine.env });
}
