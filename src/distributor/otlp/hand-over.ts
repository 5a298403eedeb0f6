/** Writes what makes a process's series under two names count once (docs/internals/decisions/0033-otlp-identity.md). */
import { OTLP_LABEL, OTLP_PART, REVISION_LABEL } from "../../model/hidden-labels.ts";
import { type Labels, labelValue, withLabels } from "../../model/labels.ts";
import type { Limits } from "../../model/limits.ts";
import { packTimes, SHIFT_MS_MAX } from "../../model/point-times.ts";
import { type Appender, forRuleResults } from "../../write/appender.ts";
import { renumbered, selectRows } from "../../write/batch.ts";
import { appendAtFreeTimes, forClaims } from "../../write/claims.ts";
import { SeriesAppender, type TypedSeries } from "../../write/series.ts";
import { type History, isLive, isShown, lastRun } from "./same-process.ts";
import type { StoredPoint } from "./stored-points.ts";

type NewPoint = Omit<StoredPoint, "storedMs" | "isWithdrawn">;

/** The writes wait until about this many points are due. */
const POINTS_AT_ONCE = 10_000;

export class HandOver {
  readonly #plain: SeriesAppender;
  readonly #claiming: SeriesAppender;

  constructor(ingesters: Appender) {
    // These samples are no sender's progress, and no other writer of a shared series overtakes their stale markers.
    const appender = forRuleResults(ingesters);
    this.#plain = new SeriesAppender(appender);
    this.#claiming = new SeriesAppender({
      append: (pairs, limits) => {
        const startRows = Uint8Array.from(pairs.tokens, (_, row) => row % 2);
        return appendAtFreeTimes(pairs, undefined, startRows, async (batch, rows, isClaim) => {
          const target = isClaim ? forClaims(appender) : appender;
          return renumbered(await target.append(selectRows(batch, rows), limits), rows);
        });
      },
    });
  }

  /** Each step leaves what shows that the next is due, so a retry completes the work. */
  async write(tenant: string, limits: Limits, histories: Iterable<History>): Promise<void> {
    let [withdrawn, copies, markers]: [StoredPoint[], NewPoint[], NewPoint[]] = [[], [], []];
    const flush = async (): Promise<void> => {
      await this.#plain.append(tenant, withdrawals(withdrawn), limits);
      for (const points of [copies, markers]) {
        const plain = points.filter((point) => !needsClaim(point));
        await this.#plain.append(tenant, seriesOf(plain), limits);
        await this.#claiming.append(tenant, withStarts(points.filter(needsClaim)), limits);
      }
      [withdrawn, copies, markers] = [[], [], []];
    };
    for (const history of histories) {
      const last = history.other.at(-1);
      if (last === undefined || !isLive(last)) continue;
      for (const [point, copy] of moves(history, last)) {
        withdrawn.push(point);
        copies.push(copy);
      }
      markers.push(markerAfter(history, last));
      if (copies.length + markers.length >= POINTS_AT_ONCE) await flush();
    }
    await flush();
  }
}

/** The other name ends where the process's own begins. A retry of what is stored there ends it just afterwards. */
function markerAfter({ stream, name, own }: History, last: StoredPoint): NewPoint {
  const nextMs = lastRun(own).find(({ endMs }) => endMs > last.endMs)?.endMs ?? stream.timeMs;
  const startMs = last.startMs === undefined ? undefined : stream.startMs;
  // Some SDKs align their exports, so a process that is still alive may need that very timestamp.
  const mayGoOn = startMs === undefined && !name.hasSameAttributes;
  const endMs = Math.max(nextMs - Number(mayGoOn), last.endMs + 1);
  return { labels: last.labels, startMs, endMs, value: "stale" };
}

/** `increase` spans a gap in a total, so the points that fill it under another name would count again. They move into the gap. */
function moves({ stream, own, other }: History, last: StoredPoint): [StoredPoint, NewPoint][] {
  const before = own.findLast((one) => isShown(one) && one.endMs <= last.endMs);
  if (stream.kind !== "total" || before === undefined) return [];
  const markersMs = new Set(own.filter((one) => !isLive(one)).map(({ endMs }) => endMs));
  return other
    .filter((point) => isLive(point) && point.endMs > before.endMs)
    .map((point) => {
      const endMs = point.endMs + Number(markersMs.has(point.endMs));
      const { value } = point;
      return [point, { labels: stream.labels, startMs: stream.startMs || undefined, endMs, value }];
    });
}

function withdrawals(points: readonly StoredPoint[]): TypedSeries[] {
  const markers = points
    .map((point): NewPoint => ({ ...point, endMs: point.storedMs, value: "stale" }))
    .sort((a, b) => a.endMs - b.endMs);
  return seriesOf(markers).map(({ labels, samples }) => ({
    labels: withLabels(labels, { [REVISION_LABEL]: "1" }),
    samples,
  }));
}

function seriesOf(points: readonly NewPoint[]): TypedSeries[] {
  return Array.from(
    Map.groupBy(points, ({ labels }) => labels),
    ([labels, own]) => ({
      labels,
      samples: own.map(({ endMs, value }) => ({ timestampMs: endMs, value })),
    }),
  );
}

function needsClaim({ labels, startMs }: NewPoint): boolean {
  return startMs !== undefined && labelValue(labels, OTLP_LABEL) !== "";
}

/** Each point's row is followed by that of its start sample. */
function withStarts(points: readonly NewPoint[]): TypedSeries[] {
  const part = OTLP_PART.sharedStarts;
  const siblings = new Map<Labels, Labels>();
  return points.flatMap(({ labels, startMs, endMs, value }) => {
    const timestampMs = Math.max(0, endMs - ((startMs ?? 0) & SHIFT_MS_MAX));
    const packed = packTimes(part, timestampMs, { startMs, endMs, tag: 0 });
    return [
      { labels, samples: [{ timestampMs, value }] },
      {
        labels: siblings.getOrInsertComputed(labels, () =>
          withLabels(labels, { [OTLP_LABEL]: part }),
        ),
        samples: [{ timestampMs, value: packed }],
      },
    ];
  });
}
