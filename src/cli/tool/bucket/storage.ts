/** Opens the bucket that the server's flags name, for a tool that runs without a server. */

import { dirname } from "node:path";
import { errorMessage, OpError } from "../../../base/errors.ts";
import { decodeText, NAMED_FILE_BYTES_MAX } from "../../../base/file-text.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Config } from "../../../config/config.ts";
import { loadConfig } from "../../../config/load.ts";
import { kindOfPath } from "../../../config/path-checks.ts";
import type { LimitsSource } from "../../../model/limits.ts";
import type { Bucket } from "../../../objstore/bucket.ts";
import { writeInGroupOf } from "../../../sys/privacy.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";

export interface Storage {
  readonly bucket: Bucket;
  readonly config: Config;
  readonly limits: LimitsSource;
  readonly logger: Logger;
}

/** `whole` is the same bucket, with rule storage in its listings. */
export async function withStorage(
  config: Config,
  machine: CommandMachine,
  run: (storage: Storage & { readonly whole: Bucket }) => Promise<ExitCode>,
): Promise<ExitCode> {
  const logger = messagesTo(machine.err);
  // The program that answers --help needs none of this.
  const [{ openBlocksBucket }, { systemBucketMachine }, { Overrides }, { Registry }] =
    await Promise.all([
      import("../../../bucket/open-bucket.ts"),
      import("./system-bucket.ts"),
      import("../../../config/overrides.ts"),
      import("prom-client"),
    ]);
  // A tenant can have a key for encryption of its own.
  const limits = new Overrides(config, { ...machine, logger, registry: new Registry() });
  if (config.storage.backend === "filesystem") await writeInGroupOf(config.storage.filesystem.dir);
  const bucketMachine = systemBucketMachine(machine, logger);
  const opened = openBlocksBucket(config, limits, bucketMachine);
  try {
    await limits.start();
    return await run({ bucket: opened.bucket, whole: opened.whole, config, limits, logger });
  } catch (error) {
    if (!(error instanceof OpError) || error.code === "corruption") throw error;
    machine.err(error.message);
    return error.code.startsWith("object-storage") ? EXIT.failed : EXIT.refused;
  } finally {
    await limits.stop();
    await opened.close();
  }
}

export async function configOf(argv: readonly string[], machine: CommandMachine): Promise<Config> {
  const loaded = await loadConfig({
    argv,
    readFile: async (path) =>
      decodeText(await machine.fileSystem.readFile(path, NAMED_FILE_BYTES_MAX)),
    env: machine.env,
    disk: machine.fileSystem,
  });
  if ("errors" in loaded) throw new CommandError(loaded.errors.join("\n"));
  for (const warning of loaded.warnings) {
    if (ABOUT_BUCKET.test(warning)) machine.err(`warning: ${warning}`);
  }
  return loaded.config;
}

/** The other warnings concern only a server. */
const ABOUT_BUCKET =
  /^\S+(?: line)?: -?(?:(?:blocks.storage|common\.storage)\.(?:s3|gcs|azure|filesystem)\.|data.dir|config\.file)|^the environment variable/;

/** A mistyped directory would read as an empty bucket, and a write would create it. */
export async function mustHaveDirectory(
  { storage }: Config,
  { from }: { readonly from?: string | undefined },
  { fileSystem, err }: CommandMachine,
): Promise<void> {
  if (storage.backend !== "filesystem") return;
  const { dir } = storage.filesystem;
  const kind = await kindOfPath(fileSystem, dir);
  if (kind === "directory" || kind === "unknown") return;
  // A server that waits for the adoption has not created its new bucket.
  const isNew = from !== undefined && kind === "missing";
  if (isNew && (await kindOfPath(fileSystem, dirname(dir))) === "directory")
    return err(`warning: directory ${dir} does not exist yet, and is taken for a new bucket`);
  throw new CommandError(
    `no server uses directory ${dir}, which ${kind === "missing" ? "does not exist" : "is not a directory"}: add the server's storage flags or its -config.file, or create the directory of a new bucket; nothing was changed`,
  );
}

/** What a bucket has to say to an operator. */
function messagesTo(err: (line: string) => void): Logger {
  const logger: Logger = {
    debug: () => undefined,
    info: () => undefined,
    warn: (_, message) => err(message),
    error: ({ err: cause }, message) =>
      err(cause === undefined ? message : `${message}: ${errorMessage(cause)}`),
    child: () => logger,
  };
  return logger;
}
