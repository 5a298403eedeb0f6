import { Shipper, type ShipperOptions } from "../../src/blocks/shipper.ts";
import { writeBlock } from "../../src/tsdb/block/block-writer.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { seriesSource } from "../testkit/series-source.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { columnsOf } from "../testkit/xor.ts";
import { ulid } from "./bucket-fixture.ts";

export const DIRECTORY = "/blocks";
export const SHIPPED = `${DIRECTORY}/thanos.shipper.json`;

/** A folder with blocks, and a bucket that they go to. */
export class Port {
  readonly files = new MemoryFileSystem();
  readonly bucket = new MemoryBucket();
  readonly logger = new MemoryLogger();
  readonly clock = new TestClock();
  readonly counts = { uploads: 0, failures: 0 };

  async write(
    index: number,
    {
      level = 1,
      samples = 2,
      labels = {},
      source = "",
      history = {},
      minTimeMs = 1 - index,
      maxTimeMs = 10,
    } = {},
  ): Promise<void> {
    const columns = columnsOf(Array.from({ length: samples }, (_, i) => [i + 1, i]));
    const series = samples === 0 ? [] : [{ labels: { __name__: "m" }, chunks: [{ columns }] }];
    await writeBlock(this.files, `${DIRECTORY}/${ulid(index)}`, seriesSource(series), {
      ulid: ulid(index),
      minTimeMs,
      maxTimeMs,
      compaction: { level, sources: [ulid(index)], ...history },
      thanos: { labels, resolutionMs: 0, source },
    });
  }

  shipper(options: Partial<ShipperOptions> = {}, deps = {}): Shipper {
    const { files, bucket, logger, clock, counts } = this;
    return new Shipper(
      { tenant: "t", directory: DIRECTORY, source: "receive", levelMax: 1, ...options },
      {
        files,
        bucket,
        logger,
        clock,
        metrics: {
          uploads: {
            inc: () => {
              counts.uploads++;
            },
          },
          uploadFailures: {
            inc: () => {
              counts.failures++;
            },
          },
          lastUploadSeconds: { set: () => undefined },
        },
        ...deps,
      },
    );
  }

  async keys(): Promise<string[]> {
    const keys: string[] = [];
    for await (const { key } of this.bucket.list("")) keys.push(key);
    return keys;
  }

  async shipped(): Promise<unknown> {
    return JSON.parse(new TextDecoder().decode(await this.files.readFile(SHIPPED)));
  }
}
