/** A rule never sees what a later rule of its group has written at its own time. With the real engine and head. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { labelsOfRecord } from "../../src/ruler/eval/label-sets.ts";
import { hiddenFromEarlier } from "../../src/ruler/eval/rule-order.ts";
import { SeriesAppender } from "../../src/write/series.ts";
import { START_MS, World } from "./fixture.ts";
import { start } from "./whole-app.ts";

const CONFIG = "/prometheus/config/v1/rules/ns";
const GROUP = { name: "g", interval: "10s", align_evaluation_time_on_interval: true };

test("evaluations that a longer offset repeats give the same results [slow]", async () => {
  const { call, data, groups, toNextTen, stop } = await start();
  const rules = [
    { alert: "Instant", expr: "vector(time()) - on() prev == 10" },
    { alert: "Range", expr: "count_over_time(prev[30s]) == 2" },
    { alert: "Timestamp", expr: "time() - timestamp(prev) == 10" },
    { record: "stuck", expr: "vector(time()) == on() prev" },
    { record: "prev", expr: "vector(time())" },
    { alert: "After", expr: "vector(time()) == on() prev" },
  ];
  const alerts = async () =>
    (await groups())[0]?.rules.flatMap(
      (rule) => rule.alerts?.map(({ activeAt }) => activeAt) ?? [],
    );
  await call("POST", CONFIG, { ...GROUP, query_offset: "0s", rules });
  for (let round = 0; round < 8; round++) await toNextTen();
  const before = await alerts();
  assert.equal(before?.length, 4);
  await call("POST", CONFIG, { ...GROUP, query_offset: "30s", rules });
  for (let round = 0; round < 5; round++) {
    await toNextTen();
    assert.deepEqual(await alerts(), before);
  }
  assert.deepEqual((await data("query?query=stuck[1h]")).result, []);
  await stop();
});

/** The rulers of a `World` on the engine and head of a whole program, where a later write replaces an earlier one. */
async function onRealStorage(...flags: string[]) {
  const program = await start([
    "-ingester.out-of-order-time-window=10m",
    "-tenant-federation.enabled",
    ...flags,
  ]);
  const { querier } = must(program.app.parts.querier, "it serves queries");
  const appender = new SeriesAppender(must(program.app.parts.appender, "it takes writes"));
  const world = new World();
  const queries: string[] = [];
  let inFlight = 0;
  const counted = <Result>(work: Promise<Result>): Promise<Result> => {
    inFlight++;
    return work.finally(() => inFlight--);
  };
  world.storage = {
    queries: {
      vector: (tenant, request, signal, stats) => {
        queries.push(request.query);
        return counted(querier.vector(tenant, request, signal, stats));
      },
    },
    appender: { append: (...call) => counted(appender.append(...call)) },
  };
  const settle = async (): Promise<void> => {
    for (let quiet = 0; quiet < 2; quiet = inFlight > 0 ? 0 : quiet + 1) {
      await setTimeout(1);
      await Promise.all([world.clock.advance(0), program.clock.advance(0)]);
    }
  };
  const until = async (second: number): Promise<void> => {
    while (world.clock.nowMs() < START_MS + second * 1000) {
      await world.clock.advance(1000);
      await program.clock.advance(Math.max(0, world.clock.nowMs() - program.clock.nowMs()));
      await settle();
    }
  };
  const send = async (labels: Record<string, string>, second: number): Promise<void> => {
    const samples = [{ timestampMs: START_MS + Math.round(second * 1000), value: second }];
    const series = [{ labels: labelsOfRecord(labels), samples }];
    const sent = counted(appender.append("t", series, defaultConfig().limits));
    await settle();
    assert.deepEqual(await sent, []);
  };
  /** At the seconds 30, 40 … 80. */
  const values = async (query: string): Promise<string> => {
    const found: string[] = [];
    for (let second = 30; second <= 80; second += 10) {
      const path = `query?query=${encodeURIComponent(query)}&time=${START_MS / 1000 + second}`;
      found.push((await program.data(path)).result[0]?.value[1] ?? "-");
    }
    return found.join(" ");
  };
  await until(5);
  return { world, until, send, values, queries, stop: program.stop };
}

const READERS = [
  { record: "lag", expr: "vector(time()) - sum(last)" },
  { alert: "Never", expr: "vector(time()) == on() last" },
  { alert: "NeverByPattern", expr: 'vector(time()) == on() {__name__=~"last|up"}' },
  { record: "last", expr: "vector(time())" },
  { record: "counter", expr: "counter + 1 or vector(1)" },
  { record: "blink", expr: "vector(1) unless on() blink" },
];

for (const [offset, counter, blink] of [
  [0, "3 4 5 6 7 8", "1 - 1 - 1 -"],
  [10, "4 5 6 7 8 9", "- 1 - 1 - 1"],
] as const) {
  for (const owners of [1, 2]) {
    test(`after a hand-over to ${owners} owners, rules with an offset of ${offset} s read what one owner would [slow]`, async () => {
      const { world, until, values, stop } = await onRealStorage();
      await world.start("a");
      await world.put(READERS, { query_offset: `${offset}s` });
      await until(33);
      await world.stop("a");
      for (const id of ["b", "c"].slice(0, owners)) {
        world.views.set(id, [id]);
        await world.start(id);
      }
      for (let second = 39; second < 95; second += 10) {
        await until(second);
        const resume = world.pause("c");
        await until(second + 2);
        resume();
      }
      assert.equal(await values("lag"), "10 10 10 10 10 10");
      assert.equal(await values("counter"), counter);
      assert.equal(await values("blink"), blink);
      assert.deepEqual(world.sent, []);
      await stop();
    });
  }
}

test("a sender's series with the name of a rule are read up to the sample time, from their first sample [slow]", async () => {
  const { world, until, send, values, stop } = await onRealStorage();
  await world.start("a");
  const rules = [
    { record: "newest", expr: 'max(m{from="sender"})' },
    { record: "m", expr: "max(m)" },
    { record: "n", expr: "max(n)", labels: { from: "rule" } },
  ];
  await world.put(rules, { query_offset: "20s" });
  for (let second = 30; second <= 100; second += 10) {
    await until(second);
    for (const name of ["m", "n"]) await send({ __name__: name, from: "sender" }, second);
  }
  for (const query of ["newest", 'm{from=""}', 'n{from="rule"}'])
    assert.equal(await values(query), "30 40 50 60 70 80");
  await stop();
});

test("a next owner counts every sample time up to its takeover as written, and a first owner none", async () => {
  const world = new World();
  const first = await world.start("a");
  await world.put([{ record: "r", expr: "1" }], { query_offset: "2m" });
  await world.until(25);
  assert.equal(first.ruler.groups[0]?.evaluator.writer.earlierUntilMs, -Infinity);
  await world.stop("a");
  const { ruler } = await world.start("b");
  await world.until(30);
  assert.equal(ruler.groups[0]?.evaluator.writer.earlierUntilMs, START_MS + 25_000);
});

test("undisturbed rules that read themselves or later rules cost one query each [slow]", async () => {
  const { world, until, queries, stop } = await onRealStorage();
  await world.start("a");
  await world.put(READERS);
  await until(25);
  queries.length = 0;
  await until(45);
  assert.deepEqual(
    queries,
    [...READERS, ...READERS].map(({ expr }) => expr),
  );
  await stop();
});

const ofTeam = (team: string) => ({
  record: "shared",
  expr: `label_replace(vector(time()), "team", "${team}", "", "")`,
});
const NEVER = { alert: "Never", expr: 'vector(time()) == on() shared{team="a"}' };
const UNLABELLED = { __tenant_id__: "" };

for (const [setUp, own, fields] of [
  ["an earlier rule has its name", [ofTeam("b"), NEVER, ofTeam("a")], {}],
  [
    "the group is federated",
    [
      { alert: "Never", expr: 'vector(time()) == on() shared{__tenant_id__="t"}' },
      { ...ofTeam("a"), labels: UNLABELLED },
    ],
    { source_tenants: ["t"] },
  ],
] as const) {
  test(`an evaluation that is repeated after a crash does not see a later rule, though ${setUp} [slow]`, async () => {
    const { world, until, values, stop } = await onRealStorage();
    await world.start("a");
    await world.put([...own], fields);
    await until(41);
    world.kill("a");
    await world.start("b");
    await until(85);
    assert.equal(await values('time() - shared{team="a"}'), "0 0 0 0 0 0");
    assert.deepEqual(world.sent, []);
    await stop();
  });
}

const HASHED = { align_evaluation_time_on_interval: false };

for (const times of [HASHED, {}])
  test(`at ${times === HASHED ? "hashed" : "aligned"} times, a crash shows no later rule's sample, though another group has its name [slow]`, async () => {
    const { world, until, values, stop } = await onRealStorage();
    await world.start("a");
    await world.put([NEVER, ofTeam("a")], { ...times, interval: "2s" });
    await world.put([ofTeam("b")], { ...times, name: "other" });
    await until(47);
    world.kill("a");
    await world.start("b");
    await until(100);
    assert.equal(await values('count_over_time(shared{team="a"}[10s])'), "5 5 5 5 5 5");
    assert.deepEqual(world.sent, []);
    await stop();
  });

test("after a restart, a rule still sees a group with a shorter offset, though a later rule has that name [slow]", async () => {
  const { world, until, values, stop } = await onRealStorage();
  await world.start("a");
  await world.put([ofTeam("b")], { name: "other" });
  const lag = { record: "lag", expr: 'time() - sum(shared{team="b"})' };
  await world.put([lag, ofTeam("a")], { query_offset: "20s" });
  await until(63);
  await world.stop("a");
  await world.start("b");
  await until(105);
  assert.equal(await values("lag"), "0 0 0 0 0 0");
  await stop();
});

for (const flags of [[], ["-querier.replica-labels=replica"]])
  test(`at hashed times, two owners do not show each other a series that begins, or begins again ${flags.join()} [slow]`, async () => {
    const { world, until, values, stop } = await onRealStorage(...flags);
    for (const id of ["a", "b"]) {
      world.views.set(id, [id]);
      await world.start(id, { skewMs: id === "a" ? 0 : -2000 });
    }
    const begins = `vector(time()) and on() vector((time() - ${START_MS / 1000}) % 40) >= 30`;
    await world.put(
      [
        { ...NEVER, expr: "vector(time()) == on() p" },
        { record: "p", expr: begins },
      ],
      HASHED,
    );
    await until(45);
    assert.ok(world.processes.values().every(({ ruler }) => ruler.groups.length === 1));
    await until(85);
    assert.equal(await values("count(p)"), "- 1 - - - 1");
    assert.deepEqual(world.sent, []);
    await stop();
  });

test("a sender's series at the group's hashed millisecond is read on time after its first sample [slow]", async () => {
  const { world, until, send, values, stop } = await onRealStorage();
  const { ruler } = await world.start("a");
  await world.put([{ record: "m", expr: 'sum(m{from!=""})' }], { ...HASHED, query_offset: "10s" });
  await until(9);
  const phase = must(ruler.groups[0], "it runs").plan.phaseMs / 1000;
  for (let second = 10; second <= 100; second += 10) {
    await until(second);
    await send({ __name__: "m", from: "sender" }, second - 10 + phase);
  }
  assert.equal(await values('floor(m{from=""} / 10)'), "2 3 4 5 6 7");
  await stop();
});

test("a rule sees an earlier rule's sample and stale marker, even if a later rule has the same name [slow]", async () => {
  const { world, until, values, stop } = await onRealStorage();
  await world.start("a");
  await world.put([
    { record: "m", expr: "vector(1) and on() vector(time() % 20) == 0" },
    { record: "seen", expr: "sum(m)" },
    { record: "m", expr: 'label_replace(vector(10), "at", "last", "", "") or m{at=""}' },
  ]);
  await until(85);
  assert.equal(await values("seen"), "10 11 10 11 10 11");
  await stop();
});

test("a selector that ends before the sample time hides later rules only from deduplication's margin", async () => {
  const world = new World();
  const { ruler } = await world.start("a");
  await world.put(
    [
      { record: "r", expr: "sum(p offset 1s)" },
      { record: "p", expr: "1" },
    ],
    HASHED,
  );
  await world.until(5);
  const { plan } = must(ruler.groups[0], "it runs");
  const timeMs = START_MS + plan.phaseMs;
  const hidden = hiddenFromEarlier({}, plan, must(plan.rules[0], "the reader"), timeMs);
  const matchers = [{ type: "=", name: "__name__", value: "p" }] as const;
  assert.equal(hidden.of(matchers, timeMs - 1000, []), undefined);
  const isHidden = hidden.of(matchers, timeMs - 1000, ["replica"]);
  assert.equal(isHidden?.(labelsOfRecord({ __name__: "p" }), timeMs), true);
});

for (const [times, hasNamesake, isDoubtful] of [
  [HASHED, false, false],
  [HASHED, true, true],
  [{}, false, true],
] as const)
  test(`a second owner ${isDoubtful ? "warns" : "is sure"} of a new series at ${times === HASHED ? "hashed" : "aligned"} times, ${hasNamesake ? "with" : "without"} a namesake [slow]`, async () => {
    const { world, until, stop } = await onRealStorage();
    for (const id of ["a", "b"]) {
      world.views.set(id, [id]);
      await world.start(id, { skewMs: id === "a" ? 0 : -2000 });
    }
    const begins = { record: "p", expr: `vector(time()) > ${START_MS / 1000 + 40}` };
    const failing = { record: "p", expr: 'label_replace(vector(1), "a", "b", "c", "(")' };
    const reader = { record: "seen", expr: "sum(p)" };
    await world.put([...(hasNamesake ? [failing] : []), reader, begins], times);
    const warnings = (id: string): string[] =>
      world.processes
        .get(id)
        ?.ruler.groups[0]?.evaluator.rules.flatMap(({ last }) => last?.warnings ?? []) ?? [];
    await until(85);
    assert.deepEqual(warnings("a"), []);
    assert.equal(
      warnings("b").some((text) => /from the rule "p".*another writer/.test(text)),
      isDoubtful,
    );
    await stop();
  });

test("at hashed times, an owner that is over an interval behind sees no series that the other begins again [slow]", async () => {
  const { world, until, values, stop } = await onRealStorage();
  for (const id of ["a", "b"]) {
    world.views.set(id, [id]);
    await world.start(id, { skewMs: id === "a" ? 0 : -12_000 });
  }
  const begins = `vector(time()) and on() vector((time() - ${START_MS / 1000}) % 40) >= 30`;
  const rules = [
    { ...NEVER, expr: "vector(time()) == on() p" },
    { record: "p", expr: begins },
  ];
  await world.put(rules, HASHED);
  await until(135);
  assert.equal(await values("count(p)"), "- 1 - - - 1");
  assert.deepEqual(world.sent, []);
  await stop();
});
