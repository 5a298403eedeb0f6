/** Remote read over HTTP (injected), with the real encoder in its threads. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import protobuf from "protobufjs";
import snappy from "snappyjs";
import { compareLabels, type Labels } from "../../src/model/labels.ts";
import { runReadJob } from "../../src/querier/remote-read/read-job.ts";
import { type EncodedSeriesSet, emptySeriesSet } from "../../src/storage/encoded-series.ts";
import { type SeriesStore, withExternalLabels } from "../../src/storage/external-labels.ts";
import type { SelectRequest } from "../../src/storage/queryable.ts";
import {
  decodeReadAnswer,
  encodeReadRequest,
  type ReadQuestion,
} from "../../src/wire/remote-read.ts";
import {
  encodeSeries,
  MemoryQueryable,
  type TestSeries,
  testSeries,
} from "../testkit/memory-queryable.ts";
import { cutChunks, seriesSet } from "../testkit/series-set.ts";
import { bitsOf, columnsOf, decodeXor, STALE_NAN_BITS } from "../testkit/xor.ts";
import { type QueryFixture, queryFixture } from "./query-fixture.ts";

/** Prometheus' own text of the messages that an old client knows. */
const ReadResponse = protobuf
  .parse(
    `syntax = "proto3";
    message ReadResponse { repeated QueryResult results = 1; }
    message QueryResult { repeated TimeSeries timeseries = 1; }
    message TimeSeries { repeated Label labels = 1; repeated Sample samples = 2; }
    message Label { string name = 1; string value = 2; }
    message Sample { double value = 1; int64 timestamp = 2; }`,
  )
  .root.lookupType("ReadResponse");

type Samples = readonly (readonly [timeMs: number, value: number])[];
type Answer = readonly { readonly labels: Labels; readonly samples: Samples }[];

const EVERYTHING: ReadQuestion = { minTimeMs: 0, maxTimeMs: 2 ** 52, matchers: [] };

async function ask(api: QueryFixture, request: Uint8Array) {
  return await api.app.inject({
    method: "POST",
    url: "/prometheus/api/v1/read",
    headers: {
      "x-scope-orgid": "t",
      "content-type": "application/x-protobuf",
      "content-encoding": "snappy",
      "x-prometheus-remote-read-version": "0.1.0",
    },
    payload: Buffer.from(snappy.compress(request)),
  });
}

/** Both ways, which must say the same. */
async function read(api: QueryFixture, question: ReadQuestion | Uint8Array): Promise<Answer> {
  const request = question instanceof Uint8Array ? question : encodeReadRequest(question);
  const streamed = await ask(api, request);
  assert.equal(streamed.statusCode, 200, streamed.body);
  assert.equal(
    streamed.headers["content-type"],
    "application/x-streamed-protobuf; proto=prometheus.ChunkedReadResponse",
  );
  const series: { labels: Labels; samples: Samples }[] = [];
  for (const { labels, chunks } of decodeReadAnswer(streamed.rawPayload)) {
    const samples = chunks.flatMap(({ encoding, data, minTimeMs, maxTimeMs }) => {
      assert.equal(encoding, 1);
      const { timestampsMs, values } = decodeXor(data);
      const times = Array.from(timestampsMs, Number);
      assert.deepEqual([times[0], times.at(-1)], [minTimeMs, maxTimeMs]);
      return times.map((timeMs, i) => [timeMs, values[i] as number] as const);
    });
    series.push({ labels, samples });
  }

  // An old client does not say what it accepts: the field at the end of the request.
  const old = await ask(api, request.slice(0, -3));
  assert.equal(old.statusCode, 200, old.body);
  assert.equal(old.headers["content-type"], "application/x-protobuf");
  assert.equal(old.headers["content-encoding"], "snappy");
  const decoded = ReadResponse.toObject(
    ReadResponse.decode(snappy.uncompress(Uint8Array.from(old.rawPayload))),
    { longs: Number, arrays: true, defaults: true },
  ) as {
    results: {
      timeseries: { labels: Labels; samples: { value: number; timestamp: number }[] }[];
    }[];
  };
  const [result] = decoded.results;
  assert.deepEqual(
    result?.timeseries.map(({ labels, samples }) => ({
      labels,
      samples: samples.map(({ timestamp, value }) => [timestamp, value]),
    })),
    series,
  );
  return series;
}

test("series in the order of their labels, samples in the range that was asked for [slow]", async () => {
  const t = [
    testSeries({ __name__: "up", job: "b" }, 1000, 1000, [1, 0, 1, 0]),
    testSeries({ __name__: "up", job: "a" }, 1000, 1000, [1, -0.5, Infinity, 1e-9]),
    testSeries({ __name__: "down", job: "a" }, 1000, 1000, [7]),
  ];
  await using api = queryFixture([new MemoryQueryable({ t })]);
  const matchers = [{ type: "=", name: "__name__", value: "up" }] as const;
  const found = await read(api, { minTimeMs: 2000, maxTimeMs: 3000, matchers });
  assert.deepEqual(
    found.map(({ labels, samples }) => [labels.map(({ value }) => value), samples]),
    [
      [
        ["up", "a"],
        [
          [2000, -0.5],
          [3000, Infinity],
        ],
      ],
      [
        ["up", "b"],
        [
          [2000, 0],
          [3000, 1],
        ],
      ],
    ],
  );
  assert.deepEqual(await read(api, { ...EVERYTHING, minTimeMs: 5000 }), []);
});

test("replicas and late samples: each sample once, in order [slow]", async () => {
  const sources = [new Source(), new Source(), new Source()];
  await using api = queryFixture(sources);
  await fc.assert(
    fc.property(fc.array(fc.array(stored, { maxLength: 4 }), { maxLength: 3 }), async (all) => {
      const distinct = all.map((series) => [
        ...new Map(series.map((one) => [key(one.labels), one])).values(),
      ]);
      for (const [i, source] of sources.entries()) {
        source.answer = () => encodeSeries(distinct[i] ?? []);
      }
      const expected = new Map<string, Set<number>>();
      for (const { labels, chunks } of distinct.flat()) {
        const times = chunks.flat().map(([timeMs]) => timeMs);
        if (times.length === 0) continue;
        expected.set(key(labels), new Set([...(expected.get(key(labels)) ?? []), ...times]));
      }
      const found = await read(api, EVERYTHING);
      assert.equal(found.length, expected.size);
      assert.deepEqual(
        found,
        found.toSorted((left, right) => compareLabels(left.labels, right.labels)),
      );
      for (const { labels, samples } of found) {
        const times = [...(expected.get(key(labels)) ?? [])].sort((left, right) => left - right);
        assert.deepEqual(
          samples,
          times.map((timeMs) => [timeMs, timeMs / 2]),
        );
      }
    }),
    { numRuns: 50 },
  );
});

test("a staleness marker stays one [slow]", async () => {
  const columns = columnsOf([
    [1000, 1],
    [2000, "stale"],
  ]);
  const source = new Source();
  source.answer = () => seriesSet([{ labels: { a: "b" }, chunks: [{ columns }] }]);
  await using api = queryFixture([source]);
  const streamed = await ask(api, encodeReadRequest(EVERYTHING));
  const [series] = decodeReadAnswer(streamed.rawPayload);
  const { values } = decodeXor(series?.chunks[0]?.data ?? new Uint8Array());
  assert.equal(bitsOf(values)[1], STALE_NAN_BITS);
  const old = await ask(api, encodeReadRequest(EVERYTHING).slice(0, -3));
  const bytes = Buffer.from(snappy.uncompress(Uint8Array.from(old.rawPayload)));
  assert.ok(bytes.includes(Buffer.from("020000000000f07f", "hex")));
});

test("a result with a warning fails, since the protocol cannot carry one", async () => {
  const source = new Source();
  source.answer = () => ({ ...emptySeriesSet(), warnings: ["samples of block B may be missing"] });
  await using api = queryFixture([source]);
  const response = await ask(api, encodeReadRequest(EVERYTHING));
  assert.equal(response.statusCode, 503);
  assert.match(response.body, /samples of block B may be missing/);
});

test("series that an external label makes equal are returned as one", async () => {
  const stored = new MemoryQueryable({
    t: [{ job: "a" }, { job: "a", site: "eu" }].map((one, i) =>
      testSeries(one, 1000 + i, 1000, [1]),
    ),
  });
  const source = new Source();
  const store = {
    select: (request: SelectRequest) => stored.select("t", request),
  } as SeriesStore;
  const limits = { seriesMax: 0, chunksMax: 0, chunkBytesMax: 0 };
  const request = { matchers: [], minTimeMs: 0, maxTimeMs: 2000, limits };
  const merged = await withExternalLabels(store, { site: "eu" }).select(request);
  assert.deepEqual([merged.seriesCount, merged.warnings?.length], [1, 1]);
  source.answer = () => merged;
  await using api = queryFixture([source]);
  assert.equal((await ask(api, encodeReadRequest(EVERYTHING))).statusCode, 200);
});

test("what is refused", async () => {
  const t = [1, 2, 3].map((i) => testSeries({ a: String(i) }, 1000, 1000, [1]));
  await using api = queryFixture([new MemoryQueryable({ t })]);
  const refused = async (request: Uint8Array, status: number, error: RegExp): Promise<void> => {
    const answer = await ask(api, request);
    assert.equal(answer.statusCode, status, answer.body);
    assert.match((JSON.parse(answer.body) as { error: string }).error, error);
  };
  await refused(Uint8Array.of(0xff, 0xff), 400, /malformed remote read request/);
  const unknownType = encodeReadRequest(EVERYTHING);
  unknownType[unknownType.length - 1] = 9;
  await refused(unknownType, 400, /does not support any of the requested response types: \[9\]/);
  const question = encodeReadRequest(EVERYTHING).slice(0, -3);
  await refused(
    Buffer.concat(Array.from({ length: 17 }, () => question)),
    400,
    /too many queries .*: 17 \(limit: 16\)/,
  );
  const metric = { type: "=", name: "__name__", value: "up" } as const;
  const ofJob = { type: "=~", name: "job", value: "a.*" } as const;
  api.setLimits({ blockedQueries: [{ pattern: 'up{job=~"a.*"}' }] });
  await refused(
    encodeReadRequest({ ...EVERYTHING, matchers: [metric, ofJob] }),
    400,
    /err-mimir-query-blocked/,
  );
  api.setLimits({ maxFetchedSeriesPerQuery: 2 });
  await refused(encodeReadRequest(EVERYTHING), 422, /err-mimir-max-series-per-query/);
  const noSnappy = await api.post("read", "");
  assert.equal(noSnappy.status, 400);
  assert.match(noSnappy.body.error ?? "", /snappy block/);
});

class Source extends MemoryQueryable {
  answer: () => EncodedSeriesSet = emptySeriesSet;

  constructor() {
    super({});
  }

  override async select(): Promise<EncodedSeriesSet> {
    return this.answer();
  }
}

function key(labels: Labels): string {
  return JSON.stringify(labels);
}

/** Values follow from times, so that replicas agree. */
const stored: fc.Arbitrary<TestSeries> = fc
  .tuple(
    fc.constantFrom("a", "b", "ab", "ü"),
    fc.array(fc.uniqueArray(fc.nat(400), { minLength: 1, maxLength: 200 }), { maxLength: 3 }),
  )
  .map(([value, chunks]) => ({
    labels: [{ name: "l", value }],
    chunks: chunks
      .map((times) => times.sort((a, b) => a - b).map((time) => [time * 1000, time * 500] as const))
      .sort((a, b) => (a[0]?.[0] ?? 0) - (b[0]?.[0] ?? 0)),
  }));

test("a chunk that cannot be decoded fails the read by name, unless it is outside the range", () => {
  for (const format of ["samples", "chunks"] as const) {
    for (const encoding of [7, 77]) {
      const chunks = [
        { columns: columnsOf([[10, 1]]) },
        { columns: columnsOf([[20, 1]]), encoding },
      ];
      const set = seriesSet([{ labels: { job: "a" }, chunks }]);
      const until = (maxTimeMs: number) =>
        runReadJob({
          kind: "remote-read",
          format,
          parts: [{ set, minTimeMs: 0, maxTimeMs }],
          samplesMax: 9,
        });
      assert.partialDeepStrictEqual(until(19), { ok: true, samples: 1 });
      const refused = until(20);
      assert.ok(!refused.ok && refused.code === "execution");
      assert.match(refused.message, new RegExp(`job="a".* unsupported encoding ${encoding} `));
    }
  }
});

test("an answer may have more frames than a call may have arguments [slow]", () => {
  const chunks = cutChunks(columnsOf([[1, 1]]));
  const set = seriesSet(Array.from({ length: 130 }, (_, i) => ({ labels: { i: `${i}` }, chunks })));
  const parts = Array.from({ length: 1000 }, () => ({ set, minTimeMs: 0, maxTimeMs: 1 }));
  const answer = runReadJob({ kind: "remote-read", format: "chunks", parts, samplesMax: 0 });
  assert.equal(answer.ok ? answer.samples : answer.message, 130_000);
});

test("the range of the hints replaces that of the query, bound by bound [slow]", async () => {
  const ReadRequest = protobuf
    .parse(
      `syntax = "proto3";
      message ReadRequest { repeated Query queries = 1; repeated int32 accepted = 2; }
      message Query { int64 start = 1; int64 end = 2; Hints hints = 4; }
      message Hints { int64 step = 1; string func = 2; int64 start = 3; int64 end = 4; }`,
    )
    .root.lookupType("ReadRequest");
  const t = [testSeries({ __name__: "up" }, 1000, 1000, [1, 2, 3, 4, 5, 6])];
  await using api = queryFixture([new MemoryQueryable({ t })]);
  for (const [hints, values] of [
    [{ start: 3000, end: 4000, step: 15_000, func: "rate" }, [3, 4]],
    [{ start: 4000 }, [4, 5]],
    [{ end: 3000 }, [2, 3]],
    [{ step: 15_000 }, [2, 3, 4, 5]],
    [{ start: 1000, end: 6000 }, [1, 2, 3, 4, 5, 6]],
    [{ start: 4000, end: 3000 }, []],
  ] as const) {
    const request = { queries: [{ start: 2000, end: 5000, hints }], accepted: [1] };
    const found = await read(api, Uint8Array.from(ReadRequest.encode(request).finish()));
    const got = found.flatMap(({ samples }) => samples.map(([, value]) => value));
    assert.deepEqual(got, values, JSON.stringify(hints));
  }
});
