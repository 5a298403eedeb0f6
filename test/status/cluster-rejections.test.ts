import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import {
  clusterRejections,
  ownRejections,
  type RejectionSources,
  SENT_MAX,
} from "../../src/status/cluster-rejections.ts";
import type { RejectionView } from "../../src/ui/views.ts";
import { TestClock } from "../testkit/test-clock.ts";

const NOW_MS = new TestClock().nowMs();

function rejection(tenant: string, lastMs: number, series = ""): RejectionView {
  const counts = { pushes: 2, samples: 5, firstMs: lastMs - 1000, lastMs };
  return { tenant, reason: "r", ...counts, message: "no", series };
}

function distributor(
  node: string,
  own: RejectionView[],
  clock = new TestClock(),
): RejectionSources {
  return {
    clock,
    node,
    own: () => own,
    others: () => [],
    pool: { clientFor: () => assert.fail() },
  };
}

function withOthers(
  first: RejectionSources,
  others: Record<string, RejectionSources | OpError | undefined>,
): RejectionSources {
  return {
    ...first,
    others: () =>
      Object.entries(others).map(([id, other]) => ({ id, address: id, isAlive: !!other })),
    pool: {
      clientFor: ({ instanceId }) => ({
        rejections: async (tenant) => {
          const other = others[instanceId] ?? assert.fail("an unhealthy member is not called");
          if (other instanceof OpError) throw other;
          return ownRejections(other, tenant);
        },
      }),
    },
  };
}

test("counts are added, and the newest example wins whatever the clocks say", async () => {
  const slowMs = NOW_MS - 600_000;
  const slowClock = Object.assign(new TestClock(), { nowMs: () => slowMs });
  const sources = withOthers(distributor("d1", [rejection("a", NOW_MS - 5000, "old")]), {
    d2: distributor("d2", [rejection("a", slowMs, "new"), rejection("b", slowMs - 1)], slowClock),
  });
  const sums = { pushes: 4, samples: 10, firstMs: NOW_MS - 6000 };
  assert.deepEqual(await clusterRejections(sources, undefined), {
    rejections: [
      { ...rejection("a", NOW_MS, "new"), ...sums, nodes: ["d1", "d2"] },
      { ...rejection("b", NOW_MS - 1), nodes: ["d2"] },
    ],
    warnings: [],
  });
});

test("every distributor whose rejections are missing or cut is named", async () => {
  const many = Array.from({ length: SENT_MAX + 1 }, (_, index) => rejection(`t${index}`, NOW_MS));
  const sources = withOthers(distributor("d1", []), {
    gone1: new OpError("stopping", "it is stopping"),
    gone2: new OpError("stopping", "it is stopping"),
    slow: new OpError("ingester-timeout", "it did not respond"),
    dead: undefined,
    busy: distributor("busy", many),
  });
  const all = await clusterRejections(sources, undefined);
  assert.equal(all.rejections.length, SENT_MAX);
  assert.deepEqual(all.warnings, [
    "Rejections of gone1, gone2 are missing: it is stopping.",
    "Rejections of slow are missing: it did not respond.",
    "Rejections of dead are missing: unhealthy in the ring.",
    "Rejections of busy are cut to the 200 most recent; choose a tenant for all of its own.",
  ]);
  const one = await clusterRejections(sources, `t${SENT_MAX}`);
  assert.deepEqual([one.rejections.length, one.warnings.length], [1, 3]);
});
