/** The step of a push that leaves out what another replica of an HA pair delivers, with its counts and its housekeeping. */
import type { Clock } from "../base/clock.ts";
import { pause } from "../base/time-slicer.ts";
import { HA_PAIR_REFUSED, type HaPair } from "../kernel/host/ha-pairs.ts";
import type { IntakeKernel, IntakeRows } from "../kernel/host/intake.ts";
import type { WritersSource } from "../rpc/writers.ts";
import { BACKLOG_MS, type HaTracker } from "./ha-tracker/ha-tracker.ts";
import { ownExemplars, type StandbyExemplar } from "./ha-tracker/judge-exemplars.ts";
import {
  type HaRows,
  isBetweenScrapes,
  judgeRows,
  rowGroups,
  rowsWhere,
} from "./ha-tracker/judge-rows.ts";
import { FATE, isReplicaHash, replicaHash, type Sender } from "./ha-tracker/row-fates.ts";
import type { StandbyPushes } from "./ha-tracker/standby-pushes.ts";
import { haPairsMax } from "./intake-limits.ts";
import { addTo } from "./metrics.ts";
import type { DecodedPush, Intake, KeptRows } from "./push-result.ts";
import type { TenantState, Tenants } from "./tenants.ts";

/** A tenant's series are checked once more after that: not more often than what a pair needs to be forgotten. */
const CLEANUPS_PER_NEW_PAIRS = 30;
/** At most this many rows of a standby's push are looked up to tell whether the elected replica is late. */
const WITNESS_ROWS_MAX = 256;

export interface HaDependencies {
  readonly tracker: HaTracker;
  readonly writers: WritersSource;
}

type HaColumn = NonNullable<IntakeRows["ha"]>;

interface PairSender extends Sender {
  readonly pair: HaPair;
  readonly electedHash: number;
  /** Of a standby: it has run ahead of the elected replica's backlog. */
  readonly isAhead: boolean;
}

interface Request extends HaRows {
  readonly senders: readonly (PairSender | undefined)[];
}

export class HaDedup {
  readonly #ha: HaDependencies | undefined;
  readonly #kernel: IntakeKernel;
  readonly #clock: Clock;
  readonly #standbys: StandbyPushes | undefined;
  #cleanups = 0;

  /** Without `ha` all rows are kept. */
  constructor(
    ha: HaDependencies | undefined,
    kernel: IntakeKernel,
    clock: Clock,
    standbys: StandbyPushes | undefined,
  ) {
    this.#standbys = standbys;
    this.#ha = ha;
    this.#kernel = kernel;
    this.#clock = clock;
  }

  /** A promise only if the tenant has pairs. It rejects with an OpError if the ingesters cannot be asked. */
  keptRows(state: TenantState, push: DecodedPush): KeptRows | Promise<KeptRows> {
    const { ha, exemplarsAndMetadata } = push.report;
    if (ha !== undefined && this.#ha !== undefined)
      return this.#deduplicate(state, push, ha, this.#ha);
    return {
      kept: undefined,
      groups: [{ kept: undefined }],
      samples: push.batch.timestampsMs.length,
      refusedSamples: 0,
      refusedHistograms: 0,
      exemplarsAndMetadata,
      dedupedExemplars: 0,
      refusedExemplars: 0,
    };
  }

  async #deduplicate(
    state: TenantState,
    push: DecodedPush,
    ha: HaColumn,
    { tracker, writers }: HaDependencies,
  ): Promise<KeptRows> {
    const {
      batch,
      limits,
      report: { exemplarsAndMetadata },
    } = push;
    const { numbers } = ha;
    for (const [number, rows] of overdueRows(tracker, push, ha)) {
      const pair = ha.pairs[number - 1] as HaPair;
      const overdueMs = tracker.overdueMs(push.tenant, pair, limits) ?? Infinity;
      // A sender delivers a backlog without pauses.
      const isLive = this.#clock.nowMs() - (push.report.latestTimeMs ?? 0) < BACKLOG_MS;
      // A replica that appears after the silence is a successor. One that has been around may just scrape at other moments.
      const mayBePartner = isLive && tracker.mayKnow(push.tenant, pair);
      const hasFailedOver = tracker.electionOf(push.tenant, pair.cluster).changeMs > -Infinity;
      const silence = { overdueMs, hasFailedOver };
      if (!(mayBePartner && (await isBetweenScrapes(batch, rows, silence, writers))))
        tracker.decide(push.tenant, pair, limits);
    }
    const { senders, fates } = elect(tracker, push, ha);
    const pairFates = (exemplarsAndMetadata?.exemplars ?? []).map(({ haNumber }) =>
      pairFate(tracker, push, ha, haNumber),
    );
    let ahead: HaPair | undefined;
    const takenRows: number[] = [];
    const onWriter = (number: number, writer: number, row: number): void => {
      const sender = senders[number];
      if (fates[row] === FATE.overlapping && writer !== sender?.hash) takenRows.push(row);
      if (sender?.isAhead && (writer === sender.electedHash || !isReplicaHash(writer)))
        ahead = sender.pair;
    };
    const request = {
      batch,
      numbers,
      senders,
      fates,
      onWriter,
      pause: () => pause(this.#clock),
    };
    const newer = await judgeRows(request, writers);
    // Another row of the request may have continued the series after all.
    const stillTaken = takenRows.filter((row) => fates[row] === FATE.overlapping);
    const takingOver = new Set(stillTaken.map((row) => senders[numbers[row] ?? 0]));
    // What the replica sent as a standby goes first, so that its samples arrive in order.
    for (const sender of senders.filter((one) => one?.isElected || takingOver.has(one))) {
      const applied = sender && this.#standbys?.takeOver(push, sender.pair);
      if (applied) await applied;
    }
    const own = await ownExemplars(
      standbyExemplars(tracker, push, ha, pairFates),
      request,
      writers,
    );
    const elected = senders.flatMap((sender) => (sender?.isElected ? sender.pair : []));
    const { samples, refusedSamples, refusedHistograms, nonHaSamples, deduped } = tally(request);
    // A retry of a mixed request would also hold up the elected replica.
    if (elected.length + nonHaSamples + refusedSamples > 0) ahead = undefined;
    const { counts } = state;
    counts.nonHaSamples += nonHaSamples;
    if (ahead) counts.heldStandbyRequests++;
    for (const [cluster, count] of ahead ? [] : deduped)
      addTo(counts.dedupedSamples, cluster, count);
    // Replica names change with each rollout: old ones must go before a new one is refused.
    if (2 * ha.pairs.length > haPairsMax(limits)) state.hasTooManyPairs = true;
    if (refusedSamples > 0) {
      state.hasTooManyPairs = true;
      addTo(counts.discardedSamples, "too_many_ha_clusters", refusedSamples);
    }
    const exemplars = Object.groupBy(exemplarsAndMetadata?.exemplars ?? [], (one, at) =>
      own.has(one) ? FATE.plain : (pairFates[at] ?? FATE.plain),
    );
    const refusedExemplars = exemplars[FATE.refused]?.length ?? 0;
    if (refusedExemplars > 0) {
      addTo(counts.discardedExemplars, "too_many_ha_clusters", refusedExemplars);
    }
    const kept = rowsWhere(fates.length, (row) => (fates[row] ?? 0) <= FATE.plain);
    return {
      kept: kept.length === fates.length ? undefined : kept,
      groups: rowGroups(request),
      samples,
      refusedSamples,
      refusedHistograms,
      exemplarsAndMetadata: exemplarsAndMetadata && {
        ...exemplarsAndMetadata,
        exemplars: exemplars[FATE.plain] ?? [],
      },
      refusedExemplars,
      dedupedExemplars: exemplars[FATE.duplicate]?.length ?? 0,
      elected,
      ahead,
      uncovered: rowsByPair(newer, ha),
    };
  }

  /** The sender will not repeat this push. */
  noteDelivered({ tenant, report, elected }: Intake): void {
    for (const pair of elected ?? [])
      this.#ha?.tracker.reached(tenant, pair, report.latestTimeMs ?? 0);
  }

  /** Once a minute: counts of clusters that are followed no more go, and pairs, where they have become too many over time. */
  cleanUp(tenants: Tenants): void {
    this.#cleanups++;
    for (const [tenant, state] of tenants.all) {
      const { dedupedSamples } = state.counts;
      for (const cluster of dedupedSamples.keys()) {
        if (this.#ha?.tracker.follows(tenant, cluster) !== true) dedupedSamples.delete(cluster);
      }
      if (!state.hasTooManyPairs || this.#cleanups % CLEANUPS_PER_NEW_PAIRS !== 0) continue;
      state.hasTooManyPairs = false;
      this.#kernel.forgetTenant(tenant);
    }
  }
}

/** Picks some rows of each standby whose elected replica has been silent for the failover timeout. */
function overdueRows(
  tracker: HaTracker,
  { tenant, limits }: DecodedPush,
  { numbers, pairs }: HaColumn,
): [number, Uint32Array][] {
  const found = new Map<number, number[] | undefined>();
  forEachRun(numbers, (number, from, to) => {
    const rows = found.getOrInsertComputed(number, () => {
      const pair = pairs[number - 1];
      return pair && tracker.overdueMs(tenant, pair, limits) !== undefined ? [] : undefined;
    });
    for (let row = from; rows && row < to && rows.length < WITNESS_ROWS_MAX; row++) rows.push(row);
  });
  return [...found].flatMap(([number, rows]) => (rows ? [[number, Uint32Array.from(rows)]] : []));
}

function rowsByPair(rows: Uint32Array, { numbers, pairs }: HaColumn): Map<HaPair, Uint32Array> {
  const first = numbers[rows[0] ?? 0] ?? 0;
  const isOfOne = rows.length > 0 && rows.every((row) => numbers[row] === first);
  if (isOfOne) return new Map([[pairs[first - 1] as HaPair, rows]]);
  const groups = Map.groupBy(rows, (row) => pairs[(numbers[row] ?? 0) - 1] as HaPair);
  return new Map(Array.from(groups, ([pair, own]) => [pair, Uint32Array.from(own)]));
}

/** By the election alone. */
function pairFate(
  tracker: HaTracker,
  { tenant, limits }: DecodedPush,
  { pairs }: HaColumn,
  number: number,
): number {
  const pair = pairs[number - 1];
  if (pair === undefined) return number === HA_PAIR_REFUSED ? FATE.refused : FATE.plain;
  const verdict = tracker.decide(tenant, pair, limits, false);
  return verdict === "accept" ? FATE.plain : verdict === "drop" ? FATE.duplicate : FATE.refused;
}

function standbyExemplars(
  tracker: HaTracker,
  { tenant, report }: DecodedPush,
  { pairs }: HaColumn,
  pairFates: readonly number[],
): StandbyExemplar[] {
  const senders = new Map<HaPair, StandbyExemplar["sender"]>();
  return (report.exemplarsAndMetadata?.exemplars ?? []).flatMap((exemplar, at) => {
    const pair = pairs[exemplar.haNumber - 1];
    if (pair === undefined || pairFates[at] !== FATE.duplicate) return [];
    const sender = senders.get(pair) ?? {
      hash: replicaHash(pair.replica),
      changeMs: tracker.electionOf(tenant, pair.cluster).changeMs,
    };
    senders.set(pair, sender);
    return { exemplar, sender };
  });
}

/** Tells the tracker of each pair in the request, once. */
function elect(
  tracker: HaTracker,
  push: DecodedPush,
  ha: HaColumn,
): Pick<Request, "senders" | "fates"> {
  const { tenant, limits, batch, report } = push;
  const latestMs = report.latestTimeMs ?? 0;
  const senders: (PairSender | undefined)[] = [];
  const byNumber = new Map<number, number>();
  const meet = (number: number, row: number): number => {
    const fate = pairFate(tracker, push, ha, number);
    byNumber.set(number, fate);
    const pair = ha.pairs[number - 1];
    if (pair === undefined || fate === FATE.refused) return fate;
    const isElected = fate === FATE.plain;
    if (isElected)
      tracker.reached(tenant, pair, Number(batch.timestampsMs[batch.sampleOffsets[row] ?? 0]));
    const { replica, changeMs } = tracker.electionOf(tenant, pair.cluster);
    senders[number] = {
      pair,
      hash: replicaHash(pair.replica),
      electedHash: replicaHash(replica),
      isElected,
      isAhead: !isElected && tracker.isAhead(tenant, pair.cluster, latestMs, limits),
      failoverTimeoutMs: limits.haTrackerFailoverTimeoutMs,
      changeMs,
      overlapEndMs:
        (isElected ? tracker.accepted(tenant, pair.cluster, latestMs) : undefined) ?? -Infinity,
    };
    return fate;
  };
  const fates = new Uint8Array(batch.seriesCount);
  forEachRun(ha.numbers, (number, from, to) =>
    fates.fill(byNumber.get(number) ?? meet(number, from), from, to),
  );
  return { senders, fates };
}

/** Rows of a pair lie together, mostly all of them. */
function forEachRun(
  numbers: Uint32Array,
  visit: (number: number, from: number, to: number) => unknown,
): void {
  for (let from = 0, to = 1; from < numbers.length; from = to++) {
    while (to < numbers.length && numbers[to] === numbers[from]) to++;
    visit(numbers[from] ?? 0, from, to);
  }
}

interface Tally extends Pick<KeptRows, "samples" | "refusedSamples" | "refusedHistograms"> {
  readonly nonHaSamples: number;
  /** By cluster. */
  readonly deduped: ReadonlyMap<string, number>;
}

function tally({
  batch: { sampleOffsets, histograms, values },
  numbers,
  senders,
  fates,
}: Request): Tally {
  const counts = {
    samples: values.length,
    refusedSamples: 0,
    refusedHistograms: 0,
    nonHaSamples: 0,
  };
  const deduped = new Map<string, number>();
  forEachRun(numbers, (number, from, to) => {
    const [first, end] = [sampleOffsets[from] ?? 0, sampleOffsets[to] ?? 0];
    if (number === 0) counts.nonHaSamples += end - first;
    if (fates[from] === FATE.refused) {
      counts.refusedSamples += end - first;
      for (let at = first; histograms && at < end; at++)
        if (histograms.offsets[at] !== histograms.offsets[at + 1]) counts.refusedHistograms++;
    }
    let duplicates = 0;
    for (let row = from; row < to; row++)
      if (fates[row] === FATE.duplicate)
        duplicates += (sampleOffsets[row + 1] ?? 0) - (sampleOffsets[row] ?? 0);
    if (duplicates > 0) addTo(deduped, senders[number]?.pair.cluster ?? "", duplicates);
    counts.samples -= duplicates;
  });
  return { ...counts, samples: counts.samples - counts.refusedSamples, deduped };
}
