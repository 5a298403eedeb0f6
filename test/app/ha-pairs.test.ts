/** With default settings an HA pair is counted once, and nothing else is dropped. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { namedSeries, type SamplePairs } from "../testkit/remote-write.ts";
import type { TimeSeries } from "../testkit/write-request.ts";
import { during, push } from "./app-fixture.ts";
import { addressOf, MINUTE_MS, newSite, type Process, TENANT } from "./bucket-fixture.ts";

async function started(ids: readonly string[] = []) {
  const { clock, launch, newBucket } = newSite();
  const [bucket, join] = [newBucket(), ids.map(addressOf)];
  const all =
    ids.length > 0 ? ids.map((id) => launch(bucket, { member: { id, join } })) : [launch(bucket)];
  await during(clock, Promise.all(all.map(({ app }) => app.start())));
  await clock.advance(5000);
  const first = must(all[0], "there is a process");
  const send = async (series: readonly TimeSeries[], { app }: Process = first): Promise<number> =>
    (await during(clock, push(must(app.parts.http, "it has HTTP"), TENANT, 0, series))).status;
  const up = (labels: Record<string, string>, samples: SamplePairs = [[clock.nowMs(), 1]]) =>
    namedSeries("up", labels, samples);
  const valueOf = async (query: string): Promise<number> => {
    const { body } = await first.call(
      `/prometheus/api/v1/query?query=${encodeURIComponent(query)}`,
    );
    return Number(/,"(\d+)"\]/.exec(body)?.[1] ?? assert.fail(body));
  };
  const stop = () => Promise.all(all.map((one) => one.stop()));
  return { clock, all, first, send, up, valueOf, stop };
}

test("a pair that sends to two members is counted once [slow]", async () => {
  const { clock, all, send, up, valueOf, stop } = await started(["a", "b", "c"]);
  assert.equal(await send([up({ cluster: "eu", __replica__: "1" })], all[0]), 200);
  await clock.advance(2000);
  assert.equal(await send([up({ cluster: "eu", __replica__: "2" })], all[1]), 202);
  assert.equal(await valueOf('sum(up{__replica__=""})'), 1);
  assert.equal(await valueOf("sum(up)"), 1);
  await stop();
});

test("series with one of the labels are stored as they are, and leave no state [slow]", async () => {
  const { first, send, up, valueOf } = await started();
  const halves = [{ cluster: "eu" }, { cluster: "us" }, { __replica__: "1" }, { __replica__: "2" }];
  assert.equal(await send(halves.map((labels) => up(labels))), 200);
  assert.equal(await valueOf("sum(up)"), 3);
  assert.equal(await valueOf('sum(up{__replica__="1"}) + sum(up{__replica__="2"})'), 2);
  assert.deepEqual(first.app.parts.cluster?.store.keys("ha-tracker/"), []);
});

test("one request may have hundreds of pairs, and long names [slow]", async () => {
  const { send, up, valueOf } = await started();
  const long = "x".repeat(1000);
  const clusters = Array.from(
    { length: 300 },
    (_, index) => `${index % 2 === 0 ? long : ""}${index}`,
  );
  const pairs = clusters.flatMap((cluster) =>
    [1, 2].map((n) => up({ cluster, __replica__: `${long}${n}` })),
  );
  assert.equal(await send([up({}), ...pairs]), 200);
  assert.equal(await valueOf("sum(up)"), 301);
});

test("a pair's backlog is stored once, whichever replica returns first [slow]", async () => {
  const { clock, send, up, valueOf } = await started();
  const startMs = clock.nowMs() - 600 * MINUTE_MS;
  const minutes = (replica: string, from: number, to: number): TimeSeries[] =>
    Array.from({ length: to - from }, (_, at) =>
      up({ cluster: "eu", __replica__: replica }, [
        [startMs + (from + at) * MINUTE_MS + 1000 * Number(replica), 1],
      ]),
    );
  assert.equal(await send(minutes("1", 0, 100)), 200);
  assert.equal(await send([namedSeries("other", {}, [[clock.nowMs(), 1]])]), 200);
  await clock.advance(MINUTE_MS);
  // Concurrent queues can deliver a later part first.
  assert.equal(await send(minutes("2", 90, 200)), 200);
  assert.equal(await send(minutes("2", 400, 600)), 200);
  assert.equal(await send(minutes("2", 200, 400)), 200);
  assert.equal(await send(minutes("1", 100, 400)), 202);
  // The new replica's scrape just after the old one's last continues the series.
  assert.equal(await valueOf("sum(count_over_time(up[11h]))"), 601);
});

test("two pairs with one value of cluster are both stored, each once [slow]", async () => {
  const { clock, send, up, valueOf } = await started();
  const of = (replica: string) =>
    up({ cluster: "main", __replica__: replica, instance: `db-${replica.slice(0, 2)}` });
  for (let scrape = 0; scrape < 10; scrape++) {
    const statuses: number[] = [];
    for (const replica of ["eu-0", "us-0", "eu-1", "us-1"]) {
      statuses.push(await send([of(replica)]));
      await clock.advance(3750);
    }
    assert.deepEqual(statuses, [200, 200, 202, 202]);
  }
  assert.equal(await valueOf("sum(up)"), 2);
  assert.equal(await valueOf("sum(count_over_time(up[1h]))"), 20);
});

test("a standby fills in for the series that the elected replica stops sending, also with a member down [slow]", async () => {
  const { clock, all, send, up, valueOf, stop } = await started(["a", "b", "c"]);
  const of = (replica: string, instance: string) =>
    up({ cluster: "main", __replica__: replica, instance });
  const backlog: TimeSeries[] = [];
  for (let scrape = 0; scrape < 20; scrape++) {
    if (scrape === 8) await all[2]?.stop();
    assert.equal(await send([of("a", "eu")], all[scrape % 2]), 200);
    backlog.push(of("a", "us"));
    if (scrape < 5 || scrape > 14) assert.equal(await send(backlog.splice(0)), 200);
    await clock.advance(5000);
    await send([of("b", "eu"), of("b", "us")], all[(scrape + 1) % 2]);
    await clock.advance(10_000);
    if (scrape === 14) assert.equal(await valueOf('count_over_time(up{instance="us"}[1m])'), 4);
  }
  assert.equal(await valueOf('count_over_time(up{instance="eu"}[1h])'), 20);
  // Of a: scrapes 0 to 4, and from 15 on. Of b: 4 to 14, so the change of replicas adds one sample.
  assert.equal(await valueOf('count_over_time(up{instance="us"}[1h])'), 21);
  await stop();
});
