/** A benchmark program: measures one server after the other with the same load. */
import type { FigureTable } from "../figure.ts";
import type { HistoryOptions } from "../history/options.ts";
import type { ServerKind } from "../servers/server.ts";

export interface BenchContext {
  readonly servers: readonly ServerKind[];
  readonly table: FigureTable;
  /** Multiplies the size of the load; 1 is the size of the budgets, --smoke is about a hundredth. */
  readonly scale: number;
  readonly seed?: number;
  /** A checkout of another revision, built, for programs that measure a change beside it. */
  readonly baseline?: string | undefined;
  /** The peer of `three-replicas`, if its program was given. */
  readonly cortex?: ServerKind | undefined;
  readonly history?: HistoryOptions;
}

export interface BenchProgram {
  readonly name: string;
  readonly what: string;
  run(context: BenchContext): Promise<void>;
}

/** A size at the scale, at least `least`. */
export function scaled(full: number, scale: number, least: number): number {
  return Math.max(least, Math.round(full * scale));
}
