import assert from "node:assert/strict";
import { test } from "node:test";
import { OWN_CAPABILITIES } from "../../src/replication/capabilities.ts";
import { encodeHistogram } from "../../src/wire/histogram.ts";
import { histogram } from "../testkit/histograms.ts";
import { namedSeries } from "../testkit/remote-write.ts";
import { during, push } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

test("histograms are rejected while a compactor without the capability is in its ring", async (context) => {
  const shared = { ...newNetwork(), replicationFactor: 1 };
  const { clock } = shared;
  const current = member("10.0.0.1", ["ingester", "distributor"], shared);
  await during(clock, current.app.start());
  const send = async () => {
    await clock.advance(2000);
    const histograms = [encodeHistogram(histogram({ positiveBuckets: [1] }), clock.nowMs())];
    const series = [{ ...namedSeries("h", {}, []), histograms }];
    return await during(clock, push(current.server, "t", 0, series));
  };
  assert.equal((await send()).status, 200);

  const without = context.mock.property(OWN_CAPABILITIES, "capability_list", "");
  const old = member("10.0.0.2", ["compactor"], { ...shared, join: ["10.0.0.1"] });
  await during(clock, old.app.start());
  without.mock.restore();
  const { status, body } = await send();
  assert.equal(status, 400);
  assert.match(body, /upgraded or forgotten first: compactor 10\.0\.0\.2; /);

  await during(clock, old.app.stop());
  assert.equal((await send()).status, 200);
  await during(clock, current.app.stop());
});
