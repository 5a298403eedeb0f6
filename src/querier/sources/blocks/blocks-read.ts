/** Reads each block from its store-gateways in turn, and reports those that none could read. */

import { errorMessage, OpError } from "../../../base/errors.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import type { IndexedBlock } from "../../../blocks/bucket-index.ts";
import { tombstonesId } from "../../../blocks/bucket-tombstones.ts";
import type { ChosenBlock } from "../../../blocks/choose-blocks.ts";
import { isAborted, isClientError } from "../../../rpc/request-faults.ts";
import type {
  BlocksResponse,
  RequestedBlocks,
  StoreGatewayClient,
} from "../../../rpc/store-gateway.ts";

export interface StoreGateway {
  readonly id: string;
  readonly client: StoreGatewayClient;
  /** The same without RPC, if it runs in this process. */
  readonly direct?: StoreGateway | undefined;
}

/** One call to one store-gateway. Partly used blocks get a call of their own. */
export interface GatewayRequest extends TimeRange, RequestedBlocks {
  /** Samples outside the range are read from other blocks. */
  readonly isCut: boolean;
}

export interface BlocksReadRequest<Result> {
  readonly range: TimeRange;
  /** The block's owners, preferred first. */
  readonly gatewaysFor: (ulid: string) => readonly StoreGateway[];
  readonly read: (
    gateway: StoreGateway,
    request: GatewayRequest,
  ) => Promise<BlocksResponse<Result>>;
}

export interface MissingBlock extends TimeRange {
  readonly ulid: string;
  readonly reasons: readonly string[];
  /** A store-gateway looked for its files in the bucket and did not find them. */
  readonly isGone: boolean;
  /** A store-gateway could not reach the bucket, and none found the block gone or corrupt. */
  readonly isOutage: boolean;
}

/** One store-gateway may be cut off from the bucket. If two are, it is down, and each further one would add its retries to the wait. */
const OUTAGE_REPORTS = 2;

interface Wanted {
  readonly chosen: ChosenBlock<IndexedBlock>;
  readonly reasons: string[];
  /** Store-gateway IDs. */
  readonly tried: Set<string>;
  isGone?: true;
  /** Store-gateways that could not reach the bucket. */
  outages: number;
}

/** Single use. The results are complete once `run` resolves. */
export class BlocksRead<Result> {
  readonly #request: BlocksReadRequest<Result>;
  readonly results: Result[] = [];
  readonly missing: MissingBlock[] = [];
  /** The blocks that were read, by ULID. */
  readonly blocks = new Map<string, IndexedBlock>();
  readonly gateways = new Set<string>();
  /** A store-gateway did not say that it applied the tombstones that the index lists. */
  hasOtherTombstones = false;
  refetches = 0;
  bucketRequests = 0;
  bucketBytes = 0;

  constructor(request: BlocksReadRequest<Result>) {
    this.#request = request;
  }

  /** Store-gateway failures go to `missing`. Rejects on client errors and cancellation. */
  async run(blocks: readonly ChosenBlock<IndexedBlock>[]): Promise<void> {
    await this.#read(
      blocks.map((chosen) => ({ chosen, reasons: [], tried: new Set(), outages: 0 })),
    );
  }

  async #read(blocks: readonly Wanted[]): Promise<void> {
    const groups = new Map<string, { gateway: StoreGateway; members: Wanted[] }>();
    for (const wanted of blocks) {
      const { chosen, tried } = wanted;
      const holders = this.#request.gatewaysFor(chosen.block.ulid);
      // Sending a copy's chunks costs several times more than reading and evaluating them.
      const direct = chosen.block.isLossless ? holders.flatMap((one) => one.direct ?? []) : [];
      const gateway = direct.concat(holders).find(({ id }) => !tried.has(id));
      if (gateway === undefined || wanted.outages >= OUTAGE_REPORTS) {
        this.#miss(wanted, wanted.outages > 0 && wanted.isGone !== true);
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

  /** Returns the blocks to retry on another store-gateway. */
  async #fetchFrom(gateway: StoreGateway, members: readonly Wanted[]): Promise<readonly Wanted[]> {
    const [first] = members;
    if (first === undefined) return [];
    const { isCut } = first.chosen;
    const { minTimeMs, maxTimeMs } = isCut ? first.chosen : this.#request.range;
    const blocks = members.map(({ chosen }) => chosen.block.ulid);
    const versions = Object.fromEntries(
      members.flatMap(({ chosen: { block } }) =>
        block.version ? [[block.ulid, block.version]] : [],
      ),
    );
    let found: BlocksResponse<Result>;
    try {
      const request = { blocks, versions, minTimeMs, maxTimeMs, isCut };
      found = await this.#request.read(gateway, request);
    } catch (error) {
      const isFinal = isClientError(error) || isAborted(error);
      if (!(error instanceof OpError) || isFinal) throw error;
      for (const wanted of members) {
        wanted.reasons.push(`${gateway.id}: ${errorMessage(error)}`);
        if (error.code === "object-storage-unavailable") wanted.outages++;
      }
      return members;
    }
    this.bucketRequests += found.cost.requests;
    this.bucketBytes += found.cost.bytes;
    this.results.push(found.answer);
    return members.filter((wanted) => this.#needsRetry(wanted, gateway, found));
  }

  #needsRetry(wanted: Wanted, gateway: StoreGateway, found: BlocksResponse<unknown>): boolean {
    const { block: indexed } = wanted.chosen;
    const { ulid } = indexed;
    if (found.blocks.includes(ulid)) {
      this.blocks.set(ulid, indexed);
      const applied = found.tombstones && (found.tombstones[ulid] ?? "");
      this.hasOtherTombstones ||= applied !== tombstonesId(indexed.tombstones);
      return false;
    }
    const failure = found.failures.find(({ block }) => block === ulid);
    wanted.reasons.push(`${gateway.id}: ${failure?.message ?? "block not loaded"}`);
    if (failure === undefined) {
      wanted.isGone = true;
      return true;
    }
    // Corrupt: other store-gateways would read the same bytes.
    this.#miss(wanted, false);
    return false;
  }

  #miss({ chosen, reasons, isGone }: Wanted, isOutage: boolean): void {
    const { block, minTimeMs, maxTimeMs } = chosen;
    const known = reasons.length === 0 ? ["no store-gateway owns the block"] : reasons;
    this.missing.push({
      ulid: block.ulid,
      minTimeMs,
      maxTimeMs,
      reasons: known,
      isGone: isGone === true,
      isOutage,
    });
  }
}
