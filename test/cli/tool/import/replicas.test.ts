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

test("the second server of an HA pair is refused, unless it continues the first", async () => {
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

test("a pair without replica labels is refused too, in one command or in two", async () => {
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

test("a pair whose labels are in its blocks, as with Thanos, is refused", async () => {
  const rig = new Rig();
  for (const number of [1, 2]) {
    const path = `${await rig.block(number, [[{ __name__: "m" }, scrapes(4, number * 7_000)]])}/meta.json`;
    const meta = JSON.parse(Buffer.from(await rig.disk.readFile(path)).toString()) as object;
    const labels = { cluster: "c", __replica__: `${number}` };
    await rig.write(path, JSON.stringify({ ...meta, thanos: { labels } }));
  }
  await assertRefused(rig, "data");
});

test("backfilled blocks may overlap stored samples", async () => {
  const rig = new Rig();
  for (const number of [1, 2]) {
    const block = await rig.block(number, [[{ __name__: "rule" }, scrapes(4, number * 7_000)]]);
    assert.equal((await rig.run(block)).code, 0);
  }
});
