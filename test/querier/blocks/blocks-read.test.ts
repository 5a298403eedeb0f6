import assert from "node:assert/strict";
import { test } from "node:test";
import { OpError } from "../../../src/base/errors.ts";
import { BlocksRead } from "../../../src/querier/sources/blocks/blocks-read.ts";
import { MemoryStoreGateway } from "../../testkit/memory-store-gateway.ts";
import { indexed } from "./fixture.ts";

async function askedFor(isLossless: boolean, failing = ""): Promise<string[]> {
  const client = new MemoryStoreGateway();
  const owners = [
    { id: "first", client },
    { id: "own", client, direct: { id: "in process", client } },
  ];
  const range = { minTimeMs: 0, maxTimeMs: 9 };
  const asked: string[] = [];
  const read = new BlocksRead({
    range,
    gatewaysFor: () => owners,
    read: async ({ id }, { blocks }) => {
      asked.push(id);
      if (id === failing) throw new OpError("store-gateway-overloaded", "busy");
      return { answer: id, blocks, failures: [], cost: { requests: 0, bytes: 0 } };
    },
  });
  const block = indexed("a", 0, 10, isLossless ? { isLossless } : {});
  await read.run([{ block, ...range, isCut: false }]);
  assert.deepEqual(read.missing, []);
  return asked;
}

test("a lossless copy is read by an owner in this process first, and a raw block by its first owner", async () => {
  assert.deepEqual(await askedFor(true), ["in process"]);
  assert.deepEqual(await askedFor(true, "in process"), ["in process", "first"]);
  assert.deepEqual(await askedFor(false), ["first"]);
});
