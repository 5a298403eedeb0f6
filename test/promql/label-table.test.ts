import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { compareText } from "../../src/base/text-order.ts";
import { compareLabels, type Labels, labelValue } from "../../src/model/labels.ts";
import { IdIndex } from "../../src/promql/engine/hash-index.ts";
import { labelOrder } from "../../src/promql/engine/label-order.ts";
import { LabelTable } from "../../src/promql/engine/label-table.ts";
import { SetLabels } from "../../src/promql/engine/set-labels.ts";
import { seriesSet } from "../testkit/series-set.ts";
import { run } from "./histogram-fixture.ts";

/** Few enough to repeat: prefixes of each other, bytes around the quote, escapes, and characters whose UTF-16 order is not UTF-8's. */
const TEXTS = ["a", "a ", "a!", "a#", "ab", "b", 'a"', "a\\", "a\n", "\u007f", "é", "\uffff", "😀"];
const name = fc.oneof(
  fc.constantFrom(...TEXTS, "__name__", "__type__", "le"),
  fc.string({ minLength: 1, maxLength: 3, unit: "binary" }),
);
const value = fc.oneof(fc.constantFrom("", ...TEXTS), fc.string({ unit: "binary" }));

function sortedByName(labels: Labels): Labels {
  return labels.map((label) => ({ ...label })).sort((a, b) => compareText(a.name, b.name));
}

const labelSet = fc
  .oneof(
    fc.uniqueArray(
      fc.record({
        name: fc.constantFrom("a", "b", "é"),
        value: fc.constantFrom(...TEXTS.slice(0, 3)),
      }),
      { selector: (label) => label.name },
    ),
    fc.uniqueArray(fc.record({ name, value }), { selector: (label) => label.name, maxLength: 40 }),
  )
  .map(sortedByName);
const labelSets = fc.array(labelSet, { maxLength: 60, size: "max" });
/** With 0, all hashes collide. */
const hashMask = fc.constantFrom(-1, 3, 0);

function fetched(all: readonly Labels[]) {
  return seriesSet(
    all.map((labels) => ({
      labels: Object.fromEntries(labels.map((label) => [label.name, label.value])),
      chunks: [],
    })),
  );
}

test("label sets have the same id if and only if they are equal, wherever they come from [slow]", async () => {
  await fc.assert(
    fc.property(labelSets, hashMask, (all, mask) => {
      const table = new LabelTable({ hashMask: mask });
      const [first, second] = [all, all.toReversed()].map(
        (sets) => new SetLabels(table, fetched(sets)),
      );
      const ids = all.map((_, i) => first!.of(i));
      for (const [i, labels] of all.entries()) {
        assert.deepEqual(table.toLabels(ids[i]!), labels);
        assert.equal(table.of(labels), ids[i]);
        assert.equal(second!.of(all.length - 1 - i), ids[i]);
      }
    }),
  );
});

test("operations give what they give on plain labels [slow]", async () => {
  await fc.assert(
    fc.property(
      labelSets,
      hashMask,
      fc.array(name),
      name,
      value,
      (all, mask, names, target, text) => {
        const table = new LabelTable({ hashMask: mask });
        const remaining = new SetLabels(table, fetched(all), undefined, names);
        const narrowed = new SetLabels(table, fetched(all), names);
        for (const [i, labels] of all.entries()) {
          const id = table.of(labels);
          const kept = labels.filter((label) => names.includes(label.name));
          const rest = labels.filter((label) => !names.includes(label.name));
          const added = text === "" ? [] : [{ name: target, value: text }];
          const cases = [
            [narrowed.of(i), kept],
            [remaining.of(i), rest],
            [table.keeping(names)(id), kept],
            [table.dropping(names)(id), rest],
            [table.signature(names, true)(id), kept.filter((label) => label.value !== "")],
            [table.signature(names, false)(id), rest.filter((label) => label.name !== "__name__")],
            [
              table.dropMetadata(id),
              labels.filter((label) => !/^__(name|type|unit)__$/.test(label.name)),
            ],
            [
              table.with(id, target, text),
              sortedByName([...labels.filter((label) => label.name !== target), ...added]),
            ],
          ] as const;
          for (const [got, wanted] of cases) assert.equal(got, table.of(wanted));
          assert.equal(table.value(id, target), labelValue(labels, target));
        }
      },
    ),
    { numRuns: 50 },
  );
});

test("the order is that of compareLabels, and equal sets keep theirs [slow]", async () => {
  await fc.assert(
    fc.property(labelSets, hashMask, (all, mask) => {
      const table = new LabelTable({ hashMask: mask });
      const order = labelOrder(
        table,
        all.map((labels) => table.of(labels)),
      );
      const wanted = [...all.keys()].sort((a, b) => compareLabels(all[a]!, all[b]!));
      assert.deepEqual([...order], wanted);
    }),
  );
});

test("ids are numbered in the order of their first arrival", async () => {
  await fc.assert(
    fc.property(fc.array(fc.oneof(fc.nat(50), fc.nat()), { size: "large" }), (ids) => {
      const index = new IdIndex();
      const known: number[] = [];
      for (const id of ids) {
        assert.equal(index.find(id), known.indexOf(id));
        if (!known.includes(id)) known.push(id);
        assert.equal(index.add(id), known.indexOf(id));
      }
    }),
  );
});

test("text that is no UTF-8: stored bytes become U+FFFD, lone surrogates of a query stay apart", () => {
  const { symbols } = new LabelTable();
  assert.equal(symbols.ofBytes(Buffer.of(0x61, 0xff), 0, 2), symbols.ofText("a\ufffd"));
  const texts = ["\udcfe", "\udcff", "\ufffd"];
  assert.deepEqual(
    texts.map((text) => symbols.text(symbols.ofText(text))),
    texts,
  );
});

const SPARSE_COUNT = 5000;
const sparse = Array.from({ length: SPARSE_COUNT }, (_, i) => ({
  labels: { __name__: "m", [`a${i}`]: "x", [`b${i}`]: `y${i}` },
  chunks: [{ columns: { timestampsMs: BigInt64Array.of(0n), values: Float64Array.of(1) } }],
}));

test("memory is linear when every series has its own label names, and is reserved while series stream by [slow]", () => {
  let reservedBytes = 0;
  const reserve = (bytes: number): void => void (reservedBytes = Math.max(reservedBytes, bytes));
  const limits = { samplesMax: 0, reserve };
  const answer = run(
    { query: "count without (x) (m) > 1", startMs: 0, endMs: 0, stepMs: 0, limits },
    sparse,
  );
  assert.ok(answer.ok);
  assert.ok(reservedBytes < 2000 * SPARSE_COUNT, String(reservedBytes));
  reservedBytes = 0;
  assert.ok(run({ query: "abs(m) > 1", startMs: 0, endMs: 0, stepMs: 0, limits }, sparse).ok);
  assert.ok(reservedBytes > 50 * SPARSE_COUNT, String(reservedBytes));
  reservedBytes = 0;
  assert.ok(run({ query: "m > 1", startMs: 0, endMs: 0, stepMs: 0, limits }, sparse).ok);
  assert.ok(reservedBytes < SPARSE_COUNT, "series that are dropped at once get no labels");
});
