import assert from "node:assert/strict";
import { test } from "node:test";
import { refuseOldMembers } from "../../src/cluster/old-members.ts";
import { BUILD } from "../../src/sys/build.ts";
import { during } from "../app/app-fixture.ts";
import { member, newNetwork } from "../app/member-fixture.ts";
import { alive, instance, viewOf } from "../ring/fixture.ts";

/** Checks a ring with the entry "a", whose last heartbeat was at 5000, beside one process with this metadata. */
function check(muninn: string, meta: object | undefined): void {
  const view = viewOf(alive(instance("a", { heartbeatMs: 5000, metadata: { muninn } })));
  const processes = meta ? [{ name: "host", meta: Buffer.from(JSON.stringify(meta)) }] : [];
  refuseOldMembers({ rings: [{ view }, { view }], processes: () => processes });
}

const PROCESS = { role: "all", ingester: "a" };

test("a running member of each release before 0.5.0 is named once", () => {
  assert.throws(() => check("0.1.0", PROCESS), { message: /0\.5\.0: host\. Upgrade/ });
  assert.throws(() => check("0.4.0", { ...PROCESS, started_ms: "4000" }), {
    code: "member-too-old",
    message: /0\.5\.0: a\. Upgrade/,
  });
});

test("later releases, other programs and the entries of a stopped cluster are accepted", () => {
  for (const version of ["0.5.0", "0.6.0", "0.10.0", "1.0.0"])
    assert.doesNotThrow(() => check(version, { ...PROCESS, started_ms: "4000" }));
  assert.doesNotThrow(() => check("0.4.0", {}));
  assert.doesNotThrow(() => check("0.4.0", undefined));
  assert.doesNotThrow(() => check("0.1.0", { ...PROCESS, started_ms: "6000" }));
});

test("a start is refused while a member of 0.4.0 runs, and succeeds once it has stopped [slow]", async (t) => {
  const shared = { ...newNetwork(), replicationFactor: 1 };
  const { clock } = shared;
  const first = member("10.0.0.1", ["distributor"], shared);
  await during(clock, first.app.start());
  const joining = { ...shared, join: ["10.0.0.1"] };
  const version = t.mock.property(BUILD, "version", "0.4.0");
  const old = member("10.0.0.2", ["ingester"], joining);
  await during(clock, old.app.start());
  version.mock.restore();
  await clock.advance(2000);

  const refused = member("10.0.0.3", ["querier"], joining);
  await assert.rejects(during(clock, refused.app.start()), /older than 0\.5\.0: 10\.0\.0\.2\. /);
  await during(clock, refused.app.stop());
  await during(clock, old.app.stop());
  const accepted = member("10.0.0.4", ["distributor"], joining);
  await during(clock, accepted.app.start());
  await during(clock, Promise.all([accepted.app.stop(), first.app.stop()]));
});
