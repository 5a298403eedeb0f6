import assert from "node:assert/strict";
import { test } from "node:test";
import { ExemplarBuffer } from "../../src/ingester/exemplars-metadata/exemplar-buffer.ts";
import { repairPageOf } from "../../src/ingester/exemplars-metadata/log.ts";
import { MetadataSet } from "../../src/ingester/exemplars-metadata/metadata-set.ts";
import { packLabels } from "../../src/model/exemplars-metadata.ts";
import type { ExemplarPageRequest } from "../../src/rpc/repair.ts";
import { BATCH_TYPE, BatchReader } from "../../src/wire/exemplar-metadata-batch.ts";

const COUNT = 4500;
const ROOM = { metricsMax: Infinity, perMetricMax: Infinity, sizeMaxBytes: Infinity };

test("repair pages hold every exemplar and metadata entry once, whatever the clock did", () => {
  const [exemplars, metadata] = [new ExemplarBuffer(), new MetadataSet()];
  const series = packLabels([{ name: "__name__", value: "m" }]);
  for (let at = 0; at < COUNT; at++) {
    exemplars.add({ series, timestampMs: at, value: at, labels: "" }, 1 + (at % 7));
    metadata.add({ metricFamily: `m${at}`, type: "gauge", help: "", unit: "" }, 1, ROOM);
  }
  const found: (number | string)[] = [];
  let pages = 0;
  for (let next: ExemplarPageRequest | undefined = { afterMs: 0 }; next; pages++) {
    const page = repairPageOf({ name: "t", createdAtMs: 0, exemplars, metadata }, next);
    for (const { type, batch } of page.records) {
      const reader = new BatchReader(batch);
      if (type === BATCH_TYPE.exemplars)
        for (const one of reader.exemplars()) found.push(one.value);
      else for (const one of reader.metadata()) found.push(one.metricFamily);
    }
    next = page.next;
  }
  assert.deepEqual([found.length, new Set(found).size, pages], [2 * COUNT, 2 * COUNT, 5]);
});
