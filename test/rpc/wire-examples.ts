/** For each call between members: the arguments and results with which wire.test.ts records it. */

import { newQueryStats } from "../../src/query/stats.ts";
import { ALL_STORED } from "../../src/rpc/ingester.ts";
import { encodeSeries, testSeries } from "../testkit/memory-queryable.ts";
import { CALLER } from "../testkit/query-caller.ts";

export type Example = readonly [method: string, args: readonly unknown[], result: unknown];

const { signal } = new AbortController();
const BYTES = Uint8Array.of(1, 2, 3);
const SET = encodeSeries([testSeries({ a: "b" }, 0, 1, [1])]);
const WARNED = { ...SET, warnings: ["w"] };
const matchers = [{ type: "=~", name: "a", value: "b|é" }];
const TIMES = { minTimeMs: -Infinity, maxTimeMs: 9 };
const SELECT = {
  ...{ matchers, ...TIMES, labelsWanted: ["a"], labelsWithIds: ["b"], signal },
  shard: { index: 1, count: 2 },
  hints: { resolutionMaxMs: 5, aggregates: ["sum"], newestOnly: true },
  limits: { seriesMax: 1, chunksMax: 2, chunkBytesMax: 3 },
};
const LABELS = { matcherSets: [matchers], ...TIMES, limit: 4, signal };
const SERIES = { ...LABELS, seriesMax: 5 };

function reads(more: object, result: (answer: unknown) => unknown, set = SET): Example[] {
  return [
    ["select", ["t", { ...SELECT, ...more }], result(set)],
    ["series", ["t", { ...SERIES, ...more }], result(SET)],
    ["labelNames", ["t", { ...LABELS, ...more }], result(["a", "é"])],
    ["labelValues", ["t", "a", { ...LABELS, ...more }], result(["b"])],
  ];
}

const rejection = { count: 2, seriesIndex: 1, timestampMs: 7 };
const label = { name: "a", seriesCount: 1, valueCount: 1, valueBytes: 1 };

const INGESTER: Example[] = [
  ["pushFrame", ["t", BYTES], ALL_STORED],
  [
    "pushFrame",
    ["t", BYTES, true],
    {
      unknownSeries: Uint32Array.of(3),
      rejected: [
        { reason: "max-series-per-metric", ...rejection, limit: 1 },
        { reason: "sample-out-of-order", ...rejection, histograms: 1, rows: [[1, 2, 1, 7]] },
      ],
    },
  ],
  ...reads({}, (answer) => answer),
  [
    "labelStatistics",
    [
      "t",
      {
        ...{ matchers, names: ["a"], activeSinceMs: 1, valuesMax: 2, sizeMaxBytes: 3, signal },
        deleted: [{ matchers, minTimeMs: 1, maxTimeMs: 2 }],
      },
    ],
    {
      ...{ seriesCount: 1, chunkCount: 2, minTimeMs: null, maxTimeMs: 3 },
      labels: [{ ...label, values: ["b"], valueSeriesCounts: [1] }],
    },
  ],
  ["lastSamples", ["t", BYTES, signal], new BigInt64Array(0)],
  ["lateSamples", ["t"], { knownSinceMs: 1, hours: [{ startMs: 2, changedAtMs: 3 }], nowMs: 4 }],
  ["allUserStats", [], [{ tenant: "t", seriesCount: 1, samplesPerSecond: 0.5 }]],
];

const read = {
  ...{ blocks: ["A"], failures: [{ block: "B", message: "m" }] },
  ...{ cost: { requests: 1, bytes: 2 }, tombstones: { A: "x" } },
};

const STORE_GATEWAY: Example[] = reads(
  { blocks: ["A", "B"], versions: { A: "1" } },
  (answer) => ({ answer, ...read }),
  WARNED,
);

const SIDECAR: Example[] = [
  ...reads({}, (answer) => answer, WARNED),
  ["select", ["t", SELECT], SET],
];

const SIDECAR_EXEMPLARS: Example[] = [
  [
    "exemplars",
    ["t", { matcherSets: [matchers], minTimeMs: 1, maxTimeMs: 2, exemplarsMax: 3, signal }],
    BYTES,
  ],
  ["metadata", ["t", { metric: "up", signal }], BYTES],
];

const INGESTER_EXEMPLARS: Example[] = [
  ["push", ["t", BYTES], []],
  ["push", ["t", BYTES], [{ index: 1, reason: "max-metadata-per-user" }]],
  ...SIDECAR_EXEMPLARS,
];

const cursor = { part: "head", at: 1 };

const REPAIR: Example[] = [
  [
    "plan",
    [{ sinceMs: 1, rangeMs: 2 }],
    {
      ...{ nowMs: 3, exemplarTenants: ["t"] },
      tasks: [{ tenant: "t", minTimeMs: 1, maxTimeMs: 2, seriesCount: 3 }],
    },
  ],
  [
    "page",
    ["t", { sinceMs: 1, minTimeMs: 2, maxTimeMs: 3, keyRanges: [4, 5], seriesMax: 6, cursor }],
    { set: SET, scannedSeries: 1, createdAtMs: 2, next: cursor },
  ],
  [
    "exemplarPage",
    ["t", { afterMs: 1, afterMetric: "a" }],
    { createdAtMs: 1, records: [{ type: 1, timeMs: 2, batch: BYTES }], next: { afterMs: 2 } },
  ],
];

const QUERY = { startMs: 1, endMs: 2, stepMs: 1, query: "up", limit: 0, lookbackMs: 3 };
const LIST = { matcherSets: [matchers], startMs: 1, endMs: 2, limit: 3, noStore: true };
const STATUS = { truncated: true, warnings: ["w"], views: ["v"] };
const RESULT = { body: BYTES, warnings: ["w"], infos: ["i"] };

const QUERIER: Example[] = [
  ["query", ["t|u", QUERY, signal, newQueryStats()], RESULT],
  ["query", ["t", { ...QUERY, given: [BYTES, BYTES] }, signal, newQueryStats()], RESULT],
  [
    "read",
    [
      "t|u",
      { questions: [{ minTimeMs: 1, maxTimeMs: 2, matchers }], acceptedTypes: [1] },
      signal,
      newQueryStats(),
    ],
    { format: "chunks", bytes: BYTES },
  ],
  ["labelNames", ["t|u", LIST, signal], { items: ["a"], ...STATUS }],
  ["labelValues", ["t|u", "a", LIST, signal], { items: ["b"], ...STATUS }],
  ["series", ["t|u", LIST, signal], { body: BYTES, ...STATUS }],
];

const filter = { type: "alert", files: ["f"], groups: [], rules: [], excludeAlerts: true };
const status = { name: "g", file: "f", lastEvaluation: "", rules: [{ labels: {} }], interval: 1 };
const caller = { name: "n", scopes: new Set(["s"]), tenants: new Set(["t"]) };

const RULER: Example[] = [
  [
    "status",
    ["t", { filter, known: ["k"] }, signal],
    { groups: [{ id: "g", status }], ids: ["g"], problems: ["p"] },
  ],
  ["sync", ["t"], undefined],
  [
    "progress",
    ["t"],
    [{ id: "g", ruleNames: ["a", "b"], owedMs: 5, gap: { fromMs: 1, toMs: 2, depth: 0 } }],
  ],
  ["alertmanagers", ["t"], { urls: ["u"], warnings: ["w"] }],
  [
    "config",
    ["t", { action: "put", namespace: "n", body: BYTES, overrides: ["o"], caller }],
    { yaml: "a: b", protectedNamespaces: ["p"], warnings: ["w"] },
  ],
];

const rejected = { tenant: "t", reason: "r", pushes: 1, samples: 2, firstMs: 3, lastMs: 4 };

const MEMBER: Example[] = [
  ["time", [], { nowMs: 1, processId: "p" }],
  [
    "rejections",
    ["t"],
    { nowMs: 1, omitted: 2, rejections: [{ ...rejected, message: "m", series: "s" }] },
  ],
  ["rejections", [undefined], { nowMs: 1, omitted: 0, rejections: [] }],
  [
    "rejections",
    ["t"],
    { nowMs: 1, omitted: 0, rejections: [], failures: { firstAgoMs: 3, lastAgoMs: 2 } },
  ],
  ["senders", ["t"], { sentMs: 1, idleMs: 2 }],
  ["senders", ["t"], undefined],
];

const listed = {
  tenant: "t",
  caller: CALLER,
  request: { query: "up", startMs: 1, endMs: 2, stepMs: 0 },
  isShortened: false,
};
const spent = { wallMs: 1, cpuMs: 2, samples: 3, chunkBytes: 4, cachedSteps: 5, askedSteps: 6 };
const ended = { ...listed, ...spent, endedAtMs: 7, error: "e" };
const progress = { stage: "s", pieces: 1, piecesWanted: 2, fetchedSeries: 3, fetchedChunkBytes: 4 };

const QUERIES: Example[] = [
  [
    "running",
    [{ tenants: ["t"], policy: "p" }],
    {
      nowMs: 1,
      omitted: 0,
      queries: [{ id: "i", op: "query", startedAtMs: 1, ...listed, ...progress }],
    },
  ],
  [
    "finished",
    [{ tenant: "t", recentMax: 1 }],
    {
      nowMs: 1,
      shapes: [{ id: "i", count: 1, failedCount: 1, slowestMs: 1, ...spent, last: ended }],
      recent: [ended],
    },
  ],
  ["cancel", [{ tenants: ["t"], id: "i" }], { isCanceled: true }],
];

const ORIGINS: Example[] = [
  ["judge", ["t", Float64Array.of(1, 2, 3, 4, 5, 6, 1)], Uint8Array.of(1)],
];

const OTLP: Example[] = [
  [
    "export",
    [{ tenant: "t", encoding: "json", compression: "gzip", bytes: Buffer.from("a\nb") }],
    { loss: { points: 1, message: "m", data: { a: 1 } } },
  ],
];

const keptRows = {
  pair: { cluster: "c", replica: "b" },
  ageMs: 1,
  tokens: [2],
  merges: { origins: [3], rules: ["drop_labels"] },
  rows: {
    seriesCount: 1,
    ids: new Uint8Array(16).fill(4),
    sampleOffsets: Uint32Array.of(0, 1),
    timestampsMs: BigInt64Array.of(5n),
    values: Float64Array.of(6),
    labels: { bytes: Uint8Array.of(1, 97, 1, 98), offsets: Uint32Array.of(0, 4) },
  },
};

const marker = { id: [1, 2, 3, 4], timeMs: 5 };
const MARKERS: readonly Example[] = [
  [
    "markerPredecessors",
    ["t", { markers: [marker, marker], lookbackMs: 6 }],
    [{ timeMs: 4, isLate: false }, null],
  ],
];

const arrival = { minTimeMs: 1, maxTimeMs: 2, kind: "push", arrivedMs: 3, lagMs: 2 };
const ARRIVALS: readonly Example[] = [
  [
    "arrivals",
    ["t", { withinMs: 6 }],
    {
      nowMs: 5,
      sinceMs: 0,
      arrivals: [arrival, { ...arrival, names: Array.from({ length: 32 }, (_, at) => at) }],
      held: [{ minTimeMs: 1, maxTimeMs: 4 }],
    },
  ],
];

export const EXAMPLES = {
  INGESTER,
  STORE_GATEWAY,
  SIDECAR,
  SIDECAR_EXEMPLARS,
  INGESTER_EXEMPLARS,
  REPAIR,
  ORIGINS,
  QUERIER,
  RULER,
  MEMBER,
  QUERIES,
  OTLP,
  ENDED_NAMES: [["ended", ["t", ["abcdefgh"]], undefined]] as Example[],
  FLUSH: [["flush", [["t"]], undefined]] as Example[],
  MARKERS,
  ARRIVALS,
  KEPT_ROWS: [["keep", ["t", keptRows], true]] as Example[],
};
