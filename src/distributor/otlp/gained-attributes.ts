/**
 * A resource gets another `instance` when it gains its pod's name or namespace, for example. A zero at the start of the new series would
 * count the totals again, so a process's first zeros wait for a look at its earlier names (docs/internals/decisions/0033-otlp-identity.md).
 */
import { maxOf, minOf } from "../../base/arrays.ts";
import { START_AGE_MAX_MS } from "../../kernel/layout/intake-control.ts";
import { OTLP_LABEL, OTLP_PART } from "../../model/hidden-labels.ts";
import { ProtoWriter } from "../../wire/otlp/proto-writer.ts";
import type { DerivedInstance } from "./instance.ts";
import { writeLabel } from "./labels.ts";
import { byProcess, processKey } from "./new-counters.ts";
import type { ListedSeries } from "./series.ts";
import { type Destination, type StoredSamplesDependencies, storedOf } from "./stored-samples.ts";
import type { List, ResourceExport } from "./translate.ts";

/** A process's oldest totals stand for it. One would not do, since relabelling may drop it. */
const WITNESSES = 4;
const SHARED = encoded(OTLP_LABEL, OTLP_PART.shared);

export class GainedAttributes {
  readonly #deps: StoredSamplesDependencies;
  /** They are the processes that have no samples under an earlier name. */
  readonly #unchanged = byProcess();

  constructor(deps: StoredSamplesDependencies) {
    this.#deps = deps;
  }

  /** Returns the numbers of the points whose totals may be stored under an earlier name. */
  async continued(
    to: Destination,
    exports: readonly ResourceExport[],
    list: List,
  ): Promise<number[]> {
    const due = exports.filter(
      (one) => one.hasDerivedZeros && !this.#unchanged.has(processKey(to, one)),
    );
    if (due.length === 0) return [];
    const totals = (await list("current")).filter(({ derived }) => derived !== undefined);
    const byResource = Map.groupBy(totals, ({ resource }) => resource);
    const processes = due.map((one) => {
      const own = (byResource.get(one.resource) ?? []).sort((a, b) => a.startMs - b.startMs);
      const young = own.filter(({ startMs, timeMs }) => timeMs - startMs <= START_AGE_MAX_MS);
      return { key: processKey(to, one), young, ...probesOf(own.slice(0, WITNESSES)) };
    });
    const probes = processes.flatMap(({ current, earlier }) => [...current, ...earlier]);
    const fromMs = minOf(processes.map(({ young }) => young[0]?.startMs ?? Infinity));
    const stored = await storedOf(this.#deps, to, probes, fromMs);
    return processes.flatMap(({ key, young, current, earlier }) => {
      // A series goes on if relabelling or `extra_label` replaces its `instance`.
      const ids = new Set(current.map((one) => stored.get(one)?.id));
      const others = earlier.map((one) => stored.get(one)).filter((one) => !ids.has(one?.id));
      const lastMs = maxOf(others.map((one) => Number(one?.last?.time ?? -Infinity)));
      const points = young.filter(({ startMs }) => startMs < lastMs).map(({ point }) => point);
      const isKnown = stored.size > 0 || earlier.length === 0;
      if (isKnown && points.length === 0) this.#unchanged.set(key, 1);
      return points;
    });
  }
}

/** An earlier resource may have named its process or not, so each series is looked for in both forms. */
function probesOf(
  witnesses: readonly ListedSeries[],
): Record<"current" | "earlier", ListedSeries[]> {
  const derived: DerivedInstance | undefined = witnesses[0]?.derived;
  const names = derived?.earlierNames() ?? [];
  if (derived === undefined || names.length === 0) return { current: [], earlier: [] };
  const label = encoded("instance", derived.name);
  const named = (name: string): ListedSeries[] => {
    const replaced = encoded("instance", name);
    return witnesses.flatMap((one) => {
      const { labels } = one;
      const at = Buffer.from(labels).lastIndexOf(label);
      const pieces = [labels.subarray(0, at), replaced, labels.subarray(at + label.length)];
      return [pieces, [...pieces, SHARED]].map((all) => ({ ...one, labels: Buffer.concat(all) }));
    });
  };
  return { current: named(derived.name), earlier: names.flatMap(named) };
}

function encoded(name: string, value: string): Buffer {
  const out = new ProtoWriter(64, Infinity, () => new RangeError("unreachable"));
  writeLabel(out, Buffer.from(name), Buffer.from(value));
  return out.written;
}
