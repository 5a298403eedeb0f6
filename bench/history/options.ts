/** The command line's options for the history benchmarks; bench/README.md explains them. */
export interface HistoryOptions {
  readonly keep?: string | undefined;
  readonly keepBuckets?: string | undefined;
  readonly only?: readonly string[] | undefined;
  readonly profile?: string | undefined;
  readonly prometheusData?: string | undefined;
}

/** Those that `--only` names, or all. */
export function chosen<T extends { readonly id: string }>(
  all: readonly T[],
  { only }: HistoryOptions = {},
): readonly T[] {
  const some = all.filter(({ id }) => only?.includes(id) ?? true);
  if (some.length === 0) throw new Error(`--only takes ${all.map(({ id }) => id).join(", ")}`);
  return some;
}
