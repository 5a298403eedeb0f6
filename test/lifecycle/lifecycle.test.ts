import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryLogger } from "../testkit/loggers.ts";
import { SEED } from "../testkit/seed.ts";
import { drawLife } from "./draw.ts";
import { KNOWN_LIVES } from "./known-lives.ts";
import { runLife } from "./run.ts";

for (const [name, life] of Object.entries(KNOWN_LIVES)) {
  test(`${name} [slow]`, async () =>
    assert.equal((await runLife(life)).failure?.message, undefined));
}

test("an outdated copy gets no 1 h copy that would hold up its replacement's [slow]", async () => {
  assert.equal((await runLife(drawLife(482))).failure?.message, undefined);
});

test("a drawn life keeps the invariants", async () => {
  const { failure } = await runLife(drawLife(SEED));
  assert.equal(failure, undefined, `npm run lifecycle -- --seed ${SEED} --shrink`);
});

test("drawn lives keep the invariants, and the model leaves little open [slow]", async () => {
  const sum = { decided: 0, open: 0, merged: 0 };
  for (let seed = SEED; seed < SEED + 4; seed++) {
    const { failure, tally } = await runLife(drawLife(seed));
    assert.equal(failure, undefined, `npm run lifecycle -- --seed ${seed} --shrink`);
    sum.decided += tally.must + tally["must not"];
    sum.open += tally.may;
    sum.merged += tally.merged;
  }
  assert.ok(sum.decided > sum.open && sum.merged > 0, JSON.stringify(sum));
});

test("a seed replays exactly [slow]", async () => {
  const logOf = async (): Promise<string[]> => {
    const logger = new MemoryLogger();
    await runLife(drawLife(SEED), logger);
    return logger.lines.filter(({ level }) => level !== "debug").map(({ message }) => message);
  };
  assert.deepEqual(await logOf(), await logOf());
});
