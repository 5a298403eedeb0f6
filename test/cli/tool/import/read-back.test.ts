import assert from "node:assert/strict";
import { test } from "node:test";
import { changeDeletions } from "../../../../src/blocks/deletions/deletions-store.ts";
import { tenantDeletionMark } from "../../../../src/blocks/layout.ts";
import { encodeTenantDeletion } from "../../../../src/compactor/deletion/tenant-mark.ts";
import type { HttpAnswer } from "../../../../src/sys/http-client.ts";
import { DAY_MS, NOW_MS, Rig } from "./fixture.ts";

const EMPTY = { status: 200, body: '{"status":"success","data":{"result":[]}}' };

/** `change` gets the responses to queries for series. */
async function rigWith(
  change: (answer: HttpAnswer) => HttpAnswer,
  ...limits: ConstructorParameters<typeof Rig>
): Promise<Rig> {
  const rig = new Rig(...limits);
  for (const day of [1, 9]) {
    await rig.block(day, [[{ __name__: "a" }, [[NOW_MS - day * DAY_MS, day]]]]);
  }
  rig.proxy = async ({ form }, pass) => (form?.["time"] ? change(await pass()) : await pass());
  return rig;
}

for (const [name, change, reason] of [
  ["lack a sample", () => EMPTY, /a lacks its sample at 2024-10-03T12:00:00Z/],
  [
    "fail",
    () => ({ status: 422, body: '{"error":"bad chunk"}' }),
    /a fails: status 422: bad chunk/,
  ],
  [
    "return another value",
    ({ status, body }: HttpAnswer) => ({ status, body: body.replace('"9"', '"8"') }),
    /a has 8 at 2024-09-25T12:00:00Z, and the source 9/,
  ],
] as const) {
  test(`an import fails if queries ${name}`, async () => {
    const { code, text } = await (await rigWith(change)).run("data");
    assert.equal(code, 1, text);
    assert.match(text, reason);
    assert.doesNotMatch(text, /The counts match/);
  });
}

test("an import waits until a cluster shows its blocks [slow]", async () => {
  let queries = 0;
  const rig = await rigWith((answer) => (++queries < 100 ? EMPTY : answer));
  const { code, text } = await rig.run("data");
  assert.equal(code, 0, text);
  assert.equal(text.match(/Waiting up to 25m/g)?.length, 1);
  assert.match(text, /Queries return the 2 samples .*\nThe counts match\.$/);
});

test("samples that max_query_lookback hides are not expected back, and count as unchecked", async () => {
  const hide = (answer: HttpAnswer): HttpAnswer => (answer.body.includes('"9"') ? EMPTY : answer);
  const rig = await rigWith(hide, { maxQueryLookbackMs: 5 * DAY_MS });
  const { code, text } = await rig.run("data");
  assert.equal(code, 1, text);
  assert.match(text, /Queries return the 1 samples .*1 samples were not compared.*lookback/s);
});

test("an import that cannot query is refused before the upload", async () => {
  const rig = await rigWith((answer) => answer);
  for (const status of [403, 404]) {
    rig.proxy = async ({ form }, pass) => (form ? { status, body: "" } : await pass());
    for (const words of [["data"], ["data", "--dry-run"], ["http://source:9090/api/v1/read"]]) {
      const { code, text } = await rig.run(...words);
      assert.equal(code, 1, text);
      assert.match(text, /Nothing was uploaded.*scopes write and read.*--query-url/s);
    }
  }
  assert.deepEqual((await rig.stored()).metas, []);
  const named = await rig.run("data", "--query-url=localhost:8080/other");
  assert.equal(named.code, 2);
  assert.match(named.text, /cannot query http:\/\/localhost:8080\/other/);
});

test("a dry run fails where the import would", async () => {
  const rig = new Rig({ compactorBlocksRetentionPeriodMs: 10 * DAY_MS });
  const block = (number: number, ageMs: number, value: number): Promise<string> =>
    rig.block(number, [[{ __name__: "m" }, [[NOW_MS - ageMs, value]]]]);
  assert.equal((await rig.run(await block(1, DAY_MS, 1))).code, 0);
  const [minTimeMs, maxTimeMs] = [NOW_MS - 4 * DAY_MS, NOW_MS - 2 * DAY_MS];
  const deletion = {
    id: "01ARZ3NDEKTSV4RRFFQ69G5FAV",
    minTimeMs,
    maxTimeMs,
    requestedAtMs: NOW_MS,
  };
  await changeDeletions(rig.bucket, "t", () => [{ ...deletion, selectors: ["m"] }]);
  const spared = await rig.block(6, [[{ __name__: "other" }, [[minTimeMs, 1]]]]);
  assert.equal((await rig.run(spared, "--dry-run")).code, 0);
  for (const [source, expected] of [
    [await block(5, 3 * DAY_MS, 1), /the series deletion \w+ is still active/],
    [await block(2, DAY_MS, 2), /1 samples differ from those that the tenant has/],
    [await block(3, -DAY_MS, 1), /Left out 1 samples that are before 1970 or after/],
    [await block(4, 20 * DAY_MS, 1), /Would import 0 samples/],
  ] as const) {
    const { code, text } = await rig.run(source, "--dry-run");
    assert.match(text, expected);
    assert.equal(code, 1, text);
  }
  await rig.bucket.put(tenantDeletionMark("t"), encodeTenantDeletion({ requestedAtMs: NOW_MS }));
  assert.match((await rig.run(spared, "--dry-run")).text, /the tenant is being deleted/);
  assert.equal((await rig.stored()).metas.length, 1);
});

test("a metric with revisions is imported, and is not expected back as it is stored [slow]", async () => {
  const rig = new Rig();
  const timeMs = NOW_MS - DAY_MS;
  await rig.block(1, [
    [{ __name__: "a" }, [[timeMs, 1]]],
    [{ __name__: "r" }, [[timeMs, 90]]],
  ]);
  await rig.block(2, [[{ __name__: "r", __revision__: "1" }, [[timeMs, 180]]]]);
  const { code, text } = await rig.run("data");
  assert.equal(code, 0, text);
  assert.match(text, /Queries return the 1 samples .*\nThe counts match\.$/);
});
