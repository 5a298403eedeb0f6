/** Fills a VictoriaMetrics, and has it merge everything, so that it is measured at its best. */
import assert from "node:assert/strict";
import protobuf from "protobufjs";
import { compressSync } from "snappy";
import { pollUntil } from "../../e2e/harness/poll.ts";
import type { Columns } from "../../src/kernel/host/chunk-kernel.ts";
import type { Server } from "../servers/server.ts";
import { metricOf } from "./metrics.ts";
import { type Day, type Labels, STALE_BITS } from "./samples.ts";

const SAMPLE_BYTES = 18;
const REQUEST_BYTES = 4_000_000;
const FLUSH_TIMEOUT_MS = 120_000;
const TIMEOUT_MS = 1_800_000;

export async function fillVictoriaMetrics(
  server: Server,
  days: Iterable<Day> | AsyncIterable<Day>,
): Promise<void> {
  let kept = 0;
  for await (const { series } of days) {
    let request = protobuf.Writer.create();
    for (const one of series) {
      const samples = one.samples();
      kept += keptOf(samples);
      request.uint32(0x0a).bytes(timeSeries(one.labels, samples));
      if (request.len < REQUEST_BYTES && one !== series.at(-1)) continue;
      await post(server.writeUrl, compressSync(Buffer.from(request.finish())));
      request = protobuf.Writer.create();
    }
  }
  const isAt = async (name: string, wanted: number) =>
    (await metricOf([server.url], name)) === wanted ? true : undefined;
  const isStored = async (): Promise<true> => {
    await post(`${server.url}/internal/force_flush`);
    const rows = await metricOf([server.url], 'vm_rows{type="storage/');
    assert.equal(rows, kept, "samples in VictoriaMetrics");
    return true;
  };
  await pollUntil("VictoriaMetrics to store the samples", FLUSH_TIMEOUT_MS, isStored, 250);
  // A forced merge leaves out the parts that a background merge is busy with.
  await pollUntil("background merges", TIMEOUT_MS, () => isAt("vm_active_merges{", 0), 250);
  await post(`${server.url}/internal/force_merge`);
  await pollUntil("the forced merge", TIMEOUT_MS, () => isAt("vm_active_force_merges ", 0), 250);
}

/** VictoriaMetrics discards every NaN that is no stale marker. */
function keptOf({ values }: Columns): number {
  const bits = new BigUint64Array(values.buffer, values.byteOffset, values.length);
  let kept = 0;
  for (let i = 0; i < values.length; i++) {
    if (!Number.isNaN(values[i]) || bits[i] === STALE_BITS) kept++;
  }
  return kept;
}

async function post(url: string, body?: Uint8Array): Promise<void> {
  const response = await fetch(url, { method: "POST", body: body ?? null });
  assert.ok(response.ok, `${url} answered ${response.status}: ${await response.text()}`);
}

/** A `TimeSeries` of remote write. Values are copied as bits, which keeps stale markers. */
function timeSeries(labelSet: Labels, { times, values }: Columns): Uint8Array {
  const labels = protobuf.Writer.create();
  for (const [name, value] of Object.entries(labelSet)) {
    labels.uint32(0x0a).fork().uint32(0x0a).string(name).uint32(0x12).string(value).ldelim();
  }
  const words = new Uint32Array(values.buffer, values.byteOffset, 2 * values.length);
  const out = new Uint8Array(SAMPLE_BYTES * times.length);
  const view = new DataView(out.buffer);
  for (let i = 0, at = 0; i < times.length; i++, at += SAMPLE_BYTES) {
    out[at] = 0x12;
    out[at + 1] = SAMPLE_BYTES - 2;
    out[at + 2] = 0x09;
    view.setUint32(at + 3, words[2 * i] as number, true);
    view.setUint32(at + 7, words[2 * i + 1] as number, true);
    out[at + 11] = 0x10;
    let rest = times[i] as number;
    for (let byte = 12; byte < SAMPLE_BYTES; byte++) {
      const higher = Math.floor(rest / 128);
      out[at + byte] = rest - 128 * higher + (byte < SAMPLE_BYTES - 1 ? 128 : 0);
      rest = higher;
    }
  }
  return Buffer.concat([labels.finish(), out]);
}
