/** Recording waits for a tenant's samples when they stop, and alerts do not. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { during, push } from "../app/app-fixture.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { everyTen, START_MS, sample, secondOf, UNAVAILABLE, World } from "./fixture.ts";
import { start } from "./whole-app.ts";

const OFFSET = { query_offset: "10s" };
const RECORD = { record: "r", expr: "complete" };
const SILENT = { alert: "SenderSilent", expr: "absent_over_time(up[30s])", for: "20s" };

/** `sentBy` gives the second up to which each of the sender's queues has delivered. `r` is 1 if all had reached its time. */
async function sending(
  sentBy: (second: number) => number[],
  rules: readonly object[] = [RECORD],
  { hasGaps = false } = {},
) {
  const world = new World();
  let sent: number[] = [];
  const recorded = (at: number) => world.samples("r").findLast(([second]) => second <= at);
  world.scripts
    .set("complete", (at) => [sample({}, Number(sent.every((one) => one >= at)))])
    .set("r", (at) => [sample({}, recorded(at)?.[0] ?? 0)])
    .set(SILENT.expr, (at) => (sent.every((one) => one <= at - 30) ? [sample({})] : []));
  await world.start("a");
  await world.put(rules, OFFSET);
  const until = async (last: number): Promise<void> => {
    for (let second = secondOf(world.clock.nowMs()) + 1; second <= last; second++) {
      await world.until(second);
      const before = sent;
      sent = sentBy(second);
      for (const [at, one] of sent.entries()) {
        if (one === before[at]) continue;
        const oldest = hasGaps ? one : (before[at] ?? one - 1) + 1;
        world.senders.note(START_MS + one * 1000, () => START_MS + oldest * 1000);
      }
    }
  };
  const values = (from: number) => world.samples("r").filter(([second]) => second >= from);
  return { world, until, values };
}

const ones = (from: number, to: number) => everyTen(from, to).map((second) => [second, 1]);
const dying = (second: number): number[] => [Math.min(second, 100)];

for (const [name, sentBy] of Object.entries<(second: number) => number[]>({
  "for 45 s": (now) => [now > 100 && now < 145 ? 100 : now],
  "for 115 s": (now) => [now > 100 && now < 215 ? 100 : now],
  "soon after its first push": (now) => [now > 12 && now < 57 ? 12 : now],
  "again and again": (now) => [now > 140 && now % 70 < 45 ? now - (now % 70) : now],
  "and its backlog is slow": (now) => [
    now > 100 ? Math.min(now, Math.max(100, 3 * now - 335)) : now,
  ],
  "and one of its queues retries later": (now) =>
    [147, 152].map((back) => (now > 100 && now < back ? 100 : now)),
  "and one of its queues is slow": (now) =>
    [30, 3].map((speed) => (now > 100 ? Math.min(now, 100 + Math.max(0, now - 145) * speed) : now)),
})) {
  test(`results are those of the complete data if a sender is cut off ${name}`, async () => {
    const { until, values } = await sending(sentBy);
    await until(345);
    assert.deepEqual(values(10), ones(10, 330));
  });
}

for (const pause of [5, 15, 60]) {
  test(`recording waits for a sender that is cut off after two pushes, ${pause} s apart`, async () => {
    const first = 20;
    const [second, back] = [first + pause, first + 2 * pause + 45];
    const sentBy = (now: number) =>
      now < first ? [] : [now < second ? first : now < back ? second : now];
    const { until, values } = await sending(sentBy);
    await until(back - 1);
    assert.deepEqual(values(second + pause), []);
    await until(300);
    const from = Math.ceil((second + pause) / 10) * 10;
    assert.deepEqual(values(from), ones(from, 290));
  });
}

test("a sender that is always late makes recording late, but no alert", async () => {
  const rules = [RECORD, { alert: "A", expr: "complete" }, { alert: "B", expr: "r" }];
  const { world, until, values } = await sending((now) => [now - 35], rules);
  await until(600);
  assert.deepEqual(values(30), ones(30, 560));
  assert.equal(world.samples('ALERTS{alertname="A", alertstate="firing"}').at(-1)?.[0], 590);
  assert.equal((await world.status())[0]?.missedEvaluations, undefined);
});

test("a dead sender holds up recording for the grace period, and no alert of that group", async () => {
  const { world, until, values } = await sending(dying, [RECORD, SILENT]);
  await until(160);
  const [first] = world.sent;
  assert.deepEqual([first?.second, secondOf(first?.startsAtMs ?? 0)], [160, 160]);
  await until(225);
  assert.deepEqual(values(90), ones(90, 100));
  assert.match((await world.status())[0]?.rules[0]?.warnings?.join() ?? "", /late samples/);
  await until(240);
  assert.deepEqual(
    values(110).map(([second]) => second),
    everyTen(110, 230),
  );
  assert.equal(new Set(world.sent.map((one) => `${one.startsAtMs} ${one.isResolved}`)).size, 1);
});

test("a next owner goes on waiting, and keeps the alerts that ran ahead", async () => {
  const sentBy = (now: number) => [now > 100 && now < 200 ? 100 : now];
  const { world, until, values } = await sending(sentBy, [RECORD, SILENT]);
  await until(175);
  await world.stop("a");
  await world.start("b");
  await until(300);
  assert.deepEqual(values(10), ones(10, 290));
  const sent = world.sent.map((one) => `${secondOf(one.startsAtMs)} ${one.isResolved ?? "firing"}`);
  assert.deepEqual([...new Set(sent)], ["160 firing", "160 true"]);
});

for (const [name, answers, lastSecond] of [
  ["two of three replicas", ["owed", "owed", "none"], 40],
  ["the only replica that answers", ["owed", "fails", "fails"], 40],
  ["one of three replicas", ["owed", "none", "none"], 90],
] as const) {
  test(`recording reaches second ${lastSecond} of 90 if ${name} lacks a sender's samples`, async () => {
    const world = new World();
    world.replicas = () =>
      answers.map(async (answer) => {
        if (answer === "fails") throw UNAVAILABLE;
        const owedMs = answer === "owed" ? START_MS + 45_000 : undefined;
        return { sentMs: world.clock.nowMs(), idleMs: 0, pauseMs: 1000, owedMs };
      });
    world.scripts.set("complete", () => [sample({})]);
    await world.start("a");
    await world.put([RECORD, { alert: "A", expr: "complete" }], OFFSET);
    await world.until(105);
    assert.equal(world.samples("r").at(-1)?.[0], lastSecond);
    assert.equal(world.samples('ALERTS{alertname="A", alertstate="firing"}').at(-1)?.[0], 90);
  });
}

test("an alert on another group's series waits for them", async () => {
  const { world, until } = await sending((now) => [now > 100 && now < 145 ? 100 : now]);
  const ages: number[] = [];
  const read = world.scripts.get("r");
  world.scripts.set("r", async (at) => {
    ages.push(at - Number((await read?.(at, "t"))?.[0]?.value));
    return [];
  });
  await world.put([{ alert: "A", expr: "r" }], { ...OFFSET, name: "reader" });
  await until(200);
  assert.equal(ages.length, 20);
  assert.ok(
    ages.every((age) => age <= 10),
    ages.join(),
  );
});

for (const [name, sentBy] of Object.entries<(second: number) => number[]>({
  "every minute": (now) => [now - (now % 60)],
  "every five minutes": (now) => [now - (now % 300)],
  "in a burst every minute": (now) => [now % 60 < 5 ? now : now - (now % 60) + 4],
  "every minute, an hour late": (now) => [now - (now % 60) - 3600],
  once: () => [0],
  nothing: () => [],
})) {
  test(`rules are on time in a tenant that sends ${name}`, async () => {
    const { world, until } = await sending(sentBy);
    for (const second of everyTen(10, 700)) {
      await until(second);
      assert.equal(world.samples("r").at(-1)?.[0], second - 10);
    }
  });
}

/** The last second up to `now` that is at one of these phases of the period. */
function lastAt(now: number, period: number, phases: readonly number[]): number {
  return now - Math.min(...phases.map((phase) => (now + period - phase) % period));
}

for (const [name, period, phases] of [
  ["three targets a minute", 60, [0, 12, 24]],
  ["two jobs every five minutes", 300, [0, 20]],
  ["for half a minute in five", 300, [0, 5, 10, 15, 20, 25, 30]],
] as const) {
  test(`rules are on time in a tenant with regular long and short pauses: ${name}`, async () => {
    const sentBy = (now: number) => [lastAt(now, period, phases)];
    const { world, until } = await sending(sentBy, [RECORD], { hasGaps: true });
    for (const second of everyTen(3 * period, 6 * period)) {
      await until(second);
      assert.equal(world.samples("r").at(-1)?.[0], second - 10);
    }
  });
}

test("recording waits for a sample that is due after the shorter of two regular pauses", async () => {
  const sentBy = (now: number) => [lastAt(now > 245 && now < 290 ? 245 : now, 60, [0, 12])];
  const { world, until } = await sending(sentBy, [RECORD], { hasGaps: true });
  await until(289);
  assert.equal(world.samples("r").filter(([second]) => second > 252).length, 0);
  await until(300);
  assert.equal(world.samples("r").at(-1)?.[0], 290);
});

for (const [who, restartSecond] of ["the only sender", "one of two senders"].flatMap((one) =>
  [undefined, 65, 75].map((second) => [one, second] as const),
)) {
  const when = restartSecond === undefined ? "" : `, with a restart at second ${restartSecond}`;
  test(`a rate is recorded right while ${who} is cut off from second 70 to 115${when} [slow]`, async () => {
    const disk = new MemoryFileSystem();
    let muninn = await start([], disk);
    const { clock } = muninn;
    const rules = [{ record: "r", expr: "round(rate(c[30s]), 0.01)" }];
    const group = { name: "g", interval: "10s", rules };
    const backlog: [number, number][] = [];
    const recorded = async (): Promise<string[]> => {
      const { result } = await muninn.data("query?query=r[10m]");
      return result[0]?.values.map(([, one]: string[]) => one) ?? [];
    };
    for (let second = 0; second < 135; second++) {
      backlog.push([clock.nowMs(), (clock.nowMs() - START_MS) / 100]);
      if (second < 70 || second >= 115) {
        const series = [namedSeries("c", {}, backlog.splice(0))];
        await during(clock, push(muninn.server, "t", clock.nowMs(), series));
      }
      if (who !== "the only sender") {
        const series = [namedSeries("other", {}, [[clock.nowMs(), 1]])];
        await during(clock, push(muninn.server, "t", clock.nowMs(), series));
      }
      if (second === 45) await muninn.call("POST", "/prometheus/config/v1/rules/ns", group);
      if (second === restartSecond) {
        await muninn.stop();
        muninn = await start([], disk, clock);
      }
      await (second < 65 || second > 125 ? muninn.evaluate(1000) : clock.advance(1000));
      // The rule's query runs in a real thread, and so does this one.
      await recorded();
    }
    const values = await recorded();
    await muninn.stop();
    assert.ok(values.length >= 8, values.join());
    assert.deepEqual(new Set(values), new Set(["10"]));
  });
}
