/** Large responses of a Prometheus are parsed in steps. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prometheus } from "../../src/sidecar/prometheus.ts";
import { encodeReadFrame, READ_CONTENT_TYPE } from "../../src/wire/remote-read.ts";
import { CountingBudget } from "../testkit/count-steps.ts";
import { labelSetsOf, labelsOf } from "../testkit/memory-queryable.ts";

const COUNT = 20_000;
const STEPS_MIN = 20;
const TIMES = { minTimeMs: 0, maxTimeMs: 1 };
const ALL = { ...TIMES, matcherSets: [], limit: 0, seriesMax: 0 };
/** With everything that could be taken for the end of an item. */
const VALUES = Array.from({ length: COUNT }, (_, i) => `é"},{]\\,${100_000 + i}\\`);
const SERIES = VALUES.map((a) => ({ __name__: "m", a }));

function responding(body: string | Buffer): Prometheus {
  return new Prometheus(
    { url: "http://prometheus", timeoutMs: 1 },
    {
      request: async () => ({ status: 200, body: body.toString() }),
      exchange: async () => ({ status: 200, contentType: READ_CONTENT_TYPE, body: body as Buffer }),
    },
  );
}

const success = (data: unknown, indent = 0): string =>
  JSON.stringify({ status: "success", data, warnings: ["]"] }, undefined, indent);

test("chunks [slow]", async () => {
  const frames = SERIES.map((labels, i) => {
    const chunk = { minTimeMs: i, maxTimeMs: i, encoding: 1, data: Uint8Array.of(i, 1) };
    return encodeReadFrame({ labels: labelsOf(labels), chunks: [chunk] }, 0);
  });
  const budget = new CountingBudget();
  const limits = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
  const request = { ...TIMES, matchers: [], limits, budget };
  const set = await responding(Buffer.concat(frames)).select(request);
  assert.deepEqual(labelSetsOf(set), SERIES.map(labelsOf));
  assert.deepEqual([...set.chunkMinTimesMs], [...SERIES.keys()]);
  assert.deepEqual(set.data, Uint8Array.from(SERIES.flatMap((_, i) => [i, 1])));
  assert.ok(budget.steps > STEPS_MIN);
});

test("series and label values; JSON in another layout is read whole [slow]", async () => {
  for (const indent of [0, 1]) {
    const [one, other] = [new CountingBudget(), new CountingBudget()];
    const set = await responding(success(SERIES, indent)).series({ ...ALL, budget: one });
    assert.deepEqual(labelSetsOf(set), SERIES.map(labelsOf));
    const unsorted = responding(success([...VALUES.toReversed(), VALUES[0]], indent));
    assert.deepEqual(await unsorted.labelValues("a", { ...ALL, budget: other }), VALUES);
    assert.ok(one.steps > STEPS_MIN && other.steps > STEPS_MIN);
  }
  assert.deepEqual(await responding(success(null)).labelNames(ALL), []);
});

test("a list that is cut off or malformed is an error", async () => {
  const whole = success(VALUES);
  const malformed = [
    whole.slice(0, 100_000),
    whole.slice(0, -1),
    whole.replace('],"warnings"', ',],"warnings"'),
    whole.replace('],"warnings"', '},"warnings"'),
    success([...VALUES, 1]),
  ];
  for (const body of malformed)
    await assert.rejects(responding(body).labelNames(ALL), { code: "prometheus-unavailable" });
});
