import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  addToGroup,
  finishGroup,
  foldOf,
  type Group,
  type GroupOp,
  newGroup,
} from "../../src/promql/engine/group.ts";
import { LabelTable } from "../../src/promql/engine/label-table.ts";
import {
  decodePartialResult,
  encodePartialResult,
} from "../../src/promql/partial/partial-result.ts";
import type { QueryPart } from "../../src/promql/plan/shardable.ts";
import type { Aggregate } from "../../src/promql/syntax/ast.ts";

const STEPS = 3;
const table = new LabelTable();
const NAMES = { labels: table.of([{ name: "job", value: "ä" }]), dropName: false };
const OPS = ["sum", "avg", "min", "max", "count", "group", "last"] as const satisfies GroupOp[];

/** Values of one series; undefined: none at that step. */
type Row = readonly (number | undefined)[];

const value = fc.oneof(
  { weight: 8, arbitrary: fc.double({ min: -1e6, max: 1e6, noNaN: true }) },
  { weight: 1, arbitrary: fc.constantFrom(Number.NaN, Infinity, -Infinity, 0) },
);
const rowsOf = (values: fc.Arbitrary<number>): fc.Arbitrary<Row[]> =>
  fc.array(
    fc.array(fc.option(values, { nil: undefined }), { minLength: STEPS, maxLength: STEPS }),
    {
      maxLength: 12,
    },
  );

function gathered(op: GroupOp, rows: readonly Row[]): Group {
  const group = newGroup(op, STEPS, NAMES);
  for (const row of rows) {
    const present = Uint8Array.from(row, (one) => (one === undefined ? 0 : 1));
    foldOf(op)?.(
      group,
      0,
      Float64Array.from(row, (one) => one ?? 0),
      present,
    );
  }
  return group;
}

function together(op: GroupOp, parts: readonly Group[]): Group {
  const group = newGroup(op, STEPS, NAMES);
  for (const part of parts) addToGroup(op, group, part);
  return group;
}

function finished(op: GroupOp, group: Group): (number | undefined)[] {
  finishGroup(op, group);
  return Array.from(group.values, (one, s) => (group.present[s] === 0 ? undefined : one));
}

function assertNear(found: Row, expected: Row, scale: number): void {
  for (const [s, wanted] of expected.entries()) {
    const one = found[s];
    const isSame = Object.is(one, wanted) || one === wanted;
    const isNear = Math.abs((one ?? NaN) - (wanted ?? NaN)) <= 1e-14 * scale;
    assert.ok(isSame || isNear, `step ${s}: ${one} is not ${wanted}`);
  }
}

test("groups of parts of the series come to those of all [slow]", async () => {
  await fc.assert(
    fc.property(fc.constantFrom(...OPS), fc.array(rowsOf(value), { maxLength: 4 }), (op, parts) => {
      const expected = finished(op, gathered(op, parts.flat()));
      const found = finished(
        op,
        together(
          op,
          parts.map((rows) => gathered(op, rows)),
        ),
      );
      assertNear(found, expected, op === "sum" || op === "avg" ? 1e8 : 0);
    }),
    { numRuns: 1000 },
  );
});

test("an average is right where the sum is too large for a number", async () => {
  const large = fc.double({ min: 1e307, max: 1.7e308, noNaN: true });
  await fc.assert(
    fc.property(fc.array(rowsOf(large), { maxLength: 4 }), (parts) => {
      const expected = finished("avg", gathered("avg", parts.flat()));
      const found = finished(
        "avg",
        together(
          "avg",
          parts.map((rows) => gathered("avg", rows)),
        ),
      );
      assertNear(found, expected, 1e308);
    }),
  );
});

const partOf = (op: GroupOp): QueryPart => {
  const expr = { kind: "aggregate" } as Aggregate;
  return { expr, op, grid: { startMs: 0, stepMs: 1, count: STEPS } };
};

test("groups travel as they are, and bytes that are none are refused [slow]", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.constantFrom(...OPS), fc.array(rowsOf(value), { maxLength: 3 }))),
      fc.nat(),
      fc.nat(255),
      (all, place, byte) => {
        const parts = all.map(([op]) => partOf(op));
        const groups = all.map(([op, list]) => list.map((rows) => gathered(op, rows)));
        const bytes = encodePartialResult(table, groups);
        assert.deepEqual(decodePartialResult(table, bytes, parts), groups);
        const refused = { code: "corruption" };
        assert.throws(
          () => decodePartialResult(table, bytes.subarray(0, place % bytes.length), parts),
          refused,
        );
        assert.throws(() => decodePartialResult(table, bytes, [...parts, partOf("sum")]), refused);
        bytes[place % bytes.length] = byte;
        try {
          decodePartialResult(table, bytes, parts);
        } catch (error) {
          assert.equal((error as { readonly code?: string }).code, "corruption");
        }
      },
    ),
    { numRuns: 500 },
  );
});

test("long rows are summed bit for bit as short ones", () => {
  const special = [
    0,
    -0,
    1,
    -1,
    1e100,
    -1e100,
    0.1,
    1e-300,
    Number.MAX_VALUE,
    Infinity,
    -Infinity,
    Number.NaN,
  ];
  const sumOf = (from: number, steps: number): (number | undefined)[] => {
    const group = newGroup("sum", steps, NAMES);
    for (const divisor of [1, 12, 144, 7]) {
      const at = (s: number): number => Math.floor((from + s) / divisor);
      const values = Float64Array.from(
        { length: steps },
        (_, s) => special[at(s) % special.length]!,
      );
      foldOf("sum")?.(
        group,
        0,
        values,
        Uint8Array.from(values, (_, s) => (at(s) % 5 === 0 ? 0 : 1)),
      );
    }
    finishGroup("sum", group);
    return Array.from(group.values, (value, s) => (group.present[s] === 1 ? value : undefined));
  };
  for (const steps of [257, 2048, 4099]) {
    const long = sumOf(0, steps);
    assert.deepEqual(
      long,
      long.flatMap((_, s) => sumOf(s, 1)),
    );
  }
});

test("a sum of long rows has each series at the steps of its life only", () => {
  const steps = 5000;
  const group = newGroup("sum", steps, NAMES);
  const wanted = Array.from<number | undefined>({ length: steps });
  const lives = [
    [0, 0],
    [0, 1],
    [7, 30],
    [20, 4500],
    [2047, 2049],
    [4999, 5000],
  ] as const;
  for (const [from, to] of lives) {
    const values = Float64Array.from({ length: steps }, (_, s) => s + from);
    foldOf("sum")?.(group, 0, values, new Uint8Array(steps).fill(1, from, to));
    for (let s = from; s < to; s++) wanted[s] = (wanted[s] ?? 0) + s + from;
  }
  assert.deepEqual(finished("sum", group), wanted);
});
