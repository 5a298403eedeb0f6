/** Series of the source that have equal labels once the external ones are added, and the tenant's series with their labels. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { AnySample } from "../../../testkit/encoded-series.ts";
import { histogram } from "../../../testkit/histograms.ts";
import { DAY_MS, HOUR_MS, NOW_MS } from "./fixture.ts";
import { SOURCE, type SourceSeries, UrlRig } from "./url-fixture.ts";

type Values = readonly (AnySample[1] | undefined)[];

function seriesOf(labels: Record<string, string>, values: Values): SourceSeries {
  const samples = values.flatMap((value, i): AnySample[] =>
    value === undefined ? [] : [[NOW_MS - HOUR_MS + 15_000 * i, value]],
  );
  return [{ __name__: "m", ...labels }, samples];
}

/** The outputs of an import from a directory and from a URL, as "exit status: text". */
async function imports(bare: Values, labelled: Values, partBytesMax = 1 << 20): Promise<string[]> {
  const series = [
    seriesOf({ job: "a" }, bare),
    seriesOf({ city: "oslo", job: "a" }, labelled),
    seriesOf({ city: "rome", job: "a" }, [7, 7, 7]),
  ];
  const outputs: string[] = [];
  for (const source of [["data"], [SOURCE, "--start=1d"]]) {
    const rig = Object.assign(new UrlRig(), { series, partBytesMax });
    await rig.block(1, series);
    const { code, text } = await rig.run(...source, "--external-label=city=oslo");
    outputs.push(`${code}: ${text}`);
  }
  return outputs;
}

test("two values for one time are a loss, whatever their types [slow]", async () => {
  const [one, two] = [histogram({ sum: 1 }), histogram({ sum: 2 })];
  for (const [bare, labelled] of [
    [
      [1, 2, 3],
      [1, 0, 4],
    ],
    [
      [one, one, 1],
      [one, two, one],
    ],
  ] as const) {
    for (const output of await imports(bare, labelled)) {
      assert.match(output, /^1: .*Left out 2 samples .* a different value.*city="oslo"/s);
      assert.match(output, /Merged 1 samples/);
      assert.doesNotMatch(output, /counts match/);
    }
  }
});

test("equal values, and a stale marker beside a sample, are no loss [slow]", async () => {
  for (const output of await imports([1, Number.NaN, "stale"], [1, Number.NaN, 3])) {
    assert.match(output, /^0: .*Merged 3 samples.*The counts match/s);
  }
});

test("in different blocks they are a loss if their times overlap [slow]", async () => {
  for (const output of await imports([1, 2, 3], [1, 2, 4], 1)) {
    assert.match(output, /^1: .*1 series, such as one of m, overlap/s);
    assert.doesNotMatch(output, /counts match/);
  }
  for (const output of await imports([1, 2], [undefined, undefined, 4], 1)) {
    assert.match(output, /^0: .*The counts match/s);
  }
});

const blockOf = (value: number): SourceSeries[] =>
  Array.from({ length: 40 }, (_, id) =>
    seriesOf({ id: String(100 + id) }, [1, id === 13 ? value : 2, Number.NaN]),
  );

test("one value that differs from the tenant's is a loss [slow]", async () => {
  // Such a retention does not keep the other series from being compared.
  const rig = new UrlRig({ compactorSeriesRetention: [{ selector: "other", periodMs: 60_000 }] });
  await rig.block(1, blockOf(2));
  assert.equal((await rig.run("data")).code, 0);
  assert.equal((await rig.run("data")).code, 0);
  rig.series = blockOf(7);
  const { code, text } = await rig.run(SOURCE, "--start=1d");
  assert.equal(code, 1, text);
  assert.match(
    text,
    /1 samples differ .*m\{id="113"\} has \d at 2024-10-04T11:00:15Z, and the source \d/,
  );
  assert.doesNotMatch(text, /counts match/);
});

test("the source's blocks are compared with each other, also when queries show none and after a resumption [slow]", async () => {
  for (const value of [2, 7]) {
    const rig = new UrlRig();
    await rig.block(1, blockOf(2));
    // It lies between the two in the order of the uploads.
    await rig.block(2, [seriesOf({ id: "x" }, [1, 2])]);
    await rig.block(3, [seriesOf({ id: "113" }, [undefined, value])]);
    let starts = 0;
    rig.proxy = async ({ url }, pass) => {
      if (url.endsWith("/start") && ++starts === 3) return { status: 400, body: "interrupted" };
      // Only the comparison with the tenant asks for labels, so the samples can still be read back.
      const none = { status: 200, body: '{"status":"success","data":[]}' };
      return url.endsWith("/labels") ? none : await pass();
    };
    assert.match((await rig.run("data")).text, /The import has stopped/);
    const { code, text } = await rig.run("data");
    assert.equal(code, value === 2 ? 0 : 1, text);
    assert.equal(/1 samples differ .* another block .*m\{id="113"\}/.test(text), value === 7);
  }
});

test("the comparison with the tenant reaches the last of many samples [slow]", async () => {
  const times = Array.from({ length: 1000 }, (_, i) => NOW_MS - DAY_MS + 1000 * i);
  const rig = new UrlRig();
  await rig.block(
    1,
    Array.from({ length: 450 }, (_, id) => [
      { __name__: "m", id: String(100 + id) },
      times.map((timeMs) => [timeMs, 1]),
    ]),
  );
  const result = [{ metric: { __name__: "m", id: "549" }, values: [[times.at(-1)! / 1000, "2"]] }];
  rig.proxy = async ({ form }, pass) => {
    if (form === undefined || form["query"] === "1") return await pass();
    return { status: 200, body: JSON.stringify({ data: { result } }) };
  };
  assert.match((await rig.run("data", "--allow-overlap")).text, /1 samples differ .*id="549"/);
});

test("samples that cannot be compared with the tenant's are counted, and the import fails", async () => {
  const rig = new UrlRig();
  await rig.block(1, blockOf(2));
  assert.equal((await rig.run("data")).code, 0);
  rig.proxy = async ({ form }, pass) => {
    const isUploaded = rig.events.some((event) => event.endsWith("/start"));
    return form?.["time"] && !isUploaded ? { status: 422, body: "a limit" } : await pass();
  };
  const { code, text } = await rig.run("data", "--allow-overlap");
  assert.equal(code, 1, text);
  assert.match(text, /120 samples were not compared .* the query for m.* 422: a limit/);
  assert.doesNotMatch(text, /counts match/);
});
