import assert from "node:assert/strict";
import { test } from "node:test";
import { PROTOCOLS, startWrites } from "./write-fixture.ts";

const DROP = { dropLabels: ["pod", "instance"] };
const KEEP = { action: "keep", source_labels: ["__name__"], regex: ".+" } as const;

for (const [size, limits, rule] of [
  [1, DROP, "drop_labels [pod, instance]"],
  [3, DROP, "drop_labels [pod, instance]"],
  [
    1,
    { metricRelabelConfigs: [KEEP, { action: "labeldrop", regex: "pod" }] },
    "metric_relabel_configs rule 2 (labeldrop pod)",
  ],
  [
    1,
    { metricRelabelConfigs: [{ action: "labelkeep", regex: "__name__" }] },
    "metric_relabel_configs rule 1 (labelkeep __name__)",
  ],
  [
    1,
    { metricRelabelConfigs: [{ target_label: "pod", replacement: "any" }] },
    "metric_relabel_configs rule 1 (replace pod)",
  ],
] as const) {
  test(`${rule} over three pods stores one, with ${size} members [slow]`, async (t) => {
    const { nowMs, send, query } = await startWrites(t, size, limits);
    for (const [at, protocol] of PROTOCOLS.entries()) {
      const name = `m${at}_total`;
      for (let step = 0; step < 9; step++) {
        const [pod, timeMs] = [step % 3, nowMs + 5000 * step];
        const value = 100_000 * pod + 50 * step;
        const answer = await send({ protocol, name, labels: { pod: `p${pod}` }, timeMs, value });
        if (pod === 0) assert.equal(answer, "");
        else assert.ok(answer.startsWith("400") && answer.includes(`${rule} would merge`), answer);
      }
      assert.deepEqual(await query(`sum(round(rate(${name}[30s])))`, nowMs + 40_000), ["10"]);
    }
  });
}

test("a label that merges nothing is dropped, and a pod takes over from an earlier one [slow]", async (t) => {
  const { nowMs, send, query } = await startWrites(t, 3, DROP);
  for (const [at, protocol] of PROTOCOLS.entries()) {
    const name = `m${at}_total`;
    for (const [step, pod] of ["old", "old", "new", "new"].entries()) {
      for (const app of ["x", "y"]) {
        const write = { protocol, name, labels: { app, pod: app + pod }, value: step % 2 };
        assert.equal(await send({ ...write, timeMs: nowMs + 15_000 * step }), "");
      }
    }
    assert.deepEqual(await query(`count_over_time(${name}[1m])`, nowMs + 45_000), ["x 4", "y 4"]);
  }
});
