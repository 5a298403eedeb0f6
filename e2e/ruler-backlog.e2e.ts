/** After a long stop, a rule writes at the present before the sender has delivered its backlog. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn, type MuninnOptions } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { Api } from "./harness/query.ts";
import { buildRelease, unlessHistory } from "./upgrade/release.ts";

const TENANT = "ruled";
const MINUTE = 60_000;
const STOP_MINUTES = 100;
const GROUP = {
  name: "g",
  interval: "1s",
  query_offset: "0s",
  rules: [{ record: "inputs", expr: "count(input) or vector(0)" }],
};

test("rule results do not make a backlog too old, across a kill, a flush and a rollback", async (t) => {
  await using folder = await temporaryFolder("ruler-backlog");
  const start = (options: Partial<MuninnOptions> = {}): Promise<Muninn> =>
    Muninn.start({
      dataDirectory: folder.path,
      flags: [
        "-ruler.for-grace-period=1s",
        "-ruler.max-catch-up=10s",
        "-ingester.out-of-order-time-window=30m",
      ],
      ...options,
    });
  const apiOf = ({ url }: Muninn): Api => new Api(`${url}/prometheus`, TENANT);
  const stopMs = (Math.floor(Date.now() / MINUTE) - STOP_MINUTES) * MINUTE;
  const input = (minute: number) => [
    {
      labels: { __name__: "input" },
      samples: [{ timestampMs: stopMs + minute * MINUTE, value: minute }],
    },
  ];
  const recordsNow = (muninn: Muninn): Promise<true> => {
    const sinceMs = Date.now();
    return pollUntil("the rule to record the present", 60_000, async () => {
      const [points] = (await apiOf(muninn).samples("inputs[1m]", Date.now())).values();
      return points?.keys().some((timeMs) => timeMs > sinceMs) ? true : undefined;
    });
  };
  /** The results cache keeps the answer. */
  const hasUntil = async (muninn: Muninn, lastMinute: number): Promise<void> => {
    const bounds = { startMs: stopMs, endMs: stopMs + STOP_MINUTES * MINUTE, stepMs: MINUTE };
    const { result } = await apiOf(muninn).range("last_over_time(input[1m])", bounds);
    assert.deepEqual(
      result[0]?.values.map(([, value]) => Number(value)),
      Array.from({ length: lastMinute + 1 }, (_, minute) => minute),
    );
  };
  const deliver = async (muninn: Muninn, from: number, to: number): Promise<void> => {
    await recordsNow(muninn);
    await hasUntil(muninn, from - 1);
    for (let minute = from; minute <= to; minute++) await muninn.deliver(TENANT, input(minute));
    await hasUntil(muninn, to);
  };

  await using before = await start({ clockOffsetMs: -STOP_MINUTES * MINUTE });
  await before.deliver(TENANT, input(0));
  const request = { method: "POST", tenant: TENANT, body: JSON.stringify(GROUP) } as const;
  assert.equal((await before.request("/prometheus/config/v1/rules/ns", request)).status, 202);
  await before.stop();

  await using back = await start();
  await deliver(back, 1, 10);
  await back.stop("SIGKILL");

  await using restarted = await start();
  const tooOld = await restarted.push(TENANT, input(-51));
  assert.match(tooOld.body, /err-mimir-sample-timestamp-too-old/);
  await deliver(restarted, 11, 20);
  await restarted.flush();
  await deliver(restarted, 21, 30);
  await restarted.stop("SIGKILL");

  await t.test("the previous release replays that WAL", { skip: unlessHistory() }, async () => {
    await using older = await start({ checkout: await buildRelease() });
    await hasUntil(older, 30);
    await older.stop();
  });

  await using last = await start();
  await deliver(last, 31, STOP_MINUTES);
});
