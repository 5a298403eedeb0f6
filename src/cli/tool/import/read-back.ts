/** The last step of an import: queries must return the samples that were uploaded. */
import { secondText } from "../../../base/time-text.ts";
import { formatLabels } from "../../../model/labels.ts";
import type { CommandMachine } from "../../command.ts";
import { harmless } from "../table.ts";
import type { Probe } from "./probes.ts";
import type { QueryClient, QueryProblem } from "./query-client.ts";

/** A cluster at its defaults shows a block within 20 minutes. */
const WAIT_MS_MAX = 25 * 60_000;
const SILENT_WAIT_MS_MAX = 5_000;
/** Also covers a server whose clock is ahead. */
const QUERY_DELAY_MS_MAX = 60_000;
const POLL_MS_MAX = 10_000;

export type ReadBack = { readonly chunks: number; readonly samples: number } | QueryProblem;

/** Samples before `fromMs()` are not expected. It advances with the clock. */
export async function readBack(
  queries: QueryClient,
  probes: readonly Probe[],
  fromMs: () => number,
  { clock, err }: Pick<CommandMachine, "clock" | "err">,
): Promise<ReadBack> {
  const read = { chunks: 0, samples: 0 };
  let waitedMs = 0;
  let isExplained = false;
  for (const probe of probes) {
    for (;;) {
      const beganMs = clock.monotonicMs();
      const wanted = since(probe, fromMs() + QUERY_DELAY_MS_MAX);
      if (wanted.times.length === 0) break;
      const found = await differenceOf(queries, wanted);
      if (found === undefined) {
        read.chunks++;
        read.samples += wanted.times.length;
        break;
      }
      if (!found.isPassing || waitedMs >= WAIT_MS_MAX) return found;
      if (waitedMs > SILENT_WAIT_MS_MAX && !isExplained) {
        isExplained = true;
        err(
          `All is uploaded. Waiting up to 25m for queries to return it, which takes a cluster up to 20m. So far ${found.problem}`,
        );
      }
      const delayMs = Math.min(POLL_MS_MAX, 50 + waitedMs / 4);
      await new Promise<void>((resolve) => clock.after(delayMs, () => resolve()));
      waitedMs += clock.monotonicMs() - beganMs;
    }
  }
  return read;
}

function since({ labels, times, values }: Probe, fromMs: number): Probe {
  const first = times.findLastIndex((timeMs) => timeMs < fromMs) + 1;
  return { labels, times: times.slice(first), values: values.slice(first) };
}

async function differenceOf(
  queries: QueryClient,
  { labels, times, values }: Probe,
): Promise<QueryProblem | undefined> {
  const range = { minTimeMs: times[0] as number, maxTimeMs: times.at(-1) as number };
  const stored = await queries.read(labels, range);
  const name = harmless(formatLabels(labels));
  if ("problem" in stored) {
    return { ...stored, problem: `the query for ${name} fails: ${stored.problem}` };
  }
  const missingMs = times.find((timeMs) => !stored.has(timeMs));
  if (missingMs !== undefined) {
    return { problem: `${name} lacks its sample at ${secondText(missingMs)}`, isPassing: true };
  }
  const at = times.findIndex((timeMs, i) => String(stored.get(timeMs)) !== values[i]);
  const timeMs = times[at];
  if (timeMs === undefined) return undefined;
  return {
    problem: `${name} has ${stored.get(timeMs)} at ${secondText(timeMs)}, and the source ${values[at]}; the tenant may have had that sample before`,
    isPassing: false,
  };
}
