/** Reads beyond a stated limit are refused before any data is read, and what users bring passes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { OpenRequests } from "../../src/api/open-requests.ts";
import { ResponseMemory } from "../../src/api/response-memory.ts";
import { MemoryBudget } from "../../src/base/memory-budget.ts";
import { TimeSlicer } from "../../src/base/time-slicer.ts";
import { listJson } from "../../src/wire/list-json.ts";
import { decodeReadRequest, encodeReadRequest } from "../../src/wire/remote-read.ts";
import { queryFixture } from "../querier/query-fixture.ts";
import { MemoryQueryable } from "../testkit/memory-queryable.ts";
import { TestClock } from "../testkit/test-clock.ts";

const MIB = 2 ** 20;

function selectors(count: number, selector: (i: number) => string): string {
  return Array.from({ length: count }, (_, i) => `match[]=${selector(i)}`).join("&");
}

test("parameters and selectors have limits for the whole request [slow]", async () => {
  await using api = queryFixture([new MemoryQueryable({})]);
  for (const [form, error] of [
    ["a&".repeat(10_001), /more than 10000 parameters/],
    [selectors(2, () => `m{a="${"x".repeat(MIB / 2)}"}`), /"match\[\]": its values have more than/],
    [selectors(1, () => `m{${'a="b",'.repeat(30_001)}}`), /more than 30000 matchers/],
    [selectors(4000, () => `m{${'a="b",'.repeat(9)}}`), /more than 30000 matchers/],
    [
      selectors(200, (i) => `m{a=~"[a-z]{1000}${i}"}`),
      /regular expressions .* too large or too many/,
    ],
  ] as const) {
    const { status, body } = await api.post("labels", form);
    assert.equal(status, 400, String(error));
    assert.match(body.error ?? "", error);
  }
  const many = selectors(5000, (i) => `m{job="api",instance=~"host-${i}.*"}`);
  assert.equal((await api.post("labels", many)).status, 200);
});

test("a remote read request is counted before it is decoded", () => {
  const request = (matchers: number, types: number) => () => {
    const all = Array.from(
      { length: matchers },
      () => ({ type: "=", name: "", value: "" }) as const,
    );
    const query = encodeReadRequest({ minTimeMs: 0, maxTimeMs: 1, matchers: all });
    return decodeReadRequest(Buffer.concat([query, Buffer.from("\x10\x01".repeat(types))]));
  };
  assert.equal(request(1000, 2)().questions[0]?.matchers.length, 1000);
  assert.throws(request(30_001, 2), { code: "bad-data", message: /more than 30000 matchers/ });
  assert.throws(request(1, 5000), { code: "bad-data", message: /too many response types/ });
});

test("a tenant's open requests are bounded, and leave room for the others'", () => {
  const open = new OpenRequests(512 * MIB);
  const leaves = Array.from({ length: 10 }, () => open.enter("a", MIB, true));
  assert.throws(() => open.enter("a", MIB, true), { code: "too-many-requests" });
  for (let i = 0; i < 40; i++) leaves.push(open.enter("b", 500, true));
  for (const leave of leaves) leave();
  open.enter("a", 20 * MIB, true);
});

test("lists that are written at the same time stay within the budget", async () => {
  const budget = new MemoryBudget({ limitBytes: MIB });
  const slicer = new TimeSlicer(new TestClock(), { queries: budget });
  const items = Array.from({ length: 8000 }, (_, i) => `${i}`.padEnd(100));
  const evicted: string[] = [];
  for (let i = 0; i < 10; i++) {
    const memory = new ResponseMemory(slicer, "a", ({ code }) => evicted.push(code));
    await slicer.budgetFor("a", undefined, memory).run(listJson(items));
    assert.ok(budget.usedBytes > 0 && budget.usedBytes <= 2 * MIB);
  }
  assert.deepEqual(new Set(evicted), new Set(["memory-exhausted"]));
});
