import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultConfig } from "../../../src/config/defaults.ts";
import { metricName, nameRules, unitName } from "../../../src/distributor/otlp/names.ts";

const DEFAULTS = defaultConfig().limits;

test("an unescaped name gets no suffix twice", () => {
  const rules = nameRules({ ...DEFAULTS, otelTranslationStrategy: "NoUTF8EscapingWithSuffixes" });
  for (const [name, unit, type, expected] of [
    ["orders_total", "", "counter", "orders_total"],
    ["orders.total", "s", "counter", "orders_seconds_total"],
    ["io_bytes_total", "By", "counter", "io_bytes_total"],
    ["wait.seconds", "s", "other", "wait.seconds"],
    ["io_per_second", "By/s", "gauge", "io_bytes_per_second"],
    ["io_bytes_per_second_total", "By/s", "counter", "io_bytes_per_second_total"],
    ["cpu.ratio", "1", "gauge", "cpu_ratio"],
    ["orders_total", "s", "gauge", "orders_total_seconds"],
    ["subtotal", "", "counter", "subtotal_total"],
    ["total", "", "counter", "total_total"],
  ] as const) {
    assert.equal(metricName({ name, unit, type }, rules), expected);
  }
});

test("units in metadata are spelled out", () => {
  assert.deepEqual(
    ["By", "By/s", "1", "1/s", "{request}", "{x}/h", "%", "°C", "a.b/c-d", ""].map(unitName),
    [
      "bytes",
      "bytes_per_second",
      "",
      "per_second",
      "",
      "per_hour",
      "percent",
      "C",
      "a_b_per_c_d",
      "",
    ],
  );
});
