/** One number of one server, with the budget that it is measured against. */
export interface Row {
  /** Stable: the docs refer to it. */
  readonly id: string;
  /** Its label in docs/guarantees/performance.md. A figure without one is only printed. */
  readonly what?: string;
  readonly unit: string;
  /** At most this; absent where there is no budget of ours. */
  readonly budget?: number;
  /** In place of it: a budget made of what all servers took, by their names. */
  readonly budgetBeside?: (values: ReadonlyMap<string, number>) => number | undefined;
}

/** A budget of at most these multiples of the peers' values in the same run. */
export function timesPeers(
  factors: Readonly<Record<string, number>>,
): NonNullable<Row["budgetBeside"]> {
  return (values) => {
    const budgets = [...values].map(([name, value]) => value * (factors[name] ?? Infinity));
    const budget = Math.min(...budgets.filter(Number.isFinite));
    return Number.isFinite(budget) ? budget : undefined;
  };
}

export interface Figure extends Row {
  /** By server name. */
  readonly values: ReadonlyMap<string, number>;
}

/** Puts what several servers measured for the same rows side by side. */
export class FigureTable {
  readonly #rows = new Map<string, { row: Row; values: Map<string, number> }>();

  add(server: string, row: Row, value: number): void {
    const entry = this.#rows.get(row.id) ?? { row, values: new Map<string, number>() };
    entry.values.set(server, value);
    this.#rows.set(row.id, entry);
    console.log(`${row.id}: ${server}: ${format(value)} ${row.unit}`);
  }

  get figures(): Figure[] {
    return [...this.#rows.values()].map(({ row, values }) => {
      const budget = row.budget ?? row.budgetBeside?.(values);
      return { ...row, values, ...(budget === undefined ? {} : { budget }) };
    });
  }
}

export function geometricMean(values: readonly number[]): number {
  return Math.exp(values.reduce((sum, value) => sum + Math.log(value), 0) / values.length);
}

export function format(value: number): string {
  if (Number.isNaN(value)) return "–";
  const digits = Math.abs(value) >= 100 ? 0 : Math.abs(value) >= 10 ? 1 : 2;
  return value.toFixed(digits);
}
