/** What the Prometheus of e2e/import.e2e.ts cannot be made to write: newer records, and damage. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ByteWriter } from "../../../../src/base/byte-writer.ts";
import { decodeRecord } from "../../../../src/cli/tool/import/wal-record.ts";
import { crc32c } from "../../../../src/kernel/host/crc32c.ts";
import type { Histogram } from "../../../../src/model/histogram.ts";
import { STALE_BITS } from "../../../../src/wire/histogram.ts";
import { asText, HOUR_MS, NOW_MS, Rig } from "./fixture.ts";

const PAGE_BYTES = 32 << 10;
/** 06:00. */
const START_MS = NOW_MS - 6 * HOUR_MS;

function record(type: number, fill: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter();
  writer.byte(type);
  fill(writer);
  return writer.written;
}

function double(value: number | bigint): Uint8Array {
  const bytes = Buffer.alloc(8);
  if (typeof value === "bigint") bytes.writeBigUInt64BE(value);
  else bytes.writeDoubleBE(value);
  return bytes;
}

function series(ref: number, name: string): Uint8Array {
  return record(1, (writer) => {
    writer.uint64(ref);
    writer.uvarint(1);
    for (const text of ["__name__", name]) {
      writer.uvarint(text.length);
      writer.append(Buffer.from(text));
    }
  });
}

function floats(ref: number, samples: readonly (readonly [number, number])[]): Uint8Array {
  return record(2, (writer) => {
    writer.uint64(1000);
    writer.uint64(START_MS);
    for (const [timeMs, value] of samples) {
      writer.varint(ref - 1000);
      writer.varint(timeMs - START_MS);
      writer.append(double(value));
    }
  });
}

function tombstone(ref: number, minTimeMs: number, maxTimeMs: number): Uint8Array {
  return record(3, (writer) => {
    writer.uint64(ref);
    writer.varint(minTimeMs);
    writer.varint(maxTimeMs);
  });
}

function segment(...records: readonly Uint8Array[]): Uint8Array {
  const writer = new ByteWriter();
  for (const bytes of records) {
    for (let at = 0; at < bytes.length;) {
      const room = PAGE_BYTES - (writer.length % PAGE_BYTES);
      if (room <= 7) {
        writer.zeros(room);
        continue;
      }
      const part = bytes.subarray(at, at + room - 7);
      const isLast = at + part.length === bytes.length;
      writer.byte(at === 0 ? (isLast ? 1 : 2) : isLast ? 4 : 3);
      writer.uint16(part.length);
      writer.uint32(crc32c(part));
      writer.append(part);
      at += part.length;
    }
  }
  return writer.written;
}

const at = (hours: number, value = hours): [number, number] => [START_MS + hours * HOUR_MS, value];

test("the WAL is replayed as Prometheus does, up to a record that is still being written", async () => {
  const rig = new Rig();
  await rig.block(1, [[{ __name__: "a" }, [at(-0.5, 7)]]], {}, START_MS);
  await rig.block(2, [[{ __name__: "late" }, [at(5)]]], { hints: ["from-out-of-order"] });
  const long = Array.from({ length: 7000 }, (_, i): [number, number] => [START_MS + 1 + i, i]);
  const bytes = segment(
    ...[series(1, "a"), series(2, "long"), series(3, "moved")],
    // In a block, then accepted, refused for its time, and accepted.
    floats(1, [at(-0.5), at(2), at(1), at(3)]),
    floats(2, long),
    ...[series(4, "a"), floats(4, [at(4), at(5)]), tombstone(1, at(3)[0], at(4)[0])],
    ...[floats(3, [at(1)]), tombstone(3, -(2 ** 63), 2 ** 63)],
    ...[series(5, "moved"), floats(5, [at(2)])],
    floats(1, [at(5.5)]),
  );
  await rig.write("data/wal/00000000", bytes.subarray(0, -3));
  await rig.write("data/wbl/00000000", segment(floats(1, [at(1.5), at(-1), at(2)])));
  const { code, text } = await rig.run("data");
  assert.equal(code, 0, text);
  assert.deepEqual((await rig.stored()).series, {
    "__name__=a": asText([at(-1), at(-0.5, 7), at(1.5), at(2), at(5)]),
    "__name__=late": asText([at(5)]),
    "__name__=long": asText(long),
    "__name__=moved": asText([at(2)]),
  });
});

const parent = (name: string, maxTimeMs: number) => ({
  ulid: name.repeat(26),
  minTimeMs: 0,
  maxTimeMs,
});
const [CUT, BACKFILLED] = [parent("1", at(2)[0]), parent("2", at(3.5)[0] + 1)];

/** The sample at 1 h was in the head's last block, and was deleted there. */
async function rigWithDeletedSample(): Promise<Rig> {
  const rig = new Rig();
  await rig.write("data/wal/00000000", segment(series(1, "a"), floats(1, [at(1), at(3), at(4)])));
  return rig;
}

test("a backfilled block hides no samples of the head, and deleted ones stay deleted", async () => {
  for (const isMerged of [false, true]) {
    const rig = await rigWithDeletedSample();
    const parents = [CUT, BACKFILLED];
    const merged = { level: 2, parents, sources: parents.map(({ ulid }) => ulid) };
    if (!isMerged) await rig.block(1, [[{ __name__: "b" }, [at(0)]]], {}, CUT.maxTimeMs);
    await rig.block(2, [[{ __name__: "rule" }, [at(3.5)]]], isMerged ? merged : {});
    const { code, text } = await rig.run("data");
    assert.equal(code, 0, text);
    assert.deepEqual((await rig.stored()).series["__name__=a"], asText([at(3), at(4)]));
  }
});

test("samples that a block of unknown origin hides are named as left out", async () => {
  const rig = await rigWithDeletedSample();
  const sources = ["3", "4", "5"].map((name) => name.repeat(26));
  const compaction = { level: 3, parents: [CUT, BACKFILLED], sources };
  await rig.block(2, [[{ __name__: "rule" }, [at(3.5)]]], compaction);
  const { code, text } = await rig.run("data");
  assert.equal(code, 1, text);
  assert.match(text, /Left out 1 samples of the WAL up to 2024-10-04T09:30:00Z.*snapshot/s);
  assert.deepEqual((await rig.stored()).series["__name__=a"], asText([at(4)]));
});

for (const [name, middle, reason] of [
  ["a corrupt segment", segment(floats(1, [at(2)])).fill(9, 20, 21), /wrong checksum/],
  ["a truncated segment", segment(floats(1, [at(2)])).subarray(0, -1), /00000001 at byte/],
  ["an unknown record", segment(Uint8Array.of(99)), /record type 99/],
  ["a missing segment", undefined, /lacks the segment before 00000002/],
] as const) {
  test(`of a WAL with ${name}, the rest is imported and the missing hours are named`, async () => {
    const rig = new Rig();
    await rig.write("data/wal/00000000", segment(series(1, "a"), floats(1, [at(0), at(1.5)])));
    if (middle !== undefined) await rig.write("data/wal/00000001", middle);
    await rig.write("data/wal/00000002", segment(floats(1, [at(3.5), at(5)])));
    const { code, text } = await rig.run("data");
    assert.equal(code, 1);
    assert.match(text, /Samples from 2024-10-04T07:00:00Z to 2024-10-04T10:00:00Z are left out/);
    assert.match(text, reason);
    assert.match(text, /curl -X POST \S+\/api\/v1\/admin\/tsdb\/snapshot/);
    const { series: stored } = await rig.stored();
    assert.deepEqual(stored, { "__name__=a": asText([at(0), at(1.5), at(3.5), at(5)]) });
  });
}

test("records with start timestamps, custom buckets and staleness markers are decoded", () => {
  const samplesV2 = (type: number, value: (writer: ByteWriter) => void): Uint8Array =>
    record(type, (writer) => {
      for (const number of [7, 1000, 900]) writer.varint(number);
      value(writer);
      for (const marker of [0, 1, 2]) {
        writer.varint(-1);
        writer.varint(marker);
        writer.byte(marker);
        if (marker === 2) writer.varint(-300);
        value(writer);
      }
    });
  const seen: unknown[] = [];
  const histograms: Histogram[] = [];
  const decode = (bytes: Uint8Array): unknown[] => {
    decodeRecord(
      bytes,
      { file: "wal", offsetBytes: 0 },
      {
        series: () => assert.fail(),
        tombstone: () => assert.fail(),
        float: (ref, timeMs, data, offset) => {
          assert.equal(Buffer.from(data).readBigUInt64BE(offset), STALE_BITS);
          seen.push([ref, timeMs]);
        },
        histogram: (ref, timeMs, histogram) => {
          histograms.push(histogram);
          seen.push([ref, timeMs]);
        },
      },
    );
    return seen.splice(0);
  };
  const expected = [7, 6, 5, 4].map((ref, i) => [ref, 1000 + Math.max(0, i - 1)]);
  assert.deepEqual(decode(samplesV2(11, (writer) => writer.append(double(STALE_BITS)))), expected);
  const custom = samplesV2(12, (writer) => {
    writer.byte(3);
    writer.varint(-53);
    writer.append(double(0));
    writer.append(Uint8Array.of(0, 5));
    writer.append(double(STALE_BITS));
    // One span of two buckets, no negative span, the deltas 3 and -1, no negative bucket, one bound.
    writer.append(Uint8Array.of(1, 0, 2, 0, 2, 6, 1, 0, 1));
    writer.append(double(0.5));
  });
  assert.deepEqual(decode(custom), expected);
  const { resetHint, count, isStale, positiveBuckets, customValues } = histograms[3] as Histogram;
  assert.deepEqual(
    [resetHint, count, isStale, positiveBuckets, customValues],
    [3, 5, true, [3, 2], [0.5]],
  );
});
