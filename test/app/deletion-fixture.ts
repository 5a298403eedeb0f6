/** A single process or three members with default settings, and a tenant that has every kind of data. */
import assert from "node:assert/strict";
import protobuf from "protobufjs";
import { parseBucketArguments } from "../../src/cli/tool/bucket/bucket-arguments.ts";
import { restore } from "../../src/cli/tool/bucket/restore.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { SILENT } from "../testkit/loggers.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { compress, namedSeries } from "../testkit/remote-write.ts";
import { encodeWriteRequest } from "../testkit/write-request.ts";
import { during, portOf } from "./app-fixture.ts";
import { addressOf, newSite, type Process, type ProcessOptions, TENANT } from "./bucket-fixture.ts";

export const SHAPES = { "a single process": [undefined], "a cluster": ["a", "b", "c"] } as const;

export async function newInstallation(
  ids: readonly (string | undefined)[],
  { limits = {}, config: changes }: Pick<ProcessOptions, "limits" | "config"> = {},
) {
  const { clock, launch, newBucket } = newSite();
  const bucket = newBucket();
  const defaults = defaultConfig();
  const join = ids.flatMap((id) => (id === undefined ? [] : addressOf(id)));
  const config = { rulerStorage: { ...defaults.rulerStorage, backend: "s3" as const }, ...changes };
  const disks = ids.map(() => new MemoryFileSystem());
  const all: Process[] = [];
  const start = async (): Promise<void> => {
    for (const [at, id] of ids.entries()) {
      const disk = disks[at] as MemoryFileSystem;
      all[at] = launch(bucket, { disk, limits, config, ...(id && { member: { id, join } }) });
    }
    await during(clock, Promise.all(all.map(({ app }) => app.start())));
    await clock.advance(5000);
  };
  const stop = () => during(clock, Promise.all(all.map(({ app }) => app.stop())));
  await start();
  const first = (): Process => all[0] as Process;
  return {
    clock,
    bucket,
    all,
    first,
    stop,
    restart: async (downMs = 0): Promise<void> => {
      await stop();
      await clock.advance(downMs);
      await start();
    },
    flush: async (): Promise<void> => {
      const ingesters = all.map(({ app }) => app.parts.ingester?.ingester ?? assert.fail());
      const flushes = ingesters.map((one) => one.flush());
      await during(clock, Promise.allSettled(flushes));
      await Promise.all(flushes);
    },
    /** One sample with an exemplar, and the metric's metadata. Returns the status. */
    push: async (name: string, labels: Record<string, string> = {}): Promise<number> => {
      await clock.advance(1000);
      const timeMs = clock.nowMs();
      const exemplars = [protobuf.Writer.create().uint32(0x18).int64(timeMs).finish()];
      const family = protobuf.Writer.create().uint32(0x08).uint32(2).uint32(0x12);
      const metadata = [family.string(name.replace(/_count$/, "")).finish()];
      const timeseries = [{ ...namedSeries(name, labels, [[timeMs, 1]]), exemplars }];
      const port = portOf(first().app.parts.http ?? assert.fail());
      const response = await during(
        clock,
        fetch(`http://127.0.0.1:${port}/api/v1/push`, {
          method: "POST",
          headers: {
            "x-scope-orgid": TENANT,
            "content-type": "application/x-protobuf",
            "content-encoding": "snappy",
            connection: "close",
          },
          body: new Uint8Array(compress(encodeWriteRequest({ timeseries, metadata }))),
        }),
      );
      await clock.advance(1000);
      return response.status;
    },
    /** `muninn tool bucket restore` */
    restore: async (...words: string[]): Promise<{ code: number; text: string }> => {
      const lines: string[] = [];
      const print = (line: string): void => void lines.push(line);
      const source = { forTenant: () => defaults.limits, version: 1 };
      const code = await restore(
        { bucket: bucket.connect(), config: defaults, limits: source, logger: SILENT },
        parseBucketArguments("restore", [TENANT, ...words]),
        {
          clock,
          http: { request: () => Promise.reject(new Error("nobody is asked")) },
          fileSystem: new MemoryFileSystem(),
          env: {},
          out: print,
          err: print,
        },
      );
      return { code, text: lines.join("\n") };
    },
  };
}

export type Installation = Awaited<ReturnType<typeof newInstallation>>;
