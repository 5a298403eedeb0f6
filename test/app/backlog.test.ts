/** With default limits, one of a tenant's two senders is cut off for hours and then delivers its backlog. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { histogram, histogramMessage } from "../testkit/histograms.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import type { TimeSeries } from "../testkit/write-request.ts";
import { during, get, push } from "./app-fixture.ts";
import {
  addressOf,
  HOUR_MS,
  MINUTE_MS,
  newSite,
  type Process,
  type ProcessOptions,
  TENANT,
} from "./bucket-fixture.ts";

const [HOURS, CUT_OFF_HOURS, MINUTES_PER_PUSH] = [12, 11, 20];
const MINUTES = 60 * HOURS;

function varint(value: number): number[] {
  return value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))];
}

/** A float with an exemplar, and a histogram, at each of the times. */
function scrapes(labels: Record<string, string>, timesMs: readonly number[]): TimeSeries[] {
  const one = histogram({ positiveBuckets: [1] });
  return [
    {
      ...namedSeries(
        "up",
        labels,
        timesMs.map((timeMs) => [timeMs, 1]),
      ),
      // An exemplar with only a timestamp, which is field 3.
      exemplars: timesMs.map((timeMs) => Uint8Array.of(0x18, ...varint(timeMs))),
    },
    {
      ...namedSeries("latency", labels, []),
      histograms: timesMs.map((timeMs) => histogramMessage(one, timeMs)),
    },
  ];
}

const ingesterOf = ({ app }: Process) => must(app.parts.ingester, "it ingests").ingester;

const SHAPES: Record<string, { readonly ids: string[] }> = {
  "a single process": { ids: [] },
  "a cluster": { ids: ["a", "b", "c"] },
};

for (const [shape, { ids }] of Object.entries(SHAPES)) {
  test(`${shape} stores a backlog of ${CUT_OFF_HOURS} hours in few blocks, and no cached result hides it [slow]`, async () => {
    const { clock, launch, newBucket } = newSite();
    const bucket = newBucket();
    const join = ids.map(addressOf);
    const options: ProcessOptions[] =
      ids.length > 0 ? ids.map((id) => ({ member: { id, join } })) : [{}];
    const all = options.map((one) => launch(bucket, one));
    await during(clock, Promise.all(all.map(({ app }) => app.start())));
    await clock.advance(5000);
    const first = (): Process => must(all[0], "there is a process");
    const server = () => must(first().app.parts.http, "it has HTTP");
    const endMs = Math.floor(clock.nowMs() / HOUR_MS) * HOUR_MS;
    const startMs = endMs - HOURS * HOUR_MS;
    const send = async (job: string, fromMinute: number, toMinute: number): Promise<void> => {
      for (let minute = fromMinute; minute < toMinute; minute += MINUTES_PER_PUSH) {
        const timesMs = Array.from(
          { length: MINUTES_PER_PUSH },
          (_, at) => startMs + (minute + at) * MINUTE_MS + 1,
        );
        const { status, body } = await during(
          clock,
          push(server(), TENANT, 0, scrapes({ job }, timesMs)),
        );
        assert.equal(status, 200, body);
        for (const one of all) await during(clock, ingesterOf(one).maintain());
      }
    };
    const read = async <Data>(path: string): Promise<Data> => {
      const { body } = await first().call(`/prometheus/api/v1/${path}`);
      const { data, warnings } = JSON.parse(body) as { data: Data; warnings?: string[] };
      assert.equal(warnings, undefined);
      return data;
    };
    const count = async (name: string): Promise<number> => {
      const range = `start=${(startMs + HOUR_MS) / 1000}&end=${endMs / 1000}&step=1h`;
      const { result } = await read<{ result: { values: [number, string][] }[] }>(
        `query_range?query=count_over_time(${name}[1h])&${range}`,
      );
      return result
        .flatMap(({ values }) => values)
        .reduce((sum, [, value]) => sum + Number(value), 0);
    };
    const expect = async (samples: number, when: string): Promise<void> => {
      assert.deepEqual([await count("up"), await count("latency")], [samples, samples], when);
    };
    const hits = async (): Promise<number> => {
      const { body } = await during(clock, get(server(), "/metrics"));
      return Number(
        /^cortex_frontend_query_result_cache_hits_total\S* (\d+)/m.exec(body)?.[1] ?? 0,
      );
    };

    const sentMinutes = 60 * (HOURS - CUT_OFF_HOURS);
    await send("cut-off", 0, sentMinutes);
    await send("steady", 0, MINUTES);
    const blocksBefore = (await first().localBlocks()).length;
    await clock.advance(2 * MINUTE_MS);
    for (let round = 0; round < 5 && (await hits()) === 0; round++)
      await expect(MINUTES + sentMinutes, "before");
    assert.ok((await hits()) > 0, "the range is cached");

    await send("cut-off", sentMinutes, MINUTES / 2);
    await expect(MINUTES + MINUTES / 2, "half delivered");
    const { disk } = first();
    await first().stop();
    all[0] = launch(bucket, { ...options[0], disk });
    await during(clock, first().app.start());
    await clock.advance(5000);
    await send("cut-off", MINUTES / 2, MINUTES);
    await expect(2 * MINUTES, "at once");
    const exemplars = await read<{ exemplars: unknown[] }[]>("query_exemplars?query=up");
    assert.deepEqual(
      exemplars.map((series) => series.exemplars.length),
      [MINUTES, MINUTES],
    );
    assert.equal(
      (await first().localBlocks()).length,
      blocksBefore,
      "the backlog waits for the next cut",
    );

    for (const one of all) await during(clock, ingesterOf(one).flush());
    await expect(2 * MINUTES, "from blocks");
    const ranges = Math.ceil(endMs / (2 * HOUR_MS)) - Math.floor(startMs / (2 * HOUR_MS));
    assert.ok(
      (await first().localBlocks()).length <= blocksBefore + ranges,
      "one more block for each range",
    );
    await Promise.all(all.map((one) => one.stop()));
  });
}
