import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import test from "node:test";
import { Counter, Gauge, Histogram, Registry, Summary } from "prom-client";
import { FastHistogram } from "../../src/http/fast-histogram.ts";
import { metricsText } from "../../src/ui/metrics-text.ts";
import { SteppingClock } from "../testkit/stepping-clock.ts";

test("/metrics of many tenants is prom-client's text, made in many slices", async () => {
  const registry = new Registry();
  const common = { help: "Two\nlines.", labelNames: ["user"], registers: [registry] };
  const counter = new Counter({ name: "c_total", ...common });
  const histogram = new Histogram({ name: "h", ...common });
  const fast = new FastHistogram({ name: "f", ...common, bounds: [1] }, registry);
  new Histogram({ name: "unused", ...common });
  new Summary({ name: "s", ...common }).observe({ user: "a" }, 1);
  new Gauge({
    name: "g",
    ...common,
    collect() {
      this.set({ user: 'a"\n' }, Infinity);
    },
  });
  for (let i = 0; i < 1100; i++) {
    counter.inc({ user: `${i}` }, i);
    histogram.observe({ user: `${i}` }, i / 100);
    fast.series({ user: `${i}` }).observe(i);
  }
  const clock = new SteppingClock(10);
  const { result, iterations } = await clock.drive(text(metricsText(registry, clock)));
  assert.equal(result, await registry.metrics());
  assert.ok(iterations > 40, `${iterations} slices`);
});
