/** `muninn tool import` from a URL. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import snappy from "snappyjs";
import { halvesOf, questionOf, WHOLE_DAY } from "../../../../src/cli/tool/import/url/pieces.ts";
import { crc32c } from "../../../../src/kernel/host/crc32c.ts";
import { compileMatcher } from "../../../../src/model/compiled-matcher.ts";
import { STALE_BITS } from "../../../../src/wire/histogram.ts";
import { decodeReadFrame } from "../../../../src/wire/remote-read.ts";
import { decodeSampledResponse } from "../../../../src/wire/remote-read-samples.ts";
import type { AnySample } from "../../../testkit/encoded-series.ts";
import { histogram } from "../../../testkit/histograms.ts";
import { SEED } from "../../../testkit/seed.ts";
import { DAY_MS, HOUR_MS, NOW_MS } from "./fixture.ts";
import { SOURCE, type SourceSeries, UrlRig } from "./url-fixture.ts";

const EXPORT = `${SOURCE}/api/v1/export`;

/** Every six hours from noon so many days ago, so that some fall on midnight. */
function since(daysAgo: number, ...values: AnySample[1][]): AnySample[] {
  return values.map((value, i) => [NOW_MS - daysAgo * DAY_MS + 6 * i * HOUR_MS, value]);
}

const FLOATS: SourceSeries[] = [
  [{ __name__: "a", text: "é" }, [...since(900, 1, 2), ...since(3, 0.1, "stale", Infinity, 4, 5)]],
  [{ __name__: "ab" }, since(3, -Infinity, 1e300, 3)],
  [{ __name__: "b" }, since(3, 1, 2, 3)],
  [{ __name__: "unlisted" }, since(3, 7)],
];
const MIXED: SourceSeries = [
  { __name__: "h" },
  since(3, 1, histogram({ sum: 1 }), histogram({ sum: 2 }), "stale", Number.NaN, histogram({})),
];

function rigWith(series: readonly SourceSeries[], ...limits: ConstructorParameters<typeof UrlRig>) {
  return Object.assign(new UrlRig(...limits), { series });
}

async function assertImported(rig: UrlRig, ...words: string[]): Promise<string> {
  const { code, text } = await rig.run(...words);
  assert.equal(code, 0, text);
  assert.match(text, /The counts match/);
  assert.deepEqual((await rig.stored()).series, rig.expected);
  return text;
}

async function assertStopped(rig: UrlRig, reason: RegExp, ...words: string[]): Promise<void> {
  const { code, text } = await rig.run(...words);
  assert.notEqual(code, 0, text);
  assert.match(text, reason);
  assert.doesNotMatch(text, /counts match/);
}

for (const [format, clips] of [
  ["chunks", true],
  ["chunks", false],
  ["samples", true],
  ["samples", false],
] as const) {
  test(`remote read of ${format}${clips ? "" : " beyond the range"} gives one block a day, across gaps${clips ? "" : " [slow]"}`, async () => {
    const rig = Object.assign(rigWith([...FLOATS, MIXED]), { format, clips });
    await assertImported(rig, SOURCE);
    assert.equal((await rig.stored()).metas.length, 3);
    assert.ok(rig.questions.length < 100, `${rig.questions.length} requests`);
  });
}

test("a request that meets a limit is divided by name, then by time [slow]", async () => {
  const rig = rigWith([...FLOATS, MIXED]);
  rig.refuse = (_, found) =>
    found.flatMap(([, own]) => own).length > 2 ? { status: 422, body: "too many" } : undefined;
  await assertImported(rig, SOURCE);

  const stuck = rigWith(FLOATS);
  stuck.refuse = (_, found) => (found.length > 0 ? { status: 400, body: "a limit" } : undefined);
  await assertStopped(stuck, /status 400: a limit\n.*raise it/, SOURCE);
});

test("the halves of a piece select each name once, whether or not the source listed it", async () => {
  const name = fc.string({ unit: fc.constantFrom(...Array.from("ab_.|\\\né😀")), maxLength: 4 });
  const property = fc.property(fc.array(name), fc.array(name), (listed, others) => {
    let pieces = [WHOLE_DAY];
    for (let i = 0; i < 3; i++) pieces = pieces.flatMap((one) => halvesOf(one, listed) ?? [one]);
    const questions = pieces.flatMap(
      (piece) => questionOf(piece, { minTimeMs: 5, maxTimeMs: 5 }, []) ?? [],
    );
    for (const one of [...listed, ...others]) {
      const found = questions.filter(({ matchers }) =>
        matchers.every((matcher) => compileMatcher(matcher).matches(one)),
      );
      assert.equal(found.length, 1);
    }
  });
  await fc.assert(property, { seed: SEED, numRuns: 20 });
});

const firstFrame = (body: Buffer) => body.subarray(0, decodeReadFrame(body, 0)?.end);

test("a response that is cut short never ends in matching counts [slow]", async () => {
  const error = Buffer.from("block is corrupt\n");
  for (const [url, format, damage, reason] of [
    [SOURCE, "chunks", firstFrame, /the stream ends early/],
    [SOURCE, "chunks", (body: Buffer) => body.subarray(0, -3), /a frame ends early/],
    [SOURCE, "chunks", (body: Buffer) => Buffer.concat([firstFrame(body), error]), /is corrupt/],
    [SOURCE, "chunks", (body: Buffer) => body.with(10, ~body[10]!) as Buffer, /checksum/],
    [SOURCE, "samples", (body: Buffer) => body.subarray(0, -1), /malformed/],
    [EXPORT, "chunks", (body: Buffer) => body.subarray(body.indexOf("\n") + 1), /source counts/],
    [EXPORT, "chunks", (body: Buffer) => body.subarray(0, -1), /a line ends early/],
    [EXPORT, "chunks", (body: Buffer) => Buffer.concat([body, error]), /is corrupt/],
  ] as const) {
    const series = FLOATS.slice(1);
    const always = { format, damage: (body: Buffer) => damage(Buffer.from(body)) };
    await assertStopped(Object.assign(rigWith(series), always), reason, url, "--start=4d");

    // Nothing of the damaged responses is kept.
    let left = 2;
    const twice = { format, damage: (body: Buffer) => (left-- > 0 ? always.damage(body) : body) };
    const text = await assertImported(Object.assign(rigWith(series), twice), url, "--start=4d");
    assert.doesNotMatch(text, /Merged/);
  }
});

test("samples keep their stale markers, and are refused wherever their block is cut", async () => {
  const rig = Object.assign(rigWith([MIXED, ...FLOATS]), { format: "samples" as const });
  const bodies: Buffer[] = [];
  rig.damage = (body) => (bodies.push(body), body);
  await rig.run(SOURCE, "--start=4d", "--dry-run");
  const words = bodies
    .flatMap((body) => [...decodeSampledResponse(body, 1e6)])
    .flatMap(({ floats }) => [...new BigUint64Array(floats.values.buffer)]);
  assert.ok(words.includes(STALE_BITS));
  for (const body of bodies) {
    for (let end = 0; end < body.length; end++) {
      assert.throws(() => [...decodeSampledResponse(body.subarray(0, end), 1e6)], /malformed/);
    }
  }
});

test("a source's warning stops the import", async () => {
  const rig = Object.assign(rigWith(FLOATS), { warnings: ["store a is down"] });
  await assertStopped(rig, /the source warns: store a is down/, SOURCE);
  await assertStopped(rig, /the source warns: store a is down/, EXPORT);
});

test("an interrupted import resumes with the first unfinished day [slow]", async () => {
  const rig = rigWith(FLOATS);
  const isRecent = ({ maxTimeMs }: { maxTimeMs: number }) => maxTimeMs > NOW_MS - 10 * DAY_MS;
  rig.refuse = (question) => (isRecent(question) ? undefined : { status: 503, body: "away" });
  await assertStopped(rig, /the same command resumes it.*status 503: away/s, SOURCE);
  rig.refuse = () => undefined;
  const text = await assertImported(rig, SOURCE);
  assert.match(text, /Uploaded 1 block; the server had 2 more already/);
  assert.match(text, /Resuming: 2024-10-02 is done/);
  assert.deepEqual(await rig.disk.list("work"), []);
});

test("an import does not resume that of another server at the same URL", async () => {
  const of = (site: string): SourceSeries => [{ __name__: "up", site }, since(3, 1, 1)];
  const rig = rigWith([of("a")]);
  const isRecent = ({ maxTimeMs }: { maxTimeMs: number }) => maxTimeMs > NOW_MS - 4 * DAY_MS;
  rig.refuse = (question) => (isRecent(question) ? undefined : { status: 503, body: "away" });
  await assertStopped(rig, /the same command resumes it/, SOURCE, "--start=6d");
  rig.refuse = () => undefined;
  rig.series = [of("b")];
  assert.equal((await rig.run(SOURCE, "--start=6d")).code, 0);
  rig.series = [of("a"), of("b")];
  assert.deepEqual((await rig.stored()).series, rig.expected);
});

test("VictoriaMetrics' repeated samples are stored once, and different ones are a loss [slow]", async () => {
  await assertImported(rigWith(FLOATS), EXPORT);
  const [first, second] = since(3, 1, 2) as [AnySample, AnySample];
  const repeated = rigWith([[{ __name__: "a" }, [first, first, second]]]);
  const { code, text } = await repeated.run(EXPORT);
  assert.equal(code, 0, text);
  assert.match(text, /Left out 1 samples that the source has twice/);

  const different = rigWith([[{ __name__: "a" }, [first, [first[0], 9], second]]]);
  await assertStopped(different, /Left out 1 samples .* a different value/, EXPORT);
  const [stored] = Object.values((await different.stored()).series);
  assert.deepEqual(stored, [
    [first[0], "9"],
    [second[0], "2"],
  ]);
});

test("VictoriaMetrics' rounded values give way to the tenant's exact ones [slow]", async () => {
  const [exact, rounded] = [1234.567890123456, 1234.56789012];
  const scrapes = (...values: AnySample[1][]): AnySample[] =>
    values.map((value, i) => [NOW_MS - HOUR_MS + 15_000 * i, value]);
  const rig = rigWith([[{ __name__: "a" }, scrapes(0, 1e-15, exact, exact).slice(1)]]);
  await assertImported(rig, SOURCE, "--start=1d");
  rig.series = [[{ __name__: "a" }, scrapes(0.5, 0, rounded, rounded, rounded, "stale")]];
  const { code, text } = await rig.run(EXPORT, "--start=1d");
  assert.equal(code, 0, text);
  rig.series = [[{ __name__: "a" }, scrapes(0.5, 1e-15, exact, exact, exact, "stale")]];
  const [stored] = Object.values((await rig.stored()).series);
  const distinct = new Map(stored?.map((sample) => [String(sample), sample]));
  assert.deepEqual([[...distinct.values()]], Object.values(rig.expected));

  rig.series = [[{ __name__: "a" }, scrapes(0.5, 0, 1234.5679)]];
  await assertStopped(rig, /Queries do not return what was imported/, EXPORT, "--start=1d");
});

test("one query finds the exact values of a metric's series, and is divided if it meets a limit [slow]", async () => {
  const seriesOf = (fraction: number): SourceSeries[] =>
    ["a.b", "a|b", "axb", "é(", "c"].map((id, i) => [
      { __name__: "m", id, ...(id !== "c" && { side: `${i % 2}` }) },
      since(3, i + fraction),
    ]);
  for (const [isLimited, queries] of [
    [false, 2],
    [true, 8],
  ] as const) {
    const rig = rigWith(seriesOf(0.123456789012345));
    await assertImported(rig, SOURCE, "--start=4d");
    const [serve, blocks] = [rig.proxy, (await rig.stored()).metas];
    let count = 0;
    rig.proxy = async (request, pass) => {
      const query = request.url.includes("/prometheus/") ? (request.form?.["query"] ?? "") : "";
      if (query.endsWith("[86400000ms]")) count++;
      const isRefused = isLimited && query.includes("=~");
      return isRefused ? { status: 422, body: "a limit" } : await serve(request, pass);
    };
    rig.series = seriesOf(0.123456789012);
    assert.equal((await rig.run(EXPORT, "--start=4d")).code, 0);
    // With the exact values, it is the same block.
    assert.deepEqual([(await rig.stored()).metas, count], [blocks, queries]);
  }
});

test("VictoriaMetrics' newest samples wait for the exact ones that a sender has in flight [slow]", async () => {
  const scrapes = (...values: number[]): SourceSeries[] => [
    [{ __name__: "a" }, values.map((value, i) => [NOW_MS - 45_000 + 15_000 * i, value])],
  ];
  const exact = [1.234567890123456, 2.234567890123456, 3.234567890123456];
  // The samples that the tenant has after so many of the tool's polls. The last sender needs over a minute.
  for (const arrivals of [{ 0: 1, 5: 3 }, { 5: 3 }, { 0: 1, 50: 2, 100: 3 }]) {
    const rig = rigWith(scrapes(1.23456789012, 2.23456789012, 3.23456789012));
    const serve = rig.proxy;
    let [polls, pushed] = [0, 0];
    rig.proxy = async (request, pass) => {
      const { url, form } = request;
      const isUploaded = rig.events.some((event) => event.endsWith("/finish"));
      if (!url.includes("/prometheus/") || form?.["query"] === "1" || isUploaded)
        return await serve(request, pass);
      pushed = (arrivals as Record<number, number>)[polls++] ?? pushed;
      const [, samples] = scrapes(...exact.slice(0, pushed))[0]!;
      const values = samples.map(([timeMs, value]) => [timeMs / 1000, JSON.stringify(value)]);
      const names = pushed > 0 ? ["__name__"] : [];
      const result = [{ metric: { __name__: "a" }, values }];
      const data = url.endsWith("/labels") ? names : { result };
      return { status: 200, body: JSON.stringify({ data }) };
    };
    const { code, text } = await rig.run(EXPORT, "--start=1d");
    assert.equal(code, 0, text);
    assert.doesNotMatch(text, /rounding/);
    rig.series = scrapes(...exact);
    assert.deepEqual((await rig.stored()).series, rig.expected);
  }
  // Without a sender the wait ends.
  const text = await assertImported(rigWith(scrapes(0.5, 1.5, 2.5)), EXPORT, "--start=1d");
  assert.match(text, /Waiting for senders.*\n3 samples keep VictoriaMetrics' rounding/s);
});

test("rounded samples after the last that a silent sender delivered are counted", async () => {
  const scrapes = (...values: number[]): SourceSeries[] => [
    [{ __name__: "a" }, values.map((value, i) => [NOW_MS - HOUR_MS + 15_000 * i, value])],
  ];
  const rig = rigWith(scrapes(0.5));
  assert.doesNotMatch(await assertImported(rig, EXPORT, "--start=1d"), /rounding/);
  rig.series = scrapes(0.5, 1.5, 2, 2.5);
  const { code, text } = await rig.run(EXPORT, "--start=1d");
  assert.equal(code, 0, text);
  assert.match(text, /\n2 samples keep VictoriaMetrics' rounding/);
});

test("labels that are not UTF-8 are a loss or stop the import, and a real U+FFFD does neither [slow]", async () => {
  for (const [url, format] of [
    [EXPORT, "chunks"],
    [SOURCE, "chunks"],
    [SOURCE, "samples"],
  ] as const) {
    const rig = rigWith([
      [{ __name__: "a", city: "\uFFFD" }, [[NOW_MS - HOUR_MS, 1]]],
      [{ __name__: "a", city: "M~nchen" }, [[NOW_MS - HOUR_MS, 1]]],
      [{ __name__: "a", city: "M^nchen" }, [[NOW_MS - 2 * HOUR_MS, 1]]],
    ]);
    rig.format = format;
    await assertImported(rig, url, "--start=1d");
    rig.damage = (body) => {
      const isSnappy = format === "samples";
      const text = (isSnappy ? Buffer.from(snappy.uncompress(body)) : body).toString("latin1");
      const bytes = Buffer.from(text.replace("M~n", "M\xfcn").replace("M^n", "M\xf6n"), "latin1");
      // Each frame is shorter than 128 bytes, and has a checksum.
      for (let at = 0; url === SOURCE && !isSnappy && at < bytes.length; at += 5 + bytes[at]!) {
        bytes.writeUInt32BE(crc32c(bytes.subarray(at + 5, at + 5 + bytes[at]!)), at + 1);
      }
      return isSnappy ? Buffer.from(snappy.compress(bytes)) : bytes;
    };
    const loss = /2 samples are of series whose labels are not UTF-8, such as a\{city="M.+nchen"/;
    await assertStopped(rig, url === EXPORT ? loss : /malformed .* utf-8/, url, "--start=1d");
  }
});

test("samples in the future are a loss, unless they are about to be present or not selected", async () => {
  for (const url of [SOURCE, EXPORT]) {
    const times = [-HOUR_MS, 60_000, HOUR_MS, 40_000 * DAY_MS];
    const rig = rigWith([[{ __name__: "a" }, times.map((aheadMs) => [NOW_MS + aheadMs, 1])]]);
    await assertStopped(
      rig,
      /Left out 2 samples that are after 2024-10-04T12:05/,
      url,
      "--start=1d",
    );
    assert.equal((await rig.run(url, "--start=1d", "--end=0s")).code, 0);
  }
});

test("samples before 1970 are a loss, unless they are not selected [slow]", async () => {
  for (const format of ["chunks", "samples"] as const) {
    const times = [-30_000 * DAY_MS, -DAY_MS, -1, 0, NOW_MS - HOUR_MS];
    const rig = rigWith([[{ __name__: "a" }, times.map((timeMs) => [timeMs, 1])]]);
    Object.assign(rig, { format, clips: false });
    await assertStopped(rig, /Left out 3 samples that are before 1970/, SOURCE);
    await assertStopped(rig, /Left out 2 samples that are before 1970/, SOURCE, "--start=-86400");
    assert.equal((await rig.run(SOURCE, "--start=0")).code, 0);
    rig.refuse = ({ minTimeMs, maxTimeMs }) =>
      maxTimeMs - minTimeMs > 30_000 * DAY_MS ? { status: 400, body: "too long" } : undefined;
    await assertStopped(rig, /Left out 2 samples that are before 1970/, SOURCE);
  }
});

test("a replica's label is removed as from pushes, and a second replica is refused [slow]", async () => {
  const of = (replica: string): SourceSeries => [
    { __name__: "up", __replica__: replica, cluster: "eu", old: "x" },
    since(3, 1),
  ];
  const rig = rigWith([of("a"), of("b")]);
  await assertStopped(rig, /--match='\{__replica__!="b"\}'/, SOURCE);
  const other = rigWith(["1", "2"].map((id) => [{ __name__: "up", id }, since(3, 1)]));
  await assertStopped(
    other,
    /The label id is removed, .* both "1" and "2"/,
    SOURCE,
    "--external-label=id=",
  );
  const flags = ['--match={__replica__!="b"}', "--external-label=old=", "--external-label=new=y"];
  assert.equal((await rig.run(SOURCE, ...flags)).code, 0);
  rig.series = [[{ __name__: "up", cluster: "eu", new: "y" }, since(3, 1)]];
  assert.deepEqual((await rig.stored()).series, rig.expected);
});

test("the second server of a pair is refused, unless overlaps are allowed [slow]", async () => {
  const scrapes = (offsetMs: number): SourceSeries[] => [
    [
      { __name__: "up" },
      Array.from({ length: 9 }, (_, i) => [NOW_MS - HOUR_MS + 15_000 * i + offsetMs, 1]),
    ],
  ];
  const rig = rigWith(scrapes(0));
  await assertImported(rig, SOURCE, "--start=1d");
  await assertImported(rig, SOURCE, "--start=1d");
  rig.series = scrapes(7000);
  await assertStopped(rig, /alternate with those in the tenant/, SOURCE, "--start=1d");
  assert.equal((await rig.stored()).metas.length, 1);
  assert.equal((await rig.run(SOURCE, "--start=1d", "--allow-overlap")).code, 0);
});

test("a range, the retention and a dry run limit what is uploaded [slow]", async () => {
  const rig = rigWith(FLOATS, { compactorBlocksRetentionPeriodMs: 100 * DAY_MS });
  assert.match((await rig.run(SOURCE, "--dry-run")).text, /Would import 12 samples/);
  assert.match((await rig.run(SOURCE, "--dry-run", "--start=3d", "--end=66h")).text, /import 4 /);
  assert.deepEqual((await rig.stored()).metas, []);
  const { code, text } = await rig.run(SOURCE);
  assert.equal(code, 0, text);
  assert.match(text, /The counts match, except for 2 samples older than the retention/);
});

test("the source gets its own tenant and credential, and mistakes name their cure", async () => {
  const rig = rigWith(FLOATS);
  rig.env = { MUNINN_TOKEN: "ours" };
  await rig.run(SOURCE, "--start=1d");
  assert.deepEqual(rig.requests[0]?.headers, {});
  rig.env["MUNINN_SOURCE_TOKEN"] = "theirs";
  await assertStopped(rig, /returned no samples/, SOURCE, "--start=1d", "--source-tenant=old");
  assert.deepEqual(rig.requests.at(-1)?.headers?.["authorization"], "Bearer theirs");
  assert.deepEqual(rig.requests.at(-1)?.headers?.["x-scope-orgid"], "old");

  await assertStopped(rig, /status 404.*\nName the whole URL/, `${SOURCE}/graph`);
  await assertStopped(
    rig,
    /^http:\/\/\*+@source: write the source like/,
    "http://me:secret@source",
  );
  await assertStopped(rig, /one URL, or directories/, SOURCE, "data");
  await assertStopped(rig, /--start applies only to a URL/, "data", "--start=1d");
  rig.refuse = () => ({ status: 401, body: "no org id" });
  await assertStopped(rig, /--source-tenant/, SOURCE);
});
