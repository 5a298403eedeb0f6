import { mergedQueryable } from "../../src/querier/sources/merged-queryable.ts";
import type {
  BlockFailure,
  BlocksResponse,
  RequestedBlocks,
  StoreGatewayClient,
} from "../../src/rpc/store-gateway.ts";
import type { EncodedSeriesSet } from "../../src/storage/encoded-series.ts";
import type { LabelsRequest, SelectRequest, SeriesRequest } from "../../src/storage/queryable.ts";
import { MemoryQueryable, type TestSeries } from "./memory-queryable.ts";

/** A store-gateway over blocks in memory: for tests of what asks store-gateways. */
export class MemoryStoreGateway implements StoreGatewayClient {
  /** By ULID. */
  readonly blocks = new Map<string, readonly TestSeries[]>();
  /** Cannot be read, and why. */
  readonly damaged = new Map<string, string>();
  /** Thrown by the next calls. */
  failure: Error | undefined;
  /** What was asked, block by block. */
  readonly asked: string[] = [];

  select(
    tenant: string,
    request: SelectRequest & RequestedBlocks,
  ): Promise<BlocksResponse<EncodedSeriesSet>> {
    return this.#answer(request, (stored) => stored.select(tenant, request));
  }

  labelNames(
    tenant: string,
    request: LabelsRequest & RequestedBlocks,
  ): Promise<BlocksResponse<string[]>> {
    return this.#answer(request, (stored) => stored.labelNames(tenant, request));
  }

  labelValues(
    tenant: string,
    name: string,
    request: LabelsRequest & RequestedBlocks,
  ): Promise<BlocksResponse<string[]>> {
    return this.#answer(request, (stored) => stored.labelValues(tenant, name, request));
  }

  series(
    tenant: string,
    request: SeriesRequest & RequestedBlocks,
  ): Promise<BlocksResponse<EncodedSeriesSet>> {
    return this.#answer(request, (stored) => stored.series(tenant, request));
  }

  async #answer<Answer>(
    { blocks }: RequestedBlocks,
    ask: (stored: ReturnType<typeof mergedQueryable>) => Promise<Answer>,
  ): Promise<BlocksResponse<Answer>> {
    if (this.failure !== undefined) throw this.failure;
    this.asked.push(...blocks);
    const failures: BlockFailure[] = blocks.flatMap((block) => {
      const message = this.damaged.get(block);
      return message === undefined ? [] : [{ block, message }];
    });
    const read = blocks.filter((block) => this.blocks.has(block) && !this.damaged.has(block));
    const sources = read.map((block) => new MemoryQueryable({ t: this.blocks.get(block) ?? [] }));
    const answer = await ask(mergedQueryable(sources));
    return { answer, blocks: read, failures, cost: { requests: read.length, bytes: 10 } };
  }
}
