import assert from "node:assert/strict";
import { test } from "node:test";
import { namedSeries, wireSeries, writeBody } from "../testkit/remote-write.ts";
import { newFixture } from "./fixture.ts";

const NOW = 1_700_000_000_000;
const DROP_NOISE = { action: "drop", source_labels: ["__name__"], regex: "noise" } as const;
const CHECKED = "muninn_distributor_series_checked_total";

function series(name: string, labels: Record<string, string> = {}, value = 1) {
  return namedSeries(name, labels, [[NOW + value, value]]);
}

test("rules run before drop_labels and validation, and see the tenant", async () => {
  const { distributor, ingester, setLimits } = newFixture();
  setLimits({
    dropLabels: ["pod", "not-a-name", "long"],
    metricRelabelConfigs: [{ source_labels: ["__meta_tenant_id", "pod"], target_label: "owner" }],
  });
  const body = writeBody(series("a", { pod: "é", "not-a-name": "x", long: "x".repeat(100_000) }));
  for (const tenant of ["t", "u"]) {
    assert.equal((await distributor.push(tenant, body)).status, 200);
    assert.deepEqual(Object.keys(ingester.series(tenant)), [`__name__=a,owner=${tenant};é`]);
  }
});

test("a known series, kept or dropped, is not relabelled again; a new ingester gets its labels", async () => {
  const { distributor, ingester, setLimits, metric } = newFixture();
  setLimits({ dropLabels: ["pod"], metricRelabelConfigs: [DROP_NOISE] });
  const body = writeBody(series("noise"), series("a", { pod: "p" }), series("b", {}, 2));
  for (let i = 0; i < 3; i++) assert.equal((await distributor.push("t", body)).status, 200);
  assert.equal(await metric(CHECKED), 3);
  assert.equal(await metric("muninn_distributor_relabel_dropped_samples_total"), 3);
  assert.equal(await metric("cortex_distributor_received_samples_total"), 6);
  setLimits({ ingestionRate: 20_000 });
  await distributor.push("t", body);
  assert.equal(await metric(CHECKED), 3, "an unrelated limit has changed");
  ingester.forget();
  assert.equal((await distributor.push("t", body)).status, 200);
  assert.deepEqual(ingester.series("t"), {
    "__name__=a": [[NOW + 1, 1]],
    "__name__=b": [[NOW + 2, 2]],
  });
  assert.equal((await distributor.push("t", writeBody(series("noise")))).status, 200);
});

test("changed limits apply to known series at once", async () => {
  const { distributor, ingester, setLimits } = newFixture();
  const stored = async (): Promise<string[]> => {
    ingester.forget();
    await distributor.push("t", writeBody(series("a", { pod: "p" }), series("noise")));
    return Object.keys(ingester.series("t"));
  };
  assert.deepEqual(await stored(), ["__name__=a,pod=p", "__name__=noise"]);
  setLimits({ dropLabels: ["pod"], metricRelabelConfigs: [DROP_NOISE] });
  assert.deepEqual(await stored(), ["__name__=a"]);
  setLimits({ metricRelabelingEnabled: false });
  assert.deepEqual(await stored(), ["__name__=a,pod=p", "__name__=noise"]);
});

for (const frameBytesMax of [2 ** 20, 200]) {
  test(`of series that become the same one is stored, in frames of ${frameBytesMax} bytes`, async () => {
    const { distributor, ingester, setLimits, metric } = newFixture({ frameBytesMax });
    setLimits({ dropLabels: ["pod"] });
    const merged = series("a", { pod: "q".repeat(200) }, 2);
    const body = writeBody(series("a", { pod: "p" }), merged, series("b"));
    const { status, message } = await distributor.push("t", body, { extraLabels: [["z", "1"]] });
    assert.equal(status, 400);
    assert.match(message, /drop_labels \[pod\] .*would merge .*err-mimir-series-merged/);
    assert.deepEqual(ingester.series("t"), {
      "__name__=a,z=1": [[NOW + 1, 1]],
      "__name__=b,z=1": [[NOW + 1, 1]],
    });
    assert.equal(await metric("cortex_discarded_samples_total", { reason: "series-merged" }), 1);
  });
}

test("a series with extra labels is known apart from others, and a new ingester gets its labels", async () => {
  const { distributor, ingester, metric } = newFixture();
  const body = writeBody(series("a", { team: "x" }));
  for (let round = 0; round < 2; round++) {
    ingester.forget();
    for (const team of ["a", "b"])
      await distributor.push("t", body, { extraLabels: [["team", team]] });
    await distributor.push("t", body);
    assert.deepEqual(
      Object.keys(ingester.series("t")),
      ["a", "b", "x"].map((team) => `__name__=a,team=${team}`),
    );
    assert.equal(await metric(CHECKED), 3);
  }
});

test("extra labels count towards the size of a push", async () => {
  const { distributor } = newFixture({ maxRecvMsgSizeBytes: 10_000 });
  const body = writeBody(...Array.from({ length: 11 }, (_, at) => series(`m${at}`)));
  const { status, message } = await distributor.push("t", body, {
    extraLabels: [["a", "x".repeat(1000)]],
  });
  assert.match(`${status} ${message}`, /^400 .*10000 bytes.*extra labels/);
});

test("what is invalid after relabelling is refused", async () => {
  const { distributor, ingester, setLimits } = newFixture();
  setLimits({ metricRelabelConfigs: [{ source_labels: ["raw"], target_label: "copy" }] });
  const refusal = async (...labels: [string, string | Uint8Array][]): Promise<string> => {
    const body = writeBody(wireSeries([["__name__", "a"], ...labels], [[NOW, 1]]));
    return (await distributor.push("t", body)).message ?? "";
  };
  assert.match(await refusal(["raw", Uint8Array.of(0xff, 0x61)]), /label-value-invalid/);
  assert.match(await refusal(["x", "1"], ["x", "2"]), /duplicate-label-names/);
  setLimits({ dropLabels: ["__name__"] });
  assert.match(await refusal(["x", "1"]), /missing-metric-name/);
  assert.deepEqual(ingester.series("t"), {});
});

test("the HA tracker reads its labels before they are dropped", async () => {
  const { distributor, ingester, setLimits } = newFixture({}, { ha: true });
  setLimits({ dropLabels: ["cluster"] });
  const push = async (replica: string): Promise<number> => {
    const body = writeBody(series("a", { cluster: "c", __replica__: replica }));
    return (await distributor.push("t", body)).status;
  };
  assert.deepEqual([await push("one"), await push("two")], [200, 202]);
  assert.deepEqual(ingester.series("t"), { "__name__=a": [[NOW + 1, 1]] });
});
