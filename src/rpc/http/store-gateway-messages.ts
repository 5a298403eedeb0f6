/**
 * The fields that store-gateway calls add to ingester calls: the requested blocks and their
 * outcomes.
 */
import * as z from "zod";
import type { Work } from "../../base/work.ts";
import type { BlocksResponse, RequestedBlocks } from "../store-gateway.ts";
import { listResponse, splitListResponse } from "./list-response.ts";
import { parsed, stringsOf } from "./messages.ts";
import type { ListResponse } from "./rpc-route.ts";

const count = z.int().nonnegative();

const requestedBlocks = z.object({
  blocks: z.array(z.string()),
  versions: z.record(z.string(), z.string()).optional(),
});

const blocksRead = z.object({
  blocks: z.array(z.string()),
  failures: z.array(z.object({ block: z.string(), message: z.string() })),
  cost: z.object({ requests: count, bytes: count }),
  tombstones: z.record(z.string(), z.string()).optional(),
});

const blocksResponse = blocksRead.extend({ answer: z.unknown() });

/** A response without its payload. */
export type BlocksRead = Omit<BlocksResponse<unknown>, "answer">;

export function decodeRequestedBlocks(body: Buffer): RequestedBlocks {
  return parsed("request", requestedBlocks, body);
}

export function encodeBlocksRead(
  { blocks, failures, cost, tombstones }: BlocksRead,
  warnings?: readonly string[],
): string {
  return JSON.stringify({ blocks, failures, cost, tombstones, warnings });
}

export function decodeBlocksRead(preamble: Buffer): BlocksRead {
  return parsed("response", blocksRead, preamble);
}

export function encodeBlocksResponse(read: BlocksRead, result: readonly string[]): ListResponse {
  const { blocks, failures, cost, tombstones } = read;
  return listResponse(result, { key: "answer", rest: { blocks, failures, cost, tombstones } });
}

export function* decodeBlocksResponse(body: Buffer): Work<BlocksResponse<string[]>> {
  const { items, rest } = yield* splitListResponse(body, { key: "answer", nextKey: "blocks" });
  const { answer, ...read } = parsed("response", blocksResponse, rest);
  return { ...read, answer: items ?? stringsOf(answer) };
}
