/** What an ingester tells rulers about one of a tenant's several senders. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { asJoinable, joinFrames } from "../../src/wire/joined-frame.ts";
import { encodePushFrame } from "../../src/wire/push-frame.ts";
import { type BatchSeries, seriesBatch } from "../testkit/series-batch.ts";
import { IngesterFixture } from "./ingester-fixture.ts";

const STALE_BITS = 0x7ff0000000000002n;

/** A tenant with a sender that pushes every 5 s throughout. */
async function setUp() {
  const fixture = await IngesterFixture.start();
  const { clock, ingester } = fixture;
  const startMs = clock.nowMs();
  let second = 0;
  const seriesOf = (sender: string, count: number, seconds = [second]): BatchSeries[] =>
    Array.from({ length: count }, (_, id) => ({
      labels: { __name__: "m", sender, id: `${id}` },
      samples: seconds.map((one) => [startMs + one * 1000, 1]),
    }));
  const send = (sender: string, count = 8, seconds = [second]) =>
    fixture.push("t", seriesOf(sender, count, seconds));
  /** Runs `act` every 5 s. Returns by second what a rule with the default offset would wait for: the second of the owed sample. */
  const until = async (last: number, act: (second: number) => unknown = () => {}) => {
    const waits = new Map<number, number>();
    while (second < last) {
      second += 5;
      await clock.advance(startMs + second * 1000 - clock.nowMs());
      await send("steady");
      await act(second);
      const owed = ((ingester.senderProgress("t")?.owedMs ?? Infinity) - startMs) / 1000;
      if (owed <= second - 10) waits.set(second, owed);
    }
    return waits;
  };
  return { ingester, seriesOf, send, until };
}

const span = (waits: Map<number, number>) => [[...waits.keys()][0], [...waits.keys()].at(-1)];

test("a sender owes samples from its second push on, until its whole backlog has come", async () => {
  const { send, until } = await setUp();
  const waits = await until(70, (now) => (now === 15 || now === 30) && send("a"));
  assert.deepEqual([span(waits), new Set(waits.values())], [[55, 70], new Set([45])]);
  assert.deepEqual([...(await until(75, () => send("a", 8, [45])))], [[75, 60]]);
  assert.equal((await until(80, () => send("a", 8, [60, 75]))).size, 0);
});

test("a sender that has gone for good is waited for once", async () => {
  const { send, until } = await setUp();
  const waits = await until(400, (now) => now <= 60 && now % 15 === 0 && send("a"));
  assert.deepEqual(span(waits), [85, 200]);
});

test("a sender that is always late owes samples, unless it is over two minutes late", async () => {
  const { send, until } = await setUp();
  assert.equal((await until(60, (now) => send("a", 8, [now - 300]))).size, 0);
  const waits = await until(120, (now) => send("b", 8, [now - 40]));
  assert.equal(waits.get(120), 85);
});

test("nothing is owed for a single push, a rare sender, a series that ends, or rule results", async () => {
  const { ingester, seriesOf, send, until } = await setUp();
  const waits = await until(700, async (now) => {
    if (now === 60) await send("once", 8, [15, 30, 45, 60]);
    if (now % 300 === 0) await send("rare", 8, [now - 30, now - 15, now]);
    if (now % 60 === 0) await send("slow");
    await send("shrinking", Math.max(1, 30 - now / 5));
    if (now > 50) return;
    await ingester.push("t", { ...seriesBatch(seriesOf("rule", 8), true), isRuleResult: true });
    const target = seriesBatch(seriesOf("target", 8), true);
    if (now === 50) new BigUint64Array(target.values.buffer).fill(STALE_BITS);
    await ingester.push("t", target);
  });
  assert.deepEqual([...waits], []);
});

test("senders that come and go stop delaying rules, and a larger one is still waited for [slow]", async () => {
  const { send, until } = await setUp();
  const churn = async (now: number): Promise<void> => {
    await send(`pod-${Math.floor(now / 60)}`);
    if (now <= 900) await send("large", 20);
  };
  assert.deepEqual(span(await until(900, churn)), [70, 365]);
  assert.equal((await until(930, churn)).get(930), 905);
  // Half an hour after the last has left, small senders count again.
  await until(3000);
  const waits = await until(3060, (now) => now <= 3020 && send("small"));
  assert.equal(waits.get(3060), 3025);
});

test("a sender that pauses again and again is waited for only if it brings backlogs [slow]", async () => {
  for (const hasBacklog of [true, false]) {
    const { send, until } = await setUp();
    const backlog: number[] = [];
    const act = async (now: number): Promise<void> => {
      const isPause = now % 100 > 30;
      if (hasBacklog || !isPause) backlog.push(now);
      if (!isPause) await send("a", 8, backlog.splice(0));
    };
    await until(500, act);
    assert.equal((await until(600, act)).get(590), hasBacklog ? 535 : undefined);
  }
});

test("a sender is missed also if its pushes were a small part of joined ones", async () => {
  const { ingester, seriesOf, send, until } = await setUp();
  const frameOf = (sender: string, count: number) =>
    must(asJoinable(encodePushFrame(seriesBatch(seriesOf(sender, count), false))), "it is plain");
  const waits = await until(50, async (now) => {
    if (now > 5 && now <= 30)
      await ingester.pushFrame(
        "t",
        joinFrames([frameOf("b", 200), frameOf("a", 1), frameOf("c", 200)]),
      );
    else for (const sender of now === 5 ? "abc" : "bc") await send(sender, 200);
  });
  assert.deepEqual([span(waits), waits.get(50)], [[45, 50], 35]);
});

test("one of 3,000 senders is missed [slow]", async () => {
  const { ingester, seriesOf, send, until } = await setUp();
  const others = Array.from({ length: 3000 }, (_, at) => `s${at}`);
  const waits = await until(30, async (now) => {
    const frames = others.flatMap(
      (sender) => asJoinable(encodePushFrame(seriesBatch(seriesOf(sender, 1), false))) ?? [],
    );
    if (now > 5) await ingester.pushFrame("t", joinFrames(frames));
    else
      await ingester.push(
        "t",
        seriesBatch(
          others.flatMap((one) => seriesOf(one, 1)),
          true,
        ),
      );
    if (now <= 15) await send("a");
  });
  assert.deepEqual([...waits], [[30, 20]]);
});
