import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { type ResourceLimits, Worker } from "node:worker_threads";

const module = new URL("../../src/sys/thread-heap.ts", import.meta.url).href;

/** What a thread answers that has `checkHeap` and `fill`. */
async function answerOf(script: string, resourceLimits: ResourceLimits): Promise<unknown> {
  const whole = `
    import { parentPort } from "node:worker_threads";
    import { checkHeap } from ${JSON.stringify(module)};
    const fill = (count, keep) => {
      for (let i = 0; i < count; i++) {
        keep({ name: "series " + i }, i);
        if (i % 1000 === 0) checkHeap();
      }
    };
    ${script}
  `;
  const url = new URL(`data:text/javascript,${encodeURIComponent(whole)}`);
  const [answer] = await once(new Worker(url, { resourceLimits }), "message");
  return answer;
}

test("garbage does not fill a heap; a map does, and the thread lives on without it [slow]", async () => {
  const script = `
    let last;
    fill(20_000_000, (one) => { last = one; });
    const map = new Map();
    let code;
    try { fill(20_000_000, (one, i) => map.set(i, one)); } catch (error) { code = error.code; }
    map.clear();
    checkHeap();
    parentPort.postMessage(code);
  `;
  assert.equal(await answerOf(script, { maxOldGenerationSizeMb: 100 }), "execution");
});

test("where a machine has little memory, half a heap is not a full one [slow]", async () => {
  const script = `
    const kept = [];
    fill(1_300_000, (one) => kept.push(one));
    parentPort.postMessage("ok");
  `;
  // What V8 chooses for a machine with 512 MB.
  const limits = { maxOldGenerationSizeMb: 256, maxYoungGenerationSizeMb: 12 };
  assert.equal(await answerOf(script, limits), "ok");
});
