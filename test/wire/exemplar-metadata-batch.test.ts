import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { packLabels, unpackLabels } from "../../src/model/exemplars-metadata.ts";
import { BatchReader, BatchWriter } from "../../src/wire/exemplar-metadata-batch.ts";
import { decodeCanonicalLabels } from "../../src/wire/remote-write.ts";

const text = fc.oneof(fc.string(), fc.string({ unit: "binary", maxLength: 200, size: "max" }));
const plain = <Value extends object>(value: Value): Value => ({ ...value });
const labels = (minLength: number) =>
  fc.array(fc.record({ name: text, value: text }).map(plain), { minLength, maxLength: 3 });

test("packed labels are canonical label bytes, as protobufjs reads them", async () => {
  await fc.assert(
    fc.property(labels(0), (original) => {
      const packed = packLabels(original);
      assert.deepEqual(decodeCanonicalLabels(Buffer.from(packed, "latin1")), original);
      assert.deepEqual(unpackLabels(packed), original);
    }),
  );
});

test("exemplars round-trip", async () => {
  const exemplar = fc.record({
    series: fc.oneof(labels(1), fc.constant([{ name: "a", value: "b" }])).map(packLabels),
    timestampMs: fc.maxSafeInteger(),
    value: fc.double(),
    labels: labels(0).map(packLabels),
  });
  await fc.assert(
    fc.property(fc.array(exemplar.map(plain), { maxLength: 5 }), (exemplars) => {
      const writer = new BatchWriter();
      for (const one of exemplars) writer.exemplar(one);
      assert.deepEqual([...new BatchReader(writer.written).exemplars()], exemplars);
    }),
  );
});

test("metadata round-trips", async () => {
  const entry = fc.record({ metricFamily: text, type: text, help: text, unit: text });
  await fc.assert(
    fc.property(fc.array(entry.map(plain), { maxLength: 5 }), (entries) => {
      const writer = new BatchWriter();
      for (const one of entries) writer.metadata(one);
      assert.deepEqual([...new BatchReader(writer.written).metadata()], entries);
    }),
  );
});
