import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { OpError } from "../../src/base/errors.ts";
import { Distributor } from "../../src/distributor/distributor.ts";
import { DISTRIBUTOR_DEFAULTS } from "../../src/distributor/options.ts";
import type { SeriesBatch } from "../../src/rpc/ingester.ts";
import { encodePushFrame } from "../../src/wire/push-frame.ts";
import { LocalAppender } from "../../src/write/local-appender.ts";
import { newAppenderMetrics } from "../../src/write/metrics.ts";
import { IngesterFixture } from "../ingester/ingester-fixture.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { newFixture } from "./fixture.ts";

const NOW = 1_700_000_000_000;

/** A distributor in front of a real ingester. */
async function start(frameBytesMax: number) {
  const fixture = await IngesterFixture.start({ wal: { pendingBytesMax: 2 ** 20 } });
  const { dependencies, clock, setLimits } = newFixture({}, { ha: true });
  const frameSizes: number[] = [];
  const push = (tenant: string, batch: SeriesBatch) => {
    const frame = encodePushFrame(batch);
    frameSizes.push(frame.length);
    return fixture.ingester.pushFrame(tenant, frame);
  };
  const registry = new Registry();
  const metrics = newAppenderMetrics(registry);
  const appender = new LocalAppender({ ingester: { push }, clock, metrics, remoteTimeoutMs: 1 });
  const options = { ...DISTRIBUTOR_DEFAULTS, frameBytesMax };
  const distributor = new Distributor(options, { ...dependencies, registry, appender });
  return { fixture, distributor, frameSizes, setLimits };
}

const day = (value: number) =>
  Array.from({ length: 144 }, (_, i) => [NOW - (143 - i) * 600_000, value + i] as const);

test("a push in pieces stores and answers what it does whole, a day of backfill included [slow]", async () => {
  const body = writeBody(
    namedSeries("ha", { cluster: "c", __replica__: "elected" }, day(1)),
    namedSeries("ha", { cluster: "c", __replica__: "standby" }, day(2)),
    namedSeries("invalid", { "": "no name" }, day(3)),
    ...Array.from({ length: 20 }, (_, i) => namedSeries(`m${i}`, {}, day(i).slice(i))),
    namedSeries("m7", {}, [[NOW, -1]]),
  );
  const whole = await start(2 ** 30);
  const expected = await whole.distributor.push("t", body);
  assert.match(expected.message, /'m7'.*stored: 2834 samples/);
  for (const frameBytesMax of [300, 5000]) {
    const split = await start(frameBytesMax);
    assert.deepEqual(await split.distributor.push("t", body), expected);
    assert.deepEqual(await split.fixture.read("t"), await whole.fixture.read("t"));
    assert.ok(split.frameSizes.every((size) => size <= frameBytesMax));
  }
});

test("a series that can never fit the log gets 413, and the others are stored [slow]", async () => {
  const { distributor, fixture, setLimits } = await start(5000);
  setLimits({ maxLabelValueLength: 2 ** 32 });
  const huge = namedSeries("huge", { a: "x".repeat(2 ** 20) }, day(0));
  const outcome = await distributor.push("t", writeBody(huge, namedSeries("m", {}, day(0))));
  assert.deepEqual([outcome.status, outcome.retryAfterSeconds], [413, undefined]);
  assert.deepEqual(
    Object.values(await fixture.read("t")).map(({ length }) => length),
    [144],
  );
});

test("pieces wait for a full log, and resend labels that the ingester has lost", async (t) => {
  const { distributor, ingester, clock } = newFixture({ frameBytesMax: 1000 });
  t.mock.method(ingester, "push").mock.mockImplementationOnce(async () => {
    ingester.forget();
    throw new OpError("wal-overloaded", "the disk is slow");
  }, 1);
  const pushed = distributor.push("t", writeBody(namedSeries("m", {}, day(0))));
  await clock.advance(1000);
  assert.equal((await pushed).status, 200);
  assert.deepEqual(Object.values(ingester.series("t")), [day(0).slice(52)]);
});
