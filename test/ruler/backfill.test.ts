import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../src/base/errors.ts";
import { writeBucketIndex } from "../../src/blocks/bucket-index-json.ts";
import { changeDeletions } from "../../src/blocks/deletions/deletions-store.ts";
import { COARSER } from "../../src/promql/engine/approximate.ts";
import { encodeGroup } from "../../src/ruler/store/group-message.ts";
import { TIED_VALUES } from "../../src/storage/warnings.ts";
import { FROM_MS, MINUTE_MS, pods, Rig } from "./backfill-rig.ts";
import { groupOf, MERGED_WARNING, START_MS, sample, UNAVAILABLE } from "./fixture.ts";

const RULE = { record: "r", expr: "up" };
/** Each evaluation ends a step. */
const SMALL_STEPS = { stepEvaluationsMax: 1 };

test("stale markers do not depend on where steps end, also after an evaluation over the limit [slow]", async () => {
  for (const [options, blocks] of [
    [{}, "1 block"],
    [SMALL_STEPS, "4 blocks"],
  ] as const) {
    const rig = new Rig(options);
    await rig.store([RULE], { limit: 2 });
    rig.script = (minute) => pods(...(["ab", "b", "abc", "c", "ac"][minute]?.split("") ?? []));
    const report = new RegExp(`1 evaluations of rules failed[^]*6 samples in ${blocks}\\.`);
    await rig.run(0, report, "--allow-gaps");
    assert.deepEqual(await rig.stored(), { a: "01-4", b: "013-", c: "34" });
  }
});

test("a backfill fails if its rules return nothing, as for a mistyped tenant [slow]", async () => {
  const rig = new Rig();
  await rig.store([RULE]);
  rig.script = () => pods();
  await rig.run(1, /returned no series in this range; check --tenant/);
  await rig.run(1, /returned no series/, "--dry-run");
});

test("a rule does not see this time's samples of the later rules that are left out [slow]", async () => {
  const rig = new Rig();
  const [before, after] = [
    { record: "before", expr: "1" },
    { record: "after", expr: "1" },
  ];
  await rig.store([
    before,
    { ...RULE, expr: "up + before + after" },
    after,
    { alert: "Later", expr: "1" },
  ]);
  await rig.run(0, /5 samples/, "--rule=r");
  const { timeMs, hidden } = rig.requests[0] ?? assert.fail("it queries");
  const isHidden = (name: string): boolean => {
    const labels = [
      { name: "__name__", value: name },
      { name: "alertname", value: "Later" },
    ];
    return hidden?.of([{ type: "=", name: "__name__", value: name }], timeMs)?.(labels) === true;
  };
  assert.equal(hidden?.fromMs, timeMs);
  assert.deepEqual(["up", "before", "after", "ALERTS"].filter(isHidden), ["after", "ALERTS"]);
});

test("a backfill warns if a rule reads a later one that is left out", async () => {
  const rig = new Rig();
  await rig.store([RULE, { record: "up", expr: "1" }]);
  rig.script = () => {
    const { timeMs, hidden } = rig.requests.at(-1) ?? assert.fail("it queries");
    const label = { name: "__name__", value: "up" };
    hidden?.of([{ type: "=", ...label }], timeMs)?.([label]);
    return pods("a");
  };
  await rig.run(0, /rule "r": it reads a later rule/, "--rule=r");
});

test("a series that moves to a later rule of the group keeps its sample", async () => {
  const rig = new Rig();
  await rig.store([RULE, { record: "r", expr: "other" }]);
  rig.script = (minute, query) => (minute < 2 === (query === "up") ? pods("a") : pods());
  await rig.run(0, /Wrote 5 samples/);
  assert.deepEqual(await rig.stored(), { a: "01234" });
});

test("a failed rule stops the backfill, which resumes there unless the group has changed", async () => {
  const rig = new Rig(SMALL_STEPS);
  await rig.store([RULE], { limit: 1 });
  rig.script = (minute) => (minute === 2 ? pods("a", "b") : pods("a"));
  await rig.run(1, /40%.*\n.*rule "r" failed at 2023-11-14T22:02:00.000Z: exceeded limit of 1/);
  assert.deepEqual(await rig.stored(), { a: "01" });
  await rig.store([RULE]);
  await rig.run(1, /changed during the backfill/);
  await assert.rejects(rig.run(2, /$/, "--rule=r"), /is not the state of this backfill/);
  // The group has been deleted and created again.
  const group = { name: "g", align_evaluation_time_on_interval: true, limit: 1, rules: [RULE] };
  await rig.bucket.put("rules/t/bnM=/Zw==", encodeGroup("t", "ns", groupOf(group), START_MS + 1));
  await rig.run(0, /^Resuming[^]*Wrote 4 samples/, "--allow-gaps");
  assert.deepEqual(await rig.stored(), { a: "0134" });
});

test("a resumed backfill stops at times that have passed the lookback meanwhile", async () => {
  const rig = new Rig(SMALL_STEPS);
  await rig.store([RULE], { limit: 1 });
  rig.script = (minute) => (minute === 2 ? pods("a", "b") : pods("a"));
  await rig.run(1, /exceeded limit of 1/);
  rig.script = () => pods();
  rig.limits = { maxQueryLookbackMs: MINUTE_MS };
  await rig.run(1, /beyond the tenant's max_query_lookback/);
  await rig.run(
    0,
    /^Resuming[^]*warning: results may be missing.* beyond the tenant's max_query_lookback/,
    "--allow-expired",
  );
});

test("a source tenant's limits and the reach of a selector count", async () => {
  const rig = new Rig({ federationEnabled: true });
  rig.scopes.push("read");
  rig.sourceLimits = { maxQueryLookbackMs: 60 * MINUTE_MS };
  await rig.store([{ record: "r", expr: "rate(up[1h])" }], { source_tenants: ["t", "b"] });
  await rig.run(1, /reads 1h back.* beyond source tenant b's max_query_lookback of 1h/);
  await rig.store([RULE], { source_tenants: ["t", "b"] });
  await rig.run(0, /Wrote 5 samples/);
});

test("series retention counts for inputs that it may select, and for results that it does [slow]", async () => {
  for (const [expr, selector, status, text] of [
    ["up", '{job="debug"}', 1, /rule "r" .*compactor_series_retention for {job="debug"} of 1m/],
    ['up{job!="debug"}', '{job="debug"}', 0, /Wrote 5/],
    ["up", '{__name__=~"debug_.*"}', 0, /Wrote 5/],
    ["up", 'r{pod="a"}', 1, /samples of .*pod="a".* would be beyond/],
    ["up", 'r{pod="b"}', 0, /Wrote 5/],
  ] as const) {
    const rig = new Rig();
    rig.limits = { compactorSeriesRetention: [{ selector, periodMs: MINUTE_MS }] };
    await rig.store([{ record: "r", expr }]);
    await rig.run(status, text);
    assert.deepEqual(await rig.stored(), status === 0 ? { a: "01234" } : {});
  }
});

test("series that are kept longer than the others can be backfilled", async () => {
  const rig = new Rig();
  const compactorSeriesRetention = [{ selector: '{__name__=~"up|r"}', periodMs: 0 }];
  rig.limits = { compactorBlocksRetentionPeriodMs: MINUTE_MS, compactorSeriesRetention };
  await rig.store([RULE]);
  await rig.run(0, /Wrote 5 samples/);
});

test("estimates from downsampled data are stored only on request", async () => {
  const rig = new Rig();
  await rig.store([RULE]);
  rig.script = () => ({ ...pods("a"), warnings: [`PromQL info: ${COARSER}`] });
  await rig.run(1, /only downsampled data[^]*Nothing was written/);
  assert.deepEqual(await rig.stored(), {});
  await rig.run(0, /inexact[^]*Wrote 5 samples/, "--allow-expired");
});

test("only wrong values are replaced, and not from expired input or beside a member of 0.5.0 [slow]", async () => {
  const rig = new Rig();
  await rig.store([RULE]);
  const timesMs = [0, 1, 2].map((minute) => FROM_MS + minute * MINUTE_MS);
  rig.recorded = [{ ...sample({ __name__: "r", pod: "a" }), timesMs, values: [1, 7, 1] }];
  await rig.run(0, /2 were right and 1 wrong[^]*Would write 3 samples/, "--dry-run");
  rig.hasOldMembers = true;
  await rig.run(1, /cannot be replaced while a member runs release 0.5.0[^]*Nothing was written/);
  rig.limits = { maxQueryLookbackMs: MINUTE_MS };
  await rig.run(0, /2 were right and 0 wrong[^]*Wrote 2 samples/, "--allow-expired");
  assert.deepEqual(await rig.stored(), { a: "34" });
});

test("a step says when it has more warnings than it shows", async () => {
  const rig = new Rig();
  await rig.store(Array.from({ length: 11 }, (_, i) => ({ record: `r${i}`, expr: "up" })));
  rig.script = () => ({ ...pods("a"), warnings: ["PromQL warning: mixed types"] });
  await rig.run(0, /more than 10 warnings/);
});

test("warnings do not crowd out the failure that leaves a gap", async () => {
  const rig = new Rig();
  const rules = Array.from({ length: 11 }, (_, i) => ({ record: `r${i}`, expr: "up" }));
  await rig.store(rules, { limit: 1 });
  rig.script = (minute) => ({
    ...(minute === 2 ? pods("a", "b") : pods("a")),
    warnings: ["PromQL warning: mixed types"],
  });
  await rig.run(0, /rule "r0" failed at .*exceeded limit of 1/, "--allow-gaps");
});

test("an incomplete or failed query is retried and never stored, even where gaps are allowed", async () => {
  const rig = new Rig();
  await rig.store([RULE]);
  const faults = [
    () => ({ ...pods("b"), warnings: ["samples may be missing"], mayLackSamples: true }),
    () => ({ ...pods("b"), warnings: [TIED_VALUES], mayLackSamples: true }),
    () => Promise.reject(UNAVAILABLE),
    () => Promise.reject(new OpError("timeout", "query timed out")),
  ];
  for (const fault of faults) {
    rig.script = (minute) => (minute === 3 ? fault() : pods("b"));
    await rig.run(2, /Retrying: status 503: rule "r" failed at [^]*to resume/, "--allow-gaps");
  }
  rig.script = () => ({ ...pods("a"), warnings: ["PromQL warning: odd"] });
  await rig.run(0, /warning: rule "r": PromQL warning: odd/);
  assert.deepEqual(await rig.stored(), { a: "01234" });
});

test("warnings that do not mean missing samples stop no backfill", async () => {
  const rig = new Rig();
  await rig.store([RULE]);
  for (const notes of [
    { warnings: ["PromQL warning: odd (1:1)", "2 more warning annotations omitted"] },
    { warnings: [MERGED_WARNING], mayLackSamples: true },
  ]) {
    rig.script = () => ({ ...pods("a"), ...notes });
    await rig.run(0, /warning: rule "r": [^]*Would write 5 samples/, "--dry-run");
  }
});

test("a rule with a tiny interval that always fails is reported after few queries", async () => {
  const rig = new Rig();
  await rig.store([RULE], { interval: "100ms", limit: 1 });
  let queries = 0;
  rig.script = () => (++queries > 400 ? Promise.reject(UNAVAILABLE) : pods("a", "b"));
  await rig.run(1, /exceeded limit of 1/);
});

test("in a cluster, a rule waits until the blocks of the rules that it reads are indexed [slow]", async () => {
  const rig = new Rig({ isSingleProcess: false });
  await writeBucketIndex(rig.bucket, "t", await rig.index());
  const second = { record: "r", expr: 'r{kind="first"}', labels: { kind: "second" } };
  await rig.store([{ ...RULE, labels: { kind: "first" } }, second]);
  let waits = 0;
  rig.onResponse = async (body) => {
    if (body.includes('"waiting"') && ++waits === 2) {
      await writeBucketIndex(rig.bucket, "t", await rig.index());
    }
  };
  rig.script = (_minute, query) => pods(query === "up" ? "a" : waits === 2 ? "b" : "c");
  await rig.run(0, /Pass 2 waits[^]*Queries see them within 20m/);
  assert.deepEqual(await rig.stored(), { a: "01234", b: "01234" });
});

test("a step ends with the UTC day, and the range with the last evaluation that is due", async () => {
  const rig = new Rig();
  await rig.store([RULE], { interval: "6h", query_offset: "5h" });
  await rig.run(0, /from 2023-11-13T13:00:00.000Z to 2023-11-14T13:00/, "--start=36h", "--end=0s");
  const days = (await rig.index()).blocks.map(({ minTimeMs, maxTimeMs }) =>
    [minTimeMs, maxTimeMs].map((timeMs) => new Date(timeMs).getUTCDate()).join(),
  );
  assert.deepEqual(days.sort(), ["13,13", "14,14"]);
});

test("what cannot be backfilled is refused with its reason, and stores nothing", async () => {
  const rig = new Rig();
  await rig.run(1, /namespace "ns" has no group "g"/);
  await rig.store([{ record: "r", expr: 'sum({__name__=~"r|s"})' }]);
  await rig.run(1, /rule "r" may read its own results/);
  await rig.store([{ record: "q", expr: "rate(r[5m])" }, RULE]);
  await rig.run(1, /rule "q" may read the later rule "r"/);
  await rig.run(0, /Would write 5 samples/, "--rule=q", "--dry-run");
  await rig.store([RULE, { alert: "A", expr: "up" }]);
  await rig.run(1, /no recording rule "A"/, "--rule=A");
  await rig.run(1, /end is in the future/, "--end=2030-01-01T00:00:00Z");
  await rig.run(1, /start is "yesterday"; give a time/, "--start=yesterday");
  await rig.run(1, /no evaluation is due/, "--start=1m");
  rig.script = () => pods("a", "b");
  for (const [limits, pattern] of [
    [
      { compactorBlocksRetentionPeriodMs: MINUTE_MS },
      /beyond the tenant's compactor_blocks_retention_period of 1m/,
    ],
    [
      { compactorRetentionRawMs: MINUTE_MS, compactorDownsamplingEnabled: false },
      /beyond the tenant's compactor_retention_raw of 1m/,
    ],
    [
      { compactorRetentionRawMs: MINUTE_MS, compactorRetention5mMs: 2 * MINUTE_MS },
      /beyond the tenant's compactor_retention_5m of 2m/,
    ],
    [{ maxQueryLookbackMs: MINUTE_MS }, /beyond the tenant's max_query_lookback/],
    [{ rulerBackfillEnabled: false }, /disabled for this tenant by -ruler.backfill-enabled/],
    [{ maxGlobalSeriesPerUser: 1 }, /2 series exceed max_global_series_per_user/],
    [{ maxLabelNameLength: 2 }, /exceeds max_label_name_length/],
  ] as const) {
    rig.limits = limits;
    await rig.run(1, pattern);
  }
  // Lossless copies outlive the raw blocks.
  rig.limits = { compactorRetentionRawMs: MINUTE_MS };
  await rig.run(0, /Would write 10 samples/, "--dry-run");
  rig.limits = {};
  const deletion = { id: "0".repeat(26), minTimeMs: 0, maxTimeMs: FROM_MS, requestedAtMs: 1 };
  await changeDeletions(rig.bucket, "t", () => [{ ...deletion, selectors: ['r{pod="b"}'] }]);
  await rig.run(1, /series deletion 0+ is still active.* at the earliest/);
  rig.scopes = ["rules"];
  await rig.run(1, /status 403: the credential "ci" lacks the scope write/);
  assert.deepEqual(await rig.stored(), {});
  rig.scopes = ["rules", "write"];
  rig.script = () => pods("a");
  await rig.run(0, /Wrote 5 samples/);
});

test("a second backfill of a tenant waits for its turn", async () => {
  const rig = new Rig();
  await rig.store([RULE]);
  const refused = Promise.withResolvers<void>();
  rig.onResponse = async (body) => {
    if (body.includes("at a time")) refused.resolve();
  };
  rig.script = () => refused.promise.then(() => pods("a"));
  await Promise.all([rig.run(0, /Wrote 5/), rig.run(0, /Would write 5/, "--dry-run")]);
  assert.deepEqual(await rig.stored(), { a: "01234" });
});

test("a wait for the index or for a turn ends, and the same command resumes [slow]", async () => {
  const rig = new Rig({ isSingleProcess: false });
  let nowMs = 0;
  rig.clock.monotonicMs = () => nowMs;
  rig.onResponse = async () => {
    nowMs += 10 * MINUTE_MS;
    if (nowMs > 1000 * MINUTE_MS) throw new Error("the tool waits for ever");
  };
  await writeBucketIndex(rig.bucket, "t", await rig.index());
  await rig.store([RULE, { record: "second", expr: "r" }]);
  await rig.run(2, /Gave up after 1h.*compactor[^]*Run the same command to resume/);
  await writeBucketIndex(rig.bucket, "t", await rig.index());

  const [hasTurn, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  rig.script = () => {
    hasTurn.resolve();
    return mayEnd.promise.then(() => pods("a"));
  };
  const resumed = rig.run(0, /Resuming[^]*Wrote 10/);
  await hasTurn.promise;
  await rig.run(2, /Gave up after 1h.*at a time/, "--dry-run").finally(mayEnd.resolve);
  await resumed;
});
