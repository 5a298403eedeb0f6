import assert from "node:assert/strict";
import { test } from "node:test";
import { Registry } from "prom-client";
import { OpError } from "../../src/base/errors.ts";
import { TimeSlicer } from "../../src/base/time-slicer.ts";
import { Distributor } from "../../src/distributor/distributor.ts";
import { NOTHING_STORED } from "../../src/distributor/exemplars-metadata/push.ts";
import { DISTRIBUTOR_DEFAULTS } from "../../src/distributor/options.ts";
import { alive, grow, viewOf } from "../ring/fixture.ts";
import { CountingBudget } from "../testkit/count-steps.ts";
import { histogram } from "../testkit/histograms.ts";
import { compress } from "../testkit/remote-write.ts";
import {
  bodyV1,
  bodyV2,
  METRIC_TYPE,
  messageV1,
  messageV2,
  requestV2,
  type SentSeries,
} from "../testkit/remote-write-v2.ts";
import { newFixture } from "./fixture.ts";
import { RealReplicas } from "./real-replicas.ts";
import { Recording } from "./recording-fixture.ts";

const NOW = 1_700_000_000_000;
const GOOD = histogram({ schema: 3, zeroThreshold: 0.5, positiveBuckets: [1, 2], sum: 3 });
const EXEMPLAR = { labels: { trace_id: "abc" }, value: 1, timestamp: NOW };

function float(name: string, more: Partial<SentSeries> = {}): SentSeries {
  return { labels: { __name__: name }, samples: [[NOW, 1]], ...more };
}

/** 2 floats, 1 histogram and 3 exemplars. */
function mixed(labels: Record<string, string> = {}): SentSeries[] {
  return [
    {
      labels: { __name__: "f", ...labels },
      samples: [
        [NOW - 1, 1],
        [NOW, 2],
      ],
    },
    { labels: { __name__: "h", ...labels }, samples: [[NOW, GOOD]], exemplars: [EXEMPLAR] },
    { labels: { __name__: "f", ...labels }, exemplars: [EXEMPLAR, EXEMPLAR] },
  ];
}

test("the headers say what was accepted, on success and on every kind of error", async () => {
  const recording = new Recording({ maxRecvMsgSizeBytes: 5000 });
  const check = async (body: Buffer, status: number, written: string, headers = {}) => {
    const answer = await recording.post("2.0", body, headers);
    assert.deepEqual([answer.status, answer.written], [status, written], answer.text);
  };
  const body = bodyV2(...mixed());
  await check(body, 204, "2,1,3");
  await check(bodyV2(), 204, "0,0,0");
  await check(bodyV2(...mixed(), ...mixed({ "": "no name" })), 400, "2,1,3");
  const late = { reason: "sample-out-of-order", seriesIndex: 0, timestampMs: NOW } as const;
  recording.rejected = [{ ...late, count: 2, histograms: 1 }];
  await check(body, 400, "1,0,3");
  await check(Buffer.from("garbage"), 400, "0,0,0");
  await check(Buffer.alloc(5001), 400, "0,0,0");
  await check(body, 415, "0,0,0", { "content-encoding": "zstd" });
  await check(body, 400, "0,0,0", { "x-scope-orgid": ".." });
  recording.exemplarMetadataOutcome = () => {
    throw new OpError("unavailable", "no ingester takes exemplars");
  };
  await check(body, 503, "2,1,0");
  recording.failure = new OpError("unavailable", "the disk is full");
  await check(body, 503, "0,0,0");
  recording.base.setLimits({ ingestionRate: 1, ingestionBurstSize: 0 });
  await check(body, 429, "0,0,0", { "x-scope-orgid": "limited" });
  assert.equal((await recording.post("1.0", bodyV1())).written, ",,");
});

test("what HA deduplication and relabelling drop is accepted; a cluster too many is not", async () => {
  const recording = new Recording();
  const push = async (...all: SentSeries[]) => {
    const { status, written } = await recording.post("2.0", bodyV2(...all));
    return [status, written, recording.exemplarsAndMetadata.splice(0)[0]?.exemplars.length];
  };
  const of = (cluster: string, replica: string) => mixed({ cluster, __replica__: replica });
  recording.base.setLimits({ haMaxClusters: 1 });
  assert.deepEqual(await push(...of("c", "a")), [204, "2,1,3", 3]);
  assert.deepEqual(await push(...of("c", "b")), [202, "2,1,3", undefined]);
  assert.deepEqual(await push(of("c", "b")[2]!), [204, "0,0,2", undefined]);
  assert.deepEqual(await push(...of("c", "a"), ...of("d", "a")), [400, "2,1,3", 3]);
  assert.deepEqual((await push(of("d", "a")[2]!)).slice(0, 2), [400, "0,0,0"]);
  const drop = { action: "drop", source_labels: ["__name__"], regex: "h" } as const;
  recording.base.setLimits({ metricRelabelConfigs: [drop] });
  assert.deepEqual(await push(...mixed()), [204, "2,1,3", 2]);
});

test("a standby's exemplars in a push of their own are stored if only it has their series", async () => {
  const recording = new Recording();
  const of = (replica: string, job: string) => mixed({ cluster: "c", __replica__: replica, job });
  await recording.post("2.0", bodyV2(...of("a", "both")));
  await recording.post("2.0", bodyV2(...of("b", "both"), ...of("b", "own")));
  const storedOf = async (job: string) => {
    recording.exemplarsAndMetadata.length = 0;
    await recording.post("2.0", bodyV2(of("b", job)[2]!));
    return recording.exemplarsAndMetadata[0]?.exemplars.length ?? 0;
  };
  assert.equal(await storedOf("own"), 2);
  assert.equal(await storedOf("new"), 2);
  assert.equal(await storedOf("both"), 0);
});

test("a bad symbol reference costs its series or exemplar alone", async () => {
  const recording = new Recording();
  const check = async (change: object, written: string, cause: RegExp) => {
    const { symbols, series } = requestV2([float("bad"), float("good")]);
    const body = compress(messageV2({ symbols, series: [{ ...series[0], ...change }, series[1]] }));
    const answer = await recording.post("2.0", body);
    assert.deepEqual([answer.status, answer.written], [400, written], answer.text);
    assert.match(answer.text, cause);
    assert.match(answer.text, /err-mimir-symbol-reference-invalid/);
  };
  await check(
    { refs: [1, 2, 3, 4] },
    "1,0,0",
    /symbol 4, but the request has 4 symbols, series: 'bad\{good="\?"\}'/,
  );
  await check({ refs: [1, 2 ** 32 - 1] }, "1,0,0", /symbol 4294967295/);
  await check({ refs: [1, 2, 3] }, "1,0,0", /odd number of label references \(3\)/);
  await check({ metadata: { help: 9 } }, "1,0,0", /symbol 9/);
  assert.deepEqual(Object.keys(recording.stored), ["good"]);
  await check(
    { exemplars: [{ refs: [1, 9] }, { refs: [1] }, { refs: [1, 2] }] },
    "2,0,1",
    /exemplars .* count: 2/,
  );
  assert.deepEqual(await recording.discarded("exemplars"), { symbol_reference_invalid: 2 });
});

test("a body that cannot be read as a whole gets a 400 with the cause", async () => {
  const recording = new Recording({ maxRecvMsgSizeBytes: 200_000 });
  const request = requestV2([float("m", { labels: { __name__: "m", a: "x".repeat(1000) } })]);
  const cases = [
    ["2.0", messageV1([float("m")]), /not a remote write 2.0 request, but has the fields of 1.0/],
    ["1.0", messageV2(request), /not a remote write 1.0 request, but has the fields of 2.0/],
    [
      "2.0",
      messageV2(request).subarray(0, -1),
      /2.0 request: malformed protobuf in the field at byte \d+/,
    ],
    [
      "2.0",
      messageV2({ ...request, symbols: request.symbols.slice(1) }),
      /first symbol must be the empty string/,
    ],
    ["2.0", messageV2({ symbols: Array(70_000).fill("") }), /too many symbols/],
    [
      "2.0",
      messageV2({ ...request, series: Array(300).fill(request.series[0]) }),
      /symbols are resolved .*max-recv-msg-size/,
    ],
  ] as const;
  for (const [version, message, cause] of cases) {
    const { status, text } = await recording.post(version, compress(message));
    assert.equal(status, 400);
    assert.match(text, cause);
  }
  assert.deepEqual(recording.stored, {});
});

test("refusals of the store of exemplars join the response, after the samples are stored", async () => {
  const recording = new Recording();
  recording.exemplarMetadataOutcome = () => {
    assert.ok("h" in recording.stored);
    const refusal = {
      id: "exemplar-labels-missing",
      samples: 0,
      text: "no labels.",
      example: "h",
    } as const;
    const discarded = [{ kind: "exemplars", reason: "exemplar_labels_missing", count: 1 }] as const;
    return { ...NOTHING_STORED, exemplarsWritten: 2, refusals: [refusal], discarded };
  };
  const answer = await recording.post("2.0", bodyV2(...mixed()));
  assert.deepEqual(answer, {
    status: 400,
    text: "no labels. Stored: 3 samples.\n",
    written: "2,1,2",
  });
  assert.deepEqual(await recording.discarded("exemplars"), { exemplar_labels_missing: 1 });
});

test("the retry of a failed push brings its metadata again", async () => {
  const recording = new Recording();
  const metadata = { type: METRIC_TYPE.counter, help: "h", unit: "" };
  const body = bodyV2(float("f", { metadata }));
  recording.failure = new OpError("unavailable", "the disk is full");
  assert.equal((await recording.post("2.0", body)).status, 503);
  recording.failure = undefined;
  for (let i = 0; i < 2; i++) assert.equal((await recording.post("2.0", body)).status, 204);
  assert.deepEqual(
    recording.exemplarsAndMetadata.map((one) => one.metadata.length),
    [1],
  );
});

test("the counts are exact when real ingesters reject floats and histograms, however many share the series [slow]", async () => {
  for (const count of [3, 7]) {
    await using replicas = new RealReplicas({ outOfOrderTimeWindowMs: 0 });
    const instances = grow({ count, tokenCount: 16 });
    await replicas.setRing(viewOf(alive(...instances)));
    const push = async (...all: SentSeries[][]) => {
      const pushed = replicas.distributor.push("t", bodyV2(...all.flat()), { format: "2.0" });
      await replicas.clock.advance(50);
      const { status, counts } = await pushed;
      return [status, counts?.written.samples, counts?.written.histograms, counts?.refusedSamples];
    };
    const many = (name: string, length: number, timeMs: number) =>
      Array.from(
        { length },
        (_, n): SentSeries => ({
          labels: { __name__: name, n: String(n) },
          samples: [[timeMs, name.startsWith("h") ? GOOD : 1]],
          created: timeMs - 1000,
        }),
      );
    assert.deepEqual(await push(many("f", 40, NOW), many("h", 30, NOW)), [200, 40, 30, 0]);
    const late = [
      many("f", 50, NOW - 1),
      many("h", 35, NOW - 1),
      many("h_new", 9, NOW - 7_200_000),
    ];
    assert.deepEqual(await push(...late), [400, 10, 5, 79]);
  }
});

test("a small body with many exemplars is read in steps, and loses none [slow]", async (t) => {
  const count = 10_000;
  const { dependencies, setLimits, clock } = newFixture();
  setLimits({ ingestionBurstSize: 10 * count });
  const [slicer, budget] = [new TimeSlicer(clock), new CountingBudget()];
  t.mock.method(slicer, "budgetFor", () => budget);
  let stored = 0;
  const distributor = new Distributor(DISTRIBUTOR_DEFAULTS, {
    ...dependencies,
    registry: new Registry(),
    slicer,
    appender: {
      append: async (rows) => {
        stored += rows.timestampsMs.length;
        return [];
      },
    },
    exemplarsAndMetadata: {
      store: async (_tenant, _limits, { exemplars }) => {
        stored += exemplars.length;
        return NOTHING_STORED;
      },
    },
  });
  const body = bodyV2(
    ...Array.from({ length: count }, (_, i) => float(`m${i}`, { exemplars: [EXEMPLAR] })),
  );
  assert.equal((await distributor.push("t", body, { format: "2.0" })).status, 200);
  assert.equal(stored, 2 * count);
  assert.ok(budget.steps > 20, String(budget.steps));
});
