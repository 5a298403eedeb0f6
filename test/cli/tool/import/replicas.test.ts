import assert from "node:assert/strict";
import { test } from "node:test";
import { HOUR_MS, NOW_MS, Rig } from "./fixture.ts";
import { floats, segment, series } from "./wal-files.ts";

/** Each minute for an hour. */
function scrapes(hoursAgo: number, offsetMs = 0): [number, number][] {
  return Array.from({ length: 60 }, (_, i) => [
    NOW_MS - hoursAgo * HOUR_MS + i * 60_000 + offsetMs,
    1,
  ]);
}

const replica = (name: string): string[] => [
  "--external-label=cluster=c",
  `--external-label=__replica__=${name}`,
];

async function assertRefused(rig: Rig, ...words: string[]): Promise<void> {
  const { code, text } = await rig.run(...words);
  assert.equal(code, 1, text);
  assert.match(text, /alternate with those in .* HA pair/);
  assert.ok(rig.events.every((line) => !line.endsWith("/start")));
}

test("the second server of an HA pair is refused, unless it continues the first [slow]", async () => {
  const rig = new Rig();
  const block = (number: number, samples: [number, number][]) =>
    rig.block(number, [[{ __name__: "m" }, samples]]);
  const [a, b] = [await block(1, scrapes(4)), await block(2, scrapes(4, 7_000))];
  assert.equal((await rig.run(a, ...replica("a"))).code, 0);
  assert.equal((await rig.run(a, ...replica("a"))).code, 0);
  await assertRefused(rig, b, ...replica("b"));
  await assertRefused(rig, b, ...replica("b"), "--dry-run");
  await assertRefused(rig, await block(3, scrapes(4.9, 7_000)), ...replica("b"));
  assert.equal((await rig.run(await block(4, scrapes(3.02, 7_000)), ...replica("b"))).code, 0);
  assert.equal((await rig.run(b, ...replica("b"), "--allow-overlap")).code, 0);
});

test("a pair without replica labels is refused too, in one command or in two [slow]", async () => {
  const rig = new Rig();
  await rig.write("a/wal/00000000", segment(series(1, "up"), floats(1, scrapes(4))));
  await rig.write("b/wal/00000000", segment(series(1, "up"), floats(1, scrapes(4, 7_000))));
  const blocks = await rig.block(1, [[{ __name__: "up" }, scrapes(4, 9_000)]]);
  await assertRefused(rig, "a", "b");
  await assertRefused(rig, "a", blocks);
  assert.equal((await rig.run("a")).code, 0);
  await assertRefused(rig, "b");
  await assertRefused(rig, blocks);
  assert.equal((await rig.run("b", "--external-label=site=b")).code, 0);
});

/** Writes a block for each of two servers, whose label `name` differs. */
async function thanosPair(name: string): Promise<{ rig: Rig; first: string }> {
  const rig = new Rig();
  const blocks: string[] = [];
  for (const number of [1, 2]) {
    blocks.push(await rig.block(number, [[{ __name__: "m" }, scrapes(4, number * 7_000)]]));
    const path = `${blocks.at(-1)}/meta.json`;
    const meta = JSON.parse(Buffer.from(await rig.disk.readFile(path)).toString()) as object;
    const labels = { cluster: "c", [name]: `${number}` };
    await rig.write(path, JSON.stringify({ ...meta, thanos: { labels } }));
  }
  return { rig, first: blocks[0]! };
}

test("a pair whose labels are in its blocks, as with Thanos, is refused", async () => {
  await assertRefused((await thanosPair("__replica__")).rig, "data");
  const { rig } = await thanosPair("replica");
  await assertRefused(rig, "data", "--external-label=replica=");
  await assertRefused(rig, "data", "--external-label=replica=x");
});

test("an empty value removes a block's external label, and is refused for a label of its series", async () => {
  const { rig, first } = await thanosPair("replica");
  const zoned = await rig.block(3, [[{ __name__: "m", zone: "a" }, scrapes(4)]]);
  const own = await rig.run(zoned, "--external-label=zone=");
  assert.deepEqual([own.code, /zone= cannot remove that label/.test(own.text)], [2, true]);
  const hidden = await rig.run(first, "--external-label=__otlp__=deltas");
  assert.deepEqual([hidden.code, /__otlp__ is reserved/.test(hidden.text)], [2, true]);
  assert.equal(
    (await rig.run(first, "--external-label=replica=", "--external-label=zone=")).code,
    0,
  );
  assert.deepEqual(Object.keys((await rig.stored()).series), ["__name__=m,cluster=c"]);
});

test("backfilled blocks may overlap stored samples", async () => {
  const rig = new Rig();
  for (const number of [1, 2]) {
    const block = await rig.block(number, [[{ __name__: "rule" }, scrapes(4, number * 7_000)]]);
    assert.equal((await rig.run(block)).code, 0);
  }
});
