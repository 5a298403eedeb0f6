/** A query frontend and a ruler, each a process of its own. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { during, portOf, until } from "../app/app-fixture.ts";
import { member, newNetwork } from "../app/member-fixture.ts";

test("a query frontend serves the configuration API through a ruler, and offers it once there is one", async () => {
  const { clock, network } = newNetwork();
  const explicit = ["memberlist.join_members"];
  const options = { clock, network, join: ["10.0.0.1"], multitenancy: true, explicit };
  const frontend = member("10.0.0.1", ["query-frontend"], options);
  const ruler = member("10.0.0.2", ["ruler"], options);
  const call = async (method: string, path: string, body?: string, { server } = frontend) => {
    const url = `http://127.0.0.1:${portOf(server)}/prometheus/${path}`;
    const response = await fetch(url, {
      method,
      headers: { "x-scope-orgid": "t" },
      body: body ?? null,
    });
    return [response.status, await response.text()] as const;
  };
  const offered = async () =>
    JSON.parse((await call("GET", "api/v1/status/buildinfo"))[1]).data.features.ruler_config_api;
  await during(clock, frontend.app.start());
  assert.equal(await offered(), "false");
  assert.deepEqual(await call("GET", "config/v1/rules"), [503, "no ruler is alive\n"]);

  await during(clock, ruler.app.start());
  await until(clock, () => frontend.app.parts.rulerPeers?.live().size === 1);
  assert.equal(await offered(), "true");
  assert.deepEqual(await call("GET", "config/v1/rules/test/test"), [404, "group does not exist\n"]);
  const group = "name: g\nrules:\n  - record: r\n    expr: vector(1)\n";
  assert.equal((await call("POST", "config/v1/rules/n%2Fs?owner=ci", group))[0], 202);
  assert.equal((await call("POST", "config/v1/rules-dry-run/tried", group))[0], 202);
  assert.equal((await call("DELETE", "config/v1/rules-dry-run/n%2Fs/g"))[0], 202);
  const { owners } = JSON.parse((await call("GET", "config/v1/rules?owners=true"))[1]);
  assert.deepEqual(owners, [{ namespace: "n/s", group: "g", owner: "ci" }]);
  const stored = await call("GET", "config/v1/rules/n%2Fs/g", undefined, ruler);
  assert.match(stored[1], /vector\(1\)/);
  assert.deepEqual(await call("GET", "config/v1/rules/n%2Fs/g"), stored);
  const refusal = await call("POST", "config/v1/rules/n", group.replace("(1)", "("));
  assert.match(refusal.join(" "), /^400 .*group "g", rule 1/);
  assert.match((await call("GET", "api/v1/alertmanagers"))[1], /"activeAlertmanagers":\[\]/);
  const misdirected = await call("POST", "config/v1/backfill", "{}");
  assert.match(misdirected.join(" "), /^400 .*send it to a ruler/);
  assert.equal((await call("DELETE", "config/v1/rules/n%2Fs"))[0], 202);
  assert.deepEqual(await call("GET", "config/v1/rules"), [200, "{}\n"]);
  await during(clock, Promise.all([ruler.app.stop(), frontend.app.stop()]));
});
