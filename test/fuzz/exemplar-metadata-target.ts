/** Damages batches of exemplars and metadata. One is refused, or gives items that can be used and round-trip. */
import assert from "node:assert/strict";
import { OpError } from "../../src/base/errors.ts";
import { SeededRandom } from "../../src/base/random.ts";
import { packLabels, unpackLabels } from "../../src/model/exemplars-metadata.ts";
import { BatchReader, BatchWriter } from "../../src/wire/exemplar-metadata-batch.ts";
import { decodeCanonicalLabels } from "../../src/wire/remote-write.ts";
import { Chance } from "./chance.ts";
import type { FuzzTarget, FuzzVerdict } from "./target.ts";

const TEXTS = ["", "a", "trace_id", "é😀", "x".repeat(200)];

export class ExemplarMetadataTarget implements FuzzTarget {
  readonly #seed: number;

  constructor(seed: number) {
    this.#seed = seed;
  }

  run(index: number): FuzzVerdict {
    const chance = new Chance(new SeededRandom(this.#seed + index), [0, 1, 0x7f, 0x80, 0xff]);
    const areExemplars = index % 2 === 0;
    const text = (): string => chance.pick(TEXTS);
    const labels = (): string => packLabels([{ name: text(), value: text() }]);
    const valid = new BatchWriter();
    for (let left = chance.below(4); left >= 0; left--) {
      const timestampMs = chance.pick([-1, 1_700_000_000_000, Number.MAX_SAFE_INTEGER]);
      if (areExemplars)
        valid.exemplar({ series: labels(), timestampMs, value: 1, labels: labels() });
      else valid.metadata({ metricFamily: text(), type: text(), help: text(), unit: text() });
    }
    try {
      (areExemplars ? checkExemplars : checkMetadata)(chance.mutate(valid.written));
      return "accepted";
    } catch (error) {
      if (error instanceof OpError && error.code === "malformed-batch") return "refused";
      throw error;
    }
  }
}

function checkExemplars(bytes: Uint8Array): void {
  const exemplars = [...new BatchReader(bytes).exemplars()];
  const again = new BatchWriter();
  for (const exemplar of exemplars) {
    again.exemplar(exemplar);
    for (const packed of [exemplar.series, exemplar.labels]) {
      assert.deepEqual(unpackLabels(packed), decodeCanonicalLabels(Buffer.from(packed, "latin1")));
    }
  }
  assert.deepEqual([...new BatchReader(again.written).exemplars()], exemplars);
}

function checkMetadata(bytes: Uint8Array): void {
  const entries = [...new BatchReader(bytes).metadata()];
  const again = new BatchWriter();
  for (const entry of entries) again.metadata(entry);
  assert.deepEqual([...new BatchReader(again.written).metadata()], entries);
}
