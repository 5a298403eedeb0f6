/** A tenant's unfinished series deletions for its pages, read from the bucket, so that every member shows one at once. */
import { errorMessage } from "../base/errors.ts";
import { readDeletions } from "../blocks/deletions/deletions-store.ts";
import { SETTLING_MS, type SeriesDeletion } from "../blocks/deletions/series-deletions.ts";
import type { Rings } from "../cluster/rings.ts";
import type { Context } from "../process/context.ts";
import type { SeriesDeletionsSource } from "../ui/tenants/series-deletions.ts";
import type { BlocksPagesParts } from "./blocks-sources.ts";

const READ_TIMEOUT_MS = 3_000;

type Parts = BlocksPagesParts & { readonly rings: Pick<Rings, "ingester"> };

export function seriesDeletionsSource(
  { config, machine }: Context,
  parts: Parts,
): SeriesDeletionsSource {
  const bucket = parts.bucket?.bucketFor("pages");
  const undoMs = config.compactor.deletionDelayMs;
  return async (tenant) => {
    if (bucket === undefined) {
      return { requests: [], problem: "this process has no bucket; open this page on a querier" };
    }
    const late = new AbortController();
    const timer = machine.clock.after(READ_TIMEOUT_MS, () => late.abort());
    try {
      const deletions = await readDeletions(bucket, tenant, late.signal);
      const requests = deletions.map((one) => ({
        ...one,
        finalFromMs: one.requestedAtMs + Math.max(SETTLING_MS, undoMs),
        undoMs,
        obstacles: obstaclesOf(parts, tenant, one),
      }));
      return { requests };
    } catch (error) {
      const silent = `the bucket has not responded for ${READ_TIMEOUT_MS / 1000} s`;
      return { requests: [], problem: late.signal.aborted ? silent : errorMessage(error) };
    } finally {
      timer.cancel();
    }
  };
}

/** Only the tenant's compactor knows who failed to confirm. Every member knows which ingesters are down. */
function obstaclesOf(
  { compactor, rings }: Parts,
  tenant: string,
  { id, isFinal }: SeriesDeletion,
): string[] {
  const own = compactor?.compactor.status.deletions.find((one) => one.tenant === tenant);
  const known = (own?.pauseReasons ?? [])
    .filter(({ reason, message }) => (reason === "ingester" ? isFinal : message.includes(id)))
    .map(({ message }) => message.replace(/^series deletion \w+ /, "It "));
  if (known.length > 0 || isFinal !== true) return known;
  const down = rings.ingester.status().instances.filter(({ isAlive }) => !isAlive);
  return down.map((one) => `It waits for ${one.id}, which is down`);
}
