import assert from "node:assert/strict";
import { test } from "node:test";
import { OWN_CAPABILITIES } from "../../src/replication/capabilities.ts";
import { restartSafety } from "../../src/replication/restart-safety.ts";
import { ringOf } from "../../src/ring/descriptor.ts";
import type { Instance } from "../../src/ring/instance.ts";
import { alive, instance, viewOf } from "./fixture.ts";

function saying(id: string, state: string, changes: Partial<Instance> = {}): Instance {
  return instance(id, { metadata: { ...OWN_CAPABILITIES, repair_state: state }, ...changes });
}

/** Of two ingesters that have caught up, and these. */
function safety(others: readonly Instance[], unreachable: readonly string[] = []): string {
  const all = [saying("a", "done 100"), saying("b", "done 100"), ...others];
  const { verdict, reasons } = restartSafety(
    { view: viewOf(alive(...all)), descriptor: ringOf(all) },
    new Set(unreachable),
  );
  return [verdict, ...reasons].join(": ");
}

test("a restart is safe only when all ingesters are there and have caught up", () => {
  assert.equal(safety([saying("c", "done 100")]), "safe");
  assert.equal(safety([saying("c", "done 100")], ["c"]), "wait: c does not respond");
  assert.equal(safety([saying("c", "done 100", { state: "JOINING" })]), "wait: c is JOINING");
  assert.equal(safety([saying("c", "running 42")]), "wait: c is catching up (42%)");
  assert.equal(safety([saying("c", "waiting 0 no disk")]), "wait: c cannot catch up yet: no disk");
});

test("where waiting would not help, it says so", () => {
  assert.equal(safety([saying("c", "off 100")]), "unknown: c has repair turned off");
  assert.equal(safety([]), "never: a write needs 2 of its 2 replicas, so none can be spared");
});

test("with zones, every zone that a write needs must have an ingester to spare", () => {
  const verdict = (...ids: string[]): string => {
    const all = ids.map((id) =>
      saying(id, "done 100", { zone: id.slice(0, 1), readOnly: id === "c1" }),
    );
    const view = viewOf(alive(...all), { zoneAware: true });
    return restartSafety({ view, descriptor: ringOf(all) }, new Set()).verdict;
  };
  assert.equal(verdict("a1", "a2", "b1", "c1"), "never");
  assert.equal(verdict("a1", "a2", "b1", "b2", "c1"), "safe");
  assert.equal(verdict("a1", "b1", "c1", "c2"), "safe");
});
