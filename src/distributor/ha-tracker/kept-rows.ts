/** What becomes of the rows that a distributor has kept of a standby's push (docs/internals/formats/ha-replica.md#kept-pushes). */
import { must } from "../../base/assert.ts";
import { ASKS_HOLE_MS } from "../../kernel/layout/writers.ts";
import type { HandedRows } from "../../rpc/calls/kept-rows.ts";
import type { Writers, WritersSource } from "../../rpc/writers.ts";
import { mergesOf, type WriteBatch } from "../../write/batch.ts";
import { idsOf, selectBytes, subset } from "../../write/rows.ts";
import { LOOKUP_ROWS_MAX, lookupOf, rowTimes } from "./judge-rows.ts";
import { intervalMs, SILENT_SPACINGS, silenceMs } from "./row-fates.ts";

export interface Check {
  /** Of the standby. */
  readonly hash: number;
  readonly failoverTimeoutMs: number;
  /** Since the push arrived. */
  readonly ageMs: number;
  /** The standby's newest sample time, if it is taking series over or the distributor is stopping. Infinity: it is elected. */
  readonly reachedMs: number;
  /** No check follows, neither here nor in another distributor. */
  readonly isLast: boolean;
}

type KeptFate = "covered" | "missed" | "open";

/** Leaves out the rows that another replica has covered. Rejects with an OpError if the ingesters cannot be asked. */
export async function checkRows(
  batch: WriteBatch,
  rows: Uint32Array,
  check: Check,
  source: WritersSource,
): Promise<{ readonly missed: Uint32Array; readonly open: Uint32Array }> {
  const found = { missed: [] as number[], open: [] as number[] };
  const timesOf = rowTimes(batch);
  for (let from = 0; from < rows.length; from += LOOKUP_ROWS_MAX) {
    const some = rows.subarray(from, from + LOOKUP_ROWS_MAX);
    const query = lookupOf(batch, some, ({ lastMs }) => lastMs + ASKS_HOLE_MS);
    const writers = (await source.ofOne(query)) ?? (await source.ofQuorum(query));
    some.forEach((row, at) => {
      const fate = keptFate(timesOf(row).lastMs, check, writers, at);
      if (fate !== "covered") found[fate].push(row);
    });
  }
  return { missed: Uint32Array.from(found.missed), open: Uint32Array.from(found.open) };
}

function keptFate(timeMs: number, check: Check, writers: Writers, at: number): KeptFate {
  const storedMs = writers.timeMs(at);
  if (storedMs >= timeMs)
    return writers.hasHole(at) || writers.writer(at) === check.hash ? "missed" : "covered";
  const silentAfterMs = silenceMs(check.failoverTimeoutMs, writers, at);
  if (check.reachedMs - storedMs >= silentAfterMs) return "missed";
  const silentMs = check.ageMs + timeMs - storedMs;
  // A distributor that stops cannot wait for the takeover of a series that has missed a scrape.
  if (check.isLast && silentMs >= SILENT_SPACINGS * intervalMs(writers, at)) return "missed";
  // By then the standby's next pushes have taken the series over, unless it has stopped too.
  if (!check.isLast && silentMs < 2 * silentAfterMs) return "open";
  // The other replica's next scrape may never come, and without this sample the series would have a hole then.
  if (check.isLast)
    return timeMs - storedMs > intervalMs(writers, at, 0) / 2 ? "missed" : "covered";
  // Within an interval, the other replica's last sample stands for the same scrape.
  return timeMs - storedMs >= intervalMs(writers, at) ? "missed" : "covered";
}

/**
 * A copy of these rows that needs neither the request's body nor the limits under which it was decoded. Each sample gets a row of its
 * own, since only whole rows are stored in a gap.
 */
export function detached(batch: WriteBatch, rows: Uint32Array): WriteBatch {
  const own = subset({ ...batch, labels: undefined }, rows);
  const seriesCount = own.values.length;
  const rowOf = new Uint32Array(seriesCount);
  for (let at = 0; at < rows.length; at++)
    rowOf.fill(at, own.sampleOffsets[at], own.sampleOffsets[at + 1]);
  return {
    ...own,
    tenant: batch.tenant,
    seriesCount,
    ids: idsOf(own.ids, rowOf),
    tokens: rowOf.map((at) => batch.tokens[rows[at] ?? 0] ?? 0),
    merges:
      batch.merges &&
      mergesOf(
        batch,
        rowOf.map((at) => rows[at] ?? 0),
      ),
    sampleOffsets: new Uint32Array(seriesCount + 1).map((_, at) => at),
    ...withLabels(selectBytes(batch.labelsOf(rows), rowOf)),
  };
}

/** The batch is detached. */
export function handedOf(batch: WriteBatch): Omit<HandedRows, "pair" | "ageMs"> {
  const { tokens, merges } = batch;
  const origins = merges && { origins: [...merges.origins], rules: [...merges.rules] };
  return { rows: batch, tokens: [...tokens], merges: origins };
}

export function batchOfHanded(tenant: string, { rows, tokens, merges }: HandedRows): WriteBatch {
  return {
    ...rows,
    tenant,
    tokens: Uint32Array.from(tokens),
    merges: merges && { ...merges, origins: Uint32Array.from(merges.origins) },
    ...withLabels(must(rows.labels, "handed rows have labels")),
  };
}

/** A function of its own, so that the closure does not retain the original batch. */
function withLabels(
  labels: NonNullable<WriteBatch["labels"]>,
): Pick<WriteBatch, "labels" | "labelsOf"> {
  return { labels, labelsOf: (wanted) => selectBytes(labels, wanted) };
}
