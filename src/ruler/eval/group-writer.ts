/** Writes the results of a group's rules, and knows how its writes have fared. */
import type { Clock } from "../../base/clock.ts";
import type { Labels } from "../../model/labels.ts";
import type { Sample } from "../../promql/engine/result-vector.ts";
import { isRefusedAsOld, isTransient, type Point, type RuleIo } from "./rule-io.ts";
import type { RuleState } from "./rule-state.ts";

interface Dependencies {
  readonly io: RuleIo;
  readonly clock: Clock;
}

/** Whether a series may get its stale marker now. */
export type MayEnd = (labels: Labels) => boolean;

interface WriteTime {
  readonly sampleMs: number;
  /** The rule has later times to make up. */
  readonly isPast: boolean;
}

export class GroupWriter {
  /** Since when the writes of all rules have succeeded, on the monotonic clock. Infinity: none has since the last failure. */
  writableSinceMs = Infinity;
  /** When a write of any rule first succeeded. */
  firstWriteMs = Infinity;
  /** The sample time of the latest evaluation, or of a write that was stopped before that ended. */
  lastSampleMs = -Infinity;
  /** No earlier owner has written a later sample time, nor this one before its clock was set back. */
  earlierUntilMs = -Infinity;
  readonly #tenant: string;
  readonly #deps: Dependencies;

  constructor(tenant: string, deps: Dependencies) {
    this.#tenant = tenant;
    this.#deps = deps;
  }

  /** Whether the last write of any rule succeeded. */
  get isWritable(): boolean {
    return this.writableSinceMs < Infinity;
  }

  reach(sampleMs: number): void {
    // The clock may have been set back.
    const beforeMs = Math.min(this.lastSampleMs, this.#deps.clock.nowMs());
    this.lastSampleMs = Math.max(beforeMs, sampleMs);
  }

  /** Also marks the series stale that the rule no longer has, or keeps them until `mayEnd`. Returns warnings. */
  async write(
    state: RuleState,
    output: ReadonlyMap<string, Sample>,
    { sampleMs, isPast }: WriteTime,
    mayEnd: MayEnd = () => true,
  ): Promise<string[]> {
    const points: Point[] = [...output.values()];
    const series = new Map<string, Labels>();
    for (const [key, { labels }] of output) series.set(key, labels);
    state.ended = undefined;
    for (const [key, labels] of state.series) {
      if (output.has(key)) continue;
      // A longer offset takes a rule back before its last samples.
      const ends = sampleMs > state.furthestMs && mayEnd(labels);
      if (ends) {
        points.push({ labels, value: "stale" });
        state.ended = (state.ended ?? new Set<string>()).add(key);
      }
      // A replica that has stored a failed write of this time refuses the marker, and takes the next.
      if (!ends || sampleMs <= state.failedWriteMs) series.set(key, labels);
    }
    this.reach(sampleMs);
    try {
      const warnings = await this.append(points, sampleMs);
      state.writtenMs = sampleMs;
      state.writtenBy = state.rule;
      return warnings;
    } catch (error) {
      // Only a catch-up comes to times that are less old.
      if (!isTransient(error) && !(isPast && isRefusedAsOld(error))) throw error;
      // Some samples may be stored, and some stale markers not.
      for (const [key, labels] of state.series) series.set(key, labels);
      if (isTransient(error)) state.failedWriteMs = sampleMs;
      throw error;
    } finally {
      state.series = series;
    }
  }

  async append(points: readonly Point[], sampleMs: number): Promise<string[]> {
    if (points.length === 0) return [];
    try {
      const warnings = await this.#deps.io.write(this.#tenant, points, sampleMs);
      this.#noteWrite(true);
      this.firstWriteMs = Math.min(this.firstWriteMs, this.#deps.clock.nowMs());
      return warnings;
    } catch (error) {
      this.#noteWrite(!isTransient(error));
      throw error;
    }
  }

  #noteWrite(isWritable: boolean): void {
    const nowMs = this.#deps.clock.monotonicMs();
    this.writableSinceMs = isWritable ? Math.min(this.writableSinceMs, nowMs) : Infinity;
  }
}
