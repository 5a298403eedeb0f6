/** Finds the stored series that belong to each visible series of OTLP points. */
import { OTLP_LABEL, OTLP_PART } from "../../model/hidden-labels.ts";
import type { StartsPart } from "../../model/point-times.ts";
import type { LabelSet, LabelTable } from "../engine/label-table.ts";
import { SetLabels } from "../engine/set-labels.ts";
import type { SeriesReader } from "../engine/set-reader.ts";
import type { Aggregate } from "../syntax/ast.ts";

/** Results have this label where writers overlap. Release 0.5.0 stored it. */
export const START_LABEL = "otel_start_time";

export function dropsStartLabel({ op, grouping, without }: Aggregate): boolean {
  const isChoice = ["topk", "bottomk", "limitk", "limit_ratio"].includes(op);
  return !isChoice && grouping.includes(START_LABEL) === without;
}

/** These are the two series of the set in which one replica has its points. */
export interface StoredPoints {
  readonly values: number;
  readonly starts: number | undefined;
  readonly part: StartsPart;
}

export interface PointGroup {
  /** This series of the reader has the group's labels, and the hidden one. */
  readonly labelled: number;
  /** Replicas stand in the order of preference. */
  readonly deltas: readonly StoredPoints[];
  readonly shared: readonly StoredPoints[];
  /** This series of the reader has the same labels without a hidden one. */
  readonly plain: number | undefined;
  /** These series of the reader have the same labels and a stored start. */
  readonly started: readonly { readonly series: number; readonly startMs: number }[];
}

export class PointGroups {
  /** It has every series of the set, and shows the hidden label. */
  readonly all: SeriesReader;
  readonly groups: readonly PointGroup[];
  /** These series of `all` belong to no group. */
  readonly others: readonly number[];
  readonly #table: LabelTable;

  /** The reader must give all labels. */
  constructor(all: SeriesReader, table: LabelTable) {
    this.all = all;
    this.#table = table;
    const partsByLabels = new Map<LabelSet, Map<string, number>>();
    const startedByLabels = new Map<LabelSet, PointGroup["started"][number][]>();
    for (let series = 0; series < all.seriesCount; series++) {
      const labels = all.labels(series);
      const part = table.value(labels, OTLP_LABEL);
      const visible = part === "" ? labels : table.with(labels, OTLP_LABEL, "");
      partsByLabels.getOrInsertComputed(visible, () => new Map()).set(part, series);
      const start = part === "" ? table.value(labels, START_LABEL) : "";
      if (!/^\d{1,15}$/.test(start)) continue;
      const siblings = startedByLabels.getOrInsert(table.with(labels, START_LABEL, ""), []);
      siblings.push({ series, startMs: Number(start) });
    }
    const stored = new SetLabels(table, all.set, undefined, [OTLP_LABEL]);
    const isGrouped = new Uint8Array(all.seriesCount);
    const groups: PointGroup[] = [];
    for (const [labels, parts] of partsByLabels) {
      for (const [part, series] of parts) if (part !== "") isGrouped[series] = 1;
      const labelled = parts.get(OTLP_PART.deltas) ?? parts.get(OTLP_PART.shared);
      if (labelled === undefined) continue;
      const membersOf = (name: string): readonly number[] =>
        parts.has(name) ? all.members(parts.get(name)!) : [];
      const replicasOf = (name: string, part: StartsPart): StoredPoints[] =>
        membersOf(name).map((values) => ({
          values,
          starts: membersOf(part).find((starts) => stored.of(starts) === stored.of(values)),
          part,
        }));
      const deltas = replicasOf(OTLP_PART.deltas, OTLP_PART.deltaStarts);
      const shared = replicasOf(OTLP_PART.shared, OTLP_PART.sharedStarts);
      const plain = parts.get("");
      const started = shared.length === 0 ? [] : (startedByLabels.get(labels) ?? []);
      if (plain !== undefined) isGrouped[plain] = 1;
      for (const { series } of started) isGrouped[series] = 1;
      groups.push({ labelled, deltas, shared, plain, started });
    }
    this.groups = groups;
    this.others = [...isGrouped.keys()].filter((series) => isGrouped[series] === 0);
  }

  /** An empty `laneName` gives the plain labels. */
  labels({ labelled }: PointGroup, laneName: string): LabelSet {
    const plain = this.#table.with(this.all.labels(labelled), OTLP_LABEL, "");
    return laneName === "" ? plain : this.#table.with(plain, START_LABEL, laneName);
  }

  /** Returns a reader of some series of `all`. */
  only(chosen: readonly number[]): SeriesReader {
    const { all } = this;
    return {
      set: all.set,
      seriesCount: chosen.length,
      resolutionMs: all.resolutionMs,
      labels: (series) => all.labels(chosen[series]!),
      labelsWithoutMetadata: (series) => all.labelsWithoutMetadata(chosen[series]!),
      members: (series) => all.members(chosen[series]!),
      load: (kernel, series, range) => all.load(kernel, chosen[series]!, range),
    };
  }
}
