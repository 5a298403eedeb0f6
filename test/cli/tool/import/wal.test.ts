/** What the Prometheus of e2e/import.e2e.ts cannot be made to write: newer records, and damage. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ByteWriter } from "../../../../src/base/byte-writer.ts";
import { decodeRecord } from "../../../../src/cli/tool/import/wal-record.ts";
import type { Histogram } from "../../../../src/model/histogram.ts";
import { STALE_BITS } from "../../../../src/wire/histogram.ts";
import { asText, Rig } from "./fixture.ts";
import { at, double, floats, record, START_MS, segment, series, tombstone } from "./wal-files.ts";

test("the WAL is replayed as Prometheus does, up to a record that is still being written [slow]", async () => {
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

/** The samples at 1 h were in the head's last block, where that of `a` was deleted. */
async function rigWithDeletedSample(): Promise<Rig> {
  const rig = new Rig();
  const records = [
    series(1, "a"),
    series(2, "b"),
    floats(2, [at(1)]),
    floats(1, [at(1), at(3), at(4)]),
  ];
  await rig.write("data/wal/00000000", segment(...records));
  return rig;
}

const B = [{ __name__: "b" }, [at(1)]] as const;
const RULE = [{ __name__: "rule" }, [at(3.5)]] as const;
const mergeOf = (...parents: ReturnType<typeof parent>[]) => ({
  level: 2,
  parents,
  sources: parents.map(({ ulid }) => ulid),
});

async function importedA(rig: Rig): Promise<unknown> {
  const { code, text } = await rig.run("data");
  assert.equal(code, 0, text);
  return (await rig.stored()).series["__name__=a"];
}

test("a backfilled block hides no samples of the head, and deleted ones stay deleted [slow]", async () => {
  const sources = ["3", "4", "5"].map((name) => name.repeat(26));
  const twice = { level: 3, parents: [parent("3", at(0)[0]), BACKFILLED], sources };
  for (const merged of [undefined, mergeOf(CUT, BACKFILLED), twice]) {
    const rig = await rigWithDeletedSample();
    if (merged === undefined) await rig.block(1, [B], {}, CUT.maxTimeMs);
    await rig.block(7, merged ? [B, RULE] : [RULE], merged);
    assert.deepEqual(await importedA(rig), asText([at(3), at(4)]));
  }
});

test("a block that ends at a round time is not the head's cut for that alone [slow]", async () => {
  const late = (hours: number) => mergeOf(parent("3", at(hours)[0]), parent("4", at(hours)[0]));
  for (const [compaction, endHours, lastHours] of [
    // Out-of-order blocks that were merged, and end after the head or just before its end.
    [late(6), 6, 4],
    [late(4), 4, 4.5],
    // A block of another server.
    [{}, 4, 5.5],
  ] as const) {
    const rig = await rigWithDeletedSample();
    await rig.write("data/wal/00000001", segment(floats(2, [at(lastHours)])));
    await rig.block(1, [B], {}, CUT.maxTimeMs);
    await rig.block(7, [[{ __name__: "a" }, [at(2.5)]]], compaction, at(endHours)[0]);
    assert.deepEqual(await importedA(rig), asText([at(2.5), at(3), at(4)]));
  }
});

test("samples that a merged block may have lost by a deletion are named as left out", async () => {
  const rig = await rigWithDeletedSample();
  await rig.block(7, [RULE], mergeOf(CUT, BACKFILLED));
  const { code, text } = await rig.run("data");
  assert.equal(code, 1, text);
  assert.match(text, /Left out 2 samples of the WAL up to 2024-10-04T08:00:00Z.*snapshot/s);
  assert.deepEqual((await rig.stored()).series["__name__=a"], asText([at(3), at(4)]));
});

test("a deletion before the head's cut does not hide samples that came late after it", async () => {
  const rig = await rigWithDeletedSample();
  await rig.block(1, [B], {}, CUT.maxTimeMs);
  await rig.write(
    "data/wal/00000001",
    segment(tombstone(1, at(0)[0], at(1.5)[0]), tombstone(1, at(3)[0], at(3.5)[0])),
  );
  await rig.write("data/wbl/00000000", segment(floats(1, [at(0.5)])));
  const { text } = await rig.run("data");
  assert.match(
    text,
    /1 samples that were deleted.*2 samples of the WAL .* moved to blocks.*counts match/s,
  );
  assert.deepEqual((await rig.stored()).series["__name__=a"], asText([at(0.5), at(4)]));
});

test("a checkpoint's minimum time is a server's cut, but not an agent's", async () => {
  for (const isAgent of [false, true]) {
    const rig = new Rig();
    const minValidTime = record(14, (writer) => writer.uint64(at(2)[0]));
    const checkpoint = segment(minValidTime, series(1, "a"), floats(1, [at(2, 0)]));
    await rig.write("data/wal/checkpoint.00000000/00000000", checkpoint);
    await rig.write("data/wal/00000001", segment(floats(1, [at(1), at(3), at(2.5)])));
    if (!isAgent) await rig.disk.makeDirectory("data/chunks_head");
    const expected = isAgent ? [at(1), at(2, 0), at(2.5), at(3)] : [at(2, 0), at(3)];
    assert.deepEqual(await importedA(rig), asText(expected));
  }
});

test("the zeros in an agent's checkpoint from memory are not samples", async () => {
  const rig = new Rig();
  const checkpoint = segment(
    series(1, "a"),
    floats(1, [at(2, 0)]),
    series(2, "b"),
    floats(2, [at(0, 0)]),
  );
  await rig.write("data/wal/checkpoint.00000000/00000000", checkpoint);
  await rig.write("data/wal/00000001", segment(floats(1, [at(1), at(2), at(3)])));
  await importedA(rig);
  assert.deepEqual((await rig.stored()).series, { "__name__=a": asText([at(1), at(2), at(3)]) });
});

test("a series that comes back while it is evicted keeps its new samples", async () => {
  const rig = new Rig();
  await rig.block(1, [[{ __name__: "a" }, [at(1)]]], { hints: ["from-stale-series"] });
  const before = [series(1, "a"), floats(1, [at(1)]), series(2, "a"), floats(2, [at(2)])];
  await rig.write(
    "data/wal/00000000",
    segment(...before, tombstone(1, -(2 ** 63), 2 ** 63), floats(2, [at(3)])),
  );
  assert.deepEqual(await importedA(rig), asText([at(1), at(2), at(3)]));
});

test("a sample may precede its series, and one without any is a loss", async () => {
  const rig = new Rig();
  await rig.write(
    "data/wal/00000000",
    segment(floats(1, [at(1)]), series(1, "a"), floats(1, [at(2)])),
  );
  assert.deepEqual(await importedA(rig), asText([at(1), at(2)]));

  await rig.write("data/wal/00000001", segment(floats(2, [at(3)])));
  await rig.write("data/wal/00000002", segment(series(2, "after_a_restart")));
  await rig.write("data/wbl/00000000", segment(floats(3, [at(0)])));
  const { code, text } = await rig.run("data");
  assert.equal(code, 1, text);
  assert.match(text, /Left out 2 samples of the WAL, which lacks the labels/);
  assert.doesNotMatch(text, /The counts match/);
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
        truncation: () => assert.fail(),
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
