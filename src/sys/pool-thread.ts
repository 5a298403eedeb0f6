/**
 * Where every thread of a pool begins; the file with the job is in `workerData`. Piscina first tries to `require` its file, and a thread
 * that is ended within a require() ends the whole process (Node 24). It cannot require a file that awaits at the top, so it
 * imports this one, and this one imports the rest.
 */
import { workerData } from "node:worker_threads";
import { move, transferableSymbol, valueSymbol } from "piscina";

const { default: run } = (await import(workerData as string)) as {
  default: (job: unknown) => unknown;
};

/** Job and result travel in boxes, which the pool empties (worker-pool.ts). */
export default async function runBoxed({ job }: { readonly job: unknown }): Promise<unknown> {
  const result = await run(job);
  if (typeof result !== "object" || result === null || !(valueSymbol in result)) return { result };
  const moved = result as Record<symbol, unknown>;
  const box = { result: moved[valueSymbol] };
  return move({ [transferableSymbol]: moved[transferableSymbol] as object, [valueSymbol]: box });
}
