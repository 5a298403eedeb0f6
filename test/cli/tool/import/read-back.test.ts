import assert from "node:assert/strict";
import { test } from "node:test";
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

test("an import waits until a cluster shows its blocks", async () => {
  let queries = 0;
  const rig = await rigWith((answer) => (++queries < 100 ? EMPTY : answer));
  const { code, text } = await rig.run("data");
  assert.equal(code, 0, text);
  assert.equal(text.match(/Waiting up to 25m/g)?.length, 1);
  assert.match(text, /Queries return the 2 samples .*\nThe counts match\.$/);
});

test("samples that the tenant's limits hide are not expected", async () => {
  const hide = (answer: HttpAnswer): HttpAnswer => (answer.body.includes('"9"') ? EMPTY : answer);
  const rig = await rigWith(hide, { maxQueryLookbackMs: 5 * DAY_MS });
  assert.match((await rig.run("data")).text, /Queries return the 1 samples .*\nThe counts match/);
});

test("without a query API the verdict says so, and --query-url names one", async () => {
  const rig = await rigWith((answer) => answer);
  rig.proxy = async ({ form }, pass) => (form ? { status: 404, body: "" } : await pass());
  const { code, text } = await rig.run("data");
  assert.equal(code, 0, text);
  assert.match(text, /--query-url.*The counts match, but nothing was read back\.$/s);
  const named = await rig.run("data", "--query-url=localhost:8080/other");
  assert.equal(named.code, 2);
  assert.match(named.text, /cannot query http:\/\/localhost:8080\/other/);
});
