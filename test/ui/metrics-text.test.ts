import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import test from "node:test";
import { Counter, Gauge, Histogram, Registry, Summary } from "prom-client";
import type { Clock } from "../../src/base/clock.ts";
import { FastHistogram } from "../../src/http/fast-histogram.ts";
import { metricsText } from "../../src/ui/metrics-text.ts";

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
  let [timeMs, pauses] = [0, 0];
  const clock: Clock = {
    nowMs: () => 0,
    monotonicMs: () => (timeMs += 10),
    after(_delayMs, run) {
      pauses++;
      queueMicrotask(run);
      return { cancel: () => undefined };
    },
  };
  assert.equal(await text(metricsText(registry, clock)), await registry.metrics());
  assert.ok(pauses > 40, `${pauses} slices`);
});
