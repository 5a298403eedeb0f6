/**
 * Queues small frames per ingester, since most of their cost is per call: the wake-ups, the append and the WAL write. The frames
 * of one tenant become one call. Those of all tenants leave in the same tick, so they share one socket write, one WAL write and
 * one write of responses (docs/internals/rpc.md#joined-pushes).
 *
 * Each frame gets the response that it would have got alone, and a tenant's frames leave in the order in which they came.
 * Rule results are joined only with each other, and keep their order only among each other.
 */
import { afterIo, type Clock, type Timer } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import { JOINED_SERIES_MAX } from "../../kernel/layout/push-frame.ts";
import type { Member } from "../../ring/ring-view.ts";
import {
  ALL_STORED,
  type IngesterClient,
  type PushResponse,
  type RejectedSamples,
} from "../../rpc/ingester.ts";
import { asJoinable, type JoinableFrame, joinFrames } from "../../wire/joined-frame.ts";
import { isRuleResultFrame } from "../../wire/push-frame.ts";

/**
 * How long a frame may wait for others:
 *
 *     retry     never: it also bypasses the circuit breaker
 *     needed    for the end of the tick, and for a call in flight
 *     spare     also for the next pushes, because the quorum does not need this replica
 */
export type FrameKind = "retry" | "needed" | "spare";

/** The longest wait for a call in flight. */
const WAIT_MS_MAX = 20;
const SPARE_WAIT_MS_MAX = 50;
const LANE_IDLE_MS = 60_000;
/** A larger frame gains little from being joined. */
const FRAME_BYTES_MAX = 32 * 1024;
/** Rejections in a joined frame are listed one by one, which costs more than joining saves. */
const APART_MS = 10_000;

/** The sum of the frames may have caused these, so each is tried alone. */
const SIZE_ERRORS: ReadonlySet<string> = new Set(["body-too-large", "push-too-large", "head-full"]);

export interface PushJoinerDependencies {
  readonly clock: Clock;
  readonly clientFor: (member: Member) => Pick<IngesterClient, "pushFrame">;
}

interface Waiting {
  readonly tenant: string;
  readonly frame: JoinableFrame;
  readonly resolve: (response: PushResponse | Promise<PushResponse>) => void;
  readonly reject: (error: unknown) => void;
}

/** The queue for one ingester. */
interface Lane {
  readonly member: Member;
  client: Pick<IngesterClient, "pushFrame">;
  waiting: Waiting[];
  waitingSeries: number;
  calls: number;
  /** The waiting frames go as soon as no call is in flight. */
  isDue: boolean;
  timer: Timer | undefined;
  deadlineMs: number;
  lastFrameMs: number;
}

export class PushJoiner {
  readonly #deps: PushJoinerDependencies;
  /** By instance id. */
  readonly #lanes = new Map<string, Lane>();
  /** Tenants whose frames go alone until `#apartUntilMs`. */
  readonly #apart = new Set<string>();
  #apartUntilMs = 0;

  constructor(deps: PushJoinerDependencies) {
    this.#deps = deps;
  }

  /** As `IngesterClient.pushFrame`. */
  push(member: Member, tenant: string, bytes: Uint8Array, kind: FrameKind): Promise<PushResponse> {
    const isRetry = kind === "retry";
    const mayJoin = !isRetry && bytes.length <= FRAME_BYTES_MAX && this.#mayJoin(tenant);
    const frame = mayJoin ? asJoinable(bytes) : undefined;
    if (frame === undefined) {
      this.flush(member);
      return this.#deps.clientFor(member).pushFrame(tenant, bytes, isRetry);
    }
    const { clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    const lane = this.#laneOf(member, nowMs);
    if (lane.waitingSeries + frame.seriesCount > JOINED_SERIES_MAX) this.#send(lane);
    if (lane.waiting.length === 0) lane.client = this.#deps.clientFor(member);
    const { promise, resolve, reject } = Promise.withResolvers<PushResponse>();
    lane.waiting.push({ tenant, frame, resolve, reject });
    lane.waitingSeries += frame.seriesCount;
    // A spare waits only if the pace of the last two frames suggests that another will come in time.
    const mayWait = kind === "spare" && nowMs - lane.lastFrameMs < SPARE_WAIT_MS_MAX;
    const delayMs = mayWait ? SPARE_WAIT_MS_MAX : WAIT_MS_MAX;
    lane.lastFrameMs = nowMs;
    lane.isDue ||= !mayWait;
    if (lane.isDue && lane.calls === 0) queueMicrotask(() => lane.isDue && this.#send(lane));
    else if (nowMs + delayMs < lane.deadlineMs) {
      lane.timer?.cancel();
      lane.deadlineMs = nowMs + delayMs;
      lane.timer = clock.after(delayMs, () => this.#send(lane));
    }
    return promise;
  }

  /** Whether the ingester has responded to all joinable frames that it was sent. */
  isIdle({ instance }: Member): boolean {
    return (this.#lanes.get(instance.id)?.calls ?? 0) === 0;
  }

  /** Sends the waiting frames now: those for one ingester, or all. */
  flush(member?: Member): void {
    const lanes = member ? [this.#lanes.get(member.instance.id)] : this.#lanes.values();
    for (const lane of lanes) if (lane !== undefined) this.#send(lane);
  }

  #mayJoin(tenant: string): boolean {
    if (this.#apart.size > 0) {
      if (this.#deps.clock.monotonicMs() >= this.#apartUntilMs) this.#apart.clear();
      else if (this.#apart.has(tenant)) return false;
    }
    return true;
  }

  #keepApart(tenant: string): void {
    if (this.#apart.size === 0) this.#apartUntilMs = this.#deps.clock.monotonicMs() + APART_MS;
    this.#apart.add(tenant);
  }

  /** Replaces the lane of an earlier view of the ring, in which the ingester may have had another address or epoch. */
  #laneOf(member: Member, nowMs: number): Lane {
    const earlier = this.#lanes.get(member.instance.id);
    if (earlier?.member === member) return earlier;
    if (earlier !== undefined) this.#send(earlier);
    else {
      for (const [id, { lastFrameMs, waiting }] of this.#lanes) {
        if (waiting.length === 0 && nowMs - lastFrameMs > LANE_IDLE_MS) this.#lanes.delete(id);
      }
    }
    const lane = {
      member,
      client: this.#deps.clientFor(member),
      waiting: [],
      waitingSeries: 0,
      calls: 0,
      isDue: false,
      timer: undefined,
      deadlineMs: Infinity,
      lastFrameMs: -Infinity,
    };
    this.#lanes.set(member.instance.id, lane);
    return lane;
  }

  async #call(lane: Lane, tenant: string, bytes: Uint8Array): Promise<PushResponse> {
    lane.calls++;
    try {
      return await lane.client.pushFrame(tenant, bytes, false);
    } finally {
      // Pushes that are read in this turn of the event loop join the next call.
      afterIo(this.#deps.clock, () => {
        if (--lane.calls === 0 && lane.isDue) this.#send(lane);
      });
    }
  }

  #send(lane: Lane): void {
    const { waiting } = lane;
    if (waiting.length === 0) return;
    lane.timer?.cancel();
    lane.timer = undefined;
    lane.deadlineMs = Infinity;
    lane.isDue = false;
    lane.waiting = [];
    lane.waitingSeries = 0;
    for (const [tenant, all] of Map.groupBy(waiting, (one) => one.tenant)) {
      for (const frames of Map.groupBy(all, (one) => isRuleResultFrame(one.frame.bytes)).values()) {
        if (frames.length === 1) this.#sendEach(lane, frames);
        else this.#sendJoined(lane, tenant, frames);
      }
    }
  }

  #sendEach(lane: Lane, waiting: readonly Waiting[]): void {
    for (const { tenant, frame, resolve } of waiting)
      resolve(this.#call(lane, tenant, frame.bytes));
  }

  #sendJoined(lane: Lane, tenant: string, waiting: readonly Waiting[]): void {
    const frames = waiting.map(({ frame }) => frame);
    this.#call(lane, tenant, joinFrames(frames)).then(
      (response) => {
        if (response.rejected.length > 0) this.#keepApart(tenant);
        shareOut(response, waiting);
      },
      (error: unknown) => {
        if (error instanceof OpError && SIZE_ERRORS.has(error.code)) {
          this.#keepApart(tenant);
          this.#sendEach(lane, waiting);
        } else for (const { reject } of waiting) reject(error);
      },
    );
  }
}

/** Gives each frame its part of the response, with its own row numbers. */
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
