/** What a call to a store-gateway has beside what one to an ingester has: the blocks that are meant, and what became of each. */
import { z } from "zod";
import type { BlocksAnswer, BlocksWanted } from "../store-gateway.ts";
import { answerJson } from "./answer-json.ts";
import { parsed } from "./messages.ts";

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

export function encodeBlocksRead({ blocks, failures, cost }: BlocksRead): string {
  return JSON.stringify({ blocks, failures, cost });
}

export function decodeBlocksRead(preamble: Buffer): BlocksRead {
  return parsed("answer", blocksRead, preamble);
}

export function encodeBlocksAnswer(read: BlocksRead, answer: unknown): string {
  const { blocks, failures, cost } = read;
  return answerJson({ blocks, failures, cost, answer });
}

export function decodeBlocksAnswer<Answer>(
  body: Buffer,
  answerOf: (value: unknown) => Answer,
): BlocksAnswer<Answer> {
  const { answer, ...read } = parsed("answer", blocksAnswer, body);
  return { ...read, answer: answerOf(answer) };
}
