/** What an ingester tells rulers about a tenant's senders. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { crc32c } from "../../src/kernel/host/crc32c.ts";
import { CRC_BYTES, FLAG_FIRST_ROWS } from "../../src/kernel/layout/push-frame.ts";
import { asJoinable, joinFrames } from "../../src/wire/joined-frame.ts";
import { decodePushFrame, encodePushFrame } from "../../src/wire/push-frame.ts";
import { type BatchSeries, seriesBatch } from "../testkit/series-batch.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

function seriesAt(name: string, timeMs: number): BatchSeries[] {
  return [{ labels: { __name__: name }, samples: [[timeMs, 1]] }];
}

test("the progress is that of senders alone, and outlasts a restart", async () => {
  const fixture = await IngesterFixture.start();
  const { clock, ingester } = fixture;
  const sentMs = clock.nowMs() - 2000;
  const record = () =>
    ingester.push("t", { ...seriesBatch(seriesAt("r", clock.nowMs()), true), isRuleResult: true });
  await record();
  assert.equal(ingester.senderProgress("t"), undefined);
  await fixture.push("t", seriesAt("m", sentMs));
  await clock.advance(5000);
  await record();
  assert.deepEqual(ingester.senderProgress("t"), { sentMs, idleMs: 5000 });
  const again = await IngesterFixture.start({ clock, files: fixture.files.copy() });
  assert.deepEqual(again.ingester.senderProgress("t"), { sentMs, idleMs: clock.nowMs() - sentMs });
});

test("a sender whose clock is ahead has come only as far as its last push", async () => {
  const fixture = await IngesterFixture.start();
  const sentMs = fixture.clock.nowMs();
  await fixture.push("t", seriesAt("m", sentMs + 300_000));
  await fixture.clock.advance(5000);
  assert.deepEqual(fixture.ingester.senderProgress("t"), { sentMs, idleMs: 5000 });
});

test("a joined frame of 0.5.0, which marks its first rows, is stored", async () => {
  const fixture = await IngesterFixture.start();
  const sentMs = fixture.clock.nowMs();
  const parts = [];
  for (const name of ["a", "b"]) {
    await fixture.push("t", seriesAt(name, sentMs - 1000));
    parts.push(must(asJoinable(encodePushFrame(seriesBatch(seriesAt(name, sentMs), false))), name));
  }
  const plain = Buffer.from(joinFrames(parts));
  const marked = Buffer.concat([plain.subarray(0, -CRC_BYTES), Buffer.of(0b11, 0, 0, 0, 0)]);
  marked.writeUInt16LE(plain.readUInt16LE(6) | FLAG_FIRST_ROWS, 6);
  marked.writeUInt32LE(crc32c(marked.subarray(0, -CRC_BYTES)), marked.length - CRC_BYTES);
  assert.deepEqual(decodePushFrame(marked), decodePushFrame(plain));
  const { rejected, unknownSeries } = await fixture.ingester.pushFrame("t", marked);
  assert.deepEqual([rejected.length, unknownSeries.length], [0, 0]);
  assert.equal(fixture.ingester.senderProgress("t")?.sentMs, sentMs);
});
