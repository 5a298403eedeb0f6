/** What a call to a store-gateway has beside what one to an ingester has: the blocks that are meant, and what became of each. */
import { z } from "zod";
import type { Work } from "../../base/work.ts";
import type { BlocksAnswer, BlocksWanted } from "../store-gateway.ts";
import { listAnswer, splitListAnswer } from "./list-answer.ts";
import { parsed, stringsOf } from "./messages.ts";
import type { ListAnswer } from "./rpc-route.ts";

const count = z.int().nonnegative();

const blocksWanted = z.object({ blocks: z.array(z.string()) });

const blocksRead = z.object({
  blocks: z.array(z.string()),
  failures: z.array(z.object({ block: z.string(), message: z.string() })),
  cost: z.object({ requests: count, bytes: count }),
});

const blocksAnswer = blocksRead.extend({ answer: z.unknown() });

/** An answer without what was asked for. */
export type BlocksRead = Omit<BlocksAnswer<unknown>, "answer">;

export function decodeBlocksWanted(body: Buffer): BlocksWanted {
  return parsed("request", blocksWanted, body);
}

export function encodeBlocksRead(
  { blocks, failures, cost }: BlocksRead,
  warnings?: readonly string[],
): string {
  return JSON.stringify({ blocks, failures, cost, warnings });
}

export function decodeBlocksRead(preamble: Buffer): BlocksRead {
  return parsed("answer", blocksRead, preamble);
}

export function encodeBlocksAnswer(read: BlocksRead, answer: readonly string[]): ListAnswer {
  const { blocks, failures, cost } = read;
  return listAnswer(answer, { key: "answer", rest: { blocks, failures, cost } });
}

export function* decodeBlocksAnswer(body: Buffer): Work<BlocksAnswer<string[]>> {
  const { items, rest } = yield* splitListAnswer(body, { key: "answer", nextKey: "blocks" });
  const { answer, ...read } = parsed("answer", blocksAnswer, rest);
  return { ...read, answer: items ?? stringsOf(answer) };
}
