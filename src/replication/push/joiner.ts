/**
 * Sends the small frames that one tenant has for one ingester as one call. The more ingesters there are, the smaller each one's
 * part of a push is, and the more of its cost is the call, the append and the WAL write.
 *
 * A frame goes at once if no call is in flight. Otherwise it waits for the response, and goes with those that arrived meanwhile.
 * Each gets the answer that it would have got alone, and frames leave in the order in which they came.
 */
import { afterIo, type Clock, type Timer } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { JOINED_SERIES_MAX } from "../../kernel/layout/push-frame.ts";
import type { Member } from "../../ring/ring-view.ts";
import type { IngesterClient, PushResponse, RejectedSamples } from "../../rpc/ingester.ts";
import { asJoinable, type JoinableFrame, joinFrames } from "../../wire/joined-frame.ts";
import { hasCapability } from "../capabilities.ts";

/** A slow ingester gets the next call after this, without having responded. */
const WAIT_MS_MAX = 20;
/** A larger frame gains little from being joined. */
const FRAME_BYTES_MAX = 32 * 1024;
/** Rejections in a joined frame are listed one by one, which costs more than joining saves. */
const APART_MS = 10_000;

/** The sum of the frames may have caused these, so each is tried alone. */
const SIZE_ERRORS: ReadonlySet<string> = new Set(["body-too-large", "push-too-large", "head-full"]);

const ALL_STORED: PushResponse = { unknownSeries: new Uint32Array(0), rejected: [] };

export interface PushJoinerDependencies {
  readonly clock: Clock;
  readonly clientFor: (member: Member) => Pick<IngesterClient, "pushFrame">;
}

interface Waiting {
  readonly frame: JoinableFrame;
  readonly resolve: (answer: PushResponse | Promise<PushResponse>) => void;
  readonly reject: (error: unknown) => void;
}

/** From one tenant to one ingester. Exists while it has calls in flight or frames waiting. */
interface Lane {
  readonly tenant: string;
  readonly member: Member;
  client: Pick<IngesterClient, "pushFrame">;
  waiting: Waiting[];
  waitingSeries: number;
  calls: number;
  timer: Timer | undefined;
}

export class PushJoiner {
  readonly #deps: PushJoinerDependencies;
  /** By tenant, then by ingester. */
  readonly #lanes = new Map<string, Map<string, Lane>>();
  readonly #isCapable = new WeakMap<Member, boolean>();
  /** Tenants whose frames go alone until `#apartUntilMs`. */
  readonly #apart = new Set<string>();
  #apartUntilMs = 0;

  constructor(deps: PushJoinerDependencies) {
    this.#deps = deps;
  }

  /** As `IngesterClient.pushFrame`. */
  push(
    member: Member,
    tenant: string,
    bytes: Uint8Array,
    isNeeded: boolean,
  ): Promise<PushResponse> {
    const mayJoin = !isNeeded && bytes.length <= FRAME_BYTES_MAX && this.#mayJoin(member, tenant);
    const frame = mayJoin ? asJoinable(bytes) : undefined;
    const lane = this.#lanes.get(tenant)?.get(member.instance.id);
    if (frame === undefined || lane?.member !== member) {
      if (lane !== undefined) this.#send(lane);
      if (frame !== undefined) return this.#call(this.#open(member, tenant), bytes);
      return this.#deps.clientFor(member).pushFrame(tenant, bytes, undefined, isNeeded);
    }
    if (lane.waitingSeries + frame.seriesCount > JOINED_SERIES_MAX) this.#send(lane);
    if (lane.waiting.length === 0) lane.client = this.#deps.clientFor(member);
    lane.waitingSeries += frame.seriesCount;
    lane.timer ??= this.#deps.clock.after(WAIT_MS_MAX, () => this.#send(lane));
    return new Promise((resolve, reject) => {
      lane.waiting.push({ frame, resolve, reject });
    });
  }

  /** Sends all waiting frames now. */
  flush(): void {
    for (const lanes of this.#lanes.values()) for (const lane of lanes.values()) this.#send(lane);
  }

  #mayJoin(member: Member, tenant: string): boolean {
    if (this.#apart.size > 0) {
      if (this.#deps.clock.monotonicMs() >= this.#apartUntilMs) this.#apart.clear();
      else if (this.#apart.has(tenant)) return false;
    }
    let isCapable = this.#isCapable.get(member);
    if (isCapable === undefined) {
      isCapable = hasCapability(member.instance, "joined");
      this.#isCapable.set(member, isCapable);
    }
    return isCapable;
  }

  #keepApart(tenant: string): void {
    if (this.#apart.size === 0) this.#apartUntilMs = this.#deps.clock.monotonicMs() + APART_MS;
    this.#apart.add(tenant);
  }

  /** Replaces the lane of an earlier view of the ring, in which the ingester may have had another address or life. */
  #open(member: Member, tenant: string): Lane {
    const client = this.#deps.clientFor(member);
    const lane = {
      tenant,
      member,
      client,
      waiting: [],
      waitingSeries: 0,
      calls: 0,
      timer: undefined,
    };
    const lanes = this.#lanes.get(tenant) ?? new Map<string, Lane>();
    this.#lanes.set(tenant, lanes.set(member.instance.id, lane));
    return lane;
  }

  async #call(lane: Lane, bytes: Uint8Array): Promise<PushResponse> {
    lane.calls++;
    try {
      return await lane.client.pushFrame(lane.tenant, bytes, undefined, false);
    } finally {
      // Pushes that are read in this turn of the event loop join the next call.
      afterIo(this.#deps.clock, () => this.#callEnded(lane));
    }
  }

  #callEnded(lane: Lane): void {
    if (--lane.calls === 0) this.#send(lane);
    const { id } = lane.member.instance;
    const lanes = this.#lanes.get(lane.tenant);
    if (lane.calls > 0 || lanes?.get(id) !== lane) return;
    lanes.delete(id);
    if (lanes.size === 0) this.#lanes.delete(lane.tenant);
  }

  #send(lane: Lane): void {
    const { waiting, tenant } = lane;
    if (waiting.length === 0) return;
    lane.timer?.cancel();
    lane.timer = undefined;
    lane.waiting = [];
    lane.waitingSeries = 0;
    const sendEach = (): void => {
      for (const { frame, resolve } of waiting) resolve(this.#call(lane, frame.bytes));
    };
    if (waiting.length === 1) {
      sendEach();
      return;
    }
    this.#call(lane, joinFrames(waiting.map(({ frame }) => frame))).then(
      (answer) => {
        if (answer.rejected.length > 0) this.#keepApart(tenant);
        shareOut(answer, waiting);
      },
      (error: unknown) => {
        if (error instanceof OpError && SIZE_ERRORS.has(error.code)) {
          this.#keepApart(tenant);
          sendEach();
        } else for (const { reject } of waiting) reject(error);
      },
    );
  }
}

/** Gives each frame its part of the answer, with its own row numbers. */
function shareOut({ unknownSeries, rejected }: PushResponse, waiting: readonly Waiting[]): void {
  if (unknownSeries.length === 0 && rejected.length === 0) {
    for (const { resolve } of waiting) resolve(ALL_STORED);
    return;
  }
  const parts = waiting.map(() => ({ unknown: [] as number[], rejected: [] as RejectedSamples[] }));
  const rows = waiting.flatMap(({ frame }, at) =>
    Array.from({ length: frame.seriesCount }, (_, row) => ({ part: parts[at], row })),
  );
  if (
    [...unknownSeries, ...rejected.map((one) => one.seriesIndex)].some((at) => at >= rows.length)
  ) {
    const error = new OpError("rpc-malformed-answer", "it named a series that it was not sent");
    for (const { reject } of waiting) reject(error);
    return;
  }
  for (const index of unknownSeries) rows[index]?.part?.unknown.push(rows[index].row);
  for (const one of rejected) {
    const place = rows[one.seriesIndex];
    place?.part?.rejected.push({ ...one, seriesIndex: place.row });
  }
  for (const [at, { unknown, rejected: own }] of parts.entries()) {
    waiting[at]?.resolve({ unknownSeries: Uint32Array.from(unknown), rejected: byReason(own) });
  }
}

/** One entry per reason, as for a frame sent alone: the first sample, and the count of all. */
function byReason(samples: readonly RejectedSamples[]): RejectedSamples[] {
  return [...Map.groupBy(samples, ({ reason }) => reason).values()].flatMap((all) =>
    all.slice(0, 1).map((first) => ({ ...first, count: all.length })),
  );
}
