/** `node tools/write-histogram-chunks.ts PROMETHEUS`: has that binary write test/kernel/testdata/histogram-chunks.json.gz. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import * as fc from "fast-check";
import protobuf from "protobufjs";
import { CUSTOM_BUCKETS_SCHEMA, type Histogram, RESET_HINT } from "../src/model/histogram.ts";
import { encodeHistogram } from "../src/wire/histogram.ts";
import { histogram, histogramRuns } from "../test/testkit/histograms.ts";
import { namedSeries, writeBody } from "../test/testkit/remote-write.ts";

/** 20 minutes before the end of a block range. */
const START_MS = 1_700_006_400_000 - 20 * 60_000;
const timeOf = (i: number): number => START_MS + 15_000 * i + ((i * i) % 11);

const run = (length: number, make: (i: number) => Partial<Histogram>): Histogram[] =>
  Array.from({ length }, (_, i) => histogram({ sum: i * 1.1, ...make(i) }));
const growing = (i: number, length: number): number[] =>
  Array.from({ length }, (_, k) => i * k * 3 + ((i * i * (k + 1)) % (3 * k + 1)));
const edges = [
  0,
  1,
  ...[2, 5, 8, 11, 17, 24].flatMap((bits) => [-1, 0, 1].map((by) => 2 ** bits + by)),
];

const series: Histogram[][] = [
  ...(await fc.sample(histogramRuns(40), { seed: 1, numRuns: 20 })),
  ...[false, true].flatMap((isFloat) => [
    run(200, (i) => ({ isFloat, schema: 3, positiveBuckets: growing(i, 12 + (i >> 5)) })),
    run(30, (i) => ({ isFloat, negativeBuckets: growing(i, 150) })),
    run(100, (i) => ({
      isFloat,
      resetHint: RESET_HINT.gauge,
      positiveBuckets: growing((i * 7) % 13, 3 + (i % 9)),
    })),
    run(8, (i) => ({
      isFloat,
      resetHint: i === 4 ? RESET_HINT.reset : RESET_HINT.noReset,
      positiveBuckets: [i],
    })),
    run(8, (i) => ({ isFloat, positiveBuckets: i % 2 === 0 ? [i, 0, 0] : [i] })),
    run(8, (i) => ({
      isFloat,
      zeroThreshold: [2 ** -244, 2 ** -243, 2 ** 10, 2 ** 11][i >> 1] ?? 0,
      zeroCount: i,
    })),
    run(3, (i) => ({
      isFloat,
      schema: CUSTOM_BUCKETS_SCHEMA,
      customValues: [-1, 0, 0.0005, 0.001, 33554.43, 33554.431],
      positiveBuckets: [i, i],
    })),
    run(6, (i) => ({ isFloat, positiveBuckets: [2 ** (52 + 2 * i)] })),
  ]),
  run(3 * edges.length, (i) => ({
    resetHint: RESET_HINT.gauge,
    positiveBuckets: [i % 3 === 1 ? (edges[Math.floor(i / 3)] ?? 0) : 0],
  })),
];

const folder = mkdtempSync(join(tmpdir(), "histogram-chunks-"));
writeFileSync(join(folder, "config.yml"), "");
const prometheus = spawn(process.argv[2] ?? "prometheus", [
  `--config.file=${folder}/config.yml`,
  `--storage.tsdb.path=${folder}/data`,
  "--web.listen-address=127.0.0.1:0",
  "--web.enable-remote-write-receiver",
  "--web.enable-admin-api",
  "--enable-feature=native-histograms",
]);
try {
  let address: string | undefined;
  for await (const line of createInterface(prometheus.stderr)) {
    address ??= /"Listening on".* address=(\S+)/.exec(line)?.[1];
    if (address !== undefined) break;
  }
  prometheus.stderr.resume();
  while (!(await fetch(`http://${address}/-/ready`)).ok) await setTimeout(100);
  const messages = series.map((all) => all.map((one, i) => encodeHistogram(one, timeOf(i))));
  for (let i = 0; messages.some((all) => i <= all.length); i++) {
    const rows = messages.map((all, n) => ({
      ...namedSeries(`h${1000 + n}`, {}, i === all.length ? [[timeOf(i), 0]] : []),
      histograms: all.slice(i, i + 1),
    }));
    const response = await fetch(`http://${address}/api/v1/write`, {
      method: "POST",
      body: new Uint8Array(writeBody(...rows)),
    });
    assert.equal(response.status, 204, await response.text());
  }
  // A snapshot copies closed chunks as they are, which is why each series ends with a float.
  await fetch(`http://${address}/api/v1/admin/tsdb/snapshot`, { method: "POST" });
  const only = (path: string): string => join(path, readdirSync(path)[0] ?? "");
  const reader = protobuf.Reader.create(
    readFileSync(join(only(only(`${folder}/data/snapshots`)), "chunks/000001")),
  ).skip(8);
  const fixtures = messages.map((all) => {
    const chunks: string[] = [];
    for (let left = all.length + 1; left > 0; reader.skip(4)) {
      const length = 1 + reader.uint32();
      const chunk = Buffer.from(reader.buf.subarray(reader.pos, reader.skip(length).pos));
      if (chunk[0] !== 1) chunks.push(chunk.toString("base64"));
      left -= chunk.readUInt16BE(1);
    }
    return { messages: all.map((message) => Buffer.from(message).toString("base64")), chunks };
  });
  assert.equal(reader.pos, reader.len);
  writeFileSync(
    "test/kernel/testdata/histogram-chunks.json.gz",
    gzipSync(JSON.stringify(fixtures)),
  );
} finally {
  prometheus.kill();
  await once(prometheus, "exit");
  rmSync(folder, { recursive: true });
}
