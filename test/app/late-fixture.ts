/** An installation with default settings that takes pushes of any age, and whose processes a test stops one by one. */
import assert from "node:assert/strict";
import { must } from "../../src/base/assert.ts";
import { STALE_BITS } from "../../src/wire/histogram.ts";
import { compress } from "../testkit/remote-write.ts";
import { encodeWriteRequest, type TimeSeries } from "../testkit/write-request.ts";
import { during } from "./app-fixture.ts";
import { addressOf, newSite, type Process, type ProcessOptions, TENANT } from "./bucket-fixture.ts";

/** A float of this value is sent as a stale marker, whose bits a number may not keep. */
export const STALE = 1234.5678;

interface Result {
  readonly data: { readonly result: { readonly values: [seconds: number, value: string][] }[] };
  readonly warnings?: string[];
}

export async function newLateSite(
  ids: readonly (string | undefined)[],
  common: Pick<ProcessOptions, "limits" | "config"> = {},
) {
  const { clock, launch, newBucket } = newSite();
  const bucket = newBucket();
  const join = ids.flatMap((id) => (id === undefined ? [] : addressOf(id)));
  const options = ids.map(
    (id): ProcessOptions => ({ ...common, ...(id && { member: { id, join } }) }),
  );
  const all = options.map((one) => launch(bucket, one));
  await during(clock, Promise.all(all.map(({ app }) => app.start())));
  await clock.advance(5000);
  const at = (index: number): Process => must(all.at(index), "there is such a process");
  const post = async (url: string, payload: Buffer, headers: Record<string, string>) => {
    const { app } = must(at(0).app.parts.http, "it has HTTP");
    const request = { url, payload, headers: { "x-scope-orgid": TENANT, ...headers } };
    const { statusCode, body } = await during(clock, app.inject({ method: "POST", ...request }));
    return { status: statusCode, body };
  };
  const tryPush = (...timeseries: TimeSeries[]) => {
    const bytes = Buffer.from(encodeWriteRequest({ timeseries }));
    const standIn = Buffer.from(Float64Array.of(STALE).buffer);
    while (bytes.includes(standIn)) bytes.writeBigUInt64LE(STALE_BITS, bytes.indexOf(standIn));
    const headers = { "content-type": "application/x-protobuf", "content-encoding": "snappy" };
    return post("/api/v1/push", compress(bytes), headers);
  };
  const read = async (path: string): Promise<Result> => {
    const { status, body } = await at(0).call(`/prometheus/api/v1/${path}`);
    assert.equal(status, 200, body);
    return JSON.parse(body) as Result;
  };
  const start = async (index: number, disk = at(index).disk): Promise<void> => {
    all[index] = launch(bucket, { ...options[index], disk });
    await during(clock, at(index).app.start());
  };
  return {
    clock,
    bucket,
    all,
    at,
    post,
    tryPush,
    read,
    start,
    push: async (...timeseries: TimeSeries[]): Promise<void> => {
      const { status, body } = await tryPush(...timeseries);
      assert.equal(status, 200, body);
    },
    /** The points of all series of a range query, which must not warn. */
    range: async (query: string, startMs: number, endMs: number, stepMs: number) => {
      const bounds = `start=${startMs / 1000}&end=${endMs / 1000}&step=${stepMs / 1000}`;
      const { data, warnings } = await read(`query_range?query=${query}&${bounds}`);
      assert.equal(warnings, undefined);
      return data.result.flatMap(({ values }) => values);
    },
    /** Continues on what `kill -9` would have left on the disk. */
    kill: async (index: number): Promise<void> => {
      const left = at(index).disk.copy();
      // A killed process leaves no word of its stop in the bucket.
      bucket.before = () => Promise.reject(new Error("the process is dead"));
      await at(index).stop();
      bucket.before = () => undefined;
      await start(index, left);
      await clock.advance(5000);
    },
    flush: async (): Promise<void> => {
      for (const { app } of all)
        await during(clock, must(app.parts.ingester, "it ingests").ingester.flush());
    },
    maintain: async (): Promise<void> => {
      for (const { app } of all)
        await during(clock, must(app.parts.ingester, "it ingests").ingester.maintain());
    },
    compact: async (): Promise<void> => {
      for (const step of ["compact", "clean"] as const) {
        for (const { app } of all)
          await during(clock, must(app.parts.compactor, "it compacts").compactor[step]());
      }
    },
    stop: () => during(clock, Promise.all(all.map(({ app }) => app.stop()))),
  };
}

export type LateSite = Awaited<ReturnType<typeof newLateSite>>;
