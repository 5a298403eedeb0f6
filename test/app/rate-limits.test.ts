import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { must } from "../../src/base/assert.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Limits } from "../../src/model/limits.ts";
import { namedSeries, writeBody } from "../testkit/remote-write.ts";
import { tenantHeader } from "../testkit/tenant-header.ts";
import { type AppFixture, during, newApp, push } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

function series(count: number, timeMs: number) {
  return Array.from({ length: count }, (_, n) => namedSeries(`m${n}`, {}, [[timeMs, 1]]));
}

async function alone(changes: Partial<Limits>): Promise<AppFixture> {
  const fixture = newApp({ config: { limits: { ...defaultConfig().limits, ...changes } } });
  await during(fixture.clock, fixture.app.start());
  return fixture;
}

for (const [changes, aheadMs, status, hint] of [
  [{ ingestionRate: 0, ingestionBurstSize: 3 }, 0, 429, /rate of 0 does not mean unlimited/],
  [{ ingestionRate: 0, ingestionBurstFactor: 2 }, 0, 429, /rate of 0 does not mean unlimited/],
  [{ ingestionBurstSize: 0 }, 0, 429, /burst of 0 does not mean unlimited.*at least 2/],
  [{ ingestionBurstSize: 1 }, 0, 400, /never fit.*raise -distributor.ingestion-burst-size/],
  [{ ingestionRate: 1, ingestionBurstFactor: 1 }, 0, 400, /never fit.*raise .*burst-factor/],
  [{ creationGracePeriodMs: 0 }, 1000, 400, /period of 0 does not mean unlimited/],
] as const) {
  test(`the rejection and the log explain ${JSON.stringify(changes)} [slow]`, async () => {
    const { server, clock, logger } = await alone(changes);
    const send = () => push(server, "t", 0, series(2, clock.nowMs() + aheadMs));
    await send();
    const answer = await send();
    assert.equal(answer.status, status);
    assert.match(answer.body, hint);
    assert.match(JSON.stringify(logger.lines), hint);
  });
}

test("the rate in the statistics is steady while a batch comes every 15 s [slow]", async () => {
  const { server, clock } = await alone({});
  const rateAt = async (url: string): Promise<number> => {
    const headers = { ...tenantHeader(url, "t"), accept: "application/json" };
    const { body } = await during(clock, server.app.inject({ url, headers }));
    return Number(/"ingestionRate":([^,]+)/.exec(body)?.[1]);
  };
  const startMs = clock.nowMs();
  for (let step = 0; step < 15; step++) {
    await clock.advance(startMs + 5_000 * step - clock.nowMs());
    if (step % 3 === 0) await push(server, "t", 0, series(150, clock.nowMs()));
    if (step < 7) continue;
    for (const url of ["/api/v1/user_stats", "/distributor/all_user_stats"]) {
      const rate = await rateAt(url);
      assert.ok(Math.abs(rate - 10) < 1, `${url}: ${rate}`);
    }
  }
});

/** Three, whose appends succeed. */
async function distributorsWith(t: TestContext, changes: Partial<Limits>) {
  const { clock, network } = newNetwork();
  const limits = { ...defaultConfig().limits, ...changes };
  const members = ["10.0.0.1", "10.0.0.2", "10.0.0.3"].map((id) =>
    member(id, ["distributor"], {
      clock,
      network,
      join: ["10.0.0.1:7946", "10.0.0.2:7946"],
      limits,
    }),
  );
  await during(clock, Promise.all(members.map(({ app }) => app.start())));
  await clock.advance(5_000);
  const distributors = members.map(({ app }) => {
    t.mock.method(must(app.parts.appender, "it takes pushes"), "append", async () => []);
    return must(app.parts.distributor, "it is one");
  });
  return { clock, distributors };
}

test("with a burst factor, the only distributor in use has the whole burst [slow]", async (t) => {
  const limits = { ingestionRate: 10, ingestionBurstFactor: 2 };
  const { clock, distributors } = await distributorsWith(t, limits);
  for (const [samples, status] of [
    [14, 200],
    [21, 400],
  ] as const) {
    const outcome = await distributors[0]?.push("t", writeBody(...series(samples, clock.nowMs())));
    assert.equal(outcome?.status, status, outcome?.message);
    await clock.advance(3_000);
  }
});

for (const [kind, changes, requests, samples] of [
  ["ingestion", { ingestionRate: 10, ingestionBurstSize: 20 }, 1, 7],
  ["request", { requestRate: 10, requestBurstSize: 20 }, 7, 1],
] as const) {
  test(`the ${kind} rate limit is divided among the distributors that use it [slow]`, async (t) => {
    const { clock, distributors } = await distributorsWith(t, changes);
    /** Each of these gets 70 % of the limit. Returns the rejections. */
    const load = async (seconds: number, ...used: number[]): Promise<string[]> => {
      const rejections: string[] = [];
      for (let second = 0; second < seconds; second++) {
        for (const at of used.flatMap((one) => new Array<number>(requests).fill(one))) {
          const body = writeBody(...series(samples, clock.nowMs()));
          const outcome = await distributors[at]?.push("t", body);
          if (outcome?.status !== 200) rejections.push(`${outcome?.status} ${outcome?.message}`);
        }
        await clock.advance(1_000);
      }
      return rejections;
    };
    assert.deepEqual(await load(30, 0), []);

    await load(15, 0, 1, 2);
    const rejections = await load(21, 0, 1, 2);
    const accepted = (3 * 21 * requests - rejections.length) * samples;
    assert.ok(Math.abs(accepted - 210) <= 21, `${accepted} in 21 s`);
    const hint = `^429 .*enforces a share of the limit, 3.33333 per second.*raise -distributor.${kind}-rate-limit`;
    assert.match(rejections[0] ?? "", new RegExp(hint));

    await load(80, 2);
    assert.deepEqual(await load(30, 2), []);
  });
}
