/** Series of the source that have equal labels once the external ones are added, and the tenant's series with their labels. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { QueryClient } from "../../../../src/cli/tool/import/query-client.ts";
import { StoredValues } from "../../../../src/cli/tool/import/stored-values.ts";
import { type AnySample, mixedChunks } from "../../../testkit/encoded-series.ts";
import { histogram } from "../../../testkit/histograms.ts";
import { seriesSet } from "../../../testkit/series-set.ts";
import { TestClock } from "../../../testkit/test-clock.ts";
import { HOUR_MS, NOW_MS } from "./fixture.ts";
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

test("equal values, and a stale marker beside a sample, are no loss", async () => {
  for (const output of await imports([1, Number.NaN, "stale"], [1, Number.NaN, 3])) {
    assert.match(output, /^0: .*Merged 3 samples.*The counts match/s);
  }
});

test("in different blocks they are a loss if their times overlap", async () => {
  for (const output of await imports([1, 2, 3], [1, 2, 4], 1)) {
    assert.match(output, /^1: .*1 series, such as one of m, overlap/s);
    assert.doesNotMatch(output, /counts match/);
  }
  for (const output of await imports([1, 2], [undefined, undefined, 4], 1)) {
    assert.match(output, /^0: .*The counts match/s);
  }
});

test("one value that differs from the tenant's or another block's is a loss [slow]", async () => {
  const blockOf = (value: number): SourceSeries[] =>
    Array.from({ length: 40 }, (_, id) =>
      seriesOf({ id: String(100 + id) }, [1, id === 13 ? value : 2, Number.NaN]),
    );
  const loss = /1 samples differ .*m\{id="113"\} has \d at 2024-10-04T11:00:15Z, and the source \d/;
  const rig = new UrlRig();
  await rig.block(1, blockOf(2));
  assert.equal((await rig.run("data")).code, 0);
  assert.equal((await rig.run("data")).code, 0);
  const both = new UrlRig();
  await both.block(1, blockOf(2));
  await both.block(2, blockOf(7));
  rig.series = blockOf(7);
  for (const { code, text } of [await rig.run(SOURCE, "--start=1d"), await both.run("data")]) {
    assert.equal(code, 1, text);
    assert.match(text, loss);
    assert.doesNotMatch(text, /counts match/);
  }
});

test("the comparison with the tenant ends at its limit, and knows that", async () => {
  const [labels, samples] = seriesOf({}, [1]);
  const data = { result: [{ metric: labels, values: [[samples[0]![0] / 1000, "2"]] }] };
  const http = { request: async () => ({ status: 200, body: JSON.stringify({ data }) }) };
  const queries = new QueryClient({ url: "", tenant: "t", http }, { clock: new TestClock() });
  const stored = new StoredValues(queries, 0, 1);
  const found = { count: 0 };
  for (const isPartial of [false, true]) {
    await stored.compare(seriesSet([{ labels, chunks: mixedChunks(samples) }]), found);
    assert.deepEqual([found.count, stored.isPartial], [1, isPartial]);
  }
});
