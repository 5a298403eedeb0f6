/**
 * Runs Muninn in this process, from the first log line to the exit code:
 *
 *     0      SIGTERM or SIGINT, and everything was finished, flushed and closed
 *     1      it could not start, could not stop cleanly, or met a bug
 *     130    second SIGINT; 143: second SIGTERM: at once, as a crash would end it (the WAL has what was acknowledged)
 *
 * SIGHUP reloads files.
 */

import { resolve as resolvePath } from "node:path";
import { OpError } from "../base/errors.ts";
import type { Logger } from "../base/logger.ts";
import type { Config } from "../config/config.ts";
import { openCutThread } from "../ingester/cut-thread.ts";
import { openCloudBucket } from "../objstore/cloud/open.ts";
import type { Environment } from "../objstore/http-options.ts";
import { S3Bucket } from "../objstore/s3/s3-bucket.ts";
import { BUILD } from "../sys/build.ts";
import { oldGarbageCollector, youngGarbageCollector } from "../sys/collect-garbage.ts";
import { saveCompiledModules } from "../sys/compile-cache.ts";
import { lockDataDirectory } from "../sys/data-dir-lock.ts";
import { diskSpace } from "../sys/disk-space.ts";
import { UndiciClient } from "../sys/http-client.ts";
import { releaseMemoryWhenIdle } from "../sys/idle-memory.ts";
import { spareMemory } from "../sys/job-memory.ts";
import { standardErrorLog } from "../sys/log-output.ts";
import { createLogger } from "../sys/logger.ts";
import { NodeFileSystem } from "../sys/node-file-system.ts";
import { NodeNetwork } from "../sys/node-network.ts";
import { closeToOthers } from "../sys/privacy.ts";
import { type EndSignal, ProcessHost, SIGNAL_EXIT_CODES } from "../sys/process-host.ts";
import { memoryBytes, openFilesMax, wasmInstancesMax } from "../sys/process-limits.ts";
import { trustSystemCas } from "../sys/system-cas.ts";
import { SystemClock } from "../sys/system-clock.ts";
import { SystemRandom } from "../sys/system-random.ts";
import { bootId, volumeId } from "../sys/volume-id.ts";
import { leaveDeletedDirectory } from "../sys/working-directory.ts";
import { App } from "./app.ts";
import { loadModules } from "./modules.ts";
import { ownPlaces } from "./own-places.ts";

export async function runApp({
  config,
  warnings,
  explicit,
  env,
}: {
  readonly config: Config;
  readonly warnings: readonly string[];
  readonly explicit: ReadonlySet<string>;
  readonly env: Environment;
}): Promise<void> {
  const clock = new SystemClock();
  const output = standardErrorLog(clock);
  const logger = createLogger(config.log, { clock, output });
  const host = new ProcessHost();
  const endSignal = watch(host, logger);
  // A start may wait for timers alone. The end comes by `host.exit`.
  host.stayAlive();
  const startedMs = clock.monotonicMs();
  logger.info(
    {
      version: BUILD.version,
      revision: BUILD.revision,
      node: process.version,
      target: config.target.join(","),
      pid: host.pid,
    },
    "starting Muninn",
  );
  for (const warning of warnings) logger.warn({}, warning);
  const systemCas = trustSystemCas(env, (warning) => logger.warn({}, warning));
  const ready = Promise.withResolvers<App>();
  reloadOnSignal(host, ready.promise, async (running) => {
    systemCas.forget();
    await running.reload();
  });

  for (const place of ownPlaces(config)) await closeToOthers(place);
  const [random, fileSystem] = [new SystemRandom(), new NodeFileSystem()];
  let app: App;
  try {
    app = new App(
      await loadModules(config.target),
      config,
      {
        clock,
        logger,
        lostLogLines: () => output.lostLines,
        random,
        fileSystem,
        network: new NodeNetwork(),
        hostName: host.name,
        wasmInstancesMax: wasmInstancesMax(),
        openFilesMax: openFilesMax(),
        memoryBytes: memoryBytes(),
        httpClient: new UndiciClient(),
        environment: env,
        noteGarbage: youngGarbageCollector(),
        reclaim: oldGarbageCollector(),
        diskSpace,
        volumeId,
        bootId: await bootId(),
        lockDirectory: lockDataDirectory,
        openCutThread,
        spareMemory: spareMemory(),
        openS3: (options, log) =>
          new S3Bucket(options, { clock, random, files: fileSystem, logger: log, env }),
        openCloud: (options) => openCloudBucket(options, { clock, random, files: fileSystem, env }),
      },
      warnings,
      explicit,
    );
  } catch (error) {
    logger.error(failureFields(error), "cannot start");
    return host.exit(1);
  }
  const started = app.start().then(
    () => "started" as const,
    (error: unknown) => ({ error }),
  );
  const first = await Promise.race([started, endSignal]);
  if (typeof first === "object") {
    logger.error(failureFields(first.error), "cannot start");
    await app.stop().catch(() => undefined);
    return host.exit(1);
  }
  if (first === "started") {
    const tookMs = Math.round(clock.monotonicMs() - startedMs);
    logger.info(
      { url: app.parts.http?.url, dataDir: resolvePath(config.dataDir), tookMs },
      "ready",
    );
    saveCompiledModules();
    leaveDeletedDirectory();
    ready.resolve(app);
    releaseMemoryWhenIdle();
  }
  const signal = await endSignal;
  logger.info({ signal }, "shutting down; a second signal exits immediately");
  const isClean = await app.stop().then(
    () => true,
    () => false,
  );
  logger.info({ clean: isClean }, "stopped");
  return host.exit(isClean ? 0 : 1);
}

/** Resolves with the first signal; the second ends the process. */
function watch(host: ProcessHost, logger: Logger): Promise<EndSignal> {
  host.onUncaught((error) => {
    logger.error({ err: error }, "BUG: uncaught error; exiting");
    host.exit(1);
  });
  return new Promise((resolve) => {
    let count = 0;
    host.onEndSignal((signal) => {
      count++;
      if (count === 1) resolve(signal);
      else host.exit(SIGNAL_EXIT_CODES[signal]);
    });
  });
}

/** One reload at a time. Signals that arrive during the start or a reload lead to one more. */
function reloadOnSignal(
  host: ProcessHost,
  ready: Promise<App>,
  reload: (app: App) => Promise<void>,
): void {
  let last = ready;
  let isWaiting = false;
  host.onReloadSignal(() => {
    if (isWaiting) return;
    isWaiting = true;
    last = last.then(async (app) => {
      isWaiting = false;
      await reload(app);
      return app;
    });
  });
}

/** Operational errors say what to do; anything else comes with its stack. */
function failureFields(error: unknown): Record<string, unknown> {
  if (error instanceof OpError) return { code: error.code, reason: error.message };
  if (!isSystemError(error)) return { err: error };
  const isFull = error.code === "ENOSPC" || error.code === "EDQUOT";
  const advice = isFull ? "; free some space there, or set -data-dir to another disk" : "";
  return { code: error.code, reason: error.message + advice };
}

function isSystemError(error: unknown): error is Error & { code: string } {
  return error instanceof Error && "code" in error && typeof error.code === "string";
}
