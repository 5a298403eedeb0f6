/**
 * A computation that can be suspended at each `yield`. Steps should take well under a millisecond. `yield bytes` announces an
 * allocation that lasts until the request ends, and may wait for the memory budget. Work that is cancelled is never resumed, so
 * it must not hold anything across a `yield` that needs a `finally`.
 */
export type Work<Result> = Generator<number | undefined, Result, undefined>;

/** One request's access to the main thread and the memory budget. */
export interface RequestBudget {
  /** Starts in the same tick unless the tenant has used up its turn. Rejects when the request is cancelled. */
  run<Result>(work: Work<Result>): Promise<Result>;
  /** Resolves when the request may allocate so much more. Rejects with OpError "max-query-memory" or "memory-exhausted". */
  reserve(bytes: number): Promise<void> | undefined;
}

/** Runs to the end without a pause: for worker threads, tools and inputs of bounded size. */
export function finish<Result>(work: Work<Result>): Result {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}

/** Without a budget, at once. */
export function perform<Result>(
  work: Work<Result>,
  budget: RequestBudget | undefined,
): Promise<Result> | Result {
  return budget === undefined ? finish(work) : budget.run(work);
}

/** For one step that an input can make long, such as parsing: it waits for the tenant's turn, and counts towards it. */
export function inTurn<Result>(
  budget: RequestBudget | undefined,
  step: () => Result,
): Promise<Result> | Result {
  return perform(oneStep(step), budget);
}

// oxlint-disable-next-line require-yield -- it has one step
function* oneStep<Result>(step: () => Result): Work<Result> {
  return step();
}

/** Calls `step` for consecutive ranges that cover [0, count). */
export function* inSteps(
  count: number,
  stepSize: number,
  step: (from: number, to: number) => void,
): Work<void> {
  for (let from = 0; from < count; from += stepSize) {
    if (from > 0) yield;
    step(from, Math.min(count, from + stepSize));
  }
}

const COPY_STEP_BYTES = 512 * 1024;
const FILL_STEP_ITEMS = 32_768;

export function copyBytes(source: Uint8Array, target: Uint8Array, at: number): Work<void> {
  return inSteps(source.length, COPY_STEP_BYTES, (from, to) =>
    target.set(source.subarray(from, to), at + from),
  );
}

/** Sets each element of `target`, and returns it. */
export function* fillInSteps<Column extends Uint8Array | Uint32Array | Float64Array>(
  target: Column,
  valueAt: (index: number) => number,
): Work<Column> {
  yield* inSteps(target.length, FILL_STEP_ITEMS, (from, to) => {
    for (let index = from; index < to; index++) target[index] = valueAt(index);
  });
  return target;
}

/** One step for each item. */
export function* mapInSteps<Item, Result>(
  items: readonly Item[],
  map: (item: Item) => Result,
): Work<Result[]> {
  const results: Result[] = [];
  for (const item of items) if (results.push(map(item)) < items.length) yield;
  return results;
}
