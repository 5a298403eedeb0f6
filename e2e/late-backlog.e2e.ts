/** An out-of-order window longer than local retention: a sender delivers its backlog after days. */
import assert from "node:assert/strict";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { compactAtOnce, compacted } from "./harness/compaction.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Api } from "./harness/query.ts";

const TENANT = "team-a";
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

test("late samples are there at once, and after restart, flush, downsampling and local retention", async () => {
  await using folder = await temporaryFolder("late-backlog");
  const nowMs = Date.now();
  const dayMs = Math.floor(nowMs / DAY) * DAY - 5 * DAY;
  const start = (flags: string[] = [], data = "data"): Promise<Muninn> =>
    Muninn.start({
      dataDirectory: join(folder.path, data),
      flags: [
        `-blocks-storage.filesystem.dir=${join(folder.path, "bucket")}`,
        "-blocks-storage.tsdb.retention-period=2h",
        "-blocks-storage.tsdb.head-compaction-interval=200ms",
        "-blocks-storage.bucket-store.sync-interval=1s",
        ...flags,
      ],
    });
  const sent = new Map<number, number>();
  const push = async (muninn: Muninn, timesMs: number[]): Promise<void> => {
    const samples = timesMs.map((timestampMs) => ({ timestampMs, value: timestampMs % 1000 }));
    const { status, body } = await muninn.push(TENANT, [{ labels: { __name__: "m" }, samples }]);
    assert.equal(status, 200, body);
    for (const { timestampMs, value } of samples) sent.set(timestampMs, value);
  };
  /** Every ten minutes of the old day. */
  const backlog = (offsetMs: number): number[] =>
    Array.from({ length: 144 }, (_, i) => dayMs + i * 10 * MINUTE + offsetMs);
  const check = async (muninn: Muninn, when: string): Promise<void> => {
    const api = new Api(`${muninn.url}/prometheus`, TENANT);
    assert.deepEqual([...(await api.samples("m[7d]", nowMs)).values()], [sent], when);
    // Cached, and with steps long enough for downsampled blocks.
    const bounds = { startMs: dayMs + 6 * HOUR, endMs: dayMs + DAY, stepMs: 6 * HOUR };
    const { result } = await api.range("count_over_time(m[6h])", bounds);
    const counts = result[0]?.values.map(([, count]) => Number(count));
    assert.deepEqual(counts, new Array(4).fill((sent.size - 1) / 4), when);
  };

  await using first = await start();
  await push(first, [nowMs]);
  await push(first, backlog(1));
  await check(first, "at once");
  const samples = [{ timestampMs: nowMs - 15 * DAY, value: 1 }];
  const tooOld = await first.push(TENANT, [{ labels: { __name__: "m" }, samples }]);
  assert.match(tooOld.body, /err-mimir-sample-timestamp-too-old/);
  await push(first, backlog(2));
  await check(first, "after a cached answer");
  await first.stop("SIGKILL");

  await using second = await start();
  await check(second, "after a kill");
  await second.flush();
  await check(second, "after a flush");
  await second.stop();

  await using third = await start(compactAtOnce());
  await compacted(third);
  assert.ok((await readdir(join(folder.path, "bucket", TENANT))).includes("downsampled"));
  await check(third, "after compaction");
  await push(third, backlog(3));
  await check(third, "into a day that is downsampled");
  await third.flush();
  await check(third, "after that is flushed");
  await third.stop();

  await using fourth = await start(compactAtOnce(), "empty-disk");
  await compacted(fourth);
  await pollUntil("the bucket alone to have every sample", 30_000, () =>
    check(fourth, "from the bucket alone").then(() => true),
  );
});
