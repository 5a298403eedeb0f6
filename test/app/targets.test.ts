/** What the program is made of, by target; and several of them on one network, which make a cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { TARGETS } from "../../src/app/modules.ts";
import { must } from "../../src/base/assert.ts";
import { type Target, targetsKind } from "../../src/config/targets.ts";
import { takesWrites } from "../../src/ring/ring-view.ts";
import { during, get, newApp, push, until } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

interface Versioned {
  readonly versions: Readonly<Record<string, string>>;
}

for (const target of Object.keys(TARGETS) as (keyof typeof TARGETS)[]) {
  test(`-target=${target} builds, starts, is ready and stops`, async () => {
    const { clock, network } = newNetwork();
    const { app, server } = member("10.0.0.1", [target], { clock, network });
    await during(clock, app.start());
    const isAsking = target === "query-frontend";
    assert.deepEqual(app.readiness().reasons, isAsking ? ["no querier is in the ring"] : []);
    assert.equal((await get(server, "/ready")).status, isAsking ? 503 : 200);
    const { parts } = app;
    assert.equal(parts.ingester !== undefined, target === "all" || target === "ingester");
    assert.equal(parts.distributor !== undefined, target === "all" || target === "distributor");
    assert.equal(parts.querier !== undefined, ["all", "querier", "ruler"].includes(target));
    assert.equal(parts.ruler !== undefined, target === "all" || target === "ruler");
    const isAlone = ["all", "ruler", "sidecar"].includes(target);
    assert.equal(parts.cluster?.isSingleProcess, isAlone);
    assert.equal(parts.rpc?.address === undefined, isAlone, "alone it needs no port");
    const hasPage = async (path: string): Promise<boolean> =>
      (await get(server, path)).status === 200;
    assert.equal(await hasPage("/store-gateway/tenants"), parts.storeGateway !== undefined);
    assert.equal(await hasPage("/compactor/tenants"), parts.compactor !== undefined);
    await during(clock, app.stop());
    assert.ok(app.services().every(({ state }) => state === "terminated"));
  });
}

test("ingesters here, distributor and querier there: a push is taken, and a query has it [slow]", async () => {
  const { clock, network } = newNetwork();
  const join = ["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"];
  const ingesters = ["10.0.0.1", "10.0.0.2", "10.0.0.3"].map((id) =>
    member(id, ["ingester"], { clock, network, join }),
  );
  const front = member("10.0.0.4", ["distributor", "querier"], { clock, network, join });
  const all = [...ingesters, front];
  await during(clock, Promise.all(all.map(({ app }) => app.start())));
  const rings = must(front.app.parts.rings, "every member follows the rings");
  await until(clock, () => {
    const states = rings.ingester.view.members.map(({ instance }) => instance.state);
    return states.join() === "ACTIVE,ACTIVE,ACTIVE";
  });
  assert.equal(front.app.parts.ingester, undefined);

  for (const ring of ["ingester", "distributor", "querier"]) {
    const page = JSON.parse((await get(front.server, `/${ring}/ring`)).body);
    const factors = page.shards.map(({ versions }: Versioned) => versions["replication_factor"]);
    assert.deepEqual([...new Set(factors)], [String(page.replication_factor)], ring);
  }

  const timeMs = clock.nowMs();
  const query = `/prometheus/api/v1/query?query=up&time=${timeMs / 1000}`;
  const asked = async (): Promise<unknown> => {
    const { status, body } = await during(clock, get(front.server, query));
    assert.equal(status, 200, body);
    return JSON.parse(body).data.result;
  };
  const pushed = await during(clock, push(front.server, "anonymous", timeMs));
  assert.deepEqual(pushed, { status: 200, body: "" });
  const expected = [{ metric: { __name__: "up", job: "a" }, value: [timeMs / 1000, "1"] }];
  assert.deepEqual(await asked(), expected);
  await until(clock, () =>
    ingesters.every(({ app }) => app.parts.ingester?.ingester.status.tenants.length === 1),
  );

  const [first] = ingesters;
  await during(clock, must(first, "there are three").app.stop());
  await until(clock, () => rings.ingester.view.members.some((one) => !one.instance.serving));
  const again = await during(clock, push(front.server, "anonymous", timeMs + 1000));
  assert.deepEqual(again, { status: 200, body: "" }, "two of three are enough");
  assert.deepEqual(await asked(), expected);
});

test("write, read and backend make a cluster, and a target that starts nothing is still ready [slow]", async () => {
  const { clock, network } = newNetwork();
  const join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
  const start = (id: string, target: string) => {
    const parsed = targetsKind().parse(target);
    assert.ok("value" in parsed);
    const explicit = ["memberlist.join_members"];
    return member(id, parsed.value, { clock, network, join, explicit, replicationFactor: 1 });
  };
  const [write, read] = [start("10.0.0.1", "write"), start("10.0.0.2", "read")];
  const [backend, ruler] = [start("10.0.0.3", "backend"), start("10.0.0.4", "ruler")];
  const all = [write, read, backend, ruler];
  await during(clock, Promise.all(all.map(({ app }) => app.start())));
  const rings = must(read.app.parts.rings, "every member follows the rings");
  await until(clock, () => rings.ingester.view.members.some(({ instance }) => instance.serving));
  await until(clock, () => all.every(({ app }) => app.readiness().isReady));

  const timeMs = clock.nowMs();
  assert.equal((await during(clock, push(write.server, "anonymous", timeMs))).status, 200);
  const query = `/prometheus/api/v1/query?query=up&time=${timeMs / 1000}`;
  const { body } = await during(clock, get(read.server, query));
  assert.deepEqual(JSON.parse(body).data.result[0].value, [timeMs / 1000, "1"]);
  assert.equal((await get(backend.server, "/compactor/tenants")).status, 200);
  assert.equal((await get(backend.server, "/store-gateway/tenants")).status, 200);
  assert.equal((await get(ruler.server, "/ready")).status, 200);
  assert.equal((await get(ruler.server, query)).status, 404);

  await until(clock, () => rings.ruler.view.members.filter(takesWrites).length === 2);
  const payload = "{name: g, rules: [{record: r, expr: up}]}";
  const url = "/prometheus/config/v1/rules/ns";
  const posted = ruler.server.app.inject({ method: "POST", url, payload });
  assert.equal((await during(clock, posted)).statusCode, 202);
  await until(clock, () =>
    [ruler, backend].some(({ app }) => app.parts.ruler?.groups[0]?.isRestored === true),
  );
  const listed = JSON.parse(
    (await during(clock, get(read.server, "/prometheus/api/v1/rules"))).body,
  );
  assert.equal(listed.data.groups[0].name, "g");
  assert.equal(listed.warnings, undefined);
  assert.equal((await during(clock, get(ruler.server, "/prometheus/api/v1/alerts"))).status, 200);
  await during(clock, Promise.all(all.map(({ app }) => app.stop())));
});

test("any two targets can share a process [slow]", async () => {
  const targets = Object.keys(TARGETS).filter((name) => name !== "all") as Target[];
  for (const [at, first] of targets.entries()) {
    for (const second of targets.slice(at + 1)) {
      const { app, server } = newApp({ config: { target: [first, second] } });
      // Fails if both register a metric or a route.
      await assert.doesNotReject(async () => await server.app.ready(), `${first},${second}`);
      await app.stop();
    }
  }
});
