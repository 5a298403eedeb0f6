/**
 * Reads the blocks of a plan: each from one of the store-gateways that have it, and from the next one if that does not answer, does not
 * have it yet, or has let go of it. What nobody could read is told, with the reasons; nothing is left out in silence.
 */
import { errorMessage, OpError } from "../../../base/errors.ts";
import type { IndexedBlock } from "../../../blocks/bucket-index.ts";
import type { ChosenBlock, ChosenRange } from "../../../blocks/choose-blocks.ts";
import type { BlocksAnswer, StoreGatewayClient } from "../../../rpc/store-gateway.ts";
import { isAborted, isClientError } from "../request-faults.ts";

export interface StoreGateway {
  /** For messages and metrics. */
  readonly id: string;
  readonly client: StoreGatewayClient;
}

/** What is asked of one gateway at once. Blocks of which only a part is to be used are asked for apart. */
export interface GatewayRequest extends ChosenRange {
  readonly blocks: readonly string[];
  /** Samples outside of the range are read from other blocks. */
  readonly isCut: boolean;
}

export interface BlocksReadRequest<Result> {
  readonly range: ChosenRange;
  /** Those that have this block, best first. */
  readonly gatewaysFor: (ulid: string) => readonly StoreGateway[];
  readonly fetch: (gateway: StoreGateway, request: GatewayRequest) => Promise<BlocksAnswer<Result>>;
}

export interface MissingBlock extends ChosenRange {
  readonly ulid: string;
  readonly reasons: readonly string[];
}

interface Wanted {
  readonly chosen: ChosenBlock<IndexedBlock>;
  readonly reasons: string[];
  /** Ids of gateways. */
  readonly tried: Set<string>;
}

/** For one use. The results are complete once `run` has resolved. */
export class BlocksRead<Result> {
  readonly #request: BlocksReadRequest<Result>;
  readonly results: Result[] = [];
  readonly missing: MissingBlock[] = [];
  /** Those that are in the answers, by ULID. */
  readonly blocks = new Map<string, IndexedBlock>();
  readonly gateways = new Set<string>();
  /** Blocks that were asked for once more. */
  refetches = 0;
  bucketRequests = 0;
  bucketBytes = 0;

  constructor(request: BlocksReadRequest<Result>) {
    this.#request = request;
  }

  /** Rejects only with what is wrong with the request itself (a limit, a bad matcher), and when nobody waits any more. */
  async run(blocks: readonly ChosenBlock<IndexedBlock>[]): Promise<void> {
    await this.#read(blocks.map((chosen) => ({ chosen, reasons: [], tried: new Set() })));
  }

  async #read(blocks: readonly Wanted[]): Promise<void> {
    const groups = new Map<string, { gateway: StoreGateway; members: Wanted[] }>();
    for (const wanted of blocks) {
      const { chosen, tried } = wanted;
      const holders = this.#request.gatewaysFor(chosen.block.ulid);
      const gateway = holders.find(({ id }) => !tried.has(id));
      if (gateway === undefined) {
        this.#miss(wanted);
        continue;
      }
      const cut = chosen.isCut ? `${chosen.minTimeMs} ${chosen.maxTimeMs}` : "";
      const key = JSON.stringify([gateway.id, cut]);
      const group = groups.get(key) ?? { gateway, members: [] };
      group.members.push(wanted);
      groups.set(key, group);
    }
    const reads = [...groups.values()].map(({ gateway, members }) => this.#fetch(gateway, members));
    await Promise.all(reads);
  }

  async #fetch(gateway: StoreGateway, members: readonly Wanted[]): Promise<void> {
    for (const { tried } of members) tried.add(gateway.id);
    this.gateways.add(gateway.id);
    const left = await this.#fetchFrom(gateway, members);
    if (left.length === 0) return;
    this.refetches += left.length;
    await this.#read(left);
  }

  /** Those that are to be read elsewhere. */
  async #fetchFrom(gateway: StoreGateway, members: readonly Wanted[]): Promise<readonly Wanted[]> {
    const [first] = members;
    if (first === undefined) return [];
    const { isCut } = first.chosen;
    const { minTimeMs, maxTimeMs } = isCut ? first.chosen : this.#request.range;
    const blocks = members.map(({ chosen }) => chosen.block.ulid);
    let found: BlocksAnswer<Result>;
    try {
      const request = { blocks, minTimeMs, maxTimeMs, isCut };
      found = await this.#request.fetch(gateway, request);
    } catch (error) {
      const isFinal = isClientError(error) || isAborted(error);
      if (!(error instanceof OpError) || isFinal) throw error;
      for (const { reasons } of members) reasons.push(`${gateway.id}: ${errorMessage(error)}`);
      return members;
    }
    this.bucketRequests += found.cost.requests;
    this.bucketBytes += found.cost.bytes;
    this.results.push(found.answer);
    return members.filter((wanted) => this.#needsRetry(wanted, gateway, found));
  }

  #needsRetry(wanted: Wanted, gateway: StoreGateway, found: BlocksAnswer<unknown>): boolean {
    const { block: indexed } = wanted.chosen;
    const { ulid } = indexed;
    if (found.blocks.includes(ulid)) {
      this.blocks.set(ulid, indexed);
      return false;
    }
    const failure = found.failures.find(({ block }) => block === ulid);
    wanted.reasons.push(`${gateway.id}: ${failure?.message ?? "does not have it"}`);
    if (failure === undefined) return true;
    // Damage: it is the same bytes that others would read.
    this.#miss(wanted);
    return false;
  }

  #miss({ chosen, reasons }: Wanted): void {
    const { block, minTimeMs, maxTimeMs } = chosen;
    const known = reasons.length === 0 ? ["no store-gateway has it"] : reasons;
    this.missing.push({ ulid: block.ulid, minTimeMs, maxTimeMs, reasons: known });
  }
}
